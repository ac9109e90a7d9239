//! Changes the number of groups that share the slots, on the leader of group 0.
//!
//! An operator sets a target, or the cluster does when it has too few groups for its nodes or its data. The leader then
//! creates the missing groups, and moves one slot after the other until the first groups have equal shares. Each step
//! follows from the state of group 0, so the next leader continues.
//!
//! A cluster without wallets never grows by itself, because it may be waiting for a restore.
//!
//! Growth and each further move wait during a pause, and while a receiver lacks room. A move that has begun always ends.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use futures::future::{BoxFuture, try_join_all};
use store::command::GroupStep;
use store::formats::GROWTH_LEVEL;
use store::rows::{MovesRow, SlotMapRow};
use tokio::time::{Instant, sleep, timeout};
use types::{GroupId, NodeState, Slot};

use super::{moves, sizes};
use crate::error::{ClusterError, with_causes};
use crate::membership::metadata::ClusterMetadata;
use crate::membership::request::OperationId;
use crate::membership::{new_groups, spread};
use crate::node::groups::Groups;
use crate::node::{Inner, Node};

/// Interval between checks whether the cluster needs more groups.
const INTERVAL: Duration = Duration::from_secs(5);
/// Pause after a step that failed.
const PAUSE: Duration = Duration::from_millis(500);
/// The most groups to which a cluster grows by itself.
const GROWTH_MAX: u64 = 64;
/// The most groups that a resize creates. Each takes memory and heartbeats, and none can be removed.
const RESIZE_MAX: u32 = 256;
const HELD: &str = "a backup holds the slots in place";

impl Node {
    /// Begins to share the slots among so many wallet groups. It replaces a resize that is running.
    ///
    /// Returns [`ClusterError::Refused`] if the cluster would grow again by itself, or if nodes run older programs.
    pub fn resize(&self, wallet_groups: u32) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            let groups = &self.inner.groups;
            let (known, _) = groups.read_system().await?;
            let max = RESIZE_MAX.max(known.wallet_groups());
            if !(1..=max).contains(&wallet_groups) {
                let reason = format!("name 1 to {max} wallet groups, not {wallet_groups}");
                return Err(ClusterError::Refused(reason));
            }
            if wallet_groups > known.wallet_groups() {
                new_groups::check_may_plan(&self.inner)?;
            }
            let (needed, _) = needed_groups(groups).await?;
            if wallet_groups < needed {
                return Err(ClusterError::Refused(format!(
                    "the cluster needs {needed} wallet groups for its nodes and its data, and would add them again; \
                     name at least so many, or set raft.group_mib = 0 on every node"
                )));
            }
            set_target(groups, &known, Some(wallet_groups)).await
        })
    }

    /// Describes how far the running resize is, and why it waits.
    pub fn resize_progress(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move {
            let known = self.inner.env.cluster.metadata.borrow().clone();
            let (target, map) = known.groups.target.zip(known.slot_map())?;
            let excess = |(group, count): (_, u32)| count.saturating_sub(share(group, target));
            let left: u32 = map.counts().into_iter().map(excess).sum();
            let check = async {
                self.inner.env.check_unpaused()?;
                match next_move(map, target).filter(|_| target <= known.wallet_groups()) {
                    Some((slot, to)) => moves::check_room(&self.inner, slot, to).await,
                    None => Ok(()),
                }
            };
            let waiting = match timeout(PAUSE, check).await {
                Ok(Err(reason)) => format!("; it waits: {reason}"),
                _ if known.moves.held_ms.is_some_and(is_recent) => format!("; it waits: {HELD}"),
                _ => String::new(),
            };
            let groups = if target == 1 { "group" } else { "groups" };
            let slots = if left == 1 { "slot" } else { "slots" };
            Some(format!(
                "the resize to {target} wallet {groups} has {left} {slots} left to move{waiting}"
            ))
        })
    }
}

pub(super) fn start(node: &Arc<Inner>) {
    node.env.tasks.spawn(follow_target(node.clone()));
    if node.env.config.maintenance.group_bytes > 0 {
        node.env.tasks.spawn(follow_growth(node.clone()));
    }
}

