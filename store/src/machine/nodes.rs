//! The registry of nodes, in group 0.

use types::ids::{GroupId, Incarnation, NodeId};
use types::node::{NodeInfo, NodeState};

use super::error::{ApplyError, Outcome, refuse, refused};
use super::view::View;
use crate::command::{NewNode, SystemReply};
use crate::keys::Key;
use crate::rows::{ClusterRow, PlacementRow};

/// Maximum length of a name, data centre or address, in bytes.
const TEXT_MAX: usize = 255;

/// The cluster row of group 0. Refused in any other group, and before the bootstrap.
pub(super) fn cluster(view: &mut View<'_>) -> Outcome<ClusterRow> {
    if view.group() != GroupId::SYSTEM {
        refuse!("wrong_group", "this is for group 0, not for group {}", view.group());
    }
    view.get(&Key::Cluster)?
        .ok_or_else(|| refused("no_cluster", "there is no cluster yet: bootstrap one first"))
}

/// Assigns an id to a node.
///
/// A name belongs to the incarnation of the data directory that registered it. A node whose directory was
/// wiped has another incarnation. It must wait until the former node is removed or fenced, and then gets a
/// new id. Registering it also removes the fenced node, which must have no replicas left.
pub(super) fn register(view: &mut View<'_>, node: &NewNode) -> Outcome {
    let mut cluster = cluster(view)?;
    check(node)?;
    if node.incarnation == Incarnation::ZERO {
        refuse!("malformed", "a node that registers must send the incarnation of its directory");
    }
    let same_name = |known: &NodeInfo| known.name == node.name && known.state != NodeState::Removed;
    match all(view, &cluster)?.into_iter().find(same_name) {
        Some(fenced)
            if fenced.state == NodeState::Fenced && fenced.incarnation != node.incarnation =>
        {
            remove(view, &cluster, fenced)?;
        }
        Some(present) => return register_again(view, present, node),
        None => {}
    }
    cluster.nodes += 1;
    let id = NodeId(cluster.nodes);
    view.put(&Key::Cluster, &cluster);
    view.put(&Key::Node(id), &info(id, node));
    Ok(SystemReply::Registered { node: id })
}

fn register_again(view: &mut View<'_>, present: NodeInfo, node: &NewNode) -> Outcome {
    let id = present.id;
    // A node that the bootstrap named has no incarnation until it registers for the first time.
    if ![Incarnation::ZERO, node.incarnation].contains(&present.incarnation) {
        refuse!(
            "node_known",
            "the name {} belongs to node {id}, which has another directory: remove node {id} first, or restore its directory",
            node.name
        );
    }
    if present.dc != node.dc || present.role != node.role {
        refuse!(
            "node_differs",
            "node {id} is a {} node in {}, not a {} node in {}: remove it first, then register it again",
            present.role,
            present.dc,
            node.role,
            node.dc
        );
    }
    view.put(&Key::Node(id), &NodeInfo { state: present.state, ..info(id, node) });
    Ok(SystemReply::Registered { node: id })
}

pub(super) fn update(view: &mut View<'_>, id: NodeId, peer: &str, endpoint: &str) -> Outcome {
    cluster(view)?;
    check_text("peer address", peer)?;
    check_text("endpoint", endpoint)?;
    let node = in_service(view, id)?;
    view.put(&Key::Node(id), &NodeInfo { peer: peer.into(), endpoint: endpoint.into(), ..node });
    Ok(SystemReply::Done)
}

pub(super) fn set_state(view: &mut View<'_>, id: NodeId, state: NodeState) -> Outcome {
    let cluster = cluster(view)?;
    let node = registered(view, id)?;
    match (node.state, state) {
        (present, wanted) if present == wanted => {}
        (NodeState::Removed, _) => return Err(removed(id)),
        (_, NodeState::Removed) => remove(view, &cluster, node)?,
        (NodeState::Fenced, _) => return Err(fenced(id)),
        _ => {
            if state == NodeState::Fenced {
                check_fenced_are_empty(view, &cluster)?;
            }
            view.put(&Key::Node(id), &NodeInfo { state, ..node });
        }
    }
    Ok(SystemReply::Done)
}

