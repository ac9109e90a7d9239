//! Keeps a node's keyring in step with the replicated list of epochs, and gets the keys of wallets from it.
//!
//! The list is a register in group 1, so backups have it. It commits the cluster to its key: a node whose seals do not
//! open the current epoch is locked. [`commitment`] begins the list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use crypto::{DataKey, RootKey};
use kms::{Epoch, Epochs, KeyError};
use parking_lot::Mutex;
use proto::peer::SealHealth;
use store::Reader;
use store::rows::Register;
use types::{Ciphertext, GroupId, MemberId, Rejection, WalletId};

use crate::clock::ticks;
use crate::context::Context;
use crate::context::members::check_access;
use crate::error::{Result, ServiceError};

pub(crate) mod bindings;
pub(crate) mod cipher;
mod commitment;
mod erasure;
mod passphrases;
pub(crate) mod register_ids;
mod registers;
mod rewrap;
mod rotation;
mod schedule;
pub(crate) mod unfinished;
mod wipes;

use cipher::WalletCipher;
pub(crate) use rotation::destroyed_event;
pub use schedule::Rotation;
pub(crate) use schedule::slowest;

const TICK: Duration = Duration::from_secs(1);
/// Longest wait of a new session for group 1. Clients wait a second for the session.
const CONFIRM_WAIT: Duration = Duration::from_millis(400);
/// Interval at which every seal is tried.
const PROBE: Duration = Duration::from_secs(5);

/// The key epochs of the cluster, and the data keys of its wallets.
pub(crate) struct Keys {
    cx: Arc<Context>,
    rotation: Rotation,
    /// The backups after whose restore a majority has confirmed the list; `None` for the start of this process.
    confirmed: Mutex<BTreeSet<Option<[u8; 32]>>>,
    /// The wallets whose key or erasure a request has left unfinished, and how often.
    unfinished: Mutex<BTreeMap<WalletId, u64>>,
    /// Counts the demands to search all groups again.
    searches: AtomicU64,
    /// The groups that this node leads.
    sweeps: Mutex<BTreeMap<GroupId, rewrap::Sweep>>,
    erased_epoch: AtomicU32,
    /// The retired epochs, by number and creation.
    retired: Mutex<BTreeMap<(u32, u64), schedule::Stopwatch>>,
}

impl Keys {
    pub(crate) fn new(cx: Arc<Context>, rotation: Rotation) -> Self {
        // A stored list may be old, and so may the lists that an empty node gets while it catches up.
        cx.keyring.doubt_epochs(true);
        Self {
            cx,
            rotation,
            confirmed: Mutex::default(),
            unfinished: Mutex::default(),
            searches: AtomicU64::new(0),
            sweeps: Mutex::default(),
            erased_epoch: AtomicU32::new(0),
            retired: Mutex::default(),
        }
    }

    /// The last epoch that may have wrapped the key of an erased wallet, in the groups that this node has led.
    pub(crate) fn erased_epoch(&self) -> u32 {
        self.erased_epoch.load(Ordering::Relaxed)
    }

    fn note_erasure(&self, epoch: u32) {
        self.erased_epoch.fetch_max(epoch, Ordering::Relaxed);
    }

    /// Takes over the list from this node's replica. Returns whether it has changed.
    pub(crate) fn refresh_epochs(&self) -> bool {
        let (_, before) = self.cx.keyring.epochs();
        self.cx.keyring.set_epochs(|| {
            let reader = self.cx.node.replica(GroupId::PUBLIC).ok();
            let reader = reader.filter(|reader| reader.restoring().is_ok_and(|is| !is))?;
            let Some(Register { version, value, .. }) = reader.register(Register::EPOCHS).ok()?
            else {
                return Some((0, Epochs::default()));
            };
            Some((
                version,
                Epochs::parse(value.as_bytes())
                    .map_err(|error| ServiceError::broken("read the key epochs", &error))
                    .ok()?,
            ))
        });
        !Arc::ptr_eq(&before, &self.cx.keyring.epochs().1)
    }

