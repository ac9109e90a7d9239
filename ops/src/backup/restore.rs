//! Restores a backup into a fresh cluster.
//!
//! The restore first reads and verifies everything: manifest, chunks, rows and journal. Then it checks the target cluster,
//! its key and its room, and only then writes. Every step is idempotent: after an interruption, the same command continues.
//! Until the restore is finished, its groups refuse all other requests.
//!
//! Several machines can each restore a [`Part`]. Each checks only its own groups, and the first to write closes all groups.
//! Group 1 is complete before any wallet arrives, so that a run can tell whether the cluster will open its keys.
//!
//! Each chunk is read and hashed twice, for the check and for sending, because the archive may change in between.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::{FutureExt, LocalBoxFuture, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};
use proto::admin::restore_request::Step;
use proto::admin::{RestoreBegin, RestoreFacts, RestoreFinish, RestoreSlots};
use store::StateDigest;
use store::backup::{BackupRefused, GroupBackup, GroupExport, KeyUse};
use store::rows::SlotMapRow;
use tokio::time::sleep;
use types::GroupId;

use super::archive::Archive;
use super::check::{Checked, check};
use super::error::{BackupError, Damage, Result};
use super::export::ExportFrames;
use super::journal::{JournalReach, VerifiedJournal};
use super::keys::{self, KeySource};
use super::manifests::{Backup, manifest_file, time_text};
use super::part::Part;
use super::room::RowSizes;
use super::shape::{ClusterShape, leader_first};
use super::signatures::Trust;
use super::upload::{NodeWindows, REQUEST_BYTES, Upload};
use super::{Phase, Progress, Report, damage, room};
use crate::cluster::nodes::Nodes;

mod same_journal;

/// A node serves two exports at once, so the parts of a restore wait for each other's.
const BUSY_WAIT_MAX: Duration = Duration::from_secs(600);
const BUSY_PAUSE: Duration = Duration::from_millis(200);
const SAME_RESTORE: &str = "a restore that has begun continues only with the same backup, the same state of the \
                            journal in all parts, and the same choice of --journal or --without-journal; otherwise \
                            restore into a fresh cluster";

/// The journal for a restore.
pub enum Journal {
    /// The one in this archive, which must extend beyond the backup.
    In(Archive),
    /// None: the caller accepts the loss of changes after the backup.
    Waived,
    /// Not specified. The restore is refused.
    Unspecified,
}

/// Result of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreReport {
    /// Number of restored rows.
    pub rows: u64,
    /// Number of restored wallets.
    pub wallets: u64,
    /// Number of sample wallets whose data keys were opened.
    pub keys: u64,
    /// The part of the journal that this run has read; `None` without a journal.
    pub journal: Option<JournalReach>,
    /// Number of groups that another run has restored, perhaps with a shorter journal.
    pub skipped_groups: usize,
}

/// Restores a part of a backup into the cluster of `nodes`. The cluster must be bootstrapped, hold no other wallets, and
/// have the same regions. It creates the wallet groups that it lacks.
///
/// # Errors
/// The backup, the journal or the cluster fails a check; nothing was written then. If a node refuses or fails during the
/// restore, repeat the same call to continue. If only some data keys open, the backup is restored, so that they keep no
/// other wallet from its owner, and the call fails afterwards.
pub fn restore<'a>(
    archive: &'a Archive,
    backup: &'a Backup,
    part: Part,
    journal: &'a Journal,
    trust: &'a Trust,
    nodes: &'a Nodes,
    report: Report<'a>,
) -> LocalBoxFuture<'a, Result<RestoreReport>> {
    async move {
        let groups = part.groups(&backup.manifest)?;
        let verified = VerifiedBackup::read(archive, backup, &groups, journal, trust, report).await;
        let mut verified = damage::recorded(archive, &backup.name, verified).await?;
        verified.choose_id(nodes, part, report).await?;
        let target = verified.check_target(nodes).await?;
        let opened = keys::open(&verified.keys, KeySource::Cluster(nodes)).await?;
        if opened.opened == 0 {
            opened.all()?;
        }
        let restored = verified.restore(nodes, target, &groups, part, report).await;
        if matches!(&restored, Err(BackupError::Request(error)) if error.has_code("disk_full")) {
            let note = "the restore has stopped at the disk reserve; enlarge the disks that `holdfast admin status` \
                        names, and run the same command again to continue";
            report(Progress::Note(note.into()));
        }
        let restored = damage::recorded(archive, &backup.name, restored).await?;
        match opened.all() {
            Ok(keys) => Ok(RestoreReport { keys, ..restored }),
            Err(error) => Err(BackupError::Keys(format!("the rows are restored, but {error}"))),
        }
    }
    .boxed_local()
}

