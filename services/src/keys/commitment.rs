//! Commits a cluster to its key file, by publishing the first list of epochs.
//!
//! A cluster without wallets takes the key of a majority of its data nodes, at the bootstrap or once they are unlocked.
//! A cluster with wallets waits until all its data nodes have the same key, and that opens a stored data key.
//!
//! Until then each node judges its own key: by the data keys on its disk, or, if those do not decide, by the keys of
//! the other nodes.

use futures::future::{BoxFuture, try_join_all};
use kms::{Epoch, Epochs};
use store::formats::{AUDIT_LEVEL, RECOVERABLE_LEVEL};
use types::{GroupId, Slot};

use super::{Keys, TICK};
use crate::clock::ticks;
use crate::error::{Result, ServiceError};

/// Stored data keys by which a node judges its key.
const SAMPLE: usize = 32;

/// The data nodes, by their answer to a proposed first epoch.
#[derive(Default)]
struct Votes {
    same: usize,
    other: Vec<String>,
    /// Down or locked.
    unknown: Vec<String>,
}

impl Keys {
    /// While the cluster has no list: judges this node's key, and as leader of group 1 tries to commit to it.
    pub(super) async fn await_commitment(&self) {
        let mut ticks = ticks(TICK);
        let mut failure = String::new();
        loop {
            ticks.tick().await;
            if self.cx.keyring.epochs().1.current().is_some() || self.ensure_epochs().await.is_err()
            {
                continue;
            }
            if self.cx.node.is_leader(GroupId::PUBLIC)
                && self.cx.node.level() >= RECOVERABLE_LEVEL
                && let Err(error) = self.commit_key(false).await
                && std::mem::replace(&mut failure, error.to_string()) != failure
            {
                tracing::info!(%error, "the commitment of the key waits");
            }
        }
    }

    /// Commits a new cluster to its key, if its nodes are able to. Otherwise the leader of group 1 does it later.
    pub(crate) async fn commit_key_of_new_cluster(&self) {
        if self.await_recovery_level().await && self.commit_key(false).await.is_err() {
            tracing::info!("the key is committed when the nodes agree on it");
        }
    }

    /// Gives a new cluster time to begin the level. Returns false in one with older programs.
    pub(super) async fn await_recovery_level(&self) -> bool {
        self.cx.node.config().levels.known >= RECOVERABLE_LEVEL
            && self.cx.node.require_level(RECOVERABLE_LEVEL).await.is_ok()
    }

    /// Publishes the epoch of this node's key file as the first list, unless there is a list or no key file.
    ///
    /// A restored cluster without wallets commits only with `is_needed`: a drill, which has another key, compares its
    /// state with the backup.
    pub(super) async fn commit_key(&self, is_needed: bool) -> Result<()> {
        if self.read_epochs().await?.1.current().is_some() {
            return Ok(());
        }
        let Some(mut first) = self.first_epoch().await? else { return Ok(()) };
        first.is_opt_in = self.await_recovery_level().await;
        let restore = async || {
            let restore = self.cx.read(GroupId::PUBLIC).await?.restore()?;
            Ok::<_, ServiceError>(restore.map(|restore| restore.backup))
        };
        let restored = restore().await?;
        let is_empty = self.survey_all().await?.iter().all(|group| group.wallets == 0);
        if is_empty && restored.is_some() && !is_needed {
            return Ok(());
        }
        let Votes { same, other, unknown } = self.vote_on(&first).await;
        let missing = other.len() + unknown.len();
        if missing > 0 && !(is_empty && same > missing) {
            let reason = match other.as_slice() {
                [] => format!("start or unlock node {}", unknown.join(", ")),
                other => format!("the key of node {} differs from this one's", other.join(", ")),
            };
            return Err(ServiceError::Refused(format!(
                "the nodes have not agreed on their key: {reason}"
            )));
        }
        if !is_empty {
            let groups = self.cx.wallet_groups().await?.into_iter();
            let opened = try_join_all(groups.map(|group| self.survey(group, 1))).await?;
            if opened.iter().all(|group| group.opened == 0)
                && opened.iter().any(|group| !group.failures.is_empty())
            {
                return Err(ServiceError::Refused(
                    "the key of the nodes does not open the stored wallets; put back the key file that they were made with".into(),
                ));
            }
        }
        if restore().await? == restored {
            self.store_epochs(0, &Epochs(vec![first])).await?;
        }
        Ok(())
    }

    /// Locks this node if the cluster uses another key, and unlocks it otherwise. Returns whether stored data has proved
    /// the key. Boxed, so that the futures of pushes stay small.
    pub(super) fn judge_first_key(&self) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move {
            let Ok(Some(first)) = self.first_epoch().await else { return Ok(false) };
            let mut stored = 0;
            let mut opened = 0;
            let groups = self.cx.node.wallet_groups().into_iter();
            for reader in groups.filter_map(|group| self.cx.node.replica(group).ok()) {
                if stored < SAMPLE && reader.counters()?.wallets > 0 {
                    let owned = reader.slots()?;
                    let slots = Vec::from_iter(Slot::all().filter(|slot| owned.has(*slot)));
                    for (wallet, key) in self.read_keys(reader, &slots, SAMPLE).await?.0.keys {
                        stored += 1;
                        opened += usize::from(self.cx.keyring.first_key_opens(wallet, &key));
                    }
                }
            }
            let is_proved = stored > 0 && opened == stored;
            let is_contradicted = if stored > 0 && opened == 0 {
                true
            } else if is_proved || self.cx.node.level() < AUDIT_LEVEL {
                false
            } else {
                let Votes { same, other, .. } = self.vote_on(&first).await;
                !other.is_empty() && other.len() >= same
            };
            if is_contradicted && !self.cx.keyring.has_other_key() {
                tracing::error!("this node has another key than the cluster, and stays locked");
            }
            self.cx.keyring.contradict_first_key(is_contradicted);
            Ok(is_proved)
        })
    }

    async fn first_epoch(&self) -> Result<Option<Epoch>> {
        Ok(self.cx.keyring.first_epoch(self.cx.cluster()?, self.cx.clock.now_ms()).await?)
    }

    async fn vote_on(&self, first: &Epoch) -> Votes {
        let mut votes = Votes::default();
        for (node, survey) in self.probe_nodes(&Epochs(vec![first.clone()])).await {
            match survey {
                Ok(survey) if !survey.failures.is_empty() => votes.other.push(node),
                Ok(survey) if survey.locked.is_empty() => votes.same += 1,
                _ => votes.unknown.push(node),
            }
        }
        votes
    }
}
