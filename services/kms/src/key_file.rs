//! The provider with a key file: in clear, encrypted by a passphrase, or encrypted by a secret that is split into
//! shares.
//!
//! The file has the key of one epoch, from which all later ones follow. Destroying an epoch overwrites the file with the
//! next key. Copies of the file are out of reach here; their owner advances them with `holdfast cluster key advance`.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use crypto::shamir::{Share, combine};
use crypto::{CryptoError, EpochKey, FileCipher, Secret32};
use parking_lot::Mutex;
use types::{Envelope, PassphraseFront, Secret, WalletId};

use crate::provider::Result;
use crate::{KeyName, KeyProvider, ProviderError};

/// Time within which all shares must arrive.
const SHARES_KEPT: Duration = Duration::from_secs(3600);

/// How a key file is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// By its mode only.
    Plain,
    /// By a passphrase.
    Passphrase,
    /// By Shamir shares.
    Shares,
}

/// Why a key file stays locked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum UnlockError {
    #[error("the passphrase does not open the epoch key")]
    Passphrase,
    #[error("this is no share, or it has a typing error")]
    NoShare,
    #[error("the share belongs to another key file")]
    ForeignShare,
    #[error(
        "the shares do not open the key file: one of them is wrong; begin again with the first"
    )]
    WrongShares,
    #[error("{0}")]
    Unreadable(String),
}

/// A key file of this node. Clones share their state.
#[derive(Clone)]
pub struct KeyFile {
    path: PathBuf,
    /// How it is protected.
    pub protection: Protection,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    key: Option<Arc<EpochKey>>,
    cipher: Option<Arc<FileCipher>>,
    shares: Vec<Share>,
    first_share: Option<Instant>,
}

impl KeyFile {
    /// Opens a plain file. An encrypted one stays locked.
    ///
    /// # Errors
    /// A plain file cannot be read, or has no key.
    pub fn open(path: &Path, protection: Protection) -> Result<Self, String> {
        let file = Self { path: path.to_owned(), protection, state: Arc::default() };
        if protection == Protection::Plain {
            let key = EpochKey::from_file(&file.read()?)
                .map_err(|error| format!("no epoch key ({error})"))?;
            file.state.lock().key = Some(Arc::new(key));
        }
        Ok(file)
    }

    fn read(&self) -> Result<Secret, String> {
        std::fs::read(&self.path)
            .map(Secret::new)
            .map_err(|error| format!("{} cannot be read: {error}", self.path.display()))
    }

    /// The key in the file; `None` while it is locked.
    pub fn key(&self) -> Option<Arc<EpochKey>> {
        self.state.lock().key.clone()
    }

    /// Opens the file with its passphrase. Takes about a second.
    ///
    /// # Errors
    /// [`UnlockError::Passphrase`], or the file cannot be read.
    pub fn unlock(&self, passphrase: &Secret) -> Result<(), UnlockError> {
        let file = self.read().map_err(UnlockError::Unreadable)?;
        let opened = FileCipher::new(passphrase, file.expose())
            .and_then(|cipher| Ok((cipher.open(file.expose())?, cipher)));
        let (key, cipher) = opened.map_err(|error| match error {
            CryptoError::DoesNotOpen => UnlockError::Passphrase,
            error => UnlockError::Unreadable(format!(
                "{} has no encrypted epoch key: {error}",
                self.path.display()
            )),
        })?;
        *self.state.lock() =
            State { key: Some(Arc::new(key)), cipher: Some(Arc::new(cipher)), ..State::default() };
        Ok(())
    }

