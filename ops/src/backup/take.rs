//! Takes a backup: exports all groups into chunks, reads everything back, then writes the manifest.
//!
//! Chunks of earlier backups are reused only after they were read and compared; damaged ones are written again. So an
//! incremental backup writes little and reads everything.

use bytes::Bytes;
use futures::future::{FutureExt, LocalBoxFuture};
use futures::{StreamExt, stream::FuturesUnordered};
use proto::admin::{ExportFrame, ExportRequest, SlotsRequest};
use std::time::{Duration, Instant};
use store::backup::chunk::Chunk;
use store::backup::{GroupBackup, GroupExport, Manifest, SignedKind, file_hash};
use store::rows::EpochRange;
use tonic::Status;
use types::GroupId;

use super::archive::{Archive, Put};
use super::chunks::{check, chunk_file};
use super::error::{BackupError, Damage, Result};
use super::hold::with_slots_held;
use super::lease::Lease;
use super::manifests::{self, manifest_file, name_of};
use super::shape::{self, ClusterShape};
use super::signatures::{Signer, Trust};
use super::{Phase, Progress, Report};
use crate::cluster::nodes::{Nodes, RequestError};

/// Number of chunks written in parallel.
pub(super) const PARALLEL: usize = 4;
/// Timeout for the next frame of an export.
const FRAME_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the export of a group is retried after its first failure.
const PATIENCE: Duration = Duration::from_secs(60);
/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);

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
}

/// Number and size of new chunks, and of those that the archive already had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChunkCounts {
    /// Number of new chunks.
    pub written: u64,
    /// Their bytes.
    pub written_bytes: u64,
    /// Number of chunks that earlier backups have written.
    pub shared: u64,
    /// Their bytes.
    pub shared_bytes: u64,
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
        let (shape, lease) = (ClusterShape::of(nodes).await?, Lease::new(archive));
        lease.hold(take_leased(archive, &lease, nodes, shape, signer, trust, report)).await
    }
    .boxed_local()
}

async fn take_leased(
    archive: &Archive,
    lease: &Lease<'_>,
    nodes: &Nodes,
    shape: ClusterShape,
    signer: &Signer,
    trust: &Trust,
    report: Report<'_>,
) -> Result<TakeReport> {
    let created_ms = super::now_ms();
    let before =
        manifests::catalogue(archive, trust).await?.last().map_or([0; 32], |newest| newest.hash);
    let mut writer = BackupWriter {
        archive,
        nodes,
        shape,
        report,
        counts: ChunkCounts::default(),
        epochs: EpochRange::default(),
    };
    // Only the progress needs the sizes.
    let sizes = nodes.ask(SlotsRequest {}, async |mut node, request| node.slots(request).await);
    let sizes = sizes.await.unwrap_or_default().groups;
    let bytes = sizes.iter().filter_map(|group| group.bytes).fold(0, u64::saturating_add);
    let export_all = async || {
        writer.epochs = EpochRange::default();
        report(Progress::Pass(bytes));
        // Group 0 counts the groups. One that is added later gets no slot during the hold.
        report(Progress::Group(Phase::Export, GroupId::SYSTEM));
        let mut groups = vec![writer.export(GroupId::SYSTEM).await?];
        // Group 1 comes last, so that its list has the epoch of every data key.
        let wallet_groups = (GroupId::FIRST_WALLET.0..writer.shape.groups).map(GroupId);
        for group in wallet_groups.chain([GroupId::PUBLIC]) {
            report(Progress::Group(Phase::Export, group));
            groups.push(writer.export(group).await?);
        }
        groups.sort_by_key(|backup| backup.meta.group);
        Ok(groups)
    };
    let groups = with_slots_held(nodes, report, export_all).await?;
    let manifest = Manifest {
        cluster: shape.cluster,
        created_ms,
        before,
        release: env!("CARGO_PKG_VERSION").to_owned(),
        wallet_groups: writer.shape.wallet_groups(),
        groups,
        epochs: ClusterShape::of(nodes).await?.has_archives().then_some(writer.epochs),
    };
    let (name, hash) =
        write_manifest(archive, Some(lease), signer, trust, &manifest, report).await?;
    Ok(TakeReport { name, hash, manifest, epochs: writer.epochs, chunks: writer.counts })
}

/// Reads back everything that the manifest names, then signs and writes the manifest. Returns its name and hash.
pub(super) async fn write_manifest(
    archive: &Archive,
    lease: Option<&Lease<'_>>,
    signer: &Signer,
    trust: &Trust,
    manifest: &Manifest,
    report: Report<'_>,
) -> Result<(String, [u8; 32])> {
    let file = signer.sign(SignedKind::Manifest, &manifest.encode());
    let file = file.map_err(|damage| BackupError::damaged("the new manifest", damage))?;
    let hash = file_hash(&file);
    let name = name_of(manifest.created_ms, &hash);
    let path = manifest_file(&name);
    manifests::parse(trust, &name, &file).map_err(|damage| BackupError::damaged(&path, damage))?;
    check(archive, &name, manifest, report).await?;
    if let Some(lease) = lease {
        lease.check().await?;
    }
    if archive.put_new(&path, file).await? == Put::Exists {
        return Err(BackupError::damaged(&path, "another file has its name"));
    }
    if manifests::open(archive, trust, &name).await?.1 != *manifest {
        return Err(BackupError::damaged(&path, "the archive returns another manifest"));
    }
    Ok((name, hash))
}

