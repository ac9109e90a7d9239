//! Local copy: the part of a wallet that a device stores, encrypted value by value (purpose 4).

use rand::CryptoRng;
use types::{EnvelopeHeader, Purpose, RecordId, Secret, WalletId};

use crate::error::CryptoError;
use crate::secret::Secret32;
use crate::{envelope, padding};

/// The key of one device's local copy, kept with the device's keys; wiped on drop.
pub struct LocalKey(Secret32);

impl LocalKey {
    /// Generates a new key.
    pub fn generate(rng: &mut dyn CryptoRng) -> Self {
        Self(Secret32::random(rng))
    }

    pub(crate) fn from_key(key: Secret32) -> Self {
        Self(key)
    }

    pub(crate) fn key(&self) -> &Secret32 {
        &self.0
    }

    /// Pads a value and encrypts it under a record's id and version.
    ///
    /// # Errors
    /// [`CryptoError::TooLong`] above [`types::limits::RECORD_DATA_MAX`].
    pub fn encrypt(
        &self,
        rng: &mut dyn CryptoRng,
        wallet: &WalletId,
        id: &RecordId,
        version: u64,
        data: &[u8],
    ) -> Result<Vec<u8>, CryptoError> {
        let padded = padding::pad(data)?;
        Ok(envelope::encrypt(rng, &self.0, &header(wallet, id, version), padded.expose()))
    }

    /// Opens a value that was encrypted under this wallet, id and version.
    ///
    /// # Errors
    /// [`CryptoError::Format`] if the bytes are not an envelope, [`CryptoError::DoesNotOpen`] otherwise.
    pub fn open(
        &self,
        wallet: &WalletId,
        id: &RecordId,
        version: u64,
        bytes: &[u8],
    ) -> Result<Secret, CryptoError> {
        padding::unpad(&envelope::open(&self.0, &header(wallet, id, version), bytes)?)
    }
}

fn header(wallet: &WalletId, id: &RecordId, version: u64) -> EnvelopeHeader {
    EnvelopeHeader { id: *id, version, ..EnvelopeHeader::new(Purpose::Local, *wallet) }
}
