//! Access without a device: the recovery code, the recovery passphrase and the revoker code.

mod by_code;
pub(super) mod codes;
pub(super) mod keep;
#[cfg(feature = "passphrase")]
pub(super) mod passphrase;
pub(super) mod recover;
mod replacement;
pub(super) mod revoker;