    /// The list in a linearizable state, and its version. Tries to open the epochs that are new.
    pub(crate) async fn read_epochs(&self) -> Result<(u64, Arc<Epochs>)> {
        if self.cx.own_id().is_none() {
            return Err(ServiceError::NoCluster);
        }
        self.cx.read(GroupId::PUBLIC).await?;
        self.refresh_epochs();
        self.cx.keyring.doubt_epochs(false);
        // The next use of a key reports a failure.
        let _ = self.cx.keyring.open_epochs().await;
        Ok(self.cx.keyring.epochs())
    }

    /// Makes sure that the keyring is not that of a replica which was far behind, or from before a restore. Without
    /// a list, it locks a node with another key.
    async fn confirm_epochs(&self, restored_from: Option<[u8; 32]>) -> Result<()> {
        if !self.confirmed.lock().contains(&restored_from)
            && (self.read_epochs().await?.1.current().is_some() || self.judge_first_key().await?)
        {
            self.confirmed.lock().insert(restored_from);
        }
        Ok(())
    }

    /// As [`Keys::confirm_epochs`], for the state of group 1.
    pub(crate) async fn ensure_epochs(&self) -> Result<()> {
        let replica = || self.cx.node.replica(GroupId::PUBLIC).map_err(|_| ServiceError::NoCluster);
        let restore = replica()?.restore()?;
        self.confirm_epochs(restore.map(|restore| restore.backup)).await
    }

    /// Makes sure that other nodes accept the session tokens of this one. If group 1 does not answer, a stored list must
    /// do, so that the wallets of other groups stay readable.
    pub(crate) async fn ensure_session_keys(&self) -> Result<()> {
        let confirm = Box::pin(self.ensure_epochs());
        if self.cx.keyring.epochs().1.current().is_none() {
            return confirm.await;
        }
        let _ = tokio::time::timeout(CONFIRM_WAIT, confirm).await;
        Ok(())
    }

    /// Whether this node may still get the key of an epoch: it is newer than the open ones, or waits to be opened.
    pub(crate) fn awaits_epoch(&self, epoch: u32) -> bool {
        let open = &self.cx.keyring.service;
        let is_live = self.cx.keyring.epochs().1.live().any(|live| live.name.epoch == epoch);
        open.epoch().is_ok_and(|own| epoch > own || is_live && open.of(epoch).is_err())
    }

    pub(crate) async fn root_key(&self) -> Result<Arc<RootKey>> {
        self.ensure_epochs().await?;
        Ok(self.cx.keyring.root()?)
    }

    /// Generates and wraps the data key of a new wallet of the group in `reader`.
    pub(crate) async fn new_cipher(
        &self,
        reader: &Reader,
        wallet: WalletId,
    ) -> Result<(WalletCipher, Ciphertext)> {
        self.confirm_epochs(reader.restore()?.map(|restore| restore.backup)).await?;
        if self.cx.keyring.service.epoch()? < reader.min_epoch()? {
            self.read_epochs().await?;
        }
        let key = Arc::new(DataKey::generate(&mut kms::rng()));
        let wrapped = self.cx.keyring.wrap(wallet, &key).await?;
        Ok((WalletCipher { wallet, key }, wrapped))
    }

    /// Unwraps the data key of a wallet.
    pub(crate) async fn open_cipher(
        &self,
        wallet: WalletId,
        wrapped: &Ciphertext,
    ) -> Result<WalletCipher> {
        let (_, known) = self.cx.keyring.epochs();
        let key = match self.cx.keyring.open(wallet, wrapped).await {
            // The list is in another group, and may arrive later than the key.
            Err(error)
                if !is_failure(&error)
                    && !Arc::ptr_eq(&known, &Box::pin(self.read_epochs()).await?.1) =>
            {
                self.cx.keyring.open(wallet, wrapped).await
            }
            key => key,
        };
        Ok(WalletCipher { wallet, key: key? })
    }

    /// The outer encryption of a wallet, if this member may read it.
    pub(crate) async fn cipher_for(
        &self,
        reader: &Reader,
        wallet: WalletId,
        member: MemberId,
    ) -> Result<WalletCipher> {
        self.cx.read_rows(|| check_access(reader, wallet, member)).await?;
        self.cipher_of(reader, wallet).await
    }

