//! Private keys of a device at rest: encrypted with a passphrase or a key (purpose 6), or in clear for a file that only
//! its owner can read.
//!
//! ```text
//! content = "HFdk" ‖ fmt 01 ‖ suite u16 ‖ sign scalar 32 ‖ seal scalar 32 ‖ local copy key 32
//! ```
//!
//! The keys of a reader begin with "HFrk" instead. The caller reads and writes the file and sets its mode.

use rand::CryptoRng;
use types::layout::{Reader, Writer};
use types::{
    Argon2Cost, EnvelopeHeader, Member, MemberId, Purpose, RecordId, Secret, Suite, WalletId,
};

use crate::envelope;
use crate::error::CryptoError;
use crate::kdf::derive;
use crate::local::LocalKey;
use crate::member_keys::{MemberKeys, SoftwareMember};
use crate::passphrase::Stretched;
use crate::secret::Secret32;

const MAGIC: &[u8; 4] = b"HFdk";
const READER_MAGIC: &[u8; 4] = b"HFrk";
const LABEL: &[u8] = b"device";
const KEY_LABEL: &[u8] = b"device keys";
const CONTENT_LEN: usize = 4 + 1 + 2 + 3 * 32;

/// All secrets of a device.
pub struct DeviceKeys {
    /// Keys of the device as a member.
    pub member: SoftwareMember,
    /// Key of the local copy.
    pub local: LocalKey,
}

impl DeviceKeys {
    /// Generates new keys.
    pub fn generate(rng: &mut dyn CryptoRng) -> Self {
        Self { member: SoftwareMember::generate_device(rng), local: LocalKey::generate(rng) }
    }

    /// Generates the keys of a [reader](Member::reader).
    pub fn generate_reader(rng: &mut dyn CryptoRng) -> Self {
        Self {
            member: SoftwareMember::generate(rng, Member::reader),
            local: LocalKey::generate(rng),
        }
    }

    /// Encrypts the keys with a passphrase. `cost` determines the duration.
    pub fn encrypt(
        &self,
        rng: &mut dyn CryptoRng,
        passphrase: &Secret,
        cost: Argon2Cost,
    ) -> Vec<u8> {
        let (header, content) = (header(&self.member.id()), self.to_plain());
        Stretched::fresh(rng, passphrase, cost, LABEL).encrypt(rng, &header, content.expose())
    }

    /// Opens the keys of `device` with any spelling of their passphrase. The cost in `bytes` determines the duration.
    ///
    /// # Errors
    /// [`CryptoError::Format`] if the layout is invalid; [`CryptoError::DoesNotOpen`] for another passphrase,
    /// another device or altered bytes.
    pub fn open(passphrase: &Secret, device: &MemberId, bytes: &[u8]) -> Result<Self, CryptoError> {
        let (_, content) = Stretched::unlock(passphrase, LABEL, &header(device), bytes)?;
        let keys = Self::from_plain(&content).map_err(|_| CryptoError::DoesNotOpen)?;
        if keys.member.id() == *device { Ok(keys) } else { Err(CryptoError::DoesNotOpen) }
    }

    /// Encrypts the keys with 32 random bytes.
    pub fn encrypt_with_key(&self, rng: &mut dyn CryptoRng, key: &Secret32) -> Vec<u8> {
        let (header, content) = (header(&self.member.id()), self.to_plain());
        envelope::encrypt(rng, &derive(key, &[KEY_LABEL]), &header, content.expose())
    }

    /// Opens the output of [`DeviceKeys::encrypt_with_key`]. Errors as for [`DeviceKeys::open`].
    pub fn open_with_key(
        key: &Secret32,
        device: &MemberId,
        bytes: &[u8],
    ) -> Result<Self, CryptoError> {
        Self::from_plain(&envelope::open(&derive(key, &[KEY_LABEL]), &header(device), bytes)?)
    }

    /// Encodes the keys in clear, for a file that only its owner can read.
    pub fn to_plain(&self) -> Secret {
        let (sign, encryption) = self.member.scalars();
        let encryption = encryption.expect("a device has an encryption key");
        let magic = if self.member.member().is_reader() { READER_MAGIC } else { MAGIC };
        let writer = Writer::with_capacity(CONTENT_LEN).opening(magic, Suite::P256);
        let writer = writer.bytes(sign.expose()).bytes(encryption.expose());
        Secret::new(writer.bytes(self.local.key().expose()).finish())
    }

    /// Parses the output of [`DeviceKeys::to_plain`].
    ///
    /// # Errors
    /// [`CryptoError::Format`] or [`CryptoError::BadKey`] if the bytes are invalid.
    pub fn from_plain(plain: &Secret) -> Result<Self, CryptoError> {
        let mut reader = Reader::new("device keys", plain.expose());
        let is_reader = plain.expose().starts_with(READER_MAGIC);
        reader.opening(if is_reader { READER_MAGIC } else { MAGIC })?;
        let describe = if is_reader { Member::reader } else { Member::device };
        let mut key = || reader.array("key").map(Secret32::new);
        let (sign, encryption, local) = (key()?, key()?, key()?);
        reader.finish()?;
        Ok(Self {
            member: SoftwareMember::with_keys(sign, encryption, describe)?,
            local: LocalKey::from_key(local),
        })
    }
}

fn header(device: &MemberId) -> EnvelopeHeader {
    let id = RecordId::from_bytes(*device.as_bytes());
    EnvelopeHeader { id, ..EnvelopeHeader::new(Purpose::DeviceKeys, WalletId::ZERO) }
}

#[cfg(test)]
mod tests;
