//! Estimates of the bytes that slots and groups take on disk, and the digests of slots.

use store::{Fault, Reader, StateDigest};
use types::{GroupId, Slot};

use crate::disk::run_blocking;
use crate::node::env::Env;
use crate::node::group::Group;
use crate::node::groups::Groups;
use crate::transport::messages::ControlKind;

/// Reads sizes from this node's replica. A group has none during a restore, so that no slot moves then.
pub(super) async fn read<T: Send + 'static>(
    env: &Env,
    group: &Group,
    sizes: impl FnOnce(&Reader) -> Result<T, Fault> + Send + 'static,
) -> Result<T, String> {
    let (engine, id) = (env.engine.clone(), group.id);
    let read = run_blocking(engine.blocks(), move || {
        let reader = Reader::open(&*engine, id)?;
        (!reader.restoring()?).then(|| sizes(&reader)).transpose()
    });
    let sizes = group.pinned(read.await.map_err(|error| error.to_string())?);
    sizes.map_err(|error| error.to_string())?.ok_or_else(|| format!("group {id} is being restored"))
}

pub(crate) async fn of_replica(env: &Env, group: &Group) -> Result<u64, String> {
    group.reads.barrier().await.map_err(|error| error.to_string())?;
    read(env, group, Reader::size).await
}

/// The digest of a slot's rows in this node's replica, including everything acknowledged before the call.
pub(crate) async fn digest(env: &Env, group: &Group, slot: Slot) -> Result<StateDigest, String> {
    group.reads.barrier().await.map_err(|error| error.to_string())?;
    read(env, group, move |reader| reader.slot_digest(slot)).await
}

/// One slot. Without a replica of its group, the mean of that group's slots.
pub(super) async fn of_slot(groups: &Groups, slot: Slot) -> Option<u64> {
    let known = groups.env.cluster.metadata.borrow().clone();
    let map = known.slot_map()?;
    let owner = map.group(slot)?;
    match groups.local(owner) {
        Some(group) => read(&groups.env, &group, move |reader| reader.slot_size(slot)).await.ok(),
        None => Some(of_group(groups, owner).await.ok()? / u64::from(*map.counts().get(&owner)?)),
    }
}

/// Any group, from this node's replica or else from the leader.
pub(crate) async fn of_group(groups: &Groups, id: GroupId) -> Result<u64, String> {
    if let Some(group) = groups.local(id) {
        return of_replica(&groups.env, &group).await;
    }
    let leader =
        groups.remote.leader(id).await.ok_or_else(|| format!("group {id} has no leader"))?;
    let deadline = groups.env.config.timing.read_deadline();
    groups
        .peers
        .ask(leader, id, ControlKind::Size, deadline)
        .await
        .map_err(|error| error.to_string())
}