/// A backup and its journal after full verification.
pub(super) struct VerifiedBackup<'a> {
    archive: &'a Archive,
    backup: &'a Backup,
    trust: &'a Trust,
    /// The regions of the cluster that was backed up.
    pub(super) regions: Vec<u8>,
    slots: SlotMapRow,
    sizes: BTreeMap<GroupId, RowSizes>,
    /// Names the restore on the nodes, so that one with the journal does not take one without it for its own work.
    id: [u8; 32],
    /// The keys that the restored cluster will need.
    pub(super) keys: KeyUse,
    journal: Option<VerifiedJournal>,
    /// Whether the restore has begun with a part that has read a shorter journal.
    has_journal_grown: bool,
}

impl<'a> VerifiedBackup<'a> {
    /// Reads and verifies these groups and the journal, without writing.
    pub(super) async fn read(
        archive: &'a Archive,
        backup: &'a Backup,
        groups: &[&GroupBackup],
        journal: &Journal,
        trust: &'a Trust,
        report: Report<'_>,
    ) -> Result<Self> {
        let manifest = &backup.manifest;
        if matches!(journal, Journal::Unspecified) {
            return Err(BackupError::Refused(format!(
                "without the journal, changes after {} are lost: devices that were revoked since would be let in again, \
                 erased wallets would return, failed attempts at recovery passphrases would be forgotten, \
                 and older key generations would count as the latest; name the journal \
                 with --journal, or accept this with --without-journal",
                time_text(manifest.created_ms)
            )));
        }
        let Checked { cluster, slots, mut keys, sizes } =
            check(archive, &backup.name, manifest, groups, report).await?;
        let journal = match journal {
            Journal::In(archive) => {
                Some(VerifiedJournal::read(archive, trust, manifest, &mut keys, report).await?)
            }
            _ => None,
        };
        let id = match journal {
            Some(_) => backup.hash,
            None => types::tagged("holdfast/1 restore without journal", &[&backup.hash]),
        };
        let regions = cluster.regions;
        Ok(VerifiedBackup {
            id,
            archive,
            backup,
            trust,
            regions,
            slots,
            sizes,
            keys,
            journal,
            has_journal_grown: false,
        })
    }

