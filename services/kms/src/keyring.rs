//! The keys of a node: its seals, the epochs that it has opened, and the data keys that it unwrapped lately.
//!
//! Any one seal of an epoch unwraps. While a seal is out of reach, new keys lack its part, and a later rewrap adds it.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crypto::{DataKey, EpochKey, RootKey, Secret32, ServerKeyring};
use lru::LruCache;
use parking_lot::Mutex;
use types::{Ciphertext, WalletId, WrappedKey};

use crate::{Epoch, Epochs, KeyFile, KeyName, KeyProvider, Protection, ProviderError};

mod commitment;
mod rotation;
mod samples;
#[cfg(test)]
mod tests;

/// Takes the place of a wallet when service keys and root keys are wrapped. Real ids are hashes.
const NO_WALLET: WalletId = WalletId::from_bytes([0xff; 32]);
/// Unwrapped data keys to remember, with about 700 bytes each. The least recently used one gives way.
const OPENED_MAX: NonZeroUsize = NonZeroUsize::new(4096).unwrap();
/// Time after a failure for which requests prefer the other seal.
const AVOIDED: Duration = Duration::from_secs(15);

type Result<T, E = KeyError> = std::result::Result<T, E>;

/// Why a key is not available.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum KeyError {
    #[error("the node has not opened its keys")]
    Locked,
    #[error(
        "key epoch {0} is destroyed or unknown; a backup from that time opens only with the journal"
    )]
    UnknownEpoch(u32),
    #[error("seal {seal:?}: {error}")]
    Seal { seal: String, error: ProviderError },
}

impl KeyError {
    fn of_seal(seal: &str, error: ProviderError) -> Self {
        Self::Seal { seal: seal.to_owned(), error }
    }
}

/// A provider under the name by which epochs refer to it.
pub struct Seal {
    name: String,
    provider: Box<dyn KeyProvider>,
    /// The last call, if it failed.
    failure: Mutex<Option<(Instant, ProviderError)>>,
    /// Whether it may be asked for keys that were destroyed on purpose.
    has_old_list: AtomicBool,
}

impl Seal {
    /// Names a provider.
    pub fn new(name: &str, provider: impl KeyProvider + 'static) -> Self {
        Self {
            name: name.to_owned(),
            provider: Box::new(provider),
            failure: Mutex::default(),
            has_old_list: AtomicBool::default(),
        }
    }

    /// The provider as a key file. Only those are unlocked by operators, and have a key before the first rotation.
    fn key_file(&self) -> Option<&KeyFile> {
        (&*self.provider as &dyn std::any::Any).downcast_ref()
    }

    /// Remembers the outcome of a call, and logs changes.
    fn note<T>(&self, result: Result<T, ProviderError>) -> Result<T> {
        let failure = result.as_ref().err().map(|error| (Instant::now(), error.clone()));
        let before = std::mem::replace(&mut *self.failure.lock(), failure).map(|(_, error)| error);
        match (&result, before) {
            _ if self.has_old_list.load(Ordering::Relaxed) => {}
            (Ok(_), Some(ProviderError::Failed(_))) => {
                tracing::info!(seal = self.name, "seal works again")
            }
            (Err(error @ ProviderError::Failed(_)), before) if before.as_ref() != Some(error) => {
                tracing::error!(seal = self.name, %error, "seal failed")
            }
            _ => {}
        }
        result.map_err(|error| KeyError::of_seal(&self.name, error))
    }

    fn is_avoided(&self) -> bool {
        matches!(*self.failure.lock(), Some((time, ProviderError::Failed(_))) if time.elapsed() < AVOIDED)
    }

    async fn wrap(&self, name: &KeyName, wallet: WalletId, key: &Secret32) -> Result<Vec<u8>> {
        self.note(self.provider.wrap(name, wallet, key).await)
    }

