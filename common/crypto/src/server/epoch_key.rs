//! Epoch keys: each wraps the data keys of all wallets for some weeks and is then destroyed.
//!
//! At rest an epoch key is a file that only the server can read, in clear or encrypted with a passphrase
//! (purpose 8). The server reads the file and sets its mode.
//!
//! The key of a file gives those of all later epochs, and none of an earlier one. So nodes need not exchange keys, and
//! a file destroys an epoch by advancing to the next.

use rand::CryptoRng;
use types::layout::{Reader, Writer};
use types::{Argon2Cost, EnvelopeHeader, PassphraseFront, Purpose, Secret, Suite, WalletId};

use crate::error::CryptoError;
use crate::kdf::derive;
use crate::passphrase::Stretched;
use crate::secret::Secret32;
use crate::{envelope, hazmat};

const MAGIC: &[u8; 4] = b"HFek";
const LABEL: &[u8] = b"epoch";
const FILE_LEN: usize = 4 + 1 + 2 + 4 + 32;

/// Key of one epoch, wiped on drop.
pub struct EpochKey {
    epoch: u32,
    key: Secret32,
    wrap: Secret32,
    session: Secret32,
}

impl EpochKey {
    /// Generates a new key.
    pub fn generate(rng: &mut dyn CryptoRng, epoch: u32) -> Self {
        Self::new(epoch, Secret32::random(rng))
    }

    /// The key of an epoch from its bytes.
    pub fn new(epoch: u32, key: Secret32) -> Self {
        let (wrap, session) = (derive(&key, &[b"wrap"]), derive(&key, &[b"session"]));
        Self { epoch, key, wrap, session }
    }

    /// Encodes a key file in clear: `"HFek" ‖ fmt 01 ‖ suite u16 ‖ epoch u32 ‖ key 32`.
    pub fn to_file(&self) -> Secret {
        let writer = Writer::with_capacity(FILE_LEN).opening(MAGIC, Suite::P256).u32(self.epoch);
        Secret::new(writer.bytes(self.key.expose()).finish())
    }

    /// Parses a key file in clear.
    ///
    /// # Errors
    /// [`CryptoError::Format`] names the invalid field.
    pub fn from_file(file: &Secret) -> Result<Self, CryptoError> {
        let mut reader = Reader::new("epoch key file", file.expose());
        reader.opening(MAGIC)?;
        let epoch = reader.u32("epoch")?;
        reader.require(epoch != 0, "epoch", "1 or more")?;
        let key = Secret32::new(reader.array("key")?);
        reader.finish()?;
        Ok(Self::new(epoch, key))
    }

    /// Encodes a key file that a passphrase opens. `cost` determines the duration.
    pub fn to_encrypted_file(
        &self,
        rng: &mut dyn CryptoRng,
        passphrase: &Secret,
        cost: Argon2Cost,
    ) -> Vec<u8> {
        FileCipher(Stretched::fresh(rng, passphrase, cost, LABEL)).encrypt(rng, self)
    }

    /// Opens a key file with its passphrase. The cost in the file determines the duration.
    ///
    /// # Errors
    /// [`CryptoError::Format`] if the layout is invalid; [`CryptoError::DoesNotOpen`] for another passphrase or
    /// altered bytes.
    pub fn from_encrypted_file(passphrase: &Secret, file: &[u8]) -> Result<Self, CryptoError> {
        FileCipher::new(passphrase, file)?.open(file)
    }

    /// Whether a key file needs a passphrase.
    pub fn is_encrypted_file(file: &[u8]) -> bool {
        !file.starts_with(MAGIC)
    }

    /// Epoch number, from 1.
    pub fn epoch(&self) -> u32 {
        self.epoch
    }

    /// The bytes of the key, to be wrapped by another one.
    pub fn secret(&self) -> &Secret32 {
        &self.key
    }

    /// The key of this or a later epoch; `None` for an earlier one.
    pub fn advance(&self, epoch: u32) -> Option<Self> {
        let next = |key, _| derive(&key, &[b"next"]);
        (epoch >= self.epoch).then(|| {
            Self::new(epoch, (self.epoch..epoch).fold(Secret32::new(self.key.expose()), next))
        })
    }

    /// Identifies the key, and reveals nothing about it.
    pub fn commitment(&self) -> [u8; 32] {
        *derive(&self.key, &[b"commitment"]).expose()
    }

    /// The root key of a cluster that begins with this key.
    pub fn root(&self) -> Secret32 {
        derive(&self.key, &[b"root"])
    }

    /// Wraps a key for a wallet (purpose 7).
    pub fn wrap(&self, rng: &mut dyn CryptoRng, wallet: &WalletId, key: &Secret32) -> Vec<u8> {
        envelope::encrypt(
            rng,
            &self.wrap,
            &header(Purpose::DataKey, *wallet, self.epoch),
            key.expose(),
        )
    }

    /// Unwraps a key that was wrapped for this wallet in this epoch.
    ///
    /// # Errors
    /// [`CryptoError::Format`] if the bytes are not an envelope; [`CryptoError::DoesNotOpen`] if they were
    /// altered or belong to another wallet or epoch.
    pub fn open(&self, wallet: &WalletId, wrapped: &[u8]) -> Result<Secret32, CryptoError> {
        let key =
            envelope::open(&self.wrap, &header(Purpose::DataKey, *wallet, self.epoch), wrapped)?;
        Secret32::from_slice(key.expose()).ok_or(CryptoError::DoesNotOpen)
    }

    /// The key of registers and tickets.
    pub(super) fn register_key(&self) -> Secret32 {
        derive(&self.key, &[b"register"])
    }

    /// HMAC-SHA-256 for session tokens.
    pub(crate) fn session_mac(&self, message: &[u8]) -> Secret32 {
        hazmat::hmac(self.session.expose(), &[message])
    }
}

/// The stretched passphrase of an encrypted key file. It also encrypts the keys of later epochs.
pub struct FileCipher(Stretched);

impl FileCipher {
    /// Stretches the spelling of a passphrase that opens a file, with the salt and cost of that file.
    ///
    /// # Errors
    /// As [`EpochKey::from_encrypted_file`].
    pub fn new(passphrase: &Secret, file: &[u8]) -> Result<Self, CryptoError> {
        let epoch = types::Envelope::parse(PassphraseFront::split(file)?.1)?.header.generation;
        let header = header(Purpose::EpochKey, WalletId::ZERO, epoch);
        Ok(Self(Stretched::unlock(passphrase, LABEL, &header, file)?.0))
    }

    /// Opens a key file with the same salt.
    ///
    /// # Errors
    /// As [`EpochKey::from_encrypted_file`].
    pub fn open(&self, file: &[u8]) -> Result<EpochKey, CryptoError> {
        let epoch = types::Envelope::parse(PassphraseFront::split(file)?.1)?.header.generation;
        let key = self.0.open(&header(Purpose::EpochKey, WalletId::ZERO, epoch), file)?;
        Ok(EpochKey::new(
            epoch,
            Secret32::from_slice(key.expose()).ok_or(CryptoError::DoesNotOpen)?,
        ))
    }

    /// Encodes a key file.
    pub fn encrypt(&self, rng: &mut dyn CryptoRng, key: &EpochKey) -> Vec<u8> {
        self.0.encrypt(rng, &header(Purpose::EpochKey, WalletId::ZERO, key.epoch), key.key.expose())
    }
}

fn header(purpose: Purpose, wallet: WalletId, epoch: u32) -> EnvelopeHeader {
    EnvelopeHeader { generation: epoch, ..EnvelopeHeader::new(purpose, wallet) }
}
