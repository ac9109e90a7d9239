//! Local copy: the part of a wallet that a device stores, encrypted value by value (purpose 4).

use rand::CryptoRng;
use types::{EnvelopeHeader, PublicKey, Purpose, RecordId, Secret, WalletId};

use crate::error::CryptoError;
use crate::secret::Secret32;
use crate::{envelope, kdf, padding};

/// The point M for P-256 of RFC 9382, section 6. It comes from a hash, so its discrete logarithm is unknown.
const ANCHOR: [u8; 65] = [
    0x04, 0x88, 0x6e, 0x2f, 0x97, 0xac, 0xe4, 0x6e, 0x55, 0xba, 0x9d, 0xd7, 0x24, 0x25, 0x79, 0xf2,
    0x99, 0x3b, 0x64, 0xe1, 0x6e, 0xf3, 0xdc, 0xab, 0x95, 0xaf, 0xd4, 0x97, 0x33, 0x3d, 0x8f, 0xa1,
    0x2f, 0x5f, 0xf3, 0x55, 0x16, 0x3e, 0x43, 0xce, 0x22, 0x4e, 0x0b, 0x0e, 0x65, 0xff, 0x02, 0xac,
    0x8e, 0x5c, 0x7b, 0xe0, 0x94, 0x19, 0xc7, 0x85, 0xe0, 0xca, 0x54, 0x7d, 0x55, 0xa1, 0x2e, 0x2d,
    0x20,
];

/// The key of one device's local copy, kept with the device's keys; wiped on drop.
pub struct LocalKey(Secret32);

impl LocalKey {
    /// Generates a new key.
    pub fn generate(rng: &mut dyn CryptoRng) -> Self {
        Self(Secret32::random(rng))
    }

    /// The point with which a device agrees if its keys are outside this process. Only the holder of the encryption key
    /// can compute the result.
    pub fn anchor() -> PublicKey {
        PublicKey::parse(&ANCHOR).expect("the point is uncompressed")
    }

    /// Derives the key of one local copy from the agreement with [`LocalKey::anchor`].
    pub fn derive(agreed: &Secret32, salt: &[u8; 32]) -> Self {
        Self(kdf::derive(&kdf::extract(salt, &[agreed.expose()]), &[b"local key"]))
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