    async fn unwrap(&self, name: &KeyName, wallet: WalletId, wrapped: &[u8]) -> Result<Secret32> {
        self.note(self.provider.unwrap(name, wallet, wrapped).await)
    }
}

/// The keys of one node.
pub struct Keyring {
    seals: Vec<Seal>,
    /// The service keys of the open epochs.
    pub service: ServerKeyring,
    /// The version of the list, and the list.
    epochs: Mutex<(u64, Arc<Epochs>)>,
    /// Without a list: whether stored data or other nodes contradict the first key.
    is_contradicted: AtomicBool,
    root: Mutex<Option<Arc<RootKey>>>,
    /// By wallet and wrapped form, so that a key is found exactly where it would be unwrapped.
    opened: Mutex<LruCache<(WalletId, Ciphertext), Arc<DataKey>>>,
}

impl Keyring {
    /// A keyring that knows no list of epochs yet, and so uses the first key file.
    pub fn new(seals: Vec<Seal>) -> Self {
        let keyring = Self {
            seals,
            service: ServerKeyring::locked(),
            epochs: Mutex::default(),
            is_contradicted: AtomicBool::default(),
            root: Mutex::default(),
            opened: Mutex::new(LruCache::sparse(OPENED_MAX)),
        };
        keyring.adopt(None);
        keyring
    }

    /// The list of epochs that was loaded last, and its version.
    pub fn epochs(&self) -> (u64, Arc<Epochs>) {
        self.epochs.lock().clone()
    }

    /// Sets whether the list may name epochs that were destroyed since, as after a restart. Failures of that time say
    /// nothing about a seal, so they are not reported.
    pub fn doubt_epochs(&self, is_doubted: bool) {
        for seal in &self.seals {
            let mut failure = seal.failure.lock();
            if seal.has_old_list.swap(is_doubted, Ordering::Relaxed) {
                failure.take_if(|(_, error)| matches!(error, ProviderError::Failed(_)));
            }
        }
    }

    /// Whether no epoch is open.
    pub fn is_locked(&self) -> bool {
        self.service.is_locked()
    }

    /// Renews the credentials that are due. Returns the name of each seal, its lease, and why a renewal has failed.
    pub async fn renew(&self) -> Vec<(&str, Option<crate::Lease>, Option<ProviderError>)> {
        let mut leases = Vec::new();
        for seal in &self.seals {
            let failure = seal.provider.renew().await.err();
            leases.push((seal.name.as_str(), seal.provider.lease(), failure));
        }
        leases
    }

    /// The names of the seals, each with the error of its last call. It omits those whose failure is in doubt.
    pub fn health(&self) -> Vec<(String, Option<ProviderError>)> {
        let error = |seal: &Seal| match self.is_foreign(seal) {
            true => Some(ProviderError::OtherKey),
            false => seal.failure.lock().clone().map(|(_, error)| error),
        };
        let describe = |seal: &Seal| match error(seal) {
            Some(ProviderError::Failed(_)) if seal.has_old_list.load(Ordering::Relaxed) => None,
            error => Some((seal.name.clone(), error)),
        };
        self.seals.iter().filter_map(describe).collect()
    }

    /// The names of the seals.
    pub fn seals(&self) -> Vec<String> {
        self.seals.iter().map(|seal| seal.name.clone()).collect()
    }

    /// Whether a seal opens without an operator.
    pub fn opens_unattended(&self) -> bool {
        self.seals
            .iter()
            .any(|seal| seal.key_file().is_none_or(|file| file.protection == Protection::Plain))
    }

    /// The key files among the seals.
    pub fn key_files(&self) -> impl Iterator<Item = &KeyFile> {
        self.seals.iter().filter_map(|seal| seal.key_file())
    }

    /// The root key.
    pub fn root(&self) -> Result<Arc<RootKey>> {
        self.root.lock().clone().ok_or(KeyError::Locked)
    }

