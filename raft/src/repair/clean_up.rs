//! Deletes the files that a repair has set aside, once every group has a verified replacement.
//!
//! A replica on this node is verified when its repair has ended and it has caught up with its leader. A group that has
//! moved away is verified by the snapshot that brought it back to three replicas. If the old files leave no room for
//! the new replicas, the node reads each group's state from a peer, and checks its digest without storing it.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{fs, io};

use store::Column;
use tokio::time::sleep;
use types::GroupId;

use crate::disk::run_blocking;
use crate::membership::spread;
use crate::node::Inner;
use crate::node::env::Env;
use crate::repair::fetch_state::verify_at_peer;
use crate::repair::note::Note;
use crate::repair::set_aside::{self, DIVERGED, database_bytes};

const INTERVAL: Duration = Duration::from_millis(250);
/// The fewest replicas of a group that is on only some of the nodes.
const REPLICAS: usize = 3;

pub(crate) fn start(node: &Arc<Inner>) {
    let directory = &node.env.config.directory;
    let folders = set_aside::list(directory).unwrap_or_default();
    if folders.is_empty() && Note::load(directory).is_ok_and(|note| note.is_none()) {
        return;
    }
    node.repairs
        .note_old_files(Some("keeps its old files until all groups are verified".to_owned()));
    let own = node.clone();
    node.env.tasks.spawn(async move {
        let failure = clean_up(&own, folders).await.err();
        own.repairs.note_old_files(failure.map(|error| {
            format!("cannot delete its old files: {error}; remove the cause and restart the node")
        }));
    });
}

async fn clean_up(node: &Inner, folders: Vec<PathBuf>) -> io::Result<()> {
    let env = node.env.clone();
    let look = run_blocking(true, move || {
        let (diverged, others): (Vec<_>, Vec<_>) =
            folders.into_iter().partition(|folder| folder.join(DIVERGED).exists());
        let are_in_the_way = are_in_the_way(&env, &others);
        (diverged, others, are_in_the_way)
    });
    let (diverged, folders, are_in_the_way) = look.await?;
    node.repairs.keeps_diverged.store(!diverged.is_empty(), Ordering::Relaxed);
    let mut group = GroupId::SYSTEM;
    while node.groups.ids().any(|id| id == group) {
        node.repairs
            .note_old_files(Some(format!("keeps its old files until group {group} is verified")));
        match is_replaced(node, group).await
            || (are_in_the_way && is_intact_elsewhere(node, group).await)
        {
            true => group.0 += 1,
            false => sleep(INTERVAL).await,
        }
    }
    let env = node.env.clone();
    let deleted = run_blocking(true, move || {
        env.engine.flush(Column::State).map_err(io::Error::other)?;
        folders.iter().filter(|folder| folder.exists()).try_for_each(fs::remove_dir_all)?;
        Note::end_verification(&env.config.directory)
    });
    deleted.await??;
    tracing::info!("repair finished");
    for folder in diverged {
        node.repairs.note_old_files(Some(format!(
            "{} may have writes that the cluster lost; examine it, then remove it (docs/operating/failures.md)",
            folder.display()
        )));
        let folder = Arc::new(folder);
        while run_blocking(true, {
            let folder = folder.clone();
            move || folder.exists()
        })
        .await?
        {
            sleep(4 * INTERVAL).await;
        }
    }
    node.repairs.keeps_diverged.store(false, Ordering::Relaxed);
    Ok(())
}

async fn is_replaced(node: &Inner, id: GroupId) -> bool {
    if let Some(group) = node.groups.local(id) {
        return group.reads.barrier().await.is_ok() && !group.state.condition.is_suspect();
    }
    let Ok((metadata, registry)) = node.groups.read_system().await else { return false };
    let has_moved = spread::applies(registry.nodes(), &metadata)
        && node.env.cluster.id().is_some_and(|own| metadata.omits(id, own));
    has_moved
        && node.groups.summary(id).await.is_ok_and(|summary| {
            let replicas = summary.view.lag.keys().filter(|id| summary.view.has_caught_up(**id));
            replicas.count() >= REPLICAS
        })
}

async fn is_intact_elsewhere(node: &Inner, id: GroupId) -> bool {
    let leader =
        node.groups.remote.ask(id).await.and_then(|(leader, _)| node.env.cluster.node(leader));
    match leader {
        Some(leader) => verify_at_peer(&node.peers, &leader, id).await.is_ok(),
        None => false,
    }
}

/// Whether the databases of former nodes leave no room for the rest of the new one. Never while that is under repair.
fn are_in_the_way(env: &Env, folders: &[PathBuf]) -> bool {
    let directory = &env.config.directory;
    let former = folders.iter().map(|folder| database_bytes(folder)).max().unwrap_or(0);
    Note::load(directory).is_ok_and(|note| note.is_none())
        && env.disks.own().missing(former.saturating_sub(database_bytes(directory))) > 0
}
