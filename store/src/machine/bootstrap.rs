//! Bootstrap of a cluster: one command, the same in every group, applied once in each.
//!
//! Every group stores the cluster's identity and its own limits. A wallet group also stores the slots it
//! owns, and group 0 the nodes, the placements and the slot maps.

use types::ids::{GroupId, NodeId, Slot};
use types::layout::strictly_ascending;
use types::rejection::Rejection;

use super::error::{Outcome, refuse};
use super::view::View;
use super::{groups, nodes, placement, settings};
use crate::command::{Bootstrap, SystemReply};
use crate::keys::Key;
use crate::rows::{ClusterRow, PlacementRow, SlotMapRow, SlotSpan, SlotsRow};

/// Maximum number of nodes in a new cluster.
const NODES_MAX: usize = 64;

pub(super) fn begin(view: &mut View<'_>, bootstrap: &Bootstrap) -> Outcome {
    if view.get::<ClusterRow>(&Key::Cluster)?.is_some() {
        return Err(Rejection::Exists.into());
    }
    check(bootstrap)?;
    let group = view.group();
    let Bootstrap { cluster, wallet_groups, allow_single_dc, .. } = *bootstrap;
    let wallet_group = group.0.checked_sub(GroupId::FIRST_WALLET.0);
    if wallet_group.is_some_and(|number| number >= wallet_groups) {
        refuse!("no_such_group", "the cluster would have no group {group}");
    }

    let (nodes, regions) = (bootstrap.nodes.len() as u64, bootstrap.regions.clone());
    view.put(
        &Key::Cluster,
        &ClusterRow { cluster, wallet_groups, regions, allow_single_dc, nodes, epoch: 0 },
    );
    view.put(&Key::Policy, &bootstrap.policy);
    if let Some(number) = wallet_group {
        let (first, last) = share(number, wallet_groups);
        let spans = bootstrap.regions.iter().map(|&region| SlotSpan { region, first, last });
        view.put(&Key::Slots, &SlotsRow { spans: spans.collect() });
    }
    if group == GroupId::SYSTEM {
        begin_system(view, bootstrap);
    }
    Ok(SystemReply::Done)
}

fn begin_system(view: &mut View<'_>, bootstrap: &Bootstrap) {
    let ids = (1..).map(NodeId);
    for (id, node) in ids.clone().zip(&bootstrap.nodes) {
        view.put(&Key::Node(id), &nodes::info(id, node));
    }
    let voters: Vec<NodeId> = ids.take(bootstrap.nodes.len()).collect();
    let first = GroupId::FIRST_WALLET.0;
    for group in (0..first + bootstrap.wallet_groups).map(GroupId) {
        let placement = PlacementRow { version: 1, voters: voters.clone(), learners: Vec::new() };
        view.put(&Key::Placement(group), &placement);
    }
    let span = |number| (share(number, bootstrap.wallet_groups).1, GroupId(first + number));
    let map = SlotMapRow { spans: (0..bootstrap.wallet_groups).map(span).collect() };
    for region in &bootstrap.regions {
        view.put(&Key::SlotMap(*region), &map);
    }
}

/// The first and last slot of wallet group `number` of `groups`. The shares differ by at most one slot.
fn share(number: u32, groups: u32) -> (Slot, Slot) {
    let bound = |number: u32| (u32::from(Slot::COUNT) * number / groups) as u16;
    let slot = |number: u16| Slot::new(number).unwrap_or_default();
    (slot(bound(number)), slot(bound(number + 1) - 1))
}

fn check(bootstrap: &Bootstrap) -> Outcome<()> {
    let Bootstrap { nodes, wallet_groups, regions, policy, allow_single_dc, .. } = bootstrap;
    groups::check_count(*wallet_groups)?;
    if nodes.is_empty() || nodes.len() > NODES_MAX {
        refuse!("malformed", "there must be 1 to {NODES_MAX} nodes, not {}", nodes.len());
    }
    if regions.is_empty() || strictly_ascending("bootstrap", "regions", regions).is_err() {
        refuse!("malformed", "there must be a region, and regions must be strictly ascending");
    }
    settings::check_policy(policy)?;
    nodes.iter().try_for_each(nodes::check)?;
    placement::check_zero_loss(*allow_single_dc, nodes.iter().map(|node| node.dc.clone()))?;
    let mut names: Vec<_> = nodes.iter().map(|node| &node.name).collect();
    names.sort_unstable();
    if let Some(twice) = names.windows(2).find(|pair| pair[0] == pair[1]) {
        refuse!("malformed", "two nodes are called {}", twice[0]);
    }
    Ok(())
}
