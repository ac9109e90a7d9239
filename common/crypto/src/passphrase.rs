//! Envelopes encrypted with a passphrase, with the parameters of the key derivation in front.
//!
//! ```text
//! salt 16 ‖ memory KiB u32 ‖ t u32 ‖ p u32 ‖ Envelope        K = KDF(Argon2id(passphrase), label, 32)
//! ```
//!
//! The bounds of the parameters are compiled in (`types::cost`). An attacker who can write the file can make
//! the derivation neither weak nor endless.

use argon2::{Algorithm, Argon2, Params, Version};
use rand::CryptoRng;
use types::{Argon2Cost, EnvelopeHeader, PassphraseFront, Secret};

use crate::error::CryptoError;
use crate::kdf::derive;
use crate::secret::{Secret32, SecretArray};
use crate::{envelope, typed};

/// Key stretched from a passphrase and one salt, for any number of envelopes with that salt.
pub(crate) struct Stretched {
    front: PassphraseFront,
    key: Secret32,
}

impl Stretched {
    /// Stretches the passphrase with a new salt. `cost` determines the duration: 0.1 s or more.
    pub(crate) fn fresh(
        rng: &mut dyn CryptoRng,
        passphrase: &Secret,
        cost: Argon2Cost,
        label: &[u8],
    ) -> Self {
        let mut salt = [0; 16];
        rng.fill_bytes(&mut salt);
        Self::under(PassphraseFront { salt, cost }, passphrase, label)
    }

    /// Stretches the passphrase with the salt and cost of an existing envelope.
    pub(crate) fn under(front: PassphraseFront, passphrase: &Secret, label: &[u8]) -> Self {
        let key = derive(&argon2id(&front, passphrase.expose()), &[label]);
        Self { front, key }
    }

    /// Opens an encrypted file with any [form](typed::passphrase_forms) of its passphrase. Returns the key, too.
    pub(crate) fn unlock(
        passphrase: &Secret,
        label: &[u8],
        expected: &EnvelopeHeader,
        bytes: &[u8],
    ) -> Result<(Self, Secret), CryptoError> {
        let (front, _) = PassphraseFront::split(bytes)?;
        for form in typed::passphrase_forms(passphrase) {
            let key = Self::under(front, &form, label);
            match key.open(expected, bytes) {
                Err(CryptoError::DoesNotOpen) => {}
                opened => return Ok((key, opened?)),
            }
        }
        Err(CryptoError::DoesNotOpen)
    }

    /// Encrypts the content. Returns the parameters and the envelope.
    pub(crate) fn encrypt(
        &self,
        rng: &mut dyn CryptoRng,
        header: &EnvelopeHeader,
        content: &[u8],
    ) -> Vec<u8> {
        [self.front.encode(), envelope::encrypt(rng, &self.key, header, content)].concat()
    }

    /// Opens an envelope with the same parameters.
    pub(crate) fn open(
        &self,
        expected: &EnvelopeHeader,
        bytes: &[u8],
    ) -> Result<Secret, CryptoError> {
        let (front, encrypted) = PassphraseFront::split(bytes)?;
        if front != self.front {
            return Err(CryptoError::DoesNotOpen);
        }
        envelope::open(&self.key, expected, encrypted)
    }
}

/// Argon2id version 1.3 (RFC 9106) with 32 bytes of output.
pub(crate) fn argon2id(front: &PassphraseFront, passphrase: &[u8]) -> Secret32 {
    let cost = front.cost;
    let params = Params::new(cost.memory_kib(), cost.passes(), Argon2Cost::LANES, Some(32))
        .expect("the bounds of the cost are within those of Argon2");
    SecretArray::filled(|out| {
        Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
            .hash_password_into(passphrase, &front.salt, out)
            .expect("a passphrase is shorter than 4 GiB");
    })
}

#[cfg(test)]
mod tests;
