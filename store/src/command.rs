//! Replicated commands and their replies.
//!
//! A command carries everything that applying it needs: the leader fixes time, ciphertext and audit token
//! when it proposes the command. Commands are stored in the Raft log, so their format is frozen: see
//! [`crate::formats`].

use serde::{Deserialize, Serialize};
use types::Ciphertext;
use types::ids::HeadHash;
use types::rejection::Rejection;

mod expiry;
mod groups;
mod push;
mod slots;
mod system;
mod wallet;

pub use expiry::{ExpiredHistory, ExpiryStep};
pub use groups::{GroupStep, RestoredSlots};
pub use push::{Base, LinkWrite, Push, RecordWrite};
pub use slots::{Attempt, MoveStep, MovedWallet, TransferStep};
pub use system::{Bootstrap, NewNode, NewPlacement, SystemCommand, SystemReply};
pub use wallet::{Rewrap, WalletStep};

use crate::admin_request::AdminRequest;
use crate::codec::{self, DecodeError};

/// A replicated command. The order of the variants is part of the format: new ones are appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A wallet commit, for the group that owns the wallet's slot.
    Push(Box<Push>),
    /// An admin request to the group or the cluster.
    System(AdminRequest, Box<SystemCommand>),
    /// A push with its activity: who did what, encrypted under the wallet's data key.
    DescribedPush(Box<Push>, Ciphertext),
    /// A described push whose links the leader has admitted by [`types::link_quota`]. It also stores the large subtrees
    /// of the wallet's history.
    AdmittedPush(Box<Push>, Ciphertext),
    /// An admitted push that also keeps the [`crate::rows::WalletSummary`].
    SummarizedPush(Box<Push>, Ciphertext),
}

/// The reply to an applied entry, byte for byte the same on every replica. An entry without a command has the
/// reply `Nothing`, and a rejected command changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Nothing,
    Pushed { seq: u64, head: HeadHash },
    System(SystemReply),
    Rejected(Rejection),
}

/// Why a command cannot be proposed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// It is too large for a log entry.
    #[error("the command has {found} bytes, at most {limit} can be replicated; split it")]
    TooLarge { found: usize, limit: usize },
}

impl Reply {
    /// Encodes the reply for the node that forwarded the command.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        codec::decode(bytes)
    }
}

impl Command {
    /// Maximum length of a command in bytes.
    pub const MAX_BYTES: usize = codec::MAX_BYTES;

    /// The push that this command carries; `None` for an admin request.
    pub fn push(&self) -> Option<&Push> {
        match self {
            Self::Push(push)
            | Self::DescribedPush(push, _)
            | Self::AdmittedPush(push, _)
            | Self::SummarizedPush(push, _) => Some(push),
            Self::System(..) => None,
        }
    }

    /// Encodes the command for a log entry. Replicas would refuse to decode one that is too large.
    pub fn encode(&self) -> Result<Vec<u8>, CommandError> {
        let push_bytes = self.push().map_or(0, Push::estimated_bytes);
        let bytes = codec::encode_with_bodies(self, push_bytes);
        let limit = Self::MAX_BYTES;
        match bytes.len() {
            found if found > limit => Err(CommandError::TooLarge { found, limit }),
            _ => Ok(bytes),
        }
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        codec::decode(bytes)
    }
}