    fn seal(&self, name: &str) -> Result<&Seal> {
        let problem = "the settings of this node have no seal of this name";
        let found = self.seals.iter().find(|seal| seal.name == name);
        found.ok_or_else(|| KeyError::of_seal(name, ProviderError::Failed(problem.into())))
    }

    /// The key of a cluster without a list of epochs.
    fn first_key(&self) -> Result<Arc<EpochKey>> {
        self.key_files().next().and_then(KeyFile::key).ok_or(KeyError::Locked)
    }

    /// Replaces the list of epochs, and closes those that it lacks. `read` runs under the lock, so that a
    /// caller with an older state cannot replace a newer list.
    pub fn set_epochs(&self, read: impl FnOnce() -> Option<(u64, Epochs)>) {
        let mut loaded = self.epochs.lock();
        if let Some((version, epochs)) =
            read().filter(|(version, epochs)| (*version, epochs) != (loaded.0, &*loaded.1))
        {
            *loaded = (version, Arc::new(epochs));
            self.is_contradicted.store(false, Ordering::Relaxed);
            self.opened.lock().clear();
            self.keep(&loaded.1, None);
        }
    }

    /// Opens the epochs of the list that are not open yet.
    ///
    /// # Errors
    /// No seal opens the current epoch.
    pub async fn open_epochs(&self) -> Result<()> {
        let ((_, epochs), mut outcome) = (self.epochs(), Ok(()));
        if epochs.current().is_none() && self.is_locked() {
            self.adopt(None);
        }
        for epoch in epochs.live().rev().filter(|epoch| self.service.of(epoch.name.epoch).is_err())
        {
            let parts: Vec<_> = epoch.seals.iter().map(|(_, wrapped)| &wrapped[..]).collect();
            match self.unwrap(epoch, NO_WALLET, &parts).await {
                Ok(key) => self.adopt(Some(Arc::new(EpochKey::new(epoch.name.epoch, key)))),
                Err(error) if Some(epoch) == epochs.current() => outcome = Err(error),
                Err(_) => {}
            }
        }
        outcome
    }

    fn adopt(&self, key: Option<Arc<EpochKey>>) {
        self.keep(&self.epochs.lock().1, key);
    }

    /// Keeps those of the open service keys and the new one that belong to the list. The caller holds its lock.
    fn keep(&self, epochs: &Epochs, new: Option<Arc<EpochKey>>) {
        let (keys, root): (Vec<_>, _) = match epochs.current() {
            None if self.is_contradicted.load(Ordering::Relaxed) => (Vec::new(), None),
            None => (
                self.first_key().into_iter().collect(),
                self.first_key().ok().map(|key| key.root()),
            ),
            Some(_) => {
                let key_of = |epoch: &Epoch| {
                    let mut known =
                        self.service.of(epoch.name.epoch).into_iter().chain(new.clone());
                    let key = known.find(|key| {
                        key.epoch() == epoch.name.epoch && key.commitment() == epoch.commitment
                    })?;
                    Some((key.open(&NO_WALLET, &epoch.root).ok()?, key))
                };
                let (mut roots, keys): (Vec<_>, _) = epochs.live().filter_map(key_of).unzip();
                (keys, roots.pop())
            }
        };
        *self.root.lock() = root.map(|root| Arc::new(RootKey(root)));
        self.service.replace(keys);
    }