    /// Restores these groups of the backup into a fresh cluster.
    pub(super) async fn restore<'g>(
        &self,
        nodes: &Nodes,
        target: Target,
        groups: &[&'g GroupBackup],
        part: Part,
        report: Report<'_>,
    ) -> Result<RestoreReport> {
        let upload = |group| Upload { nodes, group, id: self.id };
        let remainder = |group: &GroupBackup, present| {
            let group = group.meta.group;
            (group, self.sizes.get(&group).map_or(0, |sizes| sizes.remainder(present)))
        };
        if !target.has_begun {
            let whole = Vec::from_iter(groups.iter().map(|group| remainder(group, 0)));
            room::check(&nodes.status().await?, &whole)?;
        }
        if target.needs_slots {
            let restored = self.restore_slots(nodes).await;
            self.explain_other_restore(nodes, restored).await?;
        }
        let mut remainders = Vec::new();
        let mut has_sent_wallets = false;
        // With group 1, the cluster also closes the wallet groups of other parts.
        for group in groups {
            let begun = upload(group.meta.group).step(Step::Begin(RestoreBegin {})).await;
            let begun = self.explain_other_restore(nodes, begun).await?;
            has_sent_wallets |=
                group.meta.group.holds_wallets() && (begun.finished || begun.rows > 0);
            remainders.extend((!begun.finished).then(|| remainder(group, begun.rows)));
        }
        if self.has_journal_grown {
            same_journal::admit_grown_journal(part, has_sent_wallets, report)?;
        }
        // All groups exist now, and have told which rows an earlier run has sent.
        room::check(&nodes.status().await?, &remainders)?;
        report(Progress::Pass(groups.iter().map(|group| group.bytes).sum()));
        let windows = NodeWindows::new(nodes, &self.backup.manifest, part).await?;
        let restore = |group: &&'g GroupBackup| self.restore_group(nodes, &windows, group, report);
        let (public, wallets) =
            groups.split_at(groups.partition_point(|group| !group.meta.group.holds_wallets()));
        let mut is_new = try_join_all(public.iter().map(restore)).await?;
        if part != Part::WHOLE {
            // Every part has group 1, so all but one are expected to skip it.
            is_new.clear();
        }
        self.check_epochs(nodes).await?;
        let mut restores =
            stream::iter(wallets.iter().map(restore)).buffer_unordered(windows.parallel_groups());
        while let Some(is_group_new) = restores.try_next().await? {
            is_new.push(is_group_new);
        }
        for group in target.surplus {
            let empty =
                RestoreFinish { rows: 0, digest: StateDigest::default().to_bytes().to_vec() };
            upload(group).step(Step::Finish(empty)).await?;
        }
        Ok(RestoreReport {
            rows: groups.iter().map(|group| group.summary.restored_rows).sum(),
            wallets: groups.iter().map(|group| group.summary.wallets).sum(),
            keys: 0,
            journal: self.journal.as_ref().map(|journal| journal.reach),
            skipped_groups: is_new.iter().filter(|is_new| !**is_new).count(),
        })
    }

    /// Adds the remedy if a step was refused because another restore has begun.
    async fn explain_other_restore<T>(&self, nodes: &Nodes, step: Result<T>) -> Result<T> {
        if matches!(&step, Err(BackupError::Request(error)) if error.has_code("not_empty"))
            && self.check_target(nodes).await?.has_begun
        {
            let reason = format!("this cluster has another restore; {SAME_RESTORE}");
            return Err(BackupError::Refused(reason));
        }
        step
    }

    /// Gives the cluster the backup's groups and slots, unless another part has just done that and begun to send rows.
    async fn restore_slots(&self, nodes: &Nodes) -> Result<()> {
        let wallet_groups = self.backup.manifest.wallet_groups;
        let owners = self.slots.owners().flat_map(|(_, owner)| (owner.0 as u16).to_be_bytes());
        let slots = RestoreSlots { wallet_groups, owners: owners.collect() };
        let upload = Upload { nodes, group: GroupId::SYSTEM, id: self.id };
        match upload.step(Step::Slots(slots)).await {
            Err(error) if self.check_target(nodes).await?.needs_slots => Err(error),
            _ => Ok(()),
        }
    }

    /// Refuses to send keys that the cluster cannot open, because another run has restored group 1 from a shorter or a
    /// longer journal.
    async fn check_epochs(&self, nodes: &Nodes) -> Result<()> {
        if self.journal.is_none() {
            return Ok(());
        }
        let (public, _) =
            read_export(nodes, GroupExport::of(GroupId::PUBLIC), GroupId::PUBLIC, &drop).await?;
        let mut in_cluster = self.keys.clone();
        in_cluster.list.clone_from(&public.keys().list);
        if in_cluster.list == self.keys.list {
            return Ok(());
        }

        let expected = keys::open(&self.keys, KeySource::Cluster(nodes)).await?.opened;
        if keys::open(&in_cluster, KeySource::Cluster(nodes)).await?.opened < expected {
            let reason = "this restore has begun with another state of the journal, whose key epochs do not open these \
                          wallets; continue with that journal, or restore the latest one into a fresh cluster";
            return Err(BackupError::Refused(reason.into()));
        }
        Ok(())
    }

