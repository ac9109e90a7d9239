//! Errors that end a node, and how a supervisor should react.

use crate::error::FileError;
use raft::{End, IdentityError, StartError};
use std::{io, net::SocketAddr, path::PathBuf};
use store::Fault;
use tokio::task::JoinError;

/// Why a node ended without a signal.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// Signal handlers cannot be installed.
    #[error("signals cannot be received: {0}")]
    Signals(io::Error),
    /// The data directory cannot be used.
    #[error("the data directory {} cannot be used: {source}", dir.display())]
    Directory {
        /// The directory.
        dir: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A port cannot be opened.
    #[error("{address} cannot be listened on: {source}; is another node running there?")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The I/O error.
        source: io::Error,
    },
    /// A listener ended unexpectedly.
    #[error("a listener ended: {0}")]
    ListenerEnded(String),
    /// A certificate, key or token file cannot be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// Replication cannot start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// A disk failed, or the node's state is inconsistent.
    #[error(
        "this node stopped: {0}; no acknowledged write is lost; remove the cause and restart the node"
    )]
    Fatal(String),
    /// A read has failed, or data on the disk is damaged. The node has left a marker for its next start.
    #[error(
        "{0}; this node neither votes nor acknowledges any more. Start it again: it checks its files, rebuilds \
         damaged data from the other nodes, and takes a new id if its log is not reliable (docs/operating/failures.md)"
    )]
    Damaged(String),
    /// The cluster no longer counts on this node, or has registered its machine under a new id. The process must
    /// restart.
    #[error("{0}; it has to be restarted")]
    Restart(String),
}

/// How to react to the end of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// Change the configuration or a file that it names.
    Usage,
    /// The cluster refuses this node. A restart does not help.
    Refused,
    /// Data on the disk is damaged. The replica must be rebuilt.
    Damaged,
    /// Restart, if necessary after the cause is removed.
    Unavailable,
    /// Restart at once. This is part of normal operation.
    Restart,
}

impl From<End> for RunError {
    fn from(end: End) -> Self {
        match end {
            End::Failed(reason) => RunError::Fatal(reason),
            End::Damaged(_, reason) => RunError::Damaged(reason),
            End::Again(reason) => RunError::Restart(reason),
        }
    }
}

impl RunError {
    /// How to react to this error.
    pub fn ending(&self) -> Ending {
        match self {
            RunError::File(_) | RunError::Start(StartError::FileSystem { .. }) => Ending::Usage,
            RunError::Restart(_) => Ending::Restart,
            RunError::Damaged(_)
            | RunError::Start(StartError::Damaged { .. } | StartError::ClusterMetadata(_)) => {
                Ending::Damaged
            }
            RunError::Start(StartError::State { source, .. } | StartError::Engine(source))
                if matches!(source, Fault::Corrupt { .. } | Fault::Inconsistent { .. }) =>
            {
                Ending::Damaged
            }
            RunError::Start(StartError::Identity(IdentityError::Io { .. })) => Ending::Unavailable,
            RunError::Start(StartError::Identity(_) | StartError::TooOld { .. }) => Ending::Refused,
            _ => Ending::Unavailable,
        }
    }

    pub(super) fn listener_ended(ended: Result<(), JoinError>) -> RunError {
        RunError::ListenerEnded(
            ended.err().map_or("without a reason".into(), |error| error.to_string()),
        )
    }
}
