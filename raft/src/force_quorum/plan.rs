//! Forcing a quorum: the remaining nodes continue without lost data centres, although they are no
//! majority.
//!
//! With two data centres every commit spans both, so the loss of one loses no data but stops all writes.
//! Only people can know that the data centre will not come back. Two operators approve a plan, and
//! the remaining nodes (the survivors) continue alone. If each data centre took the other for lost, the
//! cluster would split. No program can rule that out, so no program decides it.
//!
//! No acknowledged write is lost, for this reason ([`super::proof`]): the lost nodes are not a majority of any
//! voter set, so every majority that ever committed an entry contains a survivor. The survivor whose
//! last entry has the highest term, and the highest index in that term, therefore has every committed
//! entry (Raft, section 5.4.1). The steps preserve this argument, even if they are interrupted:
//!
//! 1. Every survivor stores a [`ForcedQuorum`], which names the lost nodes and the operators, and
//!    restarts. From then on it ignores the lost nodes, which cannot commit anything without the
//!    survivors.
//! 2. The node that received the request (the driver) reads every survivor's disk, chooses the most
//!    advanced log for each group without a majority, and stores the choice in its [`ForcedQuorum`].
//!    The choice is final.
//! 3. Every survivor takes over the choice and restarts. The chosen node appends one entry to its log:
//!    the survivors are the membership. The entry has a term that no leader ever had, and the survivors
//!    commit it like any other entry ([`super::forced_membership`]).
//! 4. Group 0 permits voters in a single data centre and fences the lost nodes. Their machines come back
//!    under new ids, without the data that only they had. When the voters span data centres again, the
//!    permission is withdrawn ([`super::drive`]).
//!
//! The `services` crate decides who may force a quorum.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use types::{GroupId, NodeId, NodeInfo, tagged, zero_loss};

use crate::disk::run_blocking;
use crate::error::{ClusterError, with_causes};
use crate::fatal::End;
use crate::force_quorum::proof;
use crate::force_quorum::record::ForcedQuorum;
use crate::force_quorum::survey::{Survey, by_group};
use crate::node::{Inner, Node};
use crate::raft_types::Membership;
use crate::transport::identify::identify;

/// Effect of a forced quorum, and the reasons why it loses no acknowledged write.
#[derive(Clone, Debug)]
pub struct QuorumPlan {
    /// Identifies the plan that the operators approve. It changes only with the survivors, the lost
    /// nodes or the voters.
    pub id: [u8; 32],
    /// The nodes that continue.
    pub survivors: Vec<NodeInfo>,
    /// The survivor that decides. The request must go to it.
    pub driver: NodeInfo,
    /// The nodes that are given up.
    pub lost: Vec<NodeInfo>,
    pub groups: Vec<GroupQuorum>,
    /// Whether the survivors alone can lose a data centre without losing writes acknowledged
    /// afterwards.
    pub zero_loss: bool,
}

/// Effect of the forced quorum on one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupQuorum {
    pub group: GroupId,
    /// The current voter sets; two during a voter change.
    pub voters: Vec<Vec<NodeId>>,
    /// The voters afterwards; empty if the group still has a majority and continues by itself.
    pub then: Vec<NodeId>,
    /// The survivor with the most advanced log, as far as is known now.
    pub furthest: NodeId,
    /// Index of the last entry of that log.
    pub last: Option<u64>,
}

impl Node {
    /// Plans to force a quorum with only the nodes of the data centres `surviving`. Changes nothing.
    ///
    /// Returns [`ClusterError::Refused`] if acknowledged writes could be lost, every group has a majority, or a node
    /// of a lost data centre answers; [`ClusterError::Unavailable`] if a survivor does not answer.
    pub fn plan_quorum<'a>(
        &'a self,
        surviving: &'a [String],
    ) -> BoxFuture<'a, Result<QuorumPlan, ClusterError>> {
        Box::pin(async move {
            let (parties, surveys) = survey_parties(&self.inner, surviving).await?;
            parties.plan(&surveys)
        })
    }

    /// Forces a quorum by a plan that two operators have approved. It cannot be undone, and continues by itself,
    /// even after a restart of any survivor.
    ///
    /// As [`Node::plan_quorum`]; [`ClusterError::Refused`] if the current plan is not the approved
    /// one.
    pub fn force_quorum<'a>(
        &'a self,
        surviving: &'a [String],
        plan: [u8; 32],
        operators: [String; 2],
    ) -> BoxFuture<'a, Result<QuorumPlan, ClusterError>> {
        Box::pin(async move {
            let node = &self.inner;
            let (parties, surveys) = survey_parties(node, surviving).await?;
            let found = parties.plan(&surveys)?;
            if found.id != plan {
                return Err(ClusterError::Refused(
                    "the plan has changed since it was approved: read the new plan, and approve that"
                        .to_owned(),
                ));
            }
            let Parties { driver, survivors, lost } = parties;
            if node.env.cluster.id() != Some(driver.id) {
                return Err(ClusterError::Refused(format!("send the request to {}", driver.name)));
            }
            let is_strict = !node.env.cluster.metadata.borrow().allow_single_dc();
            let forced = ForcedQuorum {
                plan,
                operators,
                driver: driver.id,
                survivors: survivors.iter().map(|node| node.id).collect(),
                lost: lost.iter().map(|node| node.id).collect(),
                restores_rule: is_strict && !found.zero_loss,
                memberships: None,
            };
            accept(node, forced).await?;
            Ok(found)
        })
    }
}

