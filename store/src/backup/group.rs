//! Exports a group into chunks, and reads it back from an archive.

use types::ids::GroupId;

use super::chunk::{self, Chunk, ChunkRef, Chunker};
use super::summary::SummaryBuilder;
use super::{BackupRefused, GroupBackup, KeyUse, file_hash};
use crate::keys::Key;
use crate::rows::{ClusterRow, RowSequence, SlotMapRow};
use crate::snapshot::format::Row;
use crate::snapshot::incoming::Incoming;

/// An export in progress: turns snapshot frames into chunks and a summary.
pub struct GroupExport {
    incoming: Incoming,
    summary: SummaryBuilder,
    chunker: Chunker,
    chunks: Vec<ChunkRef>,
}

impl GroupExport {
    pub fn of(group: GroupId) -> Self {
        Self::with_audit_root_of(group, u64::MAX)
    }

    /// Like [`GroupExport::of`], but the resulting audit root covers only the first `leaves` leaves.
    pub fn with_audit_root_of(group: GroupId, leaves: u64) -> Self {
        GroupExport {
            incoming: Incoming::of(group),
            summary: SummaryBuilder::new(leaves),
            chunker: Chunker::default(),
            chunks: Vec::new(),
        }
    }

    /// Takes the next frame and returns the chunks that end in it.
    pub fn frame(&mut self, bytes: &[u8]) -> Result<Vec<Chunk>, BackupRefused> {
        let mut complete = Vec::new();
        for row in self.incoming.frame(bytes)? {
            self.summary.add(&row)?;
            complete.extend(self.chunker.push(row.row, &row.hash));
        }
        self.chunks.extend(complete.iter().map(|chunk| chunk.name));
        Ok(complete)
    }

    /// Whether the rows so far include a wallet.
    pub fn holds_wallets(&self) -> bool {
        self.summary.summary.wallets > 0
    }

    /// The backup that the group was restored from, if the rows so far name one. The restore may be
    /// unfinished.
    pub fn restored_from(&self) -> Option<[u8; 32]> {
        self.summary.restored_from
    }

    /// The slot map of group 0, if the rows so far have it.
    pub fn slot_map(&self) -> Option<&SlotMapRow> {
        self.summary.slot_map.as_ref()
    }

    /// The keys that the rows so far need.
    pub fn keys(&self) -> &KeyUse {
        &self.summary.keys
    }

    /// Returns the last chunk, the description of the group, and its cluster row. Fails if the export ended
    /// early, or does not have the announced digest.
    pub fn finish(
        mut self,
    ) -> Result<(Option<Chunk>, GroupBackup, Option<ClusterRow>), BackupRefused> {
        let meta = self.incoming.verify()?.clone();
        let last = self.chunker.finish();
        self.chunks.extend(last.iter().map(|chunk| chunk.name));
        let (summary, cluster) = self.summary.finish();
        Ok((last, GroupBackup { meta, summary, chunks: self.chunks }, cluster))
    }
}

/// A group being read back, and verified against the manifest.
pub struct GroupCheck {
    expected: GroupBackup,
    summary: SummaryBuilder,
    rows: RowSequence,
    /// Index of the next chunk.
    next: usize,
}

impl GroupCheck {
    /// Starts reading the group that `expected` describes.
    pub fn of(expected: &GroupBackup) -> Self {
        let summary = SummaryBuilder::new(u64::MAX);
        GroupCheck { expected: expected.clone(), summary, rows: RowSequence::default(), next: 0 }
    }

    /// Verifies the next chunk and returns its rows.
    pub fn chunk<'b>(&mut self, bytes: &'b [u8]) -> Result<Vec<(Key, Row<'b>)>, BackupRefused> {
        let name = self.expected.chunks.get(self.next).ok_or(BackupRefused::Count)?;
        if name.length as usize != bytes.len() || name.hash != file_hash(bytes) {
            return Err(BackupRefused::Hash);
        }
        self.rows_of(bytes)
    }

    /// As [`GroupCheck::chunk`], for a caller that has checked the chunk's length and hash.
    pub fn rows_of<'b>(&mut self, bytes: &'b [u8]) -> Result<Vec<(Key, Row<'b>)>, BackupRefused> {
        let name = self.expected.chunks.get(self.next).ok_or(BackupRefused::Count)?;
        let rows = self.rows.append(chunk::read(bytes)?)?;
        if rows.len() != name.rows as usize {
            return Err(BackupRefused::Count);
        }
        rows.iter().try_for_each(|row| self.summary.add(row))?;
        self.next += 1;
        Ok(rows.into_iter().map(|row| (row.key, row.row)).collect())
    }

    /// The slot map of group 0, once its rows were read.
    pub fn slot_map(&self) -> Option<&SlotMapRow> {
        self.summary.slot_map.as_ref()
    }

    /// The keys that the rows so far need.
    pub fn keys(&self) -> &KeyUse {
        &self.summary.keys
    }

    /// Verifies that the complete group was read and matches the manifest. Returns its cluster row.
    pub fn finish(self) -> Result<Option<ClusterRow>, BackupRefused> {
        let GroupBackup { meta, summary, chunks } = &self.expected;
        if self.next != chunks.len() {
            return Err(BackupRefused::Count);
        }
        let (found, cluster) = self.summary.finish();
        let same = found == *summary && self.rows.digest == meta.digest;
        if same { Ok(cluster) } else { Err(BackupRefused::Differs) }
    }
}
