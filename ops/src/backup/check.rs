//! Verifies a backup against its manifest.

use std::collections::BTreeMap;
use std::thread::available_parallelism;

use futures::{StreamExt, TryStreamExt, stream};
use store::backup::{GroupBackup, GroupCheck, KeyUse};
use store::rows::{ClusterRow, SlotMapRow};
use types::GroupId;

use super::archive::Archive;
use super::chunks::compute;
use super::error::{BackupError, Damage, Result};
use super::manifests::manifest_file;
use super::room::RowSizes;
use super::rows::{MergedRows, row_bytes};
use super::{Manifest, Phase, Progress, Report};

/// Groups that are read at once even with few cores, so that the archive's latency does not stop the work. A node's own
/// backups and drills read no more, because its cores are for clients.
pub(super) const PARALLEL_GROUPS: usize = 4;

/// Groups that this machine checks or sends at once. Each keeps about one core busy.
pub(super) fn parallel_groups() -> usize {
    available_parallelism().map_or(1, usize::from).max(PARALLEL_GROUPS)
}

/// What the rows of a backup have told.
pub(super) struct Checked {
    /// Identity and settings of the cluster that was backed up.
    pub(super) cluster: ClusterRow,
    pub(super) slots: SlotMapRow,
    /// The keys that it needs.
    pub(super) keys: KeyUse,
    pub(super) sizes: BTreeMap<GroupId, RowSizes>,
}

/// The same for one group.
pub(super) struct CheckedGroup {
    group: GroupId,
    cluster: Option<ClusterRow>,
    slots: Option<SlotMapRow>,
    keys: KeyUse,
    sizes: RowSizes,
}

/// Reads every chunk and every row of these groups of a backup, and of group 0. Checks hashes, order and format, and
/// compares the totals with the manifest.
pub(super) async fn check(
    archive: &Archive,
    name: &str,
    manifest: &Manifest,
    groups: &[&GroupBackup],
    report: Report<'_>,
) -> Result<Checked> {
    let file = manifest_file(name);
    let (mut system, mut slots) = (None, None);
    let (mut keys, mut sizes) = (KeyUse::default(), BTreeMap::new());
    let groups = Vec::from_iter(manifest.groups.iter().take(1).chain(groups.iter().copied()));
    report(Progress::Pass(groups.iter().map(|group| group.bytes).fold(0, u64::saturating_add)));
    let check = |backup| check_group(archive, &file, backup, report);
    let mut checks = stream::iter(groups).map(check).buffered(parallel_groups());
    while let Some(checked) = checks.try_next().await? {
        let Some(found) = checked.cluster.filter(|found| found.cluster == manifest.cluster) else {
            return Err(other_cluster(&file, checked.group));
        };
        (system, slots) = (system.or(Some(found)), slots.or(checked.slots));
        keys.merge(checked.keys);
        sizes.insert(checked.group, checked.sizes);
    }
    system
        .filter(|cluster| cluster.wallet_groups == manifest.wallet_groups)
        .zip(slots)
        .map(|(cluster, slots)| Checked { cluster, slots, keys, sizes })
        .ok_or_else(|| other_cluster(&file, GroupId::SYSTEM))
}

/// An error names `manifest` if all chunks are intact, and their rows are wrong.
pub(super) async fn check_group(
    archive: &Archive,
    manifest: &str,
    backup: &GroupBackup,
    report: Report<'_>,
) -> Result<CheckedGroup> {
    let group = backup.meta.group;
    let damaged = |error| BackupError::damaged(manifest, Damage::rows(group, &error));
    report(Progress::Group(Phase::Check, group));
    let (mut check, mut sizes) = (GroupCheck::of(backup), RowSizes::of(backup));
    let mut merged = MergedRows::open(archive, &backup.layers).await?;
    let mut next = merged.next_batch().await;
    while let Some(rows) = next? {
        let bytes = rows.iter().map(row_bytes).sum();
        sizes.add(rows.len() as u64, bytes);
        report(Progress::Bytes(bytes));
        let add = move || {
            check
                .add(rows.iter().map(|(key, value)| (&key[..], &value[..])).collect())
                .map(|()| check)
        };
        let checked;
        (checked, next) = tokio::join!(compute(add), merged.next_batch());
        check = checked.map_err(damaged)?;
    }
    let (slots, keys) = (check.slot_map().cloned(), check.keys().clone());
    Ok(CheckedGroup { group, cluster: check.finish().map_err(damaged)?, slots, keys, sizes })
}

fn other_cluster(manifest_file: &str, group: GroupId) -> BackupError {
    let damage = format!("group {group} names another cluster than the manifest");
    BackupError::damaged(manifest_file, damage)
}