    /// Wraps the data key of a new wallet, with every seal that works.
    pub async fn wrap(&self, wallet: WalletId, key: &Arc<DataKey>) -> Result<Ciphertext> {
        let (_, epochs) = self.epochs();
        let wrapped = match epochs.current() {
            None if self.is_locked() => return Err(KeyError::Locked),
            None => self.first_key()?.wrap(&mut crate::rng(), &wallet, key.key()).into(),
            Some(epoch) => {
                let (mut parts, mut failure) =
                    (vec![Vec::new(); epoch.seals.len()], KeyError::Locked);
                for (at, seal) in self.by_health(epoch) {
                    let is_wrapped = parts.iter().any(|part| !part.is_empty());
                    match seal.and_then(|seal| self.trusted(seal)) {
                        Ok(seal) if is_wrapped && seal.is_avoided() => {}
                        Ok(seal) => {
                            parts[at] = seal
                                .wrap(&epoch.name, wallet, key.key())
                                .await
                                .map_err(|error| failure = error)
                                .unwrap_or_default()
                        }
                        Err(error) => failure = error,
                    }
                }
                if parts.iter().all(Vec::is_empty) {
                    return Err(failure);
                }
                WrappedKey {
                    epoch: epoch.name.epoch,
                    parts: parts.iter().map(Vec::as_slice).collect(),
                }
                .encode()
            }
        };
        self.remember(&epochs, wallet, &wrapped, key);
        Ok(wrapped)
    }

    /// Unwraps a wallet's data key.
    pub async fn open(&self, wallet: WalletId, wrapped: &Ciphertext) -> Result<Arc<DataKey>> {
        if let Some(key) = self.opened.lock().get(&(wallet, wrapped.clone())) {
            return Ok(Arc::clone(key));
        }
        let (_, epochs) = self.epochs();
        let key = Arc::new(DataKey::from_key(self.open_anew(wallet, wrapped).await?));
        self.remember(&epochs, wallet, wrapped, &key);
        Ok(key)
    }

    /// Caches a key if `epochs` is still the list. A newer one may have ended the key's epoch while the seal worked.
    fn remember(
        &self,
        epochs: &Arc<Epochs>,
        wallet: WalletId,
        wrapped: &Ciphertext,
        key: &Arc<DataKey>,
    ) {
        let loaded = self.epochs.lock();
        if Arc::ptr_eq(&loaded.1, epochs) {
            self.opened.lock().put((wallet, wrapped.clone()), Arc::clone(key));
        }
    }

    async fn open_anew(&self, wallet: WalletId, wrapped: &Ciphertext) -> Result<Secret32> {
        let damaged = || KeyError::of_seal(&self.seals().join(", "), ProviderError::DoesNotOpen);
        let (WrappedKey { epoch, parts }, (_, epochs)) =
            (WrappedKey::parse(wrapped).map_err(|_| damaged())?, self.epochs());
        match epochs.get(epoch).filter(|epoch| !epoch.is_destroying) {
            Some(epoch) => self.unwrap(epoch, wallet, &parts).await,
            None if epochs.current().is_none()
                && !WrappedKey::has_parts(wrapped)
                && self.first_key()?.epoch() == epoch =>
            {
                self.first_key()?.open(&wallet, wrapped.as_bytes()).map_err(|_| damaged())
            }
            None => Err(KeyError::UnknownEpoch(epoch)),
        }
    }

    /// Tries the seals that have a part.
    async fn unwrap(&self, epoch: &Epoch, wallet: WalletId, parts: &[&[u8]]) -> Result<Secret32> {
        let mut failure = None;
        for (at, seal) in self.by_health(epoch) {
            let Some(part) = parts.get(at).filter(|part| !part.is_empty()) else { continue };
            match async { seal?.unwrap(&epoch.name, wallet, part).await }.await {
                Ok(key) => return Ok(key),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        Err(failure.unwrap_or(KeyError::UnknownEpoch(epoch.name.epoch)))
    }

    /// The seals of an epoch with their places in it, those that failed lately last.
    fn by_health(&self, epoch: &Epoch) -> Vec<(usize, Result<&Seal>)> {
        let mut seals: Vec<_> =
            epoch.seals.iter().map(|(name, _)| self.seal(name)).enumerate().collect();
        seals.sort_by_cached_key(|(_, seal)| {
            seal.as_ref().map_or(2, |seal| u8::from(seal.is_avoided()))
        });
        seals
    }
}
