//! Takes a backup: exports each group, reads it back, and at the end writes the manifest.
//!
//! A backup compares each group with the archive's newest backup, and adds a layer with the rows that differ. So it writes
//! little and reads everything. The manifest names all layers itself, and needs no other manifest.

use futures::future::{FutureExt, LocalBoxFuture};
use futures::{StreamExt, TryStreamExt, stream};
use proto::admin::SlotsRequest;
use store::backup::{GroupBackup, Manifest, SignedKind, Unfinished, file_hash};
use store::rows::EpochRange;
use types::GroupId;

use super::archive::{Archive, Put};
use super::check::{PARALLEL_GROUPS, check_group};
use super::chunks::{ChunkCounts, store_lists};
use super::error::{BackupError, Result};
use super::export::{Exported, Exporter};
use super::hold::with_slots_held;
use super::lease::Lease;
use super::manifests::{self, manifest_file, name_of};
use super::shape::ClusterShape;
use super::signatures::{Signer, Trust};
use super::{Phase, Progress, Report, damage, unfinished};
use crate::cluster::nodes::Nodes;

const NEW_MANIFEST: &str = "the new manifest";

/// A backup that was taken and verified.
#[derive(Clone, Debug)]
pub struct TakeReport {
    /// Its name.
    pub name: String,
    /// SHA-256 of the manifest file, which identifies the backup on the nodes.
    pub hash: [u8; 32],
    /// The manifest.
    pub manifest: Manifest,
    /// The key epochs that it needs.
    pub epochs: EpochRange,
    /// Statistics of the chunks.
    pub chunks: ChunkCounts,
    /// Whether it had begun before the call.
    pub(super) is_resumed: bool,
}

/// Takes a backup of the whole cluster. Each group is exported as of one moment of its own, not before the call.
///
/// # Errors
/// There is no cluster, a group's export is incomplete, or the archive does not return what was written. No manifest is
/// written then.
pub fn take<'a>(
    archive: &'a Archive,
    nodes: &'a Nodes,
    signer: &'a Signer,
    trust: &'a Trust,
    report: Report<'a>,
) -> LocalBoxFuture<'a, Result<TakeReport>> {
    async move {
        let shape = ClusterShape::of(nodes).await?;
        let lease = &Lease::new(archive);
        let writer =
            BackupWriter { archive, nodes, signer, trust, report, lease, shape, resumes: false };
        let taken = lease.hold(writer.take()).await?;

        // No leader watches an archive that has only manual backups.
        match damage::survey(archive).await {
            Ok(marks) if marks.is_empty() => {}
            Ok(marks) => report(Progress::Note(format!(
                "damage affects {} of the earlier backups; `holdfast admin backup list` names them",
                marks.len()
            ))),
            Err(error) => {
                report(Progress::Note(format!("the earlier backups are not checked: {error}")))
            }
        }
        Ok(taken)
    }
    .boxed_local()
}

/// As [`take`], but continues a failed or interrupted backup. Its groups may then be older than the call.
pub(super) async fn take_scheduled(
    archive: &Archive,
    nodes: &Nodes,
    signer: &Signer,
    trust: &Trust,
    report: Report<'_>,
) -> Result<TakeReport> {
    let shape = ClusterShape::of(nodes).await?;
    // The sweep of an earlier program would not delete the progress with the chunks.
    let resumes = shape.has_layers();
    let lease = &Lease::of_schedule(archive);
    lease
        .hold(BackupWriter { archive, nodes, signer, trust, report, lease, shape, resumes }.take())
        .await
}

/// The backup on whose layers a new one builds. It has no groups if there is no such backup.
#[derive(Default)]
struct EarlierBackup {
    name: String,
    groups: Vec<GroupBackup>,
}

