//! The members of a wallet: pairing, revocation, keys and erasure.

mod control;
pub(super) mod devices;
pub(super) mod join;
pub(super) mod lost;
mod ownership;
pub(super) mod pairing;
pub(super) mod revoked_ahead;
mod rotation;