    /// Returns false if another run has finished the group, earlier or meanwhile.
    async fn restore_group(
        &self,
        nodes: &Nodes,
        windows: &NodeWindows,
        backup: &GroupBackup,
        report: Report<'_>,
    ) -> Result<bool> {
        match self.send_group(nodes, windows, backup, report).await {
            Err(BackupError::Request(error)) if error.has_code("not_restoring") => Ok(false),
            sent => sent,
        }
    }

    async fn send_group(
        &self,
        nodes: &Nodes,
        windows: &NodeWindows,
        backup: &GroupBackup,
        report: Report<'_>,
    ) -> Result<bool> {
        let group = backup.meta.group;
        report(Progress::Group(Phase::Restore, group));
        let upload = Upload { nodes: &leader_first(nodes, group).await?, group, id: self.id };
        let begun = upload.step(Step::Begin(RestoreBegin {})).await?;
        if begun.finished {
            report(Progress::Skipped(backup.bytes));
            return Ok(false);
        }
        let rows = upload.rows(self.archive, backup, begun.rows, windows, report).await?;
        if rows != backup.summary.restored_rows {
            let damage = Damage::rows(group, &BackupRefused::Count);
            return Err(BackupError::damaged(&manifest_file(&self.backup.name), damage));
        }
        if let Some(journal) = &self.journal {
            let send = async |deltas| {
                for facts in batches(deltas) {
                    upload.step(Step::Facts(RestoreFacts { facts })).await?;
                }
                Ok(())
            };
            journal.replay(self.trust, &self.slots, group, send).await?;
        }
        let (rows, digest) = (backup.summary.restored_rows, backup.summary.restored.to_bytes());
        let finish = RestoreFinish { rows, digest: digest.to_vec() };
        if upload.step(Step::Finish(finish)).await?.lifted_own_bar {
            let note = "the backup bars your own name; that bar is lifted, so that this cluster has an operator. If \
                        the barred person's credentials are valid here, let another operator run `holdfast admin bar`";
            report(Progress::Note(note.into()));
        }
        Ok(true)
    }

    /// Checks that the cluster has the same regions, and holds no other wallets.
    pub(super) async fn check_target(&self, nodes: &Nodes) -> Result<Target> {
        ClusterShape::of(nodes).await?;
        let system = GroupState::of(nodes, GroupId::SYSTEM).await?;
        if self.regions != system.regions {
            return Err(BackupError::Refused(format!(
                "the backup is of the regions {:?}, and this cluster has {:?}; bootstrap one that has the same",
                self.regions, system.regions
            )));
        }
        let wallet_groups = self.backup.manifest.wallet_groups;
        let first = GroupId::FIRST_WALLET.0;
        let public = GroupState::of(nodes, GroupId::PUBLIC).await;
        let is_continued = public.is_ok_and(|state| state.restored_from == Some(self.id));
        let mut has_finished_one = false;
        let mut untouched = Vec::new();
        for group in (first..first + system.wallet_groups).map(GroupId) {
            // This restore has closed its groups before group 1, so an open one is finished and need not be read.
            if is_continued && group.0 < first + wallet_groups {
                has_finished_one |= !is_closed(nodes, group).await?;
                continue;
            }
            match GroupState::of(nodes, group).await {
                Ok(state) if state.has_wallets && state.restored_from != Some(self.id) => {
                    let remedy = match state.restored_from {
                        Some(_) => SAME_RESTORE,
                        None => "restore into a fresh cluster",
                    };
                    return Err(BackupError::Refused(format!(
                        "group {group} holds wallets already; {remedy}"
                    )));
                }
                Ok(state) if state.restored_from.is_some() => has_finished_one = true,
                Ok(_) => untouched.push(group),
                // A restore has begun and is not finished. The group itself checks whether it is the same backup.
                Err(BackupError::Request(error)) if error.is_restoring() => {}
                Err(error) => return Err(error),
            }
        }
        let differs =
            system.wallet_groups < wallet_groups || system.slots.as_ref() != Some(&self.slots);
        // After a finished restore, slots may have moved and groups may have been added.
        let surplus = (first + wallet_groups..first + system.wallet_groups).map(GroupId);
        let surplus = surplus.filter(|group| !(has_finished_one && untouched.contains(group)));
        let has_begun = untouched.len() < system.wallet_groups as usize;
        Ok(Target {
            has_begun,
            needs_slots: differs && !has_finished_one,
            surplus: surplus.collect(),
        })
    }
}

