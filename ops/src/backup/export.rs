//! Exports a group from a node into a new layer.

use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::admin::{ExportFrame, ExportRequest};
use store::backup::{GroupBackup, GroupExport, Layer};
use store::rows::{ClusterRow, EpochRange};
use tonic::Status;
use types::{ClusterId, GroupId};

use super::archive::Archive;
use super::chunks::ChunkCounts;
use super::error::{BackupError, Damage, Result};
use super::layer_writer::LayerWriter;
use super::{Progress, Report, damage, shape};
use crate::cluster::nodes::{Nodes, RequestError};

/// Timeout for the next frame of an export.
const FRAME_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the export of a group is retried after its first failure.
const PATIENCE: Duration = Duration::from_secs(60);
/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Exporter<'a> {
    pub(super) archive: &'a Archive,
    pub(super) nodes: &'a Nodes,
    pub(super) cluster: ClusterId,
    /// The name of the backup that has the earlier layers.
    pub(super) earlier_backup: &'a str,
    pub(super) report: Report<'a>,
}

/// A group whose chunks are written.
pub(super) struct Exported {
    pub(super) backup: GroupBackup,
    pub(super) cluster: ClusterRow,
    pub(super) epochs: EpochRange,
    pub(super) counts: ChunkCounts,
}

impl Exporter<'_> {
    /// Tries one node after the other until an export is complete. Writes a new base if the earlier layers are damaged.
    pub(super) async fn export(&self, group: GroupId, mut earlier: &[Layer]) -> Result<Exported> {
        let mut failed = None;
        loop {
            for endpoint in self.nodes.endpoints() {
                let note = match self.export_from(endpoint, group, earlier).await {
                    Err(error @ BackupError::Damaged { .. }) if !earlier.is_empty() => {
                        damage::record(self.archive, self.earlier_backup, &error).await;
                        earlier = &[];
                        format!("{error}; writing all rows of group {group} again")
                    }
                    Err(error)
                        if error.is_transient()
                            && failed.get_or_insert_with(Instant::now).elapsed() < PATIENCE =>
                    {
                        format!("{error}; asking another node")
                    }
                    done => return done,
                };
                (self.report)(Progress::Note(note));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn export_from(
        &self,
        endpoint: &str,
        group: GroupId,
        earlier: &[Layer],
    ) -> Result<Exported> {
        let mut writer = LayerWriter::above(self.archive, earlier).await?;
        let mut frames = ExportFrames::open(self.nodes, endpoint, group).await?;
        let mut export = GroupExport::of(group);
        while let Some(frame) = frames.next().await? {
            for (row, hash) in export.frame(&frame).map_err(|error| frames.damaged(&error))? {
                writer.push(row, &hash).await?;
            }
            (self.report)(Progress::Bytes(frame.len() as u64));
        }
        let (epochs, (layers, counts)) = (export.keys().epochs, writer.finish().await?);
        match export.finish(layers).map_err(|error| frames.damaged(&error))? {
            (backup, Some(cluster)) if cluster.cluster == self.cluster => {
                Ok(Exported { backup, cluster, epochs, counts })
            }
            (_, Some(row)) => Err(shape::other_cluster(endpoint, row.cluster, self.cluster)),
            (_, None) => Err(shape::no_cluster()),
        }
    }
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
