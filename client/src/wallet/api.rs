//! The types through which callers reach a wallet.

pub(super) mod handles;
pub(super) mod shared;
pub(super) mod snapshot;
pub(super) mod steps;