/// Refuses to fence a node while another fenced one still has replicas: the second could take away the
/// majority that is needed to move them.
fn check_fenced_are_empty(view: &mut View<'_>, cluster: &ClusterRow) -> Outcome<()> {
    for node in all(view, cluster)? {
        if node.state == NodeState::Fenced
            && let Some(group) = group_with(view, cluster, node.id)?
        {
            refuse!(
                "node_fenced",
                "node {} is fenced and still has a replica of group {group}: fence one node at a time",
                node.id
            );
        }
    }
    Ok(())
}

/// Marks a node as removed. Refused while a placement names it.
fn remove(view: &mut View<'_>, cluster: &ClusterRow, node: NodeInfo) -> Outcome<()> {
    let id = node.id;
    if let Some(group) = group_with(view, cluster, id)? {
        refuse!("node_placed", "node {id} still has a replica of group {group}: move it first");
    }
    view.put(&Key::Node(id), &NodeInfo { state: NodeState::Removed, ..node });
    Ok(())
}

/// The first group whose placement names a node.
fn group_with(view: &mut View<'_>, cluster: &ClusterRow, id: NodeId) -> Outcome<Option<GroupId>> {
    for group in (0..GroupId::FIRST_WALLET.0 + cluster.wallet_groups).map(GroupId) {
        let placement = view.get::<PlacementRow>(&Key::Placement(group))?;
        if placement.is_some_and(|at| at.contains(id)) {
            return Ok(Some(group));
        }
    }
    Ok(None)
}

/// Every node that was ever registered.
pub(super) fn all(view: &mut View<'_>, cluster: &ClusterRow) -> Outcome<Vec<NodeInfo>> {
    let ids = (1..=cluster.nodes).map(NodeId);
    ids.map(|id| Ok(view.expect(&Key::Node(id))?)).collect()
}

/// A registered node in any state.
fn registered(view: &mut View<'_>, id: NodeId) -> Outcome<NodeInfo> {
    view.get(&Key::Node(id))?
        .ok_or_else(|| refused("no_such_node", format!("there is no node {id}")))
}

/// A node that is active or draining; others are refused.
pub(super) fn in_service(view: &mut View<'_>, id: NodeId) -> Outcome<NodeInfo> {
    let node = registered(view, id)?;
    match node.state {
        NodeState::Active | NodeState::Draining => Ok(node),
        NodeState::Removed => Err(removed(id)),
        NodeState::Fenced => Err(fenced(id)),
    }
}

fn removed(id: NodeId) -> ApplyError {
    refused(
        "node_removed",
        format!("node {id} was removed permanently; register its machine again"),
    )
}

fn fenced(id: NodeId) -> ApplyError {
    let message = format!("node {id} is fenced: register its machine again, or remove the node");
    refused("node_fenced", message)
}

/// The registry entry of a new node.
pub(super) fn info(id: NodeId, node: &NewNode) -> NodeInfo {
    let NewNode { name, dc, role, peer, endpoint, incarnation } = node.clone();
    NodeInfo { id, name, dc, role, peer, endpoint, incarnation, state: NodeState::Active }
}

/// Refuses a node with an empty or overlong field.
pub(super) fn check(node: &NewNode) -> Outcome<()> {
    check_text("name", &node.name)?;
    check_text("data centre", &node.dc)?;
    check_text("peer address", &node.peer)?;
    check_text("endpoint", &node.endpoint)
}

fn check_text(what: &str, text: &str) -> Outcome<()> {
    let length = text.len();
    if !(1..=TEXT_MAX).contains(&length) {
        refuse!("malformed", "a node's {what} must have 1 to {TEXT_MAX} bytes, not {length}");
    }
    Ok(())
}
