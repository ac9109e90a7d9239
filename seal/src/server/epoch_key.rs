//! Epoch keys: each wraps the data keys of all wallets for some weeks and is then destroyed.
//!
//! At rest an epoch key is a file that only the server can read, in clear or sealed by a passphrase
//! (purpose 8). The server reads the file and sets its mode.
//!
//! An epoch key remembers the data keys that it unwrapped lately, and wipes them when it is dropped.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::CryptoRng;
use types::layout::{Reader, Writer};
use types::{
    Argon2Cost, EnvelopeHeader, PassphraseFront, Purpose, Sealed, Secret, Suite, WalletId,
};

use super::DataKey;
use crate::error::SealError;
use crate::kdf::derive;
use crate::passphrase::Stretched;
use crate::secret::Secret32;
use crate::{envelope, hazmat};

const MAGIC: &[u8; 4] = b"HFek";
const LABEL: &[u8] = b"epoch";
const FILE_LEN: usize = 4 + 1 + 2 + 4 + 32;
/// Unwrapped data keys to remember, with about 700 bytes each. At this number all are forgotten.
const OPENED_MAX: usize = 4096;

/// Unwrapped data keys, by wallet and wrapped form. So a key is found exactly where it would be unwrapped.
type Opened = HashMap<(WalletId, Sealed), Arc<DataKey>>;

/// Key of one epoch, wiped on drop.
pub struct EpochKey {
    epoch: u32,
    key: Secret32,
    wrap: Secret32,
    session: Secret32,
    opened: Mutex<Opened>,
}

impl EpochKey {
    /// Generates a new key.
    pub fn generate(rng: &mut dyn CryptoRng, epoch: u32) -> Self {
        Self::new(epoch, Secret32::random(rng))
    }

    fn new(epoch: u32, key: Secret32) -> Self {
        let (wrap, session) = (derive(&key, &[b"wrap"]), derive(&key, &[b"session"]));
        Self { epoch, key, wrap, session, opened: Mutex::default() }
    }

    /// Encodes a key file in clear: `"HFek" ‖ fmt 01 ‖ suite u16 ‖ epoch u32 ‖ key 32`.
    pub fn to_file(&self) -> Secret {
        let writer = Writer::with_capacity(FILE_LEN).opening(MAGIC, Suite::P256).u32(self.epoch);
        Secret::new(writer.bytes(self.key.expose()).finish())
    }

    /// Parses a key file in clear.
    ///
    /// # Errors
    /// [`SealError::Format`] names the invalid field.
    pub fn from_file(file: &Secret) -> Result<Self, SealError> {
        let mut reader = Reader::new("epoch key file", file.expose());
        reader.opening(MAGIC)?;
        let epoch = reader.u32("epoch")?;
        reader.require(epoch != 0, "epoch", "1 or more")?;
        let key = Secret32::new(reader.array("key")?);
        reader.finish()?;
        Ok(Self::new(epoch, key))
    }

    /// Encodes a key file that a passphrase opens. `cost` determines the duration.
    pub fn to_sealed_file(
        &self,
        rng: &mut dyn CryptoRng,
        passphrase: &Secret,
        cost: Argon2Cost,
    ) -> Vec<u8> {
        let header = header(Purpose::EpochKey, WalletId::ZERO, self.epoch);
        Stretched::fresh(rng, passphrase, cost, LABEL).seal(rng, &header, self.key.expose())
    }

    /// Opens a key file with its passphrase. The cost in the file determines the duration.
    ///
    /// # Errors
    /// [`SealError::Format`] if the layout is invalid; [`SealError::DoesNotOpen`] for another passphrase or
    /// altered bytes.
    pub fn from_sealed_file(passphrase: &Secret, file: &[u8]) -> Result<Self, SealError> {
        let (front, sealed) = PassphraseFront::split(file)?;
        let epoch = types::Envelope::parse(sealed)?.header.generation;
        let stretched = Stretched::under(front, passphrase, LABEL);
        let key = stretched.open(&header(Purpose::EpochKey, WalletId::ZERO, epoch), file)?;
        let key = Secret32::from_slice(key.expose()).ok_or(SealError::DoesNotOpen)?;
        Ok(Self::new(epoch, key))
    }

    /// Whether a key file needs a passphrase.
    pub fn is_sealed_file(file: &[u8]) -> bool {
        !file.starts_with(MAGIC)
    }

    /// Epoch number, from 1.
    pub fn epoch(&self) -> u32 {
        self.epoch
    }

    /// Wraps a wallet's data key (purpose 7).
    pub fn wrap(&self, rng: &mut dyn CryptoRng, wallet: &WalletId, key: &DataKey) -> Sealed {
        let header = header(Purpose::DataKey, *wallet, self.epoch);
        envelope::seal(rng, &self.wrap, &header, key.key().expose()).into()
    }

    /// Unwraps a data key that was wrapped for this wallet in this epoch.
    ///
    /// # Errors
    /// [`SealError::Format`] if the bytes are not an envelope; [`SealError::DoesNotOpen`] if they were
    /// altered or belong to another wallet or epoch.
    pub fn open(&self, wallet: &WalletId, wrapped: &Sealed) -> Result<Arc<DataKey>, SealError> {
        let name = (*wallet, wrapped.clone());
        if let Some(key) = self.opened().get(&name) {
            return Ok(Arc::clone(key));
        }
        let header = header(Purpose::DataKey, *wallet, self.epoch);
        let key = envelope::open(&self.wrap, &header, wrapped.as_bytes())?;
        let key = Secret32::from_slice(key.expose()).ok_or(SealError::DoesNotOpen)?;
        let key = Arc::new(DataKey::from_key(key));
        let mut opened = self.opened();
        if opened.len() >= OPENED_MAX {
            opened.clear();
        }
        opened.insert(name, Arc::clone(&key));
        Ok(key)
    }

    // A panic under the lock cannot leave the map half-changed, because every change is one call.
    fn opened(&self) -> MutexGuard<'_, Opened> {
        self.opened.lock().unwrap_or_else(PoisonError::into_inner)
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

fn header(purpose: Purpose, wallet: WalletId, epoch: u32) -> EnvelopeHeader {
    EnvelopeHeader { generation: epoch, ..EnvelopeHeader::new(purpose, wallet) }
}
