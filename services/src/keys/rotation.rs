//! The life of an epoch: current, in use, unused, destroying, destroyed.
//!
//! Each step replaces the list of epochs, and adds a leaf to the log of group 1 in the same entry. Any node can take a
//! step for an operator. The leader of group 1 takes those that are due, and finishes those that were interrupted.

use futures::future::{join_all, try_join_all};
use kms::{Epoch, Epochs, KeyError, ProviderError};
use proto::peer::KeySurvey;
use proto::peer::task_request::Task;
use raft::OperationId;
use rand::RngExt;
use serde_json::json;
use store::Caller;
use store::command::SystemCommand;
use store::formats::AUDIT_LEVEL;
use store::rows::{Register, Retention};
use types::{GroupId, RequestId};

use super::Keys;
use crate::archives::backup_obstacle;
use crate::error::{Code, Result, ServiceError};
use crate::event::event;

pub(super) const SCHEDULE: &str = "cluster";
const CHANGED: ServiceError =
    ServiceError::Unavailable("the key epochs have changed meanwhile; try again");

/// The text of the leaf that makes the erasures up to this epoch final.
pub(crate) fn destroyed_event(epoch: u32) -> String {
    event(SCHEDULE, "EpochDestroyed", &json!({ "epoch": epoch }))
}

impl Keys {
    /// Replaces this version of the list. Returns false if another change came first.
    async fn publish(&self, version: u64, epochs: &Epochs, text: String) -> Result<bool> {
        self.cx.node.require_level(AUDIT_LEVEL).await?;
        let operation = OperationId {
            caller: Caller::named("epochs"),
            request: RequestId::from_bytes(kms::rng().random()),
        };
        let command = SystemCommand::SetEpochs {
            version: version + 1,
            epochs: epochs.encode().into(),
            text: text.clone(),
        };
        match self.cx.node.submit(GroupId::PUBLIC, operation, command).await? {
            Ok(_) => tracing::info!(change = text, "key epochs changed"),
            Err(rejection) if rejection.code() == "conflict" => return Ok(false),
            Err(rejection) => return Err(rejection.into()),
        }
        self.read_epochs().await.map(|_| true)
    }

    /// Changes one epoch.
    pub(super) async fn change_epoch(
        &self,
        number: u32,
        text: String,
        change: impl Fn(&mut Epoch),
    ) -> Result<()> {
        loop {
            let (version, old) = self.read_epochs().await?;
            let mut new = Epochs::clone(&old);
            new.0.iter_mut().filter(|epoch| epoch.name.epoch == number).for_each(&change);
            if new == *old || self.publish(version, &new, text.clone()).await? {
                return Ok(());
            }
        }
    }

    /// Replaces this version of the list without a leaf, unless another change came first. No epoch changes its state.
    pub(super) async fn store_epochs(&self, version: u64, epochs: &Epochs) -> Result<()> {
        let list =
            Register { id: Register::EPOCHS, version: version + 1, value: epochs.encode().into() };
        // A restore needs the first list for the wallets that follow it, and no time that an epoch was kept.
        let retention = if version == 0 { Retention::Journaled } else { Retention::Permanent };
        let swap = SystemCommand::Swap(list, retention);
        match self.cx.submit_repeatable(GroupId::PUBLIC, swap).await {
            Err(error) if error.code() != Code::Conflict => Err(error),
            _ => self.read_epochs().await.map(drop),
        }
    }

    /// Begins the epoch with this number, or the next one, after the other nodes have opened it.
    pub(crate) async fn rotate(&self, actor: &str, wanted: Option<u32>) -> Result<()> {
        self.cx.node.require_level(AUDIT_LEVEL).await?;
        self.commit_key(true).await?;
        let (version, old) = self.read_epochs().await?;
        let cluster = self.cx.cluster()?;
        let now_ms = self.cx.clock.now_ms();
        let mut epochs = Epochs::clone(&old);
        if epochs.0.is_empty() && self.cx.keyring.key_files().next().is_some() {
            return Err(CHANGED);
        }
        if epochs.0.is_empty() && self.survey_all().await?.iter().any(|group| group.wallets > 0) {
            return Err(ServiceError::Refused("the wallets are encrypted under a key file; keep it as second_key until they are rewrapped".into()));
        }
        let number = epochs.current().map_or(1, |current| current.name.epoch.saturating_add(1));
        match wanted {
            Some(wanted) if old.get(wanted).is_some() => return Ok(()),
            Some(wanted) if wanted != number => {
                return Err(ServiceError::Refused(format!(
                    "the next epoch is {number}, not {wanted}"
                )));
            }
            _ => {}
        }
        let is_opt_in = epochs.0.is_empty() && self.await_recovery_level().await;
        let mut new =
            self.cx.keyring.create_epoch(number, epochs.0.is_empty(), cluster, now_ms).await?;
        new.is_opt_in = is_opt_in;
        let name = new.name.clone();
        let text = event(actor, "EpochBegun", &json!({ "epoch": number, "seals": new.seals() }));
        // A node that is down or locked now shows its failure later.
        let probed = self.probe_nodes(&Epochs(vec![new.clone()])).await;
        let failure = probed.into_iter().find_map(|(node, survey)| {
            Some(format!("node {node} cannot open the new epoch: {}", survey.ok()?.failures.pop()?))
        });
        epochs.0.push(new);
        if failure.is_none() && self.publish(version, &epochs, text).await? {
            return Ok(());
        }
        self.cx.keyring.discard(&name).await;
        Err(failure.map_or(CHANGED, ServiceError::Refused))
    }