struct BackupWriter<'a> {
    archive: &'a Archive,
    nodes: &'a Nodes,
    signer: &'a Signer,
    trust: &'a Trust,
    report: Report<'a>,
    lease: &'a Lease<'a>,
    shape: ClusterShape,
    /// Whether the backup saves its progress, and continues from saved progress.
    resumes: bool,
}

impl BackupWriter<'_> {
    async fn take(&self) -> Result<TakeReport> {
        let BackupWriter { archive, nodes, signer, trust, report, lease, shape, resumes } = *self;
        let created_ms = super::now_ms();
        let entries = manifests::catalogue(archive, trust).await?;
        let empty = Manifest {
            cluster: shape.cluster,
            created_ms,
            before: entries.last().map_or([0; 32], |newest| newest.hash),
            release: env!("CARGO_PKG_VERSION").to_owned(),
            wallet_groups: shape.wallet_groups(),
            groups: Vec::new(),
            epochs: Some(EpochRange::default()),
        };
        // The signer of the earlier layers does not matter, because the result is compared with the export.
        let earlier = match entries.iter().rfind(|it| shape.has_layers() && it.is_of(shape.cluster))
        {
            Some(newest) => EarlierBackup {
                name: newest.name.clone(),
                groups: manifests::unverified(archive, &newest.name).await?.groups,
            },
            None => EarlierBackup::default(),
        };
        // Only the progress needs the sizes.
        let sizes = nodes.ask(SlotsRequest {}, async |mut node, request| node.slots(request).await);
        let sizes = sizes.await.unwrap_or_default().groups;
        let bytes = sizes.iter().filter_map(|group| group.bytes).fold(0, u64::saturating_add);
        let export_all = async |moves| {
            report(Progress::Pass(bytes));
            self.export_all(Unfinished { moves, manifest: empty.clone() }, &earlier).await
        };
        let (mut manifest, chunks) = with_slots_held(nodes, report, export_all).await?;
        let epochs = manifest.epochs.unwrap_or_default();
        manifest.epochs = ClusterShape::of(nodes).await?.has_archives().then_some(epochs);
        manifest.groups.sort_by_key(|backup| backup.meta.group);
        let written = write_manifest(archive, Some(lease), signer, trust, &manifest).await;
        // An invalid manifest may come from the saved groups, and would repeat.
        if resumes && !matches!(written, Err(BackupError::Archive(_))) {
            // The next backup replaces a file that stays.
            let _ = unfinished::delete(archive).await;
        }
        let (name, hash) = written?;
        let is_resumed = manifest.created_ms != created_ms;
        Ok(TakeReport { name, hash, manifest, epochs, chunks, is_resumed })
    }

    async fn export_all(
        &self,
        mut backup: Unfinished,
        earlier: &EarlierBackup,
    ) -> Result<(Manifest, ChunkCounts)> {
        if self.resumes
            && let Some(saved) = unfinished::load(self.archive, self.trust, &backup).await?
            && self.is_intact(&saved).await?
        {
            tracing::info!(groups = saved.manifest.groups.len(), "continuing an unfinished backup");
            backup = saved;
        }
        let mut counts = ChunkCounts::default();
        if backup.manifest.groups.is_empty() {
            // Group 0 counts the groups. One that is added later gets no slot during the hold.
            let system = self.read_back(self.export(GroupId::SYSTEM, earlier).await?).await?;
            backup.manifest.wallet_groups = system.cluster.wallet_groups;
            self.add(&mut backup, &mut counts, system).await?;
        }
        // Group 1 comes last, so that its list has the epoch of every data key.
        let wallet_groups =
            (GroupId::FIRST_WALLET.0..).take(backup.manifest.wallet_groups as usize);
        let order = wallet_groups.map(GroupId).chain([GroupId::PUBLIC]);
        // A group is read back during the export of the next one.
        let groups = stream::iter(order.skip(backup.manifest.groups.len() - 1))
            .then(|group| self.export(group, earlier))
            .map_ok(|exported| self.read_back(exported))
            .try_buffered(2);
        let mut groups = std::pin::pin!(groups);
        while let Some(group) = groups.try_next().await? {
            self.add(&mut backup, &mut counts, group).await?;
        }
        Ok((backup.manifest, counts))
    }

    /// Reads the saved groups back, because their chunks may have been deleted or damaged since.
    async fn is_intact(&self, saved: &Unfinished) -> Result<bool> {
        let checks = stream::iter(&saved.manifest.groups)
            .map(|group| check_group(self.archive, NEW_MANIFEST, group, &drop))
            .buffered(PARALLEL_GROUPS);
        match checks.map_ok(drop).try_collect().await {
            Ok(()) => Ok(true),
            Err(error @ BackupError::Damaged { .. }) => {
                (self.report)(Progress::Note(format!("{error}; beginning the backup again")));
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    async fn export(&self, group: GroupId, earlier: &EarlierBackup) -> Result<Exported> {
        let BackupWriter { archive, nodes, report, shape, .. } = *self;
        report(Progress::Group(Phase::Export, group));
        let layers =
            earlier.groups.get(group.0 as usize).map_or(&[][..], GroupBackup::layers_to_continue);
        let exporter = Exporter {
            archive,
            nodes,
            cluster: shape.cluster,
            earlier_backup: &earlier.name,
            report,
        };
        let mut exported = Box::pin(exporter.export(group, layers)).await?;
        if shape.has_layers() {
            exported.counts.add(store_lists(archive, &mut exported.backup.layers).await?);
        }
        Ok(exported)
    }

    async fn read_back(&self, exported: Exported) -> Result<Exported> {
        check_group(self.archive, NEW_MANIFEST, &exported.backup, &drop).await?;
        Ok(exported)
    }

    async fn add(
        &self,
        backup: &mut Unfinished,
        counts: &mut ChunkCounts,
        group: Exported,
    ) -> Result<()> {
        let epochs = backup.manifest.epochs.get_or_insert_default();
        epochs.include(group.epochs.first);
        epochs.include(group.epochs.last);
        backup.manifest.groups.push(group.backup);
        counts.add(group.counts);
        if self.resumes { self.save(backup).await } else { Ok(()) }
    }

    /// A sweep that has ended the lease may have deleted the chunks of the last group, also during a stalled write.
    async fn save(&self, backup: &Unfinished) -> Result<()> {
        self.lease.check().await?;
        unfinished::save(self.archive, self.signer, backup).await?;
        if self.lease.has_ended().await? {
            unfinished::delete(self.archive).await?;
        }
        Ok(())
    }
}

/// Signs and writes the manifest of groups that were read back. Returns its name and hash.
pub(super) async fn write_manifest(
    archive: &Archive,
    lease: Option<&Lease<'_>>,
    signer: &Signer,
    trust: &Trust,
    manifest: &Manifest,
) -> Result<(String, [u8; 32])> {
    let file = signer.sign(SignedKind::Manifest, &manifest.encode());
    let file = file.map_err(|damage| BackupError::damaged(NEW_MANIFEST, damage))?;
    let hash = file_hash(&file);
    let name = name_of(manifest.created_ms, &hash);
    let path = manifest_file(&name);
    manifests::check_new(trust, &name, file.clone()).await?;
    let check_lease = async || match lease {
        Some(lease) => lease.check().await,
        None => Ok(()),
    };
    check_lease().await?;
    if archive.put_new(&path, file).await? == Put::Exists {
        return Err(BackupError::damaged(&path, "another file has its name"));
    }
    // The write may have stalled too. A sweep that ends the lease after this check sees the manifest.
    if let Err(error) = check_lease().await {
        archive.delete(&path).await?;
        return Err(error);
    }
    if manifests::open(archive, trust, &name).await?.0 != hash {
        return Err(BackupError::damaged(&path, "the archive returns another manifest"));
    }
    Ok((name, hash))
}