async fn follow_growth(node: Arc<Inner>) {
    let mut logged = String::new();
    loop {
        match grow(&node).await {
            Ok(()) => logged.clear(),
            Err(ClusterError::Refused(reason)) if reason != logged => {
                tracing::warn!(reason, "the growth of the cluster waits");
                logged = reason;
            }
            Err(error) => tracing::debug!(%error, "no group is added now"),
        }
        sleep(INTERVAL).await;
    }
}

async fn grow(node: &Inner) -> Result<(), ClusterError> {
    let known = node.env.cluster.metadata.borrow().clone();
    if !node.groups.leads(GroupId::SYSTEM) || known.level < GROWTH_LEVEL {
        return Ok(());
    }
    new_groups::check_may_plan(node)?;
    let owners = known.slot_map().map_or(0, |map| map.counts().len() as u32);
    let present = known.groups.target.unwrap_or(owners);
    if u64::from(present) < GROWTH_MAX {
        let (needed, bytes) = needed_groups(&node.groups).await?;
        if needed > present {
            node.env.check_unpaused()?;
            // In a large cluster, the new groups go to nodes with room, and each move checks its receivers.
            if !spread::applies(node.env.cluster.registry.load().nodes(), &known) {
                // The old rows take their space until they are compacted.
                let copied = bytes / u64::from(needed) * u64::from(needed - present);
                node.check_room(GroupId::FIRST_WALLET, copied)?;
            }
            set_target(&node.groups, &known, Some(needed)).await?;
        }
    }
    Ok(())
}

/// The number of groups that the cluster needs, and the bytes of its wallets. Fails during a restore.
async fn needed_groups(groups: &Groups) -> Result<(u32, u64), ClusterError> {
    let sizes = try_join_all(groups.ids().map(|id| sizes::of_group(groups, id))).await;
    let bytes = sizes.map_err(ClusterError::Unavailable)?.into_iter().fold(0, u64::saturating_add);
    let registry = groups.env.cluster.registry.load();
    let nodes = registry.nodes().filter(|node| node.state == NodeState::Active).count();
    Ok((needed(nodes, bytes, groups.env.config.maintenance.group_bytes), bytes))
}

fn needed(nodes: usize, bytes: u64, group_bytes: u64) -> u32 {
    if bytes == 0 || group_bytes == 0 {
        return 1;
    }
    bytes.div_ceil(group_bytes).max(spread::groups_for(nodes).into()).min(GROWTH_MAX) as u32
}

async fn set_target(
    groups: &Groups,
    known: &ClusterMetadata,
    to: Option<u32>,
) -> Result<(), ClusterError> {
    let from = known.groups.target;
    new_groups::submit(groups, GroupId::SYSTEM, GroupStep::Target { from, to }).await?;
    match to {
        Some(wallet_groups) => tracing::info!(wallet_groups, "resize begun"),
        None => tracing::info!(wallet_groups = from, "resize finished"),
    }
    Ok(())
}

async fn follow_target(node: Arc<Inner>) {
    let mut metadata = node.env.cluster.metadata.subscribe();
    let mut logged = String::new();
    let mut hold = Hold::default();
    let has_work = |known: &Arc<ClusterMetadata>| {
        known.groups.plan.is_some()
            || known.groups.target.is_some() && known.moves.running.is_none()
    };
    while metadata.wait_for(has_work).await.is_ok() {
        if !node.groups.leads(GroupId::SYSTEM) {
            sleep(PAUSE).await;
        } else if let Err(error) = step(&node, &mut hold).await {
            let reason = with_causes(&*error);
            if std::mem::replace(&mut logged, reason) != logged {
                tracing::info!(reason = logged, "the resize waits");
            }
            sleep(PAUSE).await;
        } else {
            logged.clear();
            let _ = timeout(PAUSE, metadata.changed()).await;
        }
    }
}

/// Whether a hold still counts by this node's clock. That of a killed backup stays in the state.
fn is_recent(held_ms: u64) -> bool {
    let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    now_ms.abs_diff(held_ms) < MovesRow::HOLD_MS
}

/// A backup's hold on the slots, and when this node first saw it. The clock that dated it may be wrong.
#[derive(Default)]
struct Hold(Option<(u64, Instant)>);

