//! Verifies a whole backup against its manifest.

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use store::backup::{BackupRefused, ChunkRef, GroupBackup, GroupCheck, KeyUse, file_hash};
use store::rows::{ClusterRow, SlotMapRow};
use types::GroupId;

use super::archive::Archive;
use super::error::{BackupError, Damage, Result};
use super::manifests::manifest_file;
use super::{Manifest, Phase, Progress, Report};

/// Number of chunks read ahead.
const AHEAD: usize = 4;
/// Number of groups that are checked or restored at once.
pub(super) const PARALLEL_GROUPS: usize = 4;

/// Reads every chunk and every row of a backup. Checks hashes, order and format, and compares the totals with the
/// manifest. Returns identity, settings and slot map of the cluster that was backed up, and the keys that it needs.
pub(super) async fn check(
    archive: &Archive,
    name: &str,
    manifest: &Manifest,
    report: Report<'_>,
) -> Result<(ClusterRow, SlotMapRow, KeyUse)> {
    let manifest_file = manifest_file(name);
    let (mut system, mut slots, mut keys) = (None, None, KeyUse::default());
    report(Progress::Pass(manifest.bytes()));
    let check = |backup| check_group(archive, backup, report);
    let mut checks = stream::iter(&manifest.groups).map(check).buffered(PARALLEL_GROUPS);
    while let Some((group, check)) = checks.try_next().await? {
        slots = slots.or_else(|| check.slot_map().cloned());
        keys.merge(check.keys().clone());
        let found = check.finish().map_err(|error| Damage::rows(group, &error));
        let found = found.map_err(|damage| BackupError::damaged(&manifest_file, damage))?;
        let Some(found) = found.filter(|found| found.cluster == manifest.cluster) else {
            return Err(other_cluster(&manifest_file, group));
        };
        system = system.or(Some(found));
    }
    system
        .filter(|cluster| cluster.wallet_groups == manifest.wallet_groups)
        .zip(slots)
        .map(|(cluster, slots)| (cluster, slots, keys))
        .ok_or_else(|| other_cluster(&manifest_file, GroupId::SYSTEM))
}

async fn check_group(
    archive: &Archive,
    backup: &GroupBackup,
    report: Report<'_>,
) -> Result<(GroupId, GroupCheck)> {
    let group = backup.meta.group;
    report(Progress::Group(Phase::Check, group));
    let (mut check, mut chunks) = (GroupCheck::of(backup), chunks(archive, backup));
    let mut next = chunks.try_next().await;
    while let Some((file, bytes)) = next? {
        report(Progress::Bytes(bytes.len() as u64));
        let checked;
        (checked, next) =
            tokio::join!(compute(move || check.rows_of(&bytes).map(|_| check)), chunks.try_next());
        check =
            checked.map_err(|error| BackupError::damaged(&file, Damage::rows(group, &error)))?;
    }
    Ok((group, check))
}

/// Hashing takes most of the time, so it runs on other threads.
async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await.map_err(|error| error.try_into_panic()) {
        Ok(value) => value,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down.
        Err(Err(_)) => std::future::pending().await,
    }
}

fn other_cluster(manifest_file: &str, group: GroupId) -> BackupError {
    let damage = format!("group {group} names another cluster than the manifest");
    BackupError::damaged(manifest_file, damage)
}

/// Streams the chunks of a group in order, with their paths, after checking length and hash.
pub(super) fn chunks<'a>(
    archive: &'a Archive,
    group: &'a GroupBackup,
) -> impl Stream<Item = Result<(String, Bytes)>> + Unpin + 'a {
    let number = group.meta.group;
    let read = move |chunk: &'a ChunkRef| async move {
        let file = chunk_file(&chunk.hash);
        let bytes = archive.expect(&file).await?;
        let (hash, bytes) = compute(move || (file_hash(&bytes), bytes)).await;
        if bytes.len() != chunk.length as usize || hash != chunk.hash {
            let damage = Damage::rows(number, &BackupRefused::Hash);
            return Err(BackupError::damaged(&file, damage));
        }
        Ok((file, bytes))
    };
    Box::pin(stream::iter(&group.chunks).map(read).buffered(AHEAD))
}

/// Path of a chunk.
pub(super) fn chunk_file(hash: &[u8; 32]) -> String {
    let hex = hex::encode(hash);
    format!("rows/{}/{hex}", &hex[..2])
}
