//! Recovery codes and revoker codes: members of a wallet whose keys come from 16 random bytes on paper.
//!
//! `types::membership` decides what the member may do. `client` finds the wallet by its locator.

use types::{Locator, Member};

use crate::code::code;
use crate::hpke;
use crate::kdf::{derive, extract};
use crate::member_keys::SoftwareMember;
use crate::secret::Secret32;

const RECOVERY_TAG: &str = "holdfast/1 code";
const REVOKER_TAG: &str = "holdfast/1 revoker";

code! {
    /// Code that gives its owner access to the wallet again. No other person knows it.
    RecoveryCode, 16, RECOVERY_TAG, "recovery code"
}

code! {
    /// Code that can only revoke a device.
    RevokerCode, 16, REVOKER_TAG, "revoker code"
}

impl RecoveryCode {
    /// Derives the member and its private keys.
    pub fn member_keys(&self) -> SoftwareMember {
        let prk = extract(RECOVERY_TAG.as_bytes(), &[self.0.expose()]);
        let (sign, encryption) = (derive_key(&prk, b"sign"), derive_key(&prk, b"seal"));
        let describe = |sign, encryption| Member::recovery_code(sign, encryption, locator(&prk));
        SoftwareMember::with_keys(sign, encryption, describe)
            .expect("DeriveKeyPair gives keys in range, and not twice the same")
    }
}

impl RevokerCode {
    /// Derives the member and its private key.
    pub fn member_keys(&self) -> SoftwareMember {
        let prk = extract(REVOKER_TAG.as_bytes(), &[self.0.expose()]);
        SoftwareMember::revoker(derive_key(&prk, b"sign"), locator(&prk))
            .expect("DeriveKeyPair gives a key in range")
    }
}

pub(crate) fn derive_key(prk: &Secret32, label: &[u8]) -> Secret32 {
    hpke::derive_key_pair(&derive(prk, &[label])).0
}

/// The wallet's members and servers know the locator, so it is not a secret.
pub(crate) fn locator(prk: &Secret32) -> Locator {
    Locator::from_bytes(*derive::<16>(prk, &[b"locator"]).expose())
}

#[cfg(test)]
mod tests;
