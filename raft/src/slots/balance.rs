//! Moves slots from a group that is too large to the smallest one.
//!
//! A group is too large above `raft.group_mib` and one and a half times the smallest group. The margin is wide, because
//! sizes are estimates. A move never makes the target larger than the source, so no slot moves back and forth.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use store::Reader;
use store::rows::SlotMapRow;
use types::Slot;

use super::{moves, sizes};
use crate::membership::request::OperationId;
use crate::node::Inner;
use crate::node::group::Group;

/// Interval between checks. Each check takes the next group that this node leads.
const INTERVAL: Duration = Duration::from_secs(5);

pub(super) fn start(node: &Arc<Inner>) {
    if node.env.config.maintenance.group_bytes == 0 {
        return;
    }
    let mut turn = 0;
    node.env.tasks.repeat(INTERVAL, node.clone(), move |node| {
        let all = node.groups.all();
        let led: Vec<_> = all
            .values()
            .filter(|group| group.id.holds_wallets() && group.raft.is_leader())
            .collect();
        turn = (turn + 1) % led.len().max(1);
        let group = led.get(turn).copied().cloned();
        async move {
            if let Some(group) = group
                && let Err(reason) = check(&node, &group).await
            {
                tracing::debug!(group = %group.id, reason, "no slot moves now");
            }
        }
    });
}

async fn check(node: &Inner, group: &Group) -> Result<(), String> {
    let Inner { env, groups, .. } = node;
    // Read first: group 0 refuses the move if another one began since.
    let known = env.cluster.metadata.borrow().clone();
    let is_busy = known.is_paused || known.moves.running.is_some() || known.groups.target.is_some();
    let bytes = if is_busy { 0 } else { sizes::read(env, group, Reader::size).await? };
    if bytes <= env.config.maintenance.group_bytes {
        return Ok(());
    }
    // A merged group stays empty.
    let owners = known.slot_map().map(SlotMapRow::counts).unwrap_or_default();
    let ids = || owners.keys().copied();
    let all = try_join_all(ids().map(|id| sizes::of_group(groups, id))).await?;
    let Some((smallest, to)) = all.into_iter().zip(ids()).min() else { return Ok(()) };
    if excess(bytes, smallest).is_none() {
        return Ok(());
    }
    // This reads a row of every wallet.
    let slots = sizes::read(env, group, Reader::slot_sizes).await?;
    let Some(slot) = choose(&slots, smallest) else { return Ok(()) };
    let number = known.moves.number + 1;
    let operation = OperationId::of_node(env, &[b"balance", &number.to_be_bytes()]);
    let begun = moves::begin(node, operation, number, slot, to).await;
    begun.map_err(|error| error.to_string())?.map_err(|rejection| rejection.to_string())
}

/// The difference between two groups, if it is beyond the margin.
fn excess(bytes: u64, smallest: u64) -> Option<u64> {
    bytes.checked_sub(smallest).filter(|excess| *excess > smallest / 2)
}

/// The slot to give to a group of `smallest` bytes.
fn choose(slots: &[(Slot, u64)], smallest: u64) -> Option<Slot> {
    let excess = excess(slots.iter().map(|(_, bytes)| bytes).sum(), smallest)?;
    let fitting = slots.iter().filter(|(_, bytes)| (1..=excess / 2).contains(bytes));
    fitting.max_by_key(|(_, bytes)| bytes).map(|(slot, _)| *slot)
}

#[test]
fn the_largest_slot_moves_that_leaves_the_target_no_larger() {
    for (sizes, smallest, expected) in [
        (&[10, 30, 60][..], 0, Some(1)),
        (&[10, 30, 60], 50, Some(0)),
        (&[10, 30, 60], 70, None),
        (&[0, 100], 0, None),
        (&[10], 20, None),
    ] {
        let slots: Vec<_> = Slot::all().zip(sizes.iter().copied()).collect();
        assert_eq!(choose(&slots, smallest).map(Slot::get), expected, "{sizes:?}, {smallest}");
    }
}
