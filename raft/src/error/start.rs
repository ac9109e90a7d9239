//! Why a node did not start.

use store::Damage;
use types::GroupId;

use crate::log::open::LogError;
use crate::node::identity::IdentityError;

/// Why a node did not start. Each message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The identity file is unusable or belongs to another node.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("open the state of group {group}")]
    State {
        group: GroupId,
        #[source]
        source: store::Fault,
    },
    /// A read has failed, or the node's directory is damaged. A repair note is saved for the next start.
    #[error(
        "{found}; this node neither votes nor acknowledges any more. Start it again: it checks its files, rebuilds \
         damaged data from the other nodes, and takes a new id if its log is not reliable (docs/operating/failures.md)"
    )]
    Damaged { found: String },
    /// A new node's directory is on an unsuitable file system.
    #[error(
        "the file system of {path} has no {feature}; put data_dir on one that has, such as ext4 or XFS"
    )]
    FileSystem { path: String, feature: &'static str },
    /// The database cannot be opened or checked, for another reason than damage.
    #[error(transparent)]
    Database(store::Fault),
    #[error("{action} {path}")]
    Repair {
        action: &'static str,
        path: String,
        #[source]
        source: std::io::Error,
    },
    #[error("read this node's copy of the cluster metadata")]
    Engine(#[from] store::Fault),
    #[error("read this node's copy of the cluster metadata: {0}")]
    ClusterMetadata(String),
    #[error("start group {group}: {reason}")]
    Group { group: GroupId, reason: String },
    /// The cluster uses a newer format level than this program supports.
    #[error(
        "this program knows format level {known}, and its cluster has begun level {level}: start a newer one; \
         nothing was changed"
    )]
    TooOld {
        /// The cluster's format level.
        level: u8,
        /// The highest level that this program supports.
        known: u8,
    },
    #[error("start a thread")]
    Thread(#[source] std::io::Error),
}

impl StartError {
    /// The damage that kept the node from starting, if any.
    pub(crate) fn damage(&self) -> Option<Damage> {
        match self {
            StartError::Log(error) => error.damage(),
            StartError::State { source, .. } | StartError::Engine(source) => source.damage(),
            _ => None,
        }
    }
}
