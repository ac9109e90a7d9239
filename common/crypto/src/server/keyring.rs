//! Keyring: the key of each epoch with which a running server encrypts registers and signs session tokens.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::CryptoRng;
use types::{EnvelopeHeader, Purpose, RegisterId, Secret, WalletId};

use super::EpochKey;
use crate::envelope;
use crate::error::CryptoError;
use crate::secret::Secret32;

/// Reason why a keyring operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum KeyringError {
    #[error("the server is locked: an operator must unlock it")]
    Locked,
    /// The key was destroyed, or not yet given to this server.
    #[error("the key of epoch {0} is not held by this server")]
    UnknownEpoch(u32),
    #[error("use the epoch key")]
    Key(#[from] CryptoError),
}

/// Epoch keys by number, shared by all parts of a server. Starts locked.
#[derive(Default)]
pub struct ServerKeyring {
    keys: Mutex<BTreeMap<u32, Arc<EpochKey>>>,
}

impl ServerKeyring {
    /// Creates a keyring without keys.
    pub fn locked() -> Self {
        Self::default()
    }

    /// Adds a key. The key of the highest epoch encrypts.
    pub fn unlock(&self, key: Arc<EpochKey>) {
        self.keys().insert(key.epoch(), key);
    }

    /// Replaces all keys.
    pub fn replace(&self, keys: impl IntoIterator<Item = Arc<EpochKey>>) {
        *self.keys() = keys.into_iter().map(|key| (key.epoch(), key)).collect();
    }

    /// Whether the keyring has no keys.
    pub fn is_locked(&self) -> bool {
        self.keys().is_empty()
    }

    /// Current epoch, whose key encrypts.
    ///
    /// # Errors
    /// [`KeyringError::Locked`].
    pub fn epoch(&self) -> Result<u32, KeyringError> {
        Ok(self.current()?.epoch())
    }

    /// Encrypts one version of a register: `epoch u32 ‖ Envelope`.
    pub fn encrypt_register(
        &self,
        rng: &mut dyn CryptoRng,
        id: RegisterId,
        version: u64,
        value: &[u8],
    ) -> Result<Vec<u8>, KeyringError> {
        let key = self.current()?;
        let encrypted =
            envelope::encrypt(rng, &key.register_key(), &register_header(id, version), value);
        Ok([&key.epoch().to_be_bytes()[..], &encrypted].concat())
    }

    /// Opens a value that was encrypted for this register and version.
    pub fn open_register(
        &self,
        id: RegisterId,
        version: u64,
        encrypted: &[u8],
    ) -> Result<Secret, KeyringError> {
        let (epoch, encrypted) = encrypted.split_first_chunk().ok_or(CryptoError::DoesNotOpen)?;
        let key = self.of(u32::from_be_bytes(*epoch))?.register_key();
        Ok(envelope::open(&key, &register_header(id, version), encrypted)?)
    }

    /// MAC of a session token of this epoch.
    pub(crate) fn session_mac(&self, epoch: u32, message: &[u8]) -> Result<Secret32, KeyringError> {
        Ok(self.of(epoch)?.session_mac(message))
    }

    fn current(&self) -> Result<Arc<EpochKey>, KeyringError> {
        self.keys().values().next_back().cloned().ok_or(KeyringError::Locked)
    }

    /// The key of an epoch.
    pub fn of(&self, epoch: u32) -> Result<Arc<EpochKey>, KeyringError> {
        let keys = self.keys();
        if keys.is_empty() {
            return Err(KeyringError::Locked);
        }
        keys.get(&epoch).cloned().ok_or(KeyringError::UnknownEpoch(epoch))
    }

    // A panic under the lock cannot leave the map half-changed, because every change is one call.
    fn keys(&self) -> MutexGuard<'_, BTreeMap<u32, Arc<EpochKey>>> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn register_header(id: RegisterId, version: u64) -> EnvelopeHeader {
    EnvelopeHeader {
        version,
        ..EnvelopeHeader::new(Purpose::Outer, WalletId::from_bytes(*id.as_bytes()))
    }
}