impl Hold {
    fn lasts(&mut self, held_ms: u64) -> bool {
        self.0.take_if(|(seen_ms, _)| *seen_ms != held_ms);
        let (_, since) = self.0.get_or_insert((held_ms, Instant::now()));
        since.elapsed() < Duration::from_millis(MovesRow::HOLD_MS)
    }
}

async fn step(node: &Inner, hold: &mut Hold) -> Result<(), Box<dyn Error + Send + Sync>> {
    let groups = &node.groups;
    let (known, _) = groups.read_system().await?;
    let Some((cluster, map)) = known.cluster.as_ref().zip(known.slot_map()) else { return Ok(()) };
    if let Some(plan) = &known.groups.plan {
        return new_groups::publish(groups, cluster, plan.wallet_groups).await;
    }
    let Some(target) = known.groups.target.filter(|_| known.moves.running.is_none()) else {
        return Ok(());
    };
    if target > cluster.wallet_groups {
        node.env.check_unpaused()?;
        return Ok(new_groups::plan(node, target).await?);
    }
    let Some((slot, to)) = next_move(map, target) else {
        return Ok(set_target(groups, &known, None).await?);
    };
    node.env.check_unpaused()?;
    if known.moves.held_ms.is_some_and(|held_ms| hold.lasts(held_ms)) {
        return Err(HELD.into());
    }
    let operation = OperationId::of_node(&node.env, &[&rand::random::<[u8; 16]>()]);
    Ok(moves::begin(node, operation, known.moves.number + 1, slot, to).await??)
}

/// The slots of a group after a resize. The first `target` groups have the shares of a bootstrap, and the others none.
fn share(group: GroupId, target: u32) -> u32 {
    let target = target.clamp(1, Slot::COUNT.into());
    let slots_before = |id: u32| {
        u32::from(Slot::COUNT) * id.saturating_sub(GroupId::FIRST_WALLET.0).min(target) / target
    };
    slots_before(group.0.saturating_add(1)) - slots_before(group.0)
}

/// The last slot of a group that has more than its share, and the last group that has less.
fn next_move(map: &SlotMapRow, target: u32) -> Option<(Slot, GroupId)> {
    let first = GroupId::FIRST_WALLET.0;
    let target = target.clamp(1, Slot::COUNT.into());
    let share = |group| share(group, target);
    let counts = map.counts();
    let count = |group: GroupId| counts.get(&group).copied().unwrap_or_default();
    let (slot, _) = map.spans.iter().rfind(|(_, group)| count(*group) > share(*group))?;
    let to = (first..first + target).map(GroupId).rfind(|group| count(*group) < share(*group))?;
    Some((*slot, to))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_cluster_needs_a_group_for_each_node_of_many_and_for_each_share_of_its_data() {
        for (nodes, bytes, group_bytes, expected) in [
            (5, 100, 100, 1),
            (3, 101, 100, 2),
            (9, 1, 100, 9),
            (9, 1_000, 100, 10),
            (3, u64::MAX, 100, 64),
            (9, 0, 100, 1),
            (9, 1_000, 0, 1),
        ] {
            assert_eq!(needed(nodes, bytes, group_bytes), expected, "{nodes} nodes, {bytes} bytes");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_hold_that_is_dated_in_the_future_ends_unless_it_is_renewed() {
        let mut hold = Hold::default();
        assert!(hold.lasts(u64::MAX - 1));

        sleep(Duration::from_millis(MovesRow::HOLD_MS)).await;

        assert!(!hold.lasts(u64::MAX - 1));
        assert!(hold.lasts(u64::MAX));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4))]

        #[test]
        fn a_resize_ends_with_equal_shares_and_moves_no_slot_twice(
            owners in prop::array::uniform16(2..20_u32),
            target in 1..=64_u32,
        ) {
            let owner = |slot: Slot| GroupId(owners[usize::from(slot.get() / 256)]);
            let mut map = SlotMapRow::of_owners(Slot::all().map(owner));
            let mut moved = BTreeSet::new();

            while let Some((slot, to)) = next_move(&map, target) {
                prop_assert!(moved.insert(slot));
                map = map.with(slot, to);
            }

            let counts = map.counts();
            prop_assert!(counts.keys().map(|group| group.0).eq(2..2 + target));
            prop_assert!(counts.values().all(|count| (0..=1).contains(&(count - 4096 / target))));
        }
    }
}