/// A backup in progress.
struct BackupWriter<'a> {
    archive: &'a Archive,
    nodes: &'a Nodes,
    shape: ClusterShape,
    report: Report<'a>,
    counts: ChunkCounts,
    epochs: EpochRange,
}

impl BackupWriter<'_> {
    /// Exports a group, and tries one node after the other until an export is complete.
    async fn export(&mut self, group: GroupId) -> Result<GroupBackup> {
        let nodes = self.nodes;
        let mut failed = None;
        loop {
            for endpoint in nodes.endpoints() {
                match self.export_from(endpoint, group).await {
                    Err(error)
                        if error.is_transient()
                            && failed.get_or_insert_with(Instant::now).elapsed() < PATIENCE =>
                    {
                        (self.report)(Progress::Note(format!("{error}; asking another node")));
                    }
                    done => return done,
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn export_from(&mut self, endpoint: &str, group: GroupId) -> Result<GroupBackup> {
        let archive = self.archive;
        let mut frames = ExportFrames::open(self.nodes, endpoint, group).await?;
        let mut export = GroupExport::of(group);
        let mut writes = FuturesUnordered::new();
        while let Some(frame) = frames.next().await? {
            let chunks = export.frame(&frame).map_err(|error| frames.damaged(&error))?;
            writes.extend(chunks.into_iter().map(|chunk| ensure_chunk(archive, chunk)));
            while writes.len() >= PARALLEL {
                self.count(writes.next().await)?;
            }
        }
        let epochs = export.keys().epochs;
        let (last, backup, cluster) = export.finish().map_err(|error| frames.damaged(&error))?;
        writes.extend(last.map(|chunk| ensure_chunk(archive, chunk)));
        while !writes.is_empty() {
            self.count(writes.next().await)?;
        }
        let expected = self.shape.cluster;
        match cluster {
            Some(row) if row.cluster == expected => {
                if group == GroupId::SYSTEM {
                    self.shape.groups = GroupId::FIRST_WALLET.0 + row.wallet_groups;
                }
                self.epochs.include(epochs.first);
                self.epochs.include(epochs.last);
                Ok(backup)
            }
            Some(row) => Err(shape::other_cluster(endpoint, row.cluster, expected)),
            None => Err(shape::no_cluster()),
        }
    }

    fn count(&mut self, written: Option<Result<(u64, Put)>>) -> Result<()> {
        let Some(written) = written else { return Ok(()) };
        let (bytes, put) = written?;
        let (count, sum) = match put {
            Put::Written => (&mut self.counts.written, &mut self.counts.written_bytes),
            Put::Exists => (&mut self.counts.shared, &mut self.counts.shared_bytes),
        };
        *count += 1;
        *sum += bytes;
        (self.report)(Progress::Bytes(bytes));
        Ok(())
    }
}

/// Ensures that the archive has a chunk. An existing chunk is read and rewritten if it is damaged.
pub(super) async fn ensure_chunk(archive: &Archive, chunk: Chunk) -> Result<(u64, Put)> {
    let file = chunk_file(&chunk.name.hash);
    let length = u64::from(chunk.name.length);
    if archive.get(&file).await?.is_some_and(|found| found == chunk.bytes) {
        return Ok((length, Put::Exists));
    }
    if archive.room(archive.location().as_ref()) < length {
        let hint = "free space there, or move the archive to another disk";
        return Err(archive.unavailable(format!("the node's disk is near its reserve; {hint}")));
    }
    archive.put(&file, chunk.bytes).await?;
    Ok((length, Put::Written))
}

/// The frames of a group's export by one node.
pub(super) struct ExportFrames {
    pub(super) endpoint: String,
    group: GroupId,
    stream: tonic::Streaming<ExportFrame>,
}

impl ExportFrames {
    pub(super) async fn open(
        nodes: &Nodes,
        endpoint: &str,
        group: GroupId,
    ) -> Result<ExportFrames> {
        let request = ExportRequest { group: group.0 };
        // On a connection of its own, so that a balancer chooses again after an export that has stopped.
        let stream = nodes
            .at(Vec::new())
            .ask_at(endpoint, request, async |mut node, request| node.export(request).await)
            .await?;
        Ok(ExportFrames { endpoint: endpoint.to_owned(), group, stream })
    }

    /// Returns the next frame; `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>> {
        let next = tokio::time::timeout(FRAME_TIMEOUT, self.stream.message()).await;
        let next = next.unwrap_or_else(|_| Err(Status::deadline_exceeded("the export stopped")));
        match next {
            Ok(frame) => Ok(frame.map(|frame| frame.frame.into())),
            Err(status) => {
                let endpoint = self.endpoint.clone();
                Err(RequestError::Status { endpoint, status: status.into() }.into())
            }
        }
    }

    /// For an export that is incomplete or invalid. A retry may succeed.
    pub(super) fn damaged(&self, error: &dyn std::error::Error) -> BackupError {
        BackupError::damaged(&self.endpoint, Damage::rows(self.group, error))
    }
}
