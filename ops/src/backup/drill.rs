//! Restore drill: restores a backup into a temporary cluster and compares the result with the backup.
//!
//! The temporary cluster is one node process with a new epoch key, and is always removed at the end. The real key stays
//! with its holder, which only says whether it opens a sample of the data keys.
//!
//! If the temporary directory cannot hold all groups, they are restored in turns, each into a new cluster. A scheduled drill
//! keeps its turns short, because the next leader repeats the interrupted one.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures::future::{FutureExt, LocalBoxFuture};
use node::error::FileError;
use store::backup::{DrillProgress, GroupBackup, GroupExport};

use super::archive::Archive;
use super::check::PARALLEL_GROUPS;
use super::error::{BackupError, Damage, Result};
use super::keys::{self, KeySource};
use super::manifests::{Backup, manifest_file};
use super::part::Part;
use super::restore::{Journal, VerifiedBackup, read_export, restored_groups};
use super::signatures::{Signer, Trust};
use super::{Phase, Progress, Report, damage};
use crate::cluster::admin::operator_tls;
use crate::cluster::nodes::Nodes;
use crate::cluster::{Cluster, ClusterError, Options, operator};
use directory::DrillDirectory;

mod directory;
mod progress;

/// Share of a disk that a drill leaves free. Kubernetes evicts pods below 15 %. On a disk that is fuller already, a
/// drill takes a tenth of the free space.
const KEPT_PERCENT: u64 = 20;
/// A node has each row in its log and in its state, and once more during a compaction.
const COPIES: u64 = 3;
/// The files of a node without data, with the space that it reserves for its write-ahead log.
const EMPTY_NODE_BYTES: u64 = 64 << 20;

/// Result of a successful drill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DrillReport {
    /// Number of compared groups.
    pub groups: u64,
    /// Number of restored rows.
    pub rows: u64,
    /// Number of wallets whose heads were compared.
    pub wallets: u64,
    /// Number of leaves in the compared audit trees.
    pub leaves: u64,
    /// Number of sample wallets whose data keys were opened.
    pub keys: u64,
    /// Size of the backup.
    pub bytes: u64,
    /// Time for the work of a real restore: without the start of the temporary cluster, and without the comparison.
    pub restore_ms: u64,
}

/// Restores a backup into a temporary cluster that runs `program`, and compares rows, heads and audit roots of every
/// group.
///
/// # Errors
/// [`BackupError::Damaged`] if the backup is damaged or the restored data differs; [`BackupError::Keys`] if a sample
/// key does not open; [`BackupError::Drill`] if the temporary cluster cannot run.
pub fn drill<'a>(
    archive: &'a Archive,
    backup: &'a Backup,
    trust: &'a Trust,
    source: KeySource<'a>,
    program: PathBuf,
    report: Report<'a>,
) -> LocalBoxFuture<'a, Result<DrillReport>> {
    let drill = Drill { archive, backup, trust, keys: source, program, report };
    async move {
        let outcome = drill.run(DrillProgress::default(), None).await;
        let drilled = damage::recorded(archive, &backup.name, outcome).await?;
        damage::clear(archive, &backup.name, |mark| !mark.is_in_journal()).await;
        Ok(drilled)
    }
    .boxed_local()
}

pub(super) struct Drill<'a> {
    pub(super) archive: &'a Archive,
    pub(super) backup: &'a Backup,
    pub(super) trust: &'a Trust,
    pub(super) keys: KeySource<'a>,
    pub(super) program: PathBuf,
    pub(super) report: Report<'a>,
}