    /// The outer encryption of a wallet, for a caller that has checked the member's access.
    pub(crate) async fn cipher_of(
        &self,
        reader: &Reader,
        wallet: WalletId,
    ) -> Result<WalletCipher> {
        let wrapped = self.cx.read_rows(|| Self::wrapped_key_of(reader, wallet)).await?;
        self.open_cipher(wallet, &wrapped).await
    }

    fn wrapped_key_of(reader: &Reader, wallet: WalletId) -> Result<Ciphertext> {
        Ok(match reader.data_key(wallet)? {
            Some(wrapped) => wrapped,
            None => reader.min_membership(wallet)?.ok_or(Rejection::NotFound)?.data_key,
        })
    }

    pub(crate) fn seal_health(&self) -> Vec<SealHealth> {
        let describe = |(name, error): (String, Option<kms::ProviderError>)| SealHealth {
            name,
            error: error.map(|error| error.to_string()).unwrap_or_default(),
        };
        self.cx.keyring.health().into_iter().map(describe).collect()
    }

    /// Follows the list, tries the seals, and rewraps the keys of the groups that this node leads. Never returns.
    pub(crate) async fn keep_keys(&self) {
        tokio::join!(
            self.follow_epochs(),
            self.await_commitment(),
            self.monitor_seals(),
            self.renew_credentials(),
            // Group 1 may take hours, and must not hold up the wallets.
            self.sweep_groups(|group| group == GroupId::PUBLIC),
            self.sweep_groups(|group| group != GroupId::PUBLIC),
            self.finish_wallets(),
        );
    }

    async fn follow_epochs(&self) {
        let mut ticks = ticks(TICK);
        let mut applied = None;
        let mut failure = None;
        loop {
            applied = applied.or_else(|| self.cx.node.applied(GroupId::PUBLIC));
            let is_tick = tokio::select! {
                _ = ticks.tick() => true,
                Some(Ok(())) = async { Some(applied.as_mut()?.changed().await) } => false,
            };
            if self.refresh_epochs() || is_tick {
                self.time_retired_epochs();
                let error = self.cx.keyring.open_epochs().await.err();
                if let Some(error) = error.as_ref().filter(|_| error != failure) {
                    tracing::warn!(%error, "no seal opens the current key epoch");
                }
                failure = error;
            }
        }
    }

    async fn renew_credentials(&self) {
        let mut failures = BTreeMap::new();
        loop {
            let mut pause = PROBE;
            for (seal, lease, failure) in self.cx.keyring.renew().await {
                self.cx.metrics.lease(seal, lease, failure.is_some());
                let is_new = failures.insert(seal, failure.clone()).flatten() != failure;
                if let Some(error) = failure.filter(|_| is_new) {
                    tracing::warn!(seal, %error, "the token of a seal is not renewed");
                }
                pause = pause.min(lease.map_or(PROBE, |lease| TICK.max(lease.full / 10)));
            }
            tokio::time::sleep(pause).await;
        }
    }

    async fn monitor_seals(&self) {
        // The stored list may name keys that were destroyed since.
        while self.read_epochs().await.is_err() {
            tokio::time::sleep(TICK / 4).await;
        }
        let mut ticks = ticks(PROBE);
        let mut failure = None;
        loop {
            ticks.tick().await;
            let (_, epochs) = self.cx.keyring.epochs();
            if let Some(current) = epochs.current() {
                self.cx.keyring.probe(current).await;
                let error = self.cx.keyring.destroy_due().await.err();
                if let Some(error) = error.as_ref().filter(|_| error != failure) {
                    tracing::warn!(%error, "the key of an old epoch is not destroyed yet");
                }
                failure = error;
            }
            let is_awaited = |oldest: &&Epoch| {
                Some(*oldest) != epochs.current()
                    || self.own_schedule().every_s > 0
                    || self.erased_epoch() >= oldest.name.epoch
            };
            self.cx.metrics.keys(
                &self.seal_health(),
                epochs.oldest().filter(is_awaited).map(|epoch| epoch.created_ms),
                self.pending_keys(),
            );
        }
    }
}

/// Whether the provider itself has failed, so that another list does not help.
fn is_failure(error: &KeyError) -> bool {
    matches!(error, KeyError::Seal { error: kms::ProviderError::Failed(_), .. })
}
