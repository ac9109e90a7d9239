//! Deletes old audit leaves of a wallet group, after it has read them back from the export.
//!
//! Every data node must find them there. Any node may have to serve them, and a directory that only one node has would
//! not survive its data centre.

use audit::checkpoint::Checkpoint;
use audit::tile::{Tile, WIDTH};
use bytes::Bytes;
use futures::future::try_join_all;
use proto::peer::task_request::Task;
use store::Reader;
use store::command::{ExpiryStep, SystemCommand};
use types::GroupId;

use super::AuditLog;
use crate::error::{Result, ServiceError};

/// Entry bundles that are read back at once.
const BUNDLES: usize = 16;
const _: () = assert!(ExpiryStep::LEAVES == WIDTH);

impl AuditLog {
    /// Deletes some of the leaves before `end`. Returns whether it has deleted any.
    pub(crate) async fn expire(&self, group: GroupId, end: u64) -> Result<bool> {
        let start = self.cx.node.replica(group)?.audit_start()?;
        if self.exports.current.get().is_none() || end / WIDTH <= start / WIDTH {
            return Ok(false);
        }
        let ask = |node: types::NodeInfo| {
            self.cx.at_node(node.id, Task::ExportedLeaves(group.0), self.exported_leaves(group))
        };
        let exported = try_join_all(self.cx.data_nodes().into_iter().map(ask)).await?;
        let end = exported.into_iter().fold(end, u64::min);
        let bundles = Vec::from_iter((start / WIDTH..end / WIDTH).take(BUNDLES));
        let reader = self.cx.read(group).await?;
        try_join_all(bundles.iter().map(|index| self.read_back(&reader, *index))).await?;
        for index in &bundles {
            let step = ExpiryStep::Leaves { first: index * WIDTH };
            self.cx.submit_repeatable(group, SystemCommand::Expiry(step)).await?;
        }
        Ok(!bundles.is_empty())
    }

    /// The size of the exported checkpoint, which this cluster must have signed.
    pub(crate) async fn exported_leaves(&self, group: GroupId) -> Result<u64> {
        let file = format!("{group}/checkpoint");
        let (note, signer) = (self.read_export(&file).await?, self.log_signer().await?);
        match Checkpoint::open(&String::from_utf8_lossy(&note), signer.verifier()) {
            Ok(checkpoint) if checkpoint.group == group => Ok(checkpoint.size),
            _ => Err(self.bad_export(&file, "it is no checkpoint of this log")),
        }
    }

    /// Compares both files of an entry bundle with the stored leaves.
    async fn read_back(&self, reader: &Reader, index: u64) -> Result<()> {
        let stored = self.exports.bundle(reader, index * WIDTH).await?;
        for tile in [None, Some(0)].map(|level| Tile { level, index, width: WIDTH }) {
            let file = format!("{}/{tile}", reader.group());
            if self.read_export(&file).await? != stored.file(tile) {
                return Err(self.bad_export(&file, "it differs from the log"));
            }
        }
        Ok(())
    }

    async fn read_export(&self, file: &str) -> Result<Bytes> {
        let read = self.exports.current.get();
        let read = read.ok_or_else(|| self.bad_export(file, "audit.export_to is not set"))?;
        let content = read(file.to_owned()).await.map_err(|error| self.bad_export(file, &error))?;
        content.ok_or_else(|| self.bad_export(file, "it is missing"))
    }

    fn bad_export(&self, file: &str, problem: &str) -> ServiceError {
        ServiceError::Refused(format!(
            "node {} cannot verify {file} in the audit export: {problem}; check the export with `holdfast audit \
             verify`, and that all nodes share it",
            self.cx.node.config().name
        ))
    }
}