impl Drill<'_> {
    /// As [`drill`], but continues an interrupted drill of the same backup. With a signer, it saves its own progress.
    pub(super) async fn resume(&self, signer: Option<&Signer>) -> Result<DrillReport> {
        let saved = progress::load(self.archive, self.trust, self.backup).await?;
        let outcome = self.run(saved, signer).boxed_local().await;
        if matches!(outcome, Ok(_) | Err(BackupError::Damaged { .. } | BackupError::Keys(_))) {
            progress::delete(self.archive).await;
        }
        damage::recorded(self.archive, &self.backup.name, outcome).await
    }

    async fn run(&self, mut done: DrillProgress, signer: Option<&Signer>) -> Result<DrillReport> {
        let Drill { archive, backup, report, .. } = *self;
        let groups = Vec::from_iter(restored_groups(backup));
        let (passed, open) = groups.split_at(done.groups as usize);
        let room = room(scratch()?.path())?.min(archive.room(&std::env::temp_dir()));
        let mut turns = turns(open, room)?;
        if turns.len() > 1 {
            let note = format!(
                "TMPDIR cannot hold all groups at once, so the drill takes {} turns",
                turns.len()
            );
            report(Progress::Note(note));
        }
        if signer.is_some() {
            turns = turns.into_iter().flat_map(|turn| turn.chunks(PARALLEL_GROUPS)).collect();
        }
        // Group 1 has the list of key epochs, which every turn needs.
        let (mut epochs, mut keys) = (None, 0);
        if let Some(public) = passed.first() {
            tracing::info!(groups = passed.len(), "continuing an unfinished drill");
            epochs = self.verify(&[*public]).await?.keys.list;
        }
        for turn in turns {
            let began = Instant::now();
            let mut verified = self.verify(turn).await?;
            epochs = epochs.or(verified.keys.list.take());
            verified.keys.list.clone_from(&epochs);
            keys += keys::open(&verified.keys, self.keys).await?.all()?;
            let took = began.elapsed() + self.restore_and_compare(&verified, turn).await?;
            done.restore_ms = done.restore_ms.saturating_add(took.as_millis() as u64);
            done.groups += turn.len() as u32;
            if let Some(signer) = signer.filter(|_| (done.groups as usize) < groups.len()) {
                progress::save(archive, signer, done).await;
            }
        }
        Ok(DrillReport {
            groups: groups.len() as u64,
            rows: groups.iter().map(|group| group.summary.restored_rows).sum(),
            wallets: backup.manifest.wallets(),
            leaves: groups.iter().map(|group| group.summary.leaves).sum(),
            keys,
            bytes: backup.manifest.bytes(),
            restore_ms: done.restore_ms,
        })
    }

    async fn verify(&self, groups: &[&GroupBackup]) -> Result<VerifiedBackup<'_>> {
        let Drill { archive, backup, trust, report, .. } = *self;
        VerifiedBackup::read(archive, backup, groups, &Journal::Waived, trust, report).await
    }

    /// Returns the time of the restore.
    async fn restore_and_compare(
        &self,
        verified: &VerifiedBackup<'_>,
        groups: &[&GroupBackup],
    ) -> Result<Duration> {
        let Drill { backup, report, .. } = *self;
        let (scratch, region) = (scratch()?, verified.regions.first().copied().unwrap_or_default());
        let cluster =
            start(self.program.clone(), scratch.path(), backup.manifest.wallet_groups, region);
        let cluster = cluster.await.map_err(|error| BackupError::Drill(Box::new(error)))?;
        // The restore would lift a bar of its operator's name, and the rows would differ.
        let files = operator(cluster.dir(), &format!("drill-{:x}", rand::random::<u64>()));
        let files = files.map_err(|error| BackupError::Drill(Box::new(error)))?;
        let nodes = Nodes::new(cluster.endpoints(), operator_tls(&files)?);
        let began = Instant::now();
        let target = verified.check_target(&nodes).await?;
        verified.restore(&nodes, target, groups, Part::WHOLE, report).await?;
        let took = began.elapsed();
        report(Progress::Pass(groups.iter().map(|group| group.bytes).sum()));
        for expected in groups {
            report(Progress::Group(Phase::Compare, expected.meta.group));
            compare(&nodes, backup, expected, report).await?;
        }
        Ok(took)
    }
}

fn scratch() -> Result<DrillDirectory, FileError> {
    DrillDirectory::create().map_err(|error| FileError::at("TMPDIR", error))
}

/// The bytes that a drill may write in a directory.
fn room(dir: &Path) -> Result<u64, FileError> {
    let disk = rustix::fs::statvfs(dir).map_err(|error| FileError::at("TMPDIR", error))?;
    let [free, total] =
        [disk.f_bavail, disk.f_blocks].map(|blocks| blocks.saturating_mul(disk.f_frsize));
    Ok(free.saturating_sub((total / 100 * KEPT_PERCENT).min(free - free / 10)))
}

/// Splits the groups into runs that fit into `room`.
fn turns<'a>(groups: &'a [&'a GroupBackup], room: u64) -> Result<Vec<&'a [&'a GroupBackup]>> {
    let need = |group: &GroupBackup| COPIES.saturating_mul(group.bytes);
    let (mut turns, mut rest) = (Vec::new(), groups);
    while let [first, ..] = rest {
        let mut needed = EMPTY_NODE_BYTES;
        let fitting = rest.iter().take_while(|group| {
            needed += need(group);
            needed <= room
        });
        let (turn, later) = rest.split_at(fitting.count());
        if turn.is_empty() {
            return Err(BackupError::Refused(format!(
                "the drill of group {} needs {} MiB in {}, and may use {}; free space there, or set TMPDIR",
                first.meta.group,
                (EMPTY_NODE_BYTES + need(first)) >> 20,
                std::env::temp_dir().display(),
                room >> 20
            )));
        }
        turns.push(turn);
        rest = later;
    }
    Ok(turns)
}

async fn compare(
    nodes: &Nodes,
    backup: &Backup,
    expected: &GroupBackup,
    report: Report<'_>,
) -> Result<()> {
    let (group, summary) = (expected.meta.group, &expected.summary);
    let export = GroupExport::with_audit_root_of(group, summary.leaves);
    let (export, endpoint) = read_export(nodes, export, group, report).await?;
    let (restored, _) = export
        .finish(Vec::new())
        .map_err(|error| BackupError::damaged(&endpoint, Damage::rows(group, &error)))?;
    let Some(part) = summary.differs_from_restored(&restored.summary) else { return Ok(()) };
    let damage = format!("group {group}: {part} of the restored cluster differs");
    Err(BackupError::damaged(&manifest_file(&backup.name), damage))
}

async fn start(
    program: PathBuf,
    dir: &Path,
    wallet_groups: u32,
    region: u8,
) -> Result<Cluster, ClusterError> {
    let mut options = Options::dev(1, program, dir.join("cluster"))?;
    (options.wallet_groups, options.region) = (wallet_groups, region);
    // Groups are compared one by one.
    options.overrides.insert("raft.group_mib".into(), 0.into());
    // Larger buffers take more of the disk, and of the memory that a scheduled drill shares with its node.
    options.overrides.insert("memory.write_buffer_mib".into(), 16.into());
    // The drill has checked the room by its own rule.
    options.overrides.insert("disk.reserve_mib".into(), 0.into());
    Cluster::start(&options).await
}
