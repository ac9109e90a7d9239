//! Creates wallet groups in a running cluster. [`GroupStep`] has the steps.
//!
//! Each voter of a plan writes the same first log entry, the membership, and starts the groups. So any majority of them
//! elects a leader, and no single node is needed. All other nodes start a group once it is published, with an empty log,
//! like a node that has just joined.
//!
//! A forced quorum covers the groups that a survivor has started. Until the lost nodes are fenced, no survivor starts a
//! planned group, and the forced quorum cancels a plan that none of them has started.

use std::collections::BTreeMap;
use std::error::Error;
use std::ops::Range;
use std::sync::Arc;

use futures::future::try_join_all;
use openraft::EntryPayload;
use store::command::{GroupStep, SystemCommand};
use store::formats::GROWTH_LEVEL;
use store::rows::ClusterRow;
use store::{Batch, Column, Durability, Reader};
use tokio::time::sleep;
use types::{GroupId, NodeId};

use crate::disk::run_blocking;
use crate::error::{ClusterError, with_causes};
use crate::log::{entry, keys};
use crate::membership::metadata::ClusterMetadata;
use crate::membership::request::OperationId;
use crate::membership::{level, replicas};
use crate::node::Inner;
use crate::node::groups::Groups;
use crate::node::identity::{Assignment, Identity, IdentityFile};
use crate::raft_types::{Entry, LogId, Membership, Replica, leader_id};

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

/// Proposes a step to a group.
pub(crate) async fn submit(
    groups: &Groups,
    to: GroupId,
    step: GroupStep,
) -> Result<(), ClusterError> {
    level::require(&groups.env, GROWTH_LEVEL).await?;
    let operation = OperationId::of_node(&groups.env, &[&rand::random::<[u8; 16]>()]);
    groups.submit_or_refuse(to, operation, SystemCommand::Groups(step)).await.map(drop)
}

/// Plans wallet groups up to this number.
pub(crate) async fn plan(node: &Inner, wallet_groups: u32) -> Result<(), ClusterError> {
    check_may_plan(node)?;
    submit(&node.groups, GroupId::SYSTEM, GroupStep::Plan { wallet_groups }).await
}

pub(crate) fn check_may_plan(node: &Inner) -> Result<(), ClusterError> {
    if node.repairs.forced.load().is_some() {
        let reason = "no group is added after a forced quorum until a second data centre is back";
        return Err(ClusterError::Refused(reason.into()));
    }
    Ok(())
}

/// Initializes and publishes the planned groups. They take the limits and the lowest key epoch of group 1.
pub(crate) async fn publish(groups: &Groups, cluster: &ClusterRow, wallet_groups: u32) -> Outcome {
    let public = groups.get(GroupId::PUBLIC).ok_or("group 1 does not run")?;
    public.reads.barrier().await?;
    let reader = public.pinned(Reader::open(&*groups.env.engine, public.id))?;
    if reader.restoring()? {
        return Err("group 1 is being restored".into());
    }
    let step = GroupStep::Initialize {
        cluster: ClusterRow { wallet_groups, ..cluster.clone() },
        policy: reader.policy()?,
        min_epoch: reader.min_epoch()?,
    };
    let new = ids(cluster.wallet_groups..wallet_groups);
    try_join_all(new.into_iter().map(|id| submit(groups, id, step.clone()))).await?;
    Ok(submit(groups, GroupId::SYSTEM, GroupStep::Publish { wallet_groups }).await?)
}

fn ids(wallet_groups: Range<u32>) -> Vec<GroupId> {
    wallet_groups.map(|number| GroupId(GroupId::FIRST_WALLET.0 + number)).collect()
}

/// Starts the task that starts new groups on this node.
pub(crate) fn start(node: &Arc<Inner>) {
    let own = node.clone();
    node.env.tasks.spawn(async move {
        if let Err(error) = follow(&own).await {
            own.env.fatal.raise(format!("start new groups: {}", with_causes(&*error)));
        }
    });
}

async fn follow(node: &Arc<Inner>) -> Outcome {
    let mut metadata = node.env.cluster.metadata.subscribe();
    while let Some(own) = node.env.cluster.assignment() {
        let is_behind = |known: &Arc<ClusterMetadata>| {
            known.wallet_groups() > own.wallet_groups || is_due(known, own)
        };
        let published = metadata.wait_for(is_behind).await?.wallet_groups();
        if published > own.wallet_groups {
            start_here(node, own, published, None).await?;
        } else if let Some((planned, membership)) = confirm_plan(node, own).await {
            start_here(node, own, planned, Some(membership)).await?;
        } else {
            sleep(node.env.config.timing.heartbeat()).await;
        }
    }
    Ok(())
}

/// Whether the planned groups are the next ones for this node, and it votes in them.
fn is_due(known: &ClusterMetadata, own: Assignment) -> bool {
    known.wallet_groups() == own.wallet_groups
        && known.groups.plan.as_ref().is_some_and(|plan| plan.voters.contains(&own.node))
}

/// The planned number of groups and their first membership, if this node may start them now. After a restart, group 0
/// passes through cancelled plans again, so the read is linearizable.
async fn confirm_plan(node: &Inner, own: Assignment) -> Option<(u32, Membership)> {
    let forced = node.repairs.forced.load_full();
    let (known, registry) = node.groups.read_system().await.ok()?;
    let counts = |id: &NodeId| registry.get(*id).is_some_and(|node| node.state.counts());
    if !is_due(&known, own) || forced.is_some_and(|forced| forced.lost.iter().any(counts)) {
        return None;
    }
    let plan = known.groups.plan?;
    let replica = |id: &NodeId| Some((id.0, Replica { dc: registry.get(*id)?.dc.clone() }));
    let replicas: BTreeMap<_, _> = plan.voters.iter().map(replica).collect::<Option<_>>()?;
    let voters = replicas.keys().copied().collect();
    Some((plan.wallet_groups, Membership::new(vec![voters], replicas).ok()?))
}

/// Starts wallet groups up to this number. The identity counts them before they vote, so that every later start checks
/// their logs.
async fn start_here(
    node: &Arc<Inner>,
    own: Assignment,
    wallet_groups: u32,
    membership: Option<Membership>,
) -> Outcome {
    let new = ids(own.wallet_groups..wallet_groups);
    let first = membership.map(|membership| {
        let payload = EntryPayload::Membership(membership);
        entry::encode_entry(&Entry { log_id: LogId::new(leader_id(0, 0), 0), payload })
    });
    let mut batch = Batch::new();
    for key in new.iter().map(|id| keys::entry(*id, 0)) {
        match &first {
            Some(first) => batch.put(Column::Log, &key, first),
            // A crash may have left the entry of a cancelled plan.
            None => batch.delete(Column::Log, &key),
        }
    }
    let assignment = Some(Assignment { wallet_groups, ..own });
    let identity = Identity { assignment, ..**node.env.cluster.identity.load() };
    let env = node.env.clone();
    let write = move || -> Outcome {
        env.engine.write(batch, Durability::Synced)?;
        Ok(IdentityFile::new(&env.config.directory).write(identity)?)
    };
    run_blocking(node.env.engine.blocks(), write).await??;
    node.env.cluster.identity.store(Arc::new(identity));
    node.groups.all().values().for_each(|group| group.log.share_cache(wallet_groups));
    node.groups.start(own.node, new.clone()).await?;
    replicas::start(node, own.node, new.into_iter());
    tracing::info!(wallet_groups, "new groups started");
    Ok(())
}