/// The groups that a restore writes: all except the system group, which belongs to the new cluster.
pub(super) fn restored_groups(backup: &Backup) -> impl Iterator<Item = &GroupBackup> {
    backup.manifest.groups.iter().filter(|group| group.meta.group != GroupId::SYSTEM)
}

/// How a cluster differs from the backup that it gets.
pub(super) struct Target {
    /// Whether an earlier run has written to a wallet group.
    has_begun: bool,
    needs_slots: bool,
    /// The groups that the backup lacks. They stay without slots.
    surplus: Vec<GroupId>,
}

/// State of a target group before the first write.
struct GroupState {
    wallet_groups: u32,
    regions: Vec<u8>,
    slots: Option<SlotMapRow>,
    has_wallets: bool,
    /// The id of the restore that was completed in this group.
    restored_from: Option<[u8; 32]>,
}

impl GroupState {
    async fn of(nodes: &Nodes, group: GroupId) -> Result<GroupState> {
        let (export, endpoint) = read_export(nodes, GroupExport::of(group), group, &drop).await?;
        let (has_wallets, restored_from) = (export.holds_wallets(), export.restored_from());
        let slots = export.slot_map().cloned();
        let (_, cluster) = export
            .finish(Vec::new())
            .map_err(|error| BackupError::damaged(&endpoint, Damage::rows(group, &error)))?;
        let (wallet_groups, regions) =
            cluster.map(|row| (row.wallet_groups, row.regions)).unwrap_or_default();
        Ok(GroupState { wallet_groups, regions, slots, has_wallets, restored_from })
    }
}

/// Reads a complete export of a group from the first node that answers. Returns the node's endpoint, too.
pub(super) async fn read_export(
    nodes: &Nodes,
    mut export: GroupExport,
    group: GroupId,
    report: Report<'_>,
) -> Result<(GroupExport, String)> {
    let mut frames = await_export(nodes, group).await?;
    while let Some(frame) = frames.next().await? {
        export.frame(&frame).map_err(|error| frames.damaged(&error))?;
        report(Progress::Bytes(frame.len() as u64));
    }
    Ok((export, frames.endpoint))
}

/// Whether a restore has begun in the group and is not finished.
async fn is_closed(nodes: &Nodes, group: GroupId) -> Result<bool> {
    match await_export(nodes, group).await {
        Err(BackupError::Request(error)) if error.is_restoring() => Ok(true),
        opened => opened.map(|_| false),
    }
}

/// Opens an export as soon as a node is not busy with others.
async fn await_export(nodes: &Nodes, group: GroupId) -> Result<ExportFrames> {
    let began = Instant::now();
    loop {
        match open_export(nodes, group).await {
            Err(BackupError::Request(error))
                if error.has_code("busy") && began.elapsed() < BUSY_WAIT_MAX =>
            {
                sleep(BUSY_PAUSE).await;
            }
            opened => return opened,
        }
    }
}

async fn open_export(nodes: &Nodes, group: GroupId) -> Result<ExportFrames> {
    let mut opened = Err(super::shape::no_cluster());
    for endpoint in nodes.endpoints() {
        opened = ExportFrames::open(nodes, endpoint, group).await;
        if !matches!(&opened, Err(error) if error.is_transient()) {
            break;
        }
    }
    opened
}

/// Splits membership deltas into requests of about [`REQUEST_BYTES`].
fn batches(deltas: Vec<Vec<u8>>) -> Vec<Vec<Vec<u8>>> {
    let (mut batches, mut batch, mut length) = (Vec::new(), Vec::new(), 0);
    for delta in deltas {
        length += delta.len();
        batch.push(delta);
        if length >= REQUEST_BYTES {
            batches.push(std::mem::take(&mut batch));
            length = 0;
        }
    }
    batches.extend((!batch.is_empty()).then_some(batch));
    batches
}
