//! Encryption of the values in the local copy.

use std::borrow::Cow;

use crypto::LocalKey;
use sync::random::rng;
use types::hash::tagged_16;
use types::padding::{PADDED_MAX, padded_size};
use types::{Envelope, RecordId, Secret, WalletId};

use super::{LocalError, Result};

/// Encrypts the values of one wallet in a file. The operating system provides the nonces.
pub(crate) struct Cipher {
    /// `None` for a wallet in memory, where the key would be next to the values.
    pub(super) key: Option<LocalKey>,
    pub(super) wallet: WalletId,
}

impl Cipher {
    pub(super) fn encrypt<'a>(
        &self,
        id: &RecordId,
        version: u64,
        data: &'a [u8],
    ) -> Result<Cow<'a, [u8]>> {
        let Some(key) = &self.key else { return Ok(Cow::Borrowed(data)) };
        let encrypted = key.encrypt(&mut rng(), &self.wallet, id, version, data);
        Ok(Cow::Owned(encrypted.map_err(|_| LocalError::Damaged("a value that is too large"))?))
    }

    pub(super) fn open(&self, id: &RecordId, version: u64, encrypted: &[u8]) -> Option<Secret> {
        match &self.key {
            Some(key) => key.open(&self.wallet, id, version, encrypted).ok(),
            None => Some(Secret::new(encrypted.to_vec())),
        }
    }

    /// Size in bytes that the cluster counts for a record. Devices and the cluster use the same padding and encryption
    /// overhead.
    pub(super) fn counted_size(&self, encrypted: &[u8]) -> i64 {
        let size = match &self.key {
            Some(_) => encrypted.len(),
            None => Envelope::OVERHEAD + padded_size(encrypted.len()).unwrap_or(PADDED_MAX),
        };
        i64::try_from(size).unwrap_or(i64::MAX)
    }

    pub(crate) fn encrypt_row<'a>(&self, name: &str, data: &'a [u8]) -> Result<Cow<'a, [u8]>> {
        self.encrypt(&self.row_id(name), 0, data)
    }

    pub(crate) fn open_row(&self, name: &str, encrypted: &[u8]) -> Option<Secret> {
        self.open(&self.row_id(name), 0, encrypted)
    }

    /// Derives the id to which a row that is not a record is bound.
    fn row_id(&self, name: &str) -> RecordId {
        match &self.key {
            Some(_) => RecordId::from_bytes(tagged_16("holdfast/1 local", &[name.as_bytes()])),
            None => RecordId::from_bytes([0; 16]),
        }
    }
}
