//! Takes, verifies and restores backups of a whole cluster, from an operator's machine or by the cluster's [`schedule`].
//!
//! ```text
//! nodes ── Export ──► take ──► rows/*, backups/*.manifest ──► check ──► restore ──► another cluster
//! nodes ── Journal ──► journal ──► journal/*.facts ───────────────────────┘
//!                                                             drill: check, restore, compare
//! ```
//!
//! A manifest is written only after everything that it names was read back; files without a manifest are no backup. Rows
//! stay encrypted as they are stored. A restore verifies the operator's signature, all hashes and all rows, and opens a
//! sample of the data keys, before its first write to the target cluster.
//!
//! The archive is a directory or a bucket ([`Archive`]); docs/internals/formats/backup.md shows its layout. A node opens only the
//! archives in its own settings, and never a location that a caller names.
//!
//! `store::backup` defines rows and chunks, `services` and `raft` handle the requests on a node.

mod archive;
pub(crate) mod bucket;
mod check;
mod chunks;
mod damage;
mod drill;
mod error;
mod export;
mod extract;
mod findings;
mod hold;
mod journal;
mod keys;
mod layer_writer;
mod lease;
mod manifests;
mod named;
mod notes;
mod part;
mod rescue;
mod reserve;
mod restore;
mod retention;
mod room;
mod rows;
pub mod schedule;
mod selection;
mod shape;
mod signatures;
mod sweep;
mod take;
#[cfg(test)]
mod tests;
mod unfinished;
mod upload;

pub use archive::Archive;
pub(crate) use archive::Put;
pub use chunks::ChunkCounts;
pub use drill::{DrillReport, drill};
pub(crate) use error::Result;
pub use error::{BackupError, Damage};
pub use extract::{Extract, extract};
pub use findings::{ListedBackup, list};
pub use journal::{DamagedSegment, JournalReach, JournalRound, JournalWriter};
pub use keys::KeySource;
pub use manifests::{Backup, time_text};
use notes::record_drill;
pub use notes::{record_backup, record_own_drill};
pub use part::Part;
pub use rescue::{RescueReport, RescuedGroup, rescue};
pub use restore::{Journal, RestoreReport, restore};
pub use selection::{find, find_for_restore};
pub use signatures::{Signer, Trust};
pub use store::backup::Manifest;
pub use take::{TakeReport, take};

use types::GroupId;

use crate::clock::now_ms;

/// The current phase of an operation on a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// A node exports the group.
    Export,
    /// Its chunks are read and compared with the manifest.
    Check,
    /// Its journal segments are read and their chain is verified.
    CheckJournal,
    /// The group is restored into a cluster.
    Restore,
    /// The restored group is compared with the backup.
    Compare,
}

/// A progress event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// A pass over about so many bytes begins; 0 if their number is unknown.
    Pass(u64),
    /// So many of them need no work, because an earlier run has done it.
    Skipped(u64),
    /// A phase begins for a group.
    Group(Phase, GroupId),
    /// Number of bytes moved or checked since the last event.
    Bytes(u64),
    /// A message for the operator.
    Note(String),
    /// A risk on which the operator must decide.
    Warning(String),
}

/// Receives progress events.
pub type Report<'a> = &'a (dyn Fn(Progress) + Sync);