/// The survivors and the lost nodes.
struct Parties {
    driver: NodeInfo,
    survivors: Vec<NodeInfo>,
    lost: Vec<NodeInfo>,
}

impl Parties {
    fn of(nodes: &[NodeInfo], surviving: &[String], own: NodeId) -> Result<Self, ClusterError> {
        let refused = |reason: String| Err(ClusterError::Refused(reason));
        let dcs: BTreeSet<&str> = nodes.iter().map(|node| node.dc.as_str()).collect();
        if let Some(unknown) = surviving.iter().find(|dc| !dcs.contains(dc.as_str())) {
            return refused(format!(
                "no node is in data centre {unknown}: the data centres are {dcs:?}"
            ));
        }
        let (survivors, lost): (Vec<_>, Vec<_>) =
            nodes.iter().cloned().partition(|node| surviving.contains(&node.dc));
        let driver = survivors.iter().min_by_key(|node| node.id).cloned();
        let driver = driver.filter(|_| survivors.iter().any(|node| node.id == own));
        let Some(driver) = driver else {
            return refused("ask a node of a surviving data centre".to_owned());
        };
        if lost.is_empty() {
            return refused("no data centre would be lost".to_owned());
        }
        Ok(Parties { driver, survivors, lost })
    }

    fn plan(&self, surveys: &BTreeMap<NodeId, Survey>) -> Result<QuorumPlan, ClusterError> {
        let survivors: BTreeSet<u64> = self.survivors.iter().map(|node| node.id.0).collect();
        let mut groups = Vec::new();
        for (group, logs) in by_group(surveys) {
            let refused =
                |reason: String| ClusterError::Refused(format!("group {group}: {reason}"));
            let (furthest, membership) = proof::most_advanced(&logs).map_err(refused)?;
            proof::check_no_loss(&membership, &survivors).map_err(refused)?;
            let then = match proof::continues(&membership, &survivors) {
                true => Vec::new(),
                false => {
                    surviving_voters(&membership, &survivors).into_iter().map(NodeId).collect()
                }
            };
            let ids = |set: &BTreeSet<u64>| set.iter().copied().map(NodeId).collect();
            groups.push(GroupQuorum {
                group,
                voters: membership.get_joint_config().iter().map(ids).collect(),
                then,
                furthest,
                last: logs.get(&furthest).and_then(|log| Some(log.last?.index)),
            });
        }
        if groups.iter().all(|group| group.then.is_empty()) {
            return Err(ClusterError::Refused(
                "every group has a majority without the lost nodes: there is no quorum to force; `admin drain` \
                 and `admin remove` take them out"
                    .to_owned(),
            ));
        }
        let id = self.hash(&groups);
        let zero_loss = zero_loss(self.survivors.iter().map(|node| &node.dc));
        Ok(QuorumPlan {
            id,
            survivors: self.survivors.clone(),
            driver: self.driver.clone(),
            lost: self.lost.clone(),
            groups,
            zero_loss,
        })
    }

    /// Hash of everything that decides the forced quorum, without values that change while the operators
    /// consider it.
    fn hash(&self, groups: &[GroupQuorum]) -> [u8; 32] {
        let mut parts: Vec<Vec<u8>> = Vec::new();
        for (kind, nodes) in [(1_u8, &self.survivors), (2, &self.lost)] {
            for node in nodes {
                let (id, life) = (node.id.0.to_be_bytes(), node.incarnation);
                parts.push([&[kind], id.as_slice(), life.as_bytes()].concat());
            }
        }
        for group in groups {
            let lists = group.voters.iter().chain([&group.then]);
            let lists = lists.flat_map(|list| {
                [(list.len() as u64).to_be_bytes()]
                    .into_iter()
                    .chain(list.iter().map(|id| id.0.to_be_bytes()))
            });
            parts.push(
                [vec![3], group.group.0.to_be_bytes().to_vec(), lists.collect::<Vec<_>>().concat()]
                    .concat(),
            );
        }
        let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
        tagged("holdfast/1 recovery plan", &parts)
    }
}

fn surviving_voters(membership: &Membership, survivors: &BTreeSet<u64>) -> BTreeSet<u64> {
    membership.voter_ids().filter(|id| survivors.contains(id)).collect()
}

