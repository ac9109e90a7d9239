//! Errors of backups, grouped by what the operator must do next.

use crate::cluster::{ClusterError, nodes::RequestError};
use node::error::{FileError, with_causes};
use std::error::Error;
use types::{GroupId, layout::FormatError};

pub(crate) type Result<T, E = BackupError> = std::result::Result<T, E>;

/// Why a backup could not be taken, verified or restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// An argument or a file that it names must be changed first.
    #[error(transparent)]
    Usage(#[from] FileError),
    /// The request is refused, and nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// The journal begins after the backup, or the archive lacks the backup. A new backup helps.
    #[error("{0}")]
    Gap(String),
    /// Data keys of the backup do not open.
    #[error("{0}")]
    Keys(String),
    /// A file in the archive, or what a node exported, is damaged.
    #[error("{file}: {damage}")]
    Damaged {
        /// The file's path in the archive, or the node's endpoint.
        file: String,
        /// The damage.
        damage: Damage,
    },
    /// The archive could not be read or written.
    #[error("{0}")]
    Archive(String),
    /// A node refused the request, or none answered.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The temporary cluster of a restore drill failed.
    #[error("the temporary cluster: {0}")]
    Drill(Box<ClusterError>),
}

/// Damage of a file in an archive.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Damage(String);

impl From<&str> for Damage {
    fn from(text: &str) -> Self {
        Damage(text.to_owned())
    }
}

impl From<String> for Damage {
    fn from(text: String) -> Self {
        Damage(text)
    }
}

impl From<FormatError> for Damage {
    fn from(error: FormatError) -> Self {
        Damage(format!("it was changed or cut: {}", with_causes(&error)))
    }
}

impl Damage {
    /// The rows of a group are invalid, or not those of the manifest.
    pub(super) fn rows(group: GroupId, error: &dyn Error) -> Damage {
        Damage(format!("group {group}: {}", with_causes(error)))
    }
}

impl BackupError {
    /// Whether a retry, on this or another node, may succeed.
    pub fn is_transient(&self) -> bool {
        matches!(self, BackupError::Request(error) if error.is_transient())
    }

    pub(crate) fn damaged(file: &str, damage: impl Into<Damage>) -> BackupError {
        BackupError::Damaged { file: file.to_owned(), damage: damage.into() }
    }
}
