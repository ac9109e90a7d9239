//! Tells whether the key files of a node have the key of its cluster.
//!
//! A key file also wraps with a wrong key, and only other nodes would notice. So a file must open the
//! service key in the list of epochs before it wraps. An HSM or a transit server needs no such check: another one
//! lacks the label of the epoch.

use std::sync::atomic::Ordering;

use types::{Ciphertext, WalletId};

use super::{KeyError, Keyring, NO_WALLET, Result, Seal};
use crate::{Epoch, KeyFile, ProviderError};

impl Keyring {
    /// Whether a key file of this node has another key than the cluster.
    pub fn has_other_key(&self) -> bool {
        self.seals.iter().any(|seal| self.is_foreign(seal))
    }

    /// Without a list of epochs: closes the first key because the cluster uses another one, or opens it again.
    pub fn contradict_first_key(&self, is_contradicted: bool) {
        let loaded = self.epochs.lock();
        if loaded.1.current().is_none() {
            self.is_contradicted.store(is_contradicted, Ordering::Relaxed);
            self.keep(&loaded.1, None);
        }
    }

    /// Whether the first key opens a stored data key.
    pub fn first_key_opens(&self, wallet: WalletId, wrapped: &Ciphertext) -> bool {
        self.first_key().is_ok_and(|key| key.open(&wallet, wrapped.as_bytes()).is_ok())
    }

    /// Whether machines may hold the key of an epoch in a file. A seal that this node lacks may be one.
    pub fn may_have_key_file(&self, epoch: &Epoch) -> bool {
        let is_remote = |name| self.seal(name).is_ok_and(|seal| seal.key_file().is_none());
        !epoch.seals.iter().all(|(name, _)| is_remote(name))
    }

    /// The seal, if it may wrap.
    pub(super) fn trusted<'a>(&self, seal: &'a Seal) -> Result<&'a Seal> {
        if self.is_foreign(seal) {
            return Err(KeyError::of_seal(&seal.name, ProviderError::OtherKey));
        }
        Ok(seal)
    }

    pub(super) fn is_foreign(&self, seal: &Seal) -> bool {
        let Some(key) = seal.key_file().and_then(KeyFile::key) else { return false };
        let (_, epochs) = self.epochs();
        let Some(current) = epochs.current() else {
            return self.is_contradicted.load(Ordering::Relaxed);
        };
        let part = current.seals.iter().find(|(name, _)| *name == seal.name);
        part.zip(key.advance(current.name.epoch))
            .is_some_and(|((_, wrapped), key)| key.open(&NO_WALLET, wrapped).is_err())
    }
}
