//! Writes a backup and a journal from the directories of stopped nodes, without a cluster.
//!
//! The directories are only read. The result may lack acknowledged writes and contain unacknowledged ones, so it gets an
//! archive of its own and never continues the cluster's journal. The manifest comes last: an interrupted rescue leaves
//! no backup, and can be repeated.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::{FutureExt, LocalBoxFuture};
use futures::{StreamExt, TryStreamExt, stream};
use node::error::{FileError, with_causes};
use store::backup::{GroupBackup, Manifest, Rescue};
use store::rows::EpochRange;
use tokio::sync::mpsc;
use types::{GroupId, Slot};

use super::archive::Archive;
use super::check::check;
use super::chunks::{self, PARALLEL};
use super::error::{BackupError, Damage, Result};
use super::journal::rescued;
use super::signatures::{Signer, Trust};
use super::take::write_manifest;
use super::{Phase, Progress, Report, manifests};

mod disks;

/// A rescued backup that was read back.
#[derive(Clone, Debug)]
pub struct RescueReport {
    /// Its name.
    pub name: String,
    /// The manifest.
    pub manifest: Manifest,
    /// The groups that were found.
    pub groups: Vec<RescuedGroup>,
    /// The slots whose wallets it lacks.
    pub lost_slots: Vec<Slot>,
    /// The damaged and missing parts.
    pub problems: Vec<String>,
}

/// How far a rescue reaches in one group.
#[derive(Clone, Copy, Debug, serde::Serialize)]
pub struct RescuedGroup {
    /// The group.
    pub group: u32,
    /// Index of its last entry.
    pub index: u64,
    /// Number of entries that were only in the log.
    pub replayed: u64,
    /// Time of its last change by the leaders' clocks, in Unix milliseconds; 0 if there was none.
    pub reaches_ms: u64,
}

/// Rescues the data in these directories into a new archive at `to`.
///
/// # Errors
/// A node runs, the archive is in use, or parts are damaged or missing and `accepts_loss` is false.
pub fn rescue<'a>(
    directories: &'a [PathBuf],
    to: &'a str,
    accepts_loss: bool,
    signer: &'a Signer,
    trust: &'a Trust,
    report: Report<'a>,
) -> LocalBoxFuture<'a, Result<RescueReport>> {
    async move {
        check_apart(directories, to)?;
        let archive = Archive::create(to)?;
        if !manifests::names(&archive).await?.is_empty() {
            return Err(archive.refused("it holds a backup already; name a new place"));
        }
        let (rescue, mut problems) = disks::read(directories, report)?;
        if !problems.is_empty() && !accepts_loss {
            let hint =
                "name another node's directory with --data, or accept the loss with --partial";
            let damage = format!("{}; {hint}", problems.join("; "));
            return Err(BackupError::damaged("the data is incomplete", damage));
        }
        let (rescue, created_ms) = (Arc::new(rescue), super::now_ms());
        problems.extend(rescued::write(&archive, &rescue, signer, created_ms).await?);
        let (mut groups, mut epochs) = (Vec::new(), EpochRange::default());
        for group in rescue.groups() {
            report(Progress::Group(Phase::Export, group));
            let (mut backup, needed) = export(&archive, rescue.clone(), group, report).await?;
            chunks::store_lists(&archive, &mut backup.layers).await?;
            epochs.include(needed.first);
            epochs.include(needed.last);
            groups.push(backup);
        }
        let manifest = Manifest {
            cluster: rescue.cluster.cluster,
            created_ms,
            before: [0; 32],
            release: env!("CARGO_PKG_VERSION").to_owned(),
            wallet_groups: rescue.cluster.wallet_groups,
            groups,
            epochs: Some(epochs),
        };
        let groups = Vec::from_iter(manifest.groups.iter().skip(1));
        check(&archive, "new", &manifest, &groups, report).await?;
        let (name, _) = write_manifest(&archive, None, signer, trust, &manifest).await?;
        let groups = Vec::from_iter(rescue.replicas.iter().map(|(group, replica)| RescuedGroup {
            group: group.0,
            index: replica.position.map_or(0, |position| position.index),
            replayed: replica.replayed,
            reaches_ms: replica.time_ms,
        }));
        Ok(RescueReport { name, manifest, groups, lost_slots: rescue.lost_slots(), problems })
    }
    .boxed_local()
}

/// Refuses an archive inside a node's directory.
fn check_apart(directories: &[PathBuf], to: &str) -> Result<(), FileError> {
    let existing = Path::new(".").join(to).ancestors().find_map(|part| part.canonicalize().ok());
    let Some(existing) = existing.filter(|_| !to.contains("://")) else { return Ok(()) };
    let mut directories = directories.iter().filter_map(|directory| directory.canonicalize().ok());
    match directories.any(|directory| existing.starts_with(directory)) {
        true => {
            Err(FileError::at(to, "is inside a node's directory; name a place on another disk"))
        }
        false => Ok(()),
    }
}

async fn export(
    archive: &Archive,
    rescue: Arc<Rescue>,
    group: GroupId,
    report: Report<'_>,
) -> Result<(GroupBackup, EpochRange)> {
    let (sender, mut ready) = mpsc::channel(PARALLEL);
    let exported = tokio::task::spawn_blocking(move || {
        rescue.export(group, &mut |chunk| Ok(sender.blocking_send(chunk)?))
    });
    let writes = stream::poll_fn(|cx| ready.poll_recv(cx)).map(|it| chunks::ensure(archive, it));
    let mut writes = writes.buffer_unordered(PARALLEL);
    while let Some((bytes, _)) = writes.try_next().await? {
        report(Progress::Bytes(bytes));
    }
    let exported = exported.await.map_err(|error| archive.unavailable(with_causes(&error)))?;
    exported.map_err(|cause| BackupError::damaged("the node's data", Damage::rows(group, &*cause)))
}
