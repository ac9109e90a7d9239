//! The lowest layer: the records of the local copy, their versions and their kept values. It has no network and no keys
//! of the wallet.
//!
//! Changes are on disk when their call returns. A process that is killed at any moment loses no change and applies none
//! twice.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use types::{HeadHash, MemberId, RecordId, Right, SignedLink, WalletId};

use crate::error::{Result, Usage};
use crate::local::{Known, Local};

mod bound;
pub(super) mod changes;
#[cfg(feature = "credentials")]
mod credential_rules;
mod deletions;
pub(super) mod edit;
mod find;
mod form;
pub(super) mod index;
mod kept;
mod merge;
#[cfg(not(feature = "credentials"))]
mod opaque_credentials;
mod placeholders;
mod replica;
mod scope_log;
pub(super) mod sent;
mod sharing;
pub(super) mod store;
pub(super) mod unconfirmed;
mod withdrawal;

const UNFINISHED: Usage = Usage::Unfinished("the creation or recovery of a wallet");
const READ_ONLY: Usage = Usage::Invalid(
    "this is a reader, which can change nothing: use the secret file or the profile of a device",
);

/// One call's view of the local copy. Clones share the rows, and each has its own head.
#[derive(Clone)]
pub(crate) struct Records {
    pub(crate) local: Local,
    device: MemberId,
    /// The head that this view saw last. Other calls and processes move that of the local copy whenever the call waits.
    known: Option<Arc<Known>>,
    index: Arc<Mutex<index::Index>>,
    scope_log: Arc<Mutex<scope_log::ScopeLog>>,
    /// In a transaction: the ids of its new records, by name.
    new_ids: Option<Arc<Mutex<HashMap<String, RecordId>>>>,
}

/// Summary of a wallet's latest head, as known to this device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The wallet's id.
    pub wallet: WalletId,
    /// Member id of this device.
    pub device: MemberId,
    /// Sequence number of the head, which equals the number of commits.
    pub seq: u64,
    /// Hash of the head. Devices with the same head hash have the same wallet state.
    pub head: HeadHash,
    /// When the head was signed, in Unix seconds by the signer's clock.
    pub time_s: u64,
    /// Number of records at the head.
    pub records: usize,
    /// Number of local changes that are not part of the head yet.
    pub changes: u64,
    /// Generation of the wallet key.
    pub generation: u32,
}

impl Records {
    /// The view has no head until [`Records::reload`].
    pub(crate) fn new(local: Local, device: MemberId) -> Self {
        Self {
            local,
            device,
            known: None,
            index: Arc::default(),
            scope_log: Arc::default(),
            new_ids: None,
        }
    }

    pub(crate) fn wallet(&self) -> WalletId {
        self.local.wallet()
    }

    pub(crate) fn device(&self) -> MemberId {
        self.device
    }

    /// The verified state. Fails before the first head.
    pub(crate) fn known(&self) -> Result<&Arc<Known>> {
        Ok(self.known.as_ref().ok_or(UNFINISHED)?)
    }

    pub(crate) fn known_if_any(&self) -> Option<&Known> {
        self.known.as_deref()
    }

    /// The number of the known head, or 0.
    pub(crate) fn seq(&self) -> u64 {
        self.known_if_any().map_or(0, |known| known.head.head().seq)
    }

    /// Whether the known head lists this device, as an active or a revoked member.
    pub(crate) fn is_member(&self) -> bool {
        self.known_if_any().is_some_and(|known| known.membership.member(&self.device).is_some())
    }

    /// Fails on a reader, before it stores or sends a change that the cluster would refuse.
    pub(crate) fn check_may_commit(&self) -> Result<()> {
        let own = self.known_if_any().and_then(|known| known.membership.member(&self.device));
        match own.is_none_or(|own| own.member.may(Right::SignHead)) {
            true => Ok(()),
            false => Err(READ_ONLY.into()),
        }
    }

    /// Takes over the head of the local copy. Returns whether it has moved.
    pub(crate) fn reload(&mut self) -> Result<bool> {
        let before = self.head_hash();
        self.known = self.local.current()?;
        Ok(self.head_hash() != before)
    }

    /// Frees the known state of a view that is only kept to be cloned.
    pub(crate) fn forget_head(&mut self) {
        self.known = None;
    }

    pub(crate) fn head_hash(&self) -> Option<HeadHash> {
        self.known_if_any().map(|known| known.head.hash())
    }

    /// The links up to the known head.
    pub(crate) fn links(&self) -> Result<Vec<SignedLink>> {
        let mut links = self.local.links()?;
        links.truncate(self.known_if_any().map_or(0, |known| known.membership.links() as usize));
        Ok(links)
    }

    pub(crate) fn summary(&self) -> Result<Summary> {
        let known = self.known()?;
        let head = known.head.head();
        Ok(Summary {
            wallet: head.wallet,
            device: self.device,
            seq: head.seq,
            head: known.head.hash(),
            time_s: head.time_s,
            records: known.entries.len(),
            changes: self.local.change_count()?,
            generation: known.membership.generation(),
        })
    }

    /// Makes several changes, which reach the disk together, also if `change` fails after them. A process that is
    /// killed before keeps none of them.
    pub(crate) fn batch<T, E: From<crate::LocalError>>(
        &self,
        change: impl FnOnce(&mut Self) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut view = self.clone();
        let is_inner = view.local.defer_syncs(true);
        let result = change(&mut view);
        if !is_inner {
            self.local.sync()?;
        }
        result
    }

    /// Returns the records at the known head, without local changes. Its own changes stay in memory.
    pub(crate) fn overlay(&self) -> Self {
        Self { local: self.local.overlay(), ..self.clone() }
    }

    /// Lets all later overlays give a new record the same id, so that a repeated transaction uploads it once.
    pub(crate) fn repeat_new_ids(&mut self) {
        self.new_ids = Some(Arc::default());
    }

    fn new_id(&self, name: &str) -> RecordId {
        let id = sync::record_id::new_after(self.seq());
        self.new_ids.as_ref().map_or(id, |ids| *ids.lock().entry(name.to_owned()).or_insert(id))
    }
}
