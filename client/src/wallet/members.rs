//! The members of a wallet: their list, pairing, revocation, and the changes that need the recovery code.

pub(super) mod devices;
pub(super) mod lost;
pub(super) mod ownership;
pub(super) mod pairing;
pub(super) mod revocation;
