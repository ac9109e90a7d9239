//! The public handles of a wallet.

pub(super) mod shared;
pub(super) mod snapshot;