/// The membership of the survivors. Surviving voters keep their vote; the others are learners.
pub(super) fn surviving_membership(
    membership: &Membership,
    survivors: &BTreeSet<u64>,
) -> Result<Membership, String> {
    let nodes: BTreeMap<u64, _> = membership
        .nodes()
        .filter(|(id, _)| survivors.contains(id))
        .map(|(id, replica)| (*id, replica.clone()))
        .collect();
    let voters = surviving_voters(membership, survivors);
    Membership::new(vec![voters], nodes).map_err(|error| error.to_string())
}

/// Checks that the lost nodes are silent, and surveys all survivors.
async fn survey_parties(
    node: &Inner,
    surviving: &[String],
) -> Result<(Parties, BTreeMap<NodeId, Survey>), ClusterError> {
    let cluster = &node.env.cluster;
    let own = cluster.id();
    let own = own.ok_or_else(|| ClusterError::Refused("this node is in no cluster".to_owned()))?;
    if node.repairs.forced.load().is_some() {
        return Err(ClusterError::Refused(
            "a forced quorum is in progress, or its data centre has not returned yet: see `admin status`"
                .to_owned(),
        ));
    }
    let members: Vec<NodeInfo> = cluster.registry.load().members().cloned().collect();
    let parties = Parties::of(&members, surviving, own)?;
    check_silence(node, parties.lost.iter()).await?;
    let mut surveys = BTreeMap::new();
    for survivor in &parties.survivors {
        let survey = if survivor.id == own {
            Survey::of(node).await.map_err(ClusterError::Unavailable)?
        } else {
            let asked = Survey::request(&node.peers, survivor.id, Bytes::new()).await;
            asked.map_err(|reason| {
                ClusterError::Unavailable(format!(
                    "{}: {reason}; every node of the surviving data centres must answer and be undamaged",
                    survivor.name
                ))
            })?
        };
        let heard = parties.lost.iter().find(|lost| survey.hears.contains(&lost.id));
        if let Some(lost) = heard {
            return Err(ClusterError::Refused(format!(
                "{} has heard of {} in the last few seconds: its data centre is not lost, or not for long",
                survivor.name, lost.name
            )));
        }
        surveys.insert(survivor.id, survey);
    }
    Ok((parties, surveys))
}

/// Checks that none of the lost nodes answers. A node that answers is not lost.
async fn check_silence(
    node: &Inner,
    lost: impl Iterator<Item = &NodeInfo>,
) -> Result<(), ClusterError> {
    let asked = lost.map(|lost| async move {
        let answer = identify(&node.env.host, &lost.peer).await;
        (lost, answer.is_ok_and(|(found, _)| found.name == lost.name))
    });
    match join_all(asked).await.into_iter().find(|(_, answers)| *answers) {
        None => Ok(()),
        Some((NodeInfo { name, dc, .. }, _)) => Err(ClusterError::Refused(format!(
            "{name} in {dc} answers: its data centre is not lost; stop its nodes first if it has to be given up"
        ))),
    }
}

/// Stores a forced quorum and restarts the process with it. Does nothing if it is stored already. Refuses it if
/// another forced quorum is in progress, or this node is not one of its survivors.
pub(crate) async fn accept(node: &Inner, forced: ForcedQuorum) -> Result<(), ClusterError> {
    let cluster = &node.env.cluster;
    let _guard = cluster.adoption.lock().await;
    let refused = |reason: &str| Err(ClusterError::Refused(reason.to_owned()));
    if !cluster.id().is_some_and(|own| forced.survivors.contains(&own)) {
        return refused("the forced quorum is not for this node");
    }
    match node.repairs.forced.load_full() {
        Some(present) if present.plan != forced.plan => {
            return refused("another forced quorum is in progress here");
        }
        Some(present) if present.memberships.is_some() || forced.memberships.is_none() => {
            return Ok(());
        }
        Some(_) => {}
        // The choice was made when every survivor had the record, so this node has completed it
        // since.
        None if forced.memberships.is_some() => {
            return refused("this node has finished that forced quorum");
        }
        None => {
            let registry = cluster.registry.load_full();
            if !forced.covers(&registry) {
                return refused(
                    "the forced quorum does not divide the nodes into survivors and lost ones",
                );
            }
            check_silence(node, forced.lost.iter().filter_map(|id| registry.get(*id))).await?;
        }
    }
    let (directory, lost) = (node.env.config.directory.clone(), forced.lost.len());
    let saved = run_blocking(true, move || forced.save(&directory)).await.flatten();
    saved.map_err(|error| {
        ClusterError::Unavailable(format!("store the forced quorum: {}", with_causes(&error)))
    })?;
    node.env.fatal.end(End::Again(format!("the cluster continues without {lost} lost nodes")));
    Ok(())
}
