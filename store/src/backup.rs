//! Formats of a backup. This module works on bytes; it reads and writes no files.
//!
//! ```text
//! Export frames ─► GroupExport ─► rows ─► chunks ─► Layer ─► Manifest ─► SignedFile
//! archive ─► chunks of all layers ─► rows ─► GroupCheck
//! membership deltas of the journal ─► Segment, Reach ─► SignedFile
//! ```
//!
//! Rows are exported as stored, so they stay encrypted. A backup adds a [`Layer`] with the changed rows to each group of
//! the previous one. [`GroupExport::finish`] and [`GroupCheck::finish`] succeed only if
//! all rows came in order, were readable, and have the announced digests.
//!
//! `ops` stores the chunks, merges the layers and handles signatures; `machine` restores the rows.

use types::hash::sha256;
use types::layout::FormatError;

use crate::codec::DecodeError;
use crate::snapshot::SnapshotRefused;

pub mod chunk;
mod drill;
mod group;
mod journal;
mod key_use;
mod layer;
mod manifest;
mod rescue;
mod signed;
mod summary;
#[cfg(test)]
mod tests;

pub use chunk::ChunkRef;
pub use drill::DrillProgress;
pub use group::{GroupCheck, GroupExport};
pub use journal::{GroupReach, Reach, Segment};
pub use key_use::KeyUse;
pub use layer::{Embedded, Layer};
pub use manifest::{GroupBackup, Manifest, ManifestParser, Unfinished};
pub use rescue::{Replica, Rescue, Unreadable};
pub use signed::{SignedFile, SignedKind};
pub use summary::GroupSummary;

/// The SHA-256 that names chunks, manifests and segments; `sha256sum` prints the same.
pub fn file_hash(bytes: &[u8]) -> [u8; 32] {
    sha256([bytes])
}

/// Why an export, or a group of a backup, was refused.
#[derive(Debug, thiserror::Error)]
pub enum BackupRefused {
    #[error("the export is damaged, incomplete or out of order")]
    Export(#[from] SnapshotRefused),
    #[error("the bytes do not have the length and hash that the manifest names")]
    Hash,
    /// The bytes have the right hash, but are not a chunk that continues the group.
    #[error("the bytes are not the group's next chunk")]
    Chunk(#[from] FormatError),
    #[error("the number of rows differs from the manifest")]
    Count,
    #[error("{kind} cannot be decoded")]
    Row { kind: &'static str, source: DecodeError },
    #[error("audit leaf {expected} is missing")]
    Leaf { expected: u64 },
    /// All rows are there, but their summary or digest differs.
    #[error("the rows do not match the manifest")]
    Differs,
}