    /// Adds a share, and opens the file with the last one. Returns how many are still missing.
    ///
    /// # Errors
    /// [`UnlockError`]. Only [`UnlockError::WrongShares`] discards the earlier shares.
    pub fn add_share(&self, text: &Secret) -> Result<u32, UnlockError> {
        let share = Share::parse(text.expose()).ok_or(UnlockError::NoShare)?;
        if !self.read().map_err(UnlockError::Unreadable)?.expose().starts_with(&share.set) {
            return Err(UnlockError::ForeignShare);
        }
        let mut state = self.state.lock();
        if state.key.is_some() {
            return Ok(0);
        }
        if state.shares.is_empty()
            || state.first_share.is_some_and(|first| first.elapsed() > SHARES_KEPT)
        {
            (state.shares, state.first_share) = (Vec::new(), Some(Instant::now()));
        }
        let threshold = u32::from(share.threshold);
        state.shares.retain(|known| known.x != share.x);
        state.shares.push(share);
        if let missing @ 1.. = threshold.saturating_sub(state.shares.len() as u32) {
            return Ok(missing);
        }
        let secret = combine(&std::mem::take(&mut state.shares));
        drop(state);
        match self.unlock(&Secret::new(secret.expose().to_vec())) {
            Err(UnlockError::Passphrase) => Err(UnlockError::WrongShares),
            unlocked => unlocked.map(|()| 0),
        }
    }

    /// Discards the shares that have arrived.
    pub fn discard_shares(&self) {
        self.state.lock().shares.clear();
    }

    /// Overwrites the file so that it begins at this epoch, unless it begins there or later already.
    ///
    /// The write is in place and shorter than a sector, so it is atomic and leaves no old file behind.
    ///
    /// # Errors
    /// The file is locked, or cannot be written.
    pub fn advance(&self, epoch: u32) -> Result<()> {
        let cipher = {
            let mut state = self.state.lock();
            state.key = state.key.take().map(|key| key.advance(epoch).map_or(key, Arc::new));
            state.cipher.clone()
        };
        if self.stored_epoch().map_err(ProviderError::Failed)? >= epoch {
            return Ok(());
        }
        let key = self.key().ok_or(ProviderError::Locked)?;
        let bytes = cipher.map_or_else(
            || key.to_file(),
            |cipher| Secret::new(cipher.encrypt(&mut crate::rng(), &key)),
        );
        let file = OpenOptions::new().write(true).open(&self.path);
        file.and_then(|mut file| file.write_all(bytes.expose()).and_then(|()| file.sync_all())).map_err(|error| {
            let path = self.path.display();
            ProviderError::Failed(format!("{path} cannot be written: {error}; replace it by a copy after `holdfast cluster key advance FILE --epoch {epoch}`"))
        })
    }

    /// The epoch in the file, which an operator may have replaced.
    fn stored_epoch(&self) -> Result<u32, String> {
        let file = self.read()?;
        let epoch = match EpochKey::is_encrypted_file(file.expose()) {
            true => PassphraseFront::split(file.expose())
                .and_then(|(_, encrypted)| Envelope::parse(encrypted))
                .map(|encrypted| encrypted.header.generation)
                .ok(),
            false => EpochKey::from_file(&file).map(|key| key.epoch()).ok(),
        };
        epoch.ok_or_else(|| format!("{} has no epoch key", self.path.display()))
    }

    fn key_of(&self, name: &KeyName) -> Result<EpochKey> {
        let key = self.key().ok_or(ProviderError::Locked)?;
        key.advance(name.epoch).ok_or_else(|| {
            ProviderError::Failed(format!(
                "the key of epoch {} was destroyed; {} begins at epoch {}",
                name.epoch,
                self.path.display(),
                key.epoch()
            ))
        })
    }
}

#[async_trait]
impl KeyProvider for KeyFile {
    async fn create(&self, name: &KeyName) -> Result<()> {
        self.key_of(name).map(drop)
    }

    async fn wrap(&self, name: &KeyName, wallet: WalletId, key: &Secret32) -> Result<Vec<u8>> {
        Ok(self.key_of(name)?.wrap(&mut crate::rng(), &wallet, key))
    }

    async fn unwrap(&self, name: &KeyName, wallet: WalletId, wrapped: &[u8]) -> Result<Secret32> {
        self.key_of(name)?.open(&wallet, wrapped).map_err(|_| ProviderError::DoesNotOpen)
    }

    async fn destroy(&self, name: &KeyName) -> Result<()> {
        let (file, next) = (self.clone(), name.epoch.saturating_add(1));
        let advanced = tokio::task::spawn_blocking(move || file.advance(next)).await;
        advanced.unwrap_or_else(|error| Err(ProviderError::Failed(error.to_string())))
    }
}