    /// Lets every data node open the live epochs with each seal. Returns the results by name.
    pub(crate) async fn probe_nodes(&self, epochs: &Epochs) -> Vec<(String, Result<KeySurvey>)> {
        let epochs = epochs.encode();
        let probe = async |node: types::NodeInfo| {
            let task = Task::Probe(epochs.clone().into());
            (node.name, self.cx.at_node(node.id, task, self.probe_here(&epochs)).await)
        };
        join_all(self.cx.data_nodes().into_iter().map(probe)).await
    }

    pub(crate) async fn probe_here(&self, epochs: &[u8]) -> Result<KeySurvey> {
        let epochs = Epochs::parse(epochs)?;
        let mut survey = KeySurvey::default();
        for epoch in epochs.live().filter(|epoch| epoch.unused_ms == 0) {
            for error in self.cx.keyring.probe(epoch).await {
                match error {
                    KeyError::Seal { seal, error: ProviderError::Locked } => {
                        survey.locked.push(seal)
                    }
                    error => survey.failures.push(error.to_string()),
                }
            }
        }
        Ok(survey)
    }

    pub(super) async fn survey_all(&self) -> Result<Vec<KeySurvey>> {
        let groups = [GroupId::PUBLIC].into_iter().chain(self.cx.wallet_groups().await?);
        try_join_all(groups.map(|group| self.survey(group, 0))).await
    }

    /// Whether every key is wrapped under this epoch or a later one. A wallet that moves could escape the survey,
    /// and a group that is added meanwhile could accept an old epoch.
    pub(super) async fn is_rewrapped(&self, epoch: u32) -> Result<bool> {
        let moves = async || Ok::<_, ServiceError>(self.cx.read(GroupId::SYSTEM).await?.moves()?);
        let before = moves().await?;
        let surveys = self.survey_all().await?;
        let after = moves().await?;
        Ok(before.running.is_none()
            && before.number == after.number
            && surveys.iter().all(|group| group.settled_epoch >= epoch)
            && self.cx.has_only_wallet_groups(surveys.len() - 1).await?)
    }

    /// Why an unused epoch must stay. The schedule is more careful than two operators.
    pub(crate) fn obstacle(&self, epoch: &Epoch, is_scheduled: bool) -> Option<String> {
        let backup = backup_obstacle(&self.cx.node, epoch.name.epoch, is_scheduled);
        let lost = epoch.seals().into_iter().find(|seal| !self.cx.keyring.seals().contains(seal));
        match lost {
            _ if backup.is_some() => backup,
            _ if !is_scheduled => None,
            Some(seal) => Some(format!(
                "seal {seal:?} is out of reach; destroy its key there, then run `holdfast admin keys destroy`"
            )),
            None => self.inherited(epoch),
        }
    }

    /// Why only two people begin or finish the destruction of an epoch of a lost cluster: its machines are unknown here.
    pub(crate) fn inherited(&self, epoch: &Epoch) -> Option<String> {
        (self.cx.cluster().ok() != Some(epoch.cluster)).then(|| {
            "it came with a backup; make sure that no other cluster uses it, wipe the machines of the lost one, \
             then run `holdfast admin keys destroy`"
                .into()
        })
    }

    /// Destroys the oldest epoch, or finishes its destruction.
    pub(crate) async fn destroy(&self, actor: &str, number: u32) -> Result<()> {
        let refuse = |reason: &str| {
            Err(ServiceError::Refused(format!("epoch {number} is not destroyed: {reason}")))
        };
        let (_, epochs) = self.read_epochs().await?;
        let Some(epoch) = epochs.get(number) else { return refuse("there is no such epoch") };
        if epoch.destroyed_ms > 0 {
            return Ok(());
        }
        if !epoch.is_destroying {
            if Some(epoch) != epochs.oldest() || Some(epoch) == epochs.current() {
                return refuse("only the oldest one can be, after a rotation");
            }
            // Asked again, because a restore may have brought old keys back.
            if epoch.unused_ms == 0 || !self.is_rewrapped(number + 1).await? {
                return refuse(
                    "keys may still be wrapped under it; see `holdfast admin keys status`",
                );
            }
            if let Some(reason) = self.obstacle(epoch, false) {
                return refuse(&reason);
            }
            self.change_epoch(
                number,
                event(actor, "EpochDestroying", &json!({ "epoch": number })),
                Epoch::begin_destruction,
            )
            .await?;
        }
        // One after the other, because they may share an HSM. Witnesses have key files too.
        let nodes = self.cx.node.nodes();
        for node in nodes.iter().filter(|node| node.state.counts()) {
            if let Err(error) =
                self.cx.at_node(node.id, Task::Destroy(true), self.destroy_here()).await
            {
                return refuse(&format!(
                    "node {} still has its key, and the cluster keeps trying: {error}",
                    node.name
                ));
            }
        }
        if let Some(reason) = self.unwiped(epoch, &nodes) {
            return refuse(&reason);
        }
        let now_ms = self.cx.clock.now_ms();
        let finish = |epoch: &mut Epoch| {
            epoch.destroyed_ms = if epoch.destroyed_ms == 0 { now_ms } else { epoch.destroyed_ms }
        };
        self.change_epoch(number, destroyed_event(number), finish).await
    }

    pub(crate) async fn destroy_here(&self) -> Result<()> {
        self.read_epochs().await?;
        self.cx.keyring.destroy_due().await.map_err(ServiceError::Key)
    }
}
