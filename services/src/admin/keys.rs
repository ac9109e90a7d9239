//! Shows, rotates, destroys and tests keys for operators.

use std::collections::BTreeMap;

use futures::future::join_all;
use proto::admin::{
    DrillReply, EpochRequest, KeyEpoch, KeysReply, OpenKeysReply, OpenKeysRequest, SealState,
};
use proto::peer::{DescribeReply, KeySurvey, RotationSchedule};
use types::{NodeId, Role};

use super::AdminService;
use crate::archives::open_keys;
use crate::auth::operator::Operator;
use crate::error::{Result, ServiceError};
use crate::keys::slowest;

const DRILLED_KEYS: u32 = 32;

impl AdminService {
    /// Shows the epochs, and the seals of all nodes.
    pub async fn keys(&self) -> Result<KeysReply> {
        self.keys.read_epochs().await?;
        Ok(self.report(false).await.keys)
    }

    /// Begins the epoch that the request names, or the next one.
    pub async fn rotate_keys(
        &self,
        operator: &Operator,
        request: &EpochRequest,
    ) -> Result<KeysReply> {
        if !request.wiped.is_empty() {
            return Err(ServiceError::malformed("only DestroyEpoch records a wipe"));
        }
        self.keys.rotate(&operator.actor(), Some(request.epoch).filter(|epoch| *epoch > 0)).await?;
        self.keys().await
    }

    /// Records the wipe of a machine, destroys an epoch, or does both.
    pub async fn destroy_epoch(
        &self,
        operator: &Operator,
        request: &EpochRequest,
    ) -> Result<KeysReply> {
        if !request.wiped.is_empty() {
            self.keys.attest_wipe(&operator.actor(), &request.wiped).await?;
        }
        if request.wiped.is_empty() || request.epoch > 0 {
            self.keys.destroy(&operator.actor(), request.epoch).await?;
        }
        self.keys().await
    }

    /// Tries to open data keys of a backup with this node's seals.
    pub async fn open_keys(&self, request: &OpenKeysRequest) -> Result<OpenKeysReply> {
        open_keys(&self.cx.keyring, request).await.map_err(ServiceError::Refused)
    }

    /// The epochs as this node knows them, and the seals of the nodes that have described themselves.
    pub(super) fn describe_keys(&self, described: &BTreeMap<NodeId, DescribeReply>) -> KeysReply {
        let (_, epochs) = self.cx.keyring.epochs();
        let describe = |epoch: &kms::Epoch| {
            let state = match epoch {
                _ if epoch.destroyed_ms > 0 => "destroyed",
                _ if epoch.is_destroying => "destroying",
                _ if epoch.unused_ms > 0 => "unused",
                _ if Some(epoch) == epochs.current() => "current",
                _ => "in_use",
            };
            let unwiped = || {
                let oldest = epochs.oldest().filter(|oldest| *oldest == epoch)?;
                self.keys.unwiped(oldest, &self.cx.node.nodes())
            };
            KeyEpoch {
                number: epoch.name.epoch,
                state: state.into(),
                label: epoch.name.label.clone(),
                seals: epoch.seals(),
                created_ms: epoch.created_ms,
                destroyed_ms: epoch.destroyed_ms,
                waiting: match state {
                    "unused" => self.keys.obstacle(epoch, true).or_else(unwiped),
                    "destroying" => unwiped().or_else(|| self.keys.inherited(epoch)),
                    _ => None,
                }
                .unwrap_or_default(),
            }
        };
        let seals = described.iter().flat_map(|(id, reply)| {
            let node = self.cx.node.node(*id).map(|node| node.name).unwrap_or_default();
            reply.seals.iter().map(move |seal| SealState {
                node: node.clone(),
                seal: seal.name.clone(),
                error: seal.error.clone(),
            })
        });
        let is_data = |id| self.cx.node.node(id).is_some_and(|node| node.role == Role::Data);
        let data = described.iter().filter(|(id, _)| is_data(**id)).map(|(_, reply)| reply);
        let RotationSchedule { every_s, keep_s } = slowest(data);
        KeysReply {
            every_s,
            keep_s,
            epochs: epochs.0.iter().map(describe).collect(),
            seals: seals.collect(),
            pending: described.values().map(|reply| reply.pending_keys).sum(),
        }
    }

    /// Every node opens every live epoch, and every group a sample of its data keys, with each seal alone.
    pub async fn drill(&self, keys: u32) -> Result<DrillReply> {
        let keys = if keys == 0 { DRILLED_KEYS } else { keys };
        let (_, epochs) = self.keys.read_epochs().await?;
        let Some(current) = epochs.current().filter(|current| current.seals().len() > 1) else {
            return Err(ServiceError::Refused("the cluster has one seal, whose loss loses all wallets; set second_key on every node".into()));
        };
        let mut reply = DrillReply { seals: current.seals(), ..DrillReply::default() };
        let single = epochs.live().filter(|epoch| epoch.unused_ms == 0 && epoch.seals().len() < 2);
        reply.failures.extend(
            single.map(|epoch| {
                format!("epoch {} has one seal and is still in use", epoch.name.epoch)
            }),
        );
        for (node, probed) in self.keys.probe_nodes(&epochs).await {
            let (mut failures, locked) = match probed {
                Ok(survey) => (survey.failures, survey.locked),
                Err(error) => (vec![error.to_string()], Vec::new()),
            };
            failures.extend(locked.iter().map(|seal| format!("seal {seal:?} is locked")));
            reply.nodes += u32::from(failures.is_empty());
            reply.failures.extend(failures.iter().map(|failure| format!("node {node}: {failure}")));
        }
        let groups = self.cx.wallet_groups().await?;
        for (group, survey) in groups
            .iter()
            .zip(join_all(groups.iter().map(|group| self.keys.survey(*group, keys))).await)
        {
            let KeySurvey { settled_epoch, opened, mut failures, .. } = survey?;
            failures.extend(
                (settled_epoch != current.name.epoch)
                    .then(|| "not all data keys are wrapped by both seals yet".into()),
            );
            reply.keys += opened;
            reply
                .failures
                .extend(failures.iter().map(|failure| format!("group {group}: {failure}")));
        }
        Ok(reply)
    }
}
