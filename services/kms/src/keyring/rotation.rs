//! Creates, tests and destroys epochs, and moves data keys to the current one.

use crypto::{EpochKey, Secret32};
use rand::RngExt;
use types::{Ciphertext, ClusterId, WalletId, WrappedKey};

use super::{KeyError, Keyring, NO_WALLET, Result, Seal};
use crate::{Epoch, KeyName, ProviderError};

impl Keyring {
    /// The entry for the epoch that a cluster has used before its first rotation: that of its key file, whose key is
    /// also the service key. `None` without a key file.
    pub async fn first_epoch(&self, cluster: ClusterId, now_ms: u64) -> Result<Option<Epoch>> {
        let Some(seal) = self.seals.iter().find(|seal| seal.key_file().is_some()) else {
            return Ok(None);
        };
        let key = self.first_key()?;
        let name = KeyName { epoch: key.epoch(), label: String::new() };
        describe(name, cluster, now_ms, &key, &key.root(), std::slice::from_ref(seal))
            .await
            .map(Some)
    }

    /// Creates the keys of an epoch at all seals. The very first epoch of a cluster gets a new root key.
    pub async fn create_epoch(
        &self,
        number: u32,
        is_first: bool,
        cluster: ClusterId,
        now_ms: u64,
    ) -> Result<Epoch> {
        let root = if is_first {
            Secret32::random(&mut crate::rng())
        } else {
            Secret32::new(self.root()?.0.expose())
        };
        let name = KeyName {
            epoch: number,
            label: format!("holdfast-{number}-{:016x}", crate::rng().random::<u64>()),
        };
        let key = EpochKey::generate(&mut crate::rng(), number);
        let created = async {
            for seal in &self.seals {
                seal.note(self.trusted(seal)?.provider.create(&name).await)?;
            }
            describe(name.clone(), cluster, now_ms, &key, &root, &self.seals).await
        };
        let created = created.await;
        if created.is_err() {
            self.discard(&name).await;
        }
        created
    }

    /// Removes the keys of an epoch that was never published. A key that stays behind wraps nothing.
    pub async fn discard(&self, name: &KeyName) {
        for seal in self.seals.iter().filter(|seal| seal.key_file().is_none()) {
            let _ = seal.provider.destroy(name).await;
        }
    }

    /// Opens the service key of an epoch with each of its seals alone. Returns the failures.
    pub async fn probe(&self, epoch: &Epoch) -> Vec<KeyError> {
        let (mut failures, is_listed) = (Vec::new(), self.epochs().1.0.contains(epoch));
        for (name, wrapped) in &epoch.seals {
            let opens = async {
                let seal = self.seal(name)?;
                let key = match seal.provider.unwrap(&epoch.name, NO_WALLET, wrapped).await {
                    // The node that proposes the epoch may be the one with the wrong key.
                    Err(error @ ProviderError::DoesNotOpen) if !is_listed => {
                        return Err(KeyError::of_seal(name, error));
                    }
                    key => seal.note(key)?,
                };
                let is_right =
                    EpochKey::new(epoch.name.epoch, key).commitment() == epoch.commitment;
                is_right
                    .then_some(())
                    .ok_or_else(|| KeyError::of_seal(name, ProviderError::DoesNotOpen))
            };
            failures.extend(opens.await.err());
        }
        failures
    }

    /// Whether a seal of the current epoch fails for every key.
    pub async fn is_failing(&self) -> bool {
        match self.epochs().1.current() {
            Some(current) => !self.probe(current).await.is_empty(),
            None => self.is_locked(),
        }
    }

    /// Opens a data key with each seal of its epoch alone, and compares the results.
    pub async fn drill(&self, wallet: WalletId, wrapped: &Ciphertext) -> Result<()> {
        let (expected, (_, epochs)) = (self.open_anew(wallet, wrapped).await?, self.epochs());
        let Ok(WrappedKey { epoch, parts }) = WrappedKey::parse(wrapped) else { return Ok(()) };
        let Some(epoch) = epochs.get(epoch) else { return Ok(()) };
        for (at, (name, _)) in epoch.seals.iter().enumerate() {
            let key = self
                .seal(name)?
                .unwrap(&epoch.name, wallet, parts.get(at).copied().unwrap_or_default())
                .await?;
            if key.expose() != expected.expose() {
                return Err(KeyError::of_seal(name, ProviderError::DoesNotOpen));
            }
        }
        Ok(())
    }

    /// Whether every seal of the current epoch has wrapped a key.
    pub fn is_settled(&self, wrapped: &Ciphertext) -> bool {
        self.epochs().1.current().is_none_or(|current| {
            WrappedKey::parse(wrapped).is_ok_and(|key| {
                key.epoch >= current.name.epoch && key.parts.iter().all(|part| !part.is_empty())
            })
        })
    }

    /// Wraps a data key with all seals of the current epoch.
    pub async fn rewrap(&self, wallet: WalletId, wrapped: &Ciphertext) -> Result<Ciphertext> {
        let (key, (_, epochs), mut parts) =
            (self.open_anew(wallet, wrapped).await?, self.epochs(), Vec::new());
        let current = epochs.current().ok_or(KeyError::Locked)?;
        for (name, _) in &current.seals {
            parts.push(self.trusted(self.seal(name)?)?.wrap(&current.name, wallet, &key).await?);
        }
        Ok(WrappedKey {
            epoch: current.name.epoch,
            parts: parts.iter().map(Vec::as_slice).collect(),
        }
        .encode())
    }

    /// Destroys, at this node's seals, the keys of all epochs whose destruction has begun. Key files also catch up
    /// with the epochs that were destroyed before this node got its file.
    pub async fn destroy_due(&self) -> Result<()> {
        let (_, epochs) = self.epochs();
        for seal in &self.seals {
            let is_due = |epoch: &&Epoch| {
                epoch.is_destroying
                    && epoch.seals().contains(&seal.name)
                    && (epoch.destroyed_ms == 0 || seal.key_file().is_some())
            };
            // The proof that the seal is there, and is the right one. A token that is away also lacks the old key.
            let proof = epochs.current().and_then(|current| {
                Some((current, current.seals.iter().find(|(name, _)| *name == seal.name)?))
            });
            let Some(epoch) = epochs.0.iter().rfind(is_due) else { continue };
            if let Some((current, (_, wrapped))) = proof {
                match seal.unwrap(&current.name, NO_WALLET, wrapped).await {
                    Ok(_) | Err(KeyError::Seal { error: ProviderError::Locked, .. }) => {}
                    Err(error) => return Err(error),
                }
            }
            let destroyed = seal.provider.destroy(&epoch.name).await;
            destroyed.map_err(|error| KeyError::of_seal(&seal.name, error))?;
        }
        Ok(())
    }
}

async fn describe(
    name: KeyName,
    cluster: ClusterId,
    created_ms: u64,
    key: &EpochKey,
    root: &Secret32,
    seals: &[Seal],
) -> Result<Epoch> {
    let mut wrapped = Vec::new();
    for seal in seals {
        wrapped.push((seal.name.clone(), seal.wrap(&name, NO_WALLET, key.secret()).await?));
    }
    let root = key.wrap(&mut crate::rng(), &NO_WALLET, root);
    Ok(Epoch {
        name,
        cluster,
        created_ms,
        unused_ms: 0,
        is_destroying: false,
        destroyed_ms: 0,
        is_opt_in: false,
        kept_ms: 0,
        wiped: Vec::new(),
        commitment: key.commitment(),
        root,
        seals: wrapped,
    })
}
