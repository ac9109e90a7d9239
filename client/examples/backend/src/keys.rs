//! The data keys, which protect the device keys in saved states, and the recovery codes.
//!
//! Each key in the file yields an id and one key for each purpose, by HMAC-SHA256.

use std::{fs, path::Path};

use anyhow::{Context, Result, ensure};
use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hmac;
use client::{Protection, Secret32};
use zeroize::Zeroizing;

/// All keys of the file: at least one.
pub(crate) struct DataKeys(Vec<DataKey>);

impl DataKeys {
    pub(crate) fn read(file: &Path) -> Result<Self> {
        let name = file.display();
        let text = Zeroizing::new(fs::read_to_string(file).context(format!("read {name}"))?);
        let advice = format!("{name} needs one key in each line; `openssl rand -hex 32` makes one");
        let keys: Option<Vec<_>> = text.split_whitespace().map(DataKey::parse).collect();
        let keys = keys.unwrap_or_default();
        ensure!(!keys.is_empty(), advice);
        Ok(Self(keys))
    }

    /// The key for new wallets.
    pub(crate) fn first(&self) -> &DataKey {
        &self.0[0]
    }

    pub(crate) fn find(&self, id: &str) -> Result<&DataKey> {
        let key = self.0.iter().find(|key| key.id == id);
        key.with_context(|| format!("data key {id} is missing; add it to the file of data keys"))
    }
}

pub(crate) struct DataKey {
    /// Names the key in the database.
    pub(crate) id: String,
    states: Secret32,
    codes: RandomizedNonceKey,
}

impl DataKey {
    fn parse(line: &str) -> Option<Self> {
        let mut bytes = Zeroizing::new([0; 32]);
        hex::decode_to_slice(line, &mut *bytes).ok()?;
        let key = hmac::Key::new(hmac::HMAC_SHA256, &*bytes);
        let derive = |purpose: &str| hmac::sign(&key, purpose.as_bytes());
        Some(Self {
            id: hex::encode(&derive("id").as_ref()[..8]),
            states: Secret32::from_slice(derive("saved states").as_ref())?,
            codes: RandomizedNonceKey::new(&AES_256_GCM, derive("recovery codes").as_ref()).ok()?,
        })
    }

    pub(crate) fn protection(&self) -> Protection {
        Protection::Key(Secret32::new(self.states.expose()))
    }

    /// Returns `ciphertext ‖ tag ‖ nonce`, which opens only for this user.
    pub(crate) fn encrypt_code(&self, user: &str, code: &str) -> Result<Vec<u8>> {
        let mut bytes = code.as_bytes().to_vec();
        let nonce = self.codes.seal_in_place_append_tag(Aad::from(user), &mut bytes);
        bytes.extend(nonce.ok().context("encrypt the recovery code")?.as_ref());
        Ok(bytes)
    }

    pub(crate) fn decrypt_code(&self, user: &str, encrypted: &[u8]) -> Result<Zeroizing<String>> {
        let decrypt = || {
            let (bytes, nonce) = encrypted.split_last_chunk::<NONCE_LEN>()?;
            let mut bytes = Zeroizing::new(bytes.to_vec());
            let code = self.codes.open_in_place(Nonce::from(nonce), Aad::from(user), &mut bytes);
            String::from_utf8(code.ok()?.to_vec()).ok().map(Zeroizing::new)
        };
        decrypt().context("the stored recovery code is damaged")
    }
}
