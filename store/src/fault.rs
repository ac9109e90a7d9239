//! Errors that concern only this node.

use serde::Serialize;
use types::ids::GroupId;

use crate::codec::DecodeError;
use crate::engine::column::Column;
use crate::entry::Position;

/// Why this replica cannot continue. Never becomes a reply: the caller repairs the replica or stops the node.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// The engine could not read, write or sync; `action` is such a verb.
    #[error("{action} the column {column}")]
    Disk { action: &'static str, column: Column, source: DiskError },
    /// The engine's directory, as configured, could not be opened.
    #[error("open the database in {path}")]
    Open { path: String, source: DiskError },
    /// A key or value that this node stored cannot be decoded: the disk is damaged, or a newer release wrote
    /// it. The replica has to be rebuilt from its peers. `kind` never has contents of the value.
    #[error("decode {kind} in the column {column}")]
    Corrupt { column: Column, kind: &'static str, source: DecodeError },
    /// A committed entry holds a command that this release does not know. If the node skipped it, its state
    /// would diverge for good, so it stops. A newer release continues from this entry.
    #[error("read the command of entry {index} of group {group}")]
    Command { group: GroupId, index: u64, source: DecodeError },
    /// Entries were applied out of order or twice: a bug of the caller.
    #[error("entry {found} given after {after}")]
    OutOfOrder { after: Position, found: Position },
    /// Rows that were written together contradict each other. The replica has to be rebuilt.
    #[error("{what} does not fit the rest of the state of group {group}")]
    Inconsistent { group: GroupId, what: &'static str },
    /// A read or write met a gap: see [`crate::engine`]. All other rows stay usable.
    #[error("this replica lost rows to damage, and has not repaired them yet")]
    Gap,
}

/// An engine's own error, with its cause.
#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
pub struct DiskError {
    cause: Cause,
    kind: DiskErrorKind,
}

type Cause = Box<dyn std::error::Error + Send + Sync>;

#[derive(Clone, Copy, Debug)]
enum DiskErrorKind {
    System,
    Suspected(Suspect),
    Damage,
}

impl DiskError {
    /// An error of the operating system, such as a full disk.
    pub fn new(cause: impl Into<Cause>) -> Self {
        DiskError { cause: cause.into(), kind: DiskErrorKind::System }
    }

    /// A read that has failed once.
    pub fn suspected(suspect: Suspect, cause: impl Into<Cause>) -> Self {
        DiskError { cause: cause.into(), kind: DiskErrorKind::Suspected(suspect) }
    }

    /// Data that is known to be lost or wrong.
    pub fn damage(cause: impl Into<Cause>) -> Self {
        DiskError { cause: cause.into(), kind: DiskErrorKind::Damage }
    }

    fn damage_in(&self, column: Column) -> Option<Damage> {
        match self.kind {
            DiskErrorKind::System => None,
            DiskErrorKind::Suspected(suspect) => Some(Damage::Suspected(suspect)),
            DiskErrorKind::Damage => Some(Damage::of(column)),
        }
    }
}

/// What a fault says about a node's database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// The state that applying entries wrote is wrong. Log and votes are not known to be damaged.
    State,
    /// The node's promises to its peers are lost: the log, a vote, or the metadata beside them.
    Log,
    /// A read has failed. Only a check of the files can tell whether they are damaged.
    Suspected(Suspect),
}

impl Damage {
    fn of(column: Column) -> Self {
        match column {
            Column::State => Damage::State,
            Column::Log | Column::Meta => Damage::Log,
        }
    }
}

/// A failed read of the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suspect {
    pub place: Place,
    /// Whether the data was wrong or missing. Otherwise the disk has reported an error.
    pub is_corruption: bool,
}

/// The files that a failed read may concern. Tables and blob files are named by their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Place {
    Table(u64),
    BlobFile(u64),
    AnyBlobFile,
    AnyFile,
}

impl Fault {
    pub fn is_gap(&self) -> bool {
        matches!(self, Fault::Gap)
    }

    /// Whether rows of a group are missing or wrong, while the engine itself works.
    pub fn concerns_rows(&self) -> bool {
        self.is_gap()
            || (self.damage() == Some(Damage::State) && !matches!(self, Fault::Disk { .. }))
    }

    /// The damage that the fault shows or suggests. `None` for other errors of the operating system, for data of a
    /// newer release, for bugs of the caller, and for gaps, which are known already.
    pub fn damage(&self) -> Option<Damage> {
        match self {
            Fault::Disk { column, source, .. } => source.damage_in(*column),
            // A database that cannot open has no log either.
            Fault::Open { source, .. } => source.damage_in(Column::Log),
            Fault::Corrupt { source: DecodeError::Version { .. }, .. } => None,
            Fault::Corrupt { column, .. } => Some(Damage::of(*column)),
            Fault::Inconsistent { .. } => Some(Damage::State),
            Fault::Command { .. } | Fault::OutOfOrder { .. } | Fault::Gap => None,
        }
    }

    /// The failed read, if the fault is one.
    pub fn suspect(&self) -> Option<Suspect> {
        match self.damage()? {
            Damage::Suspected(suspect) => Some(suspect),
            Damage::State | Damage::Log => None,
        }
    }
}
