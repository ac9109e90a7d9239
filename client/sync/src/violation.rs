//! Attacks and damage that a device finds in the data of the cluster.

use crypto::SignatureRefused;
use types::{FollowRefused, FormatError, ids::RecordId};

/// Invalid data from the server. Nothing of the pull was stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// The heads, links or entries do not extend the state that this device has seen.
    #[error("{}", with_cause(.0))]
    Follow(#[from] FollowRefused),
    /// A required signature of a membership link is missing or invalid.
    #[error("forged membership: link {n}: {why}")]
    LinkSignature {
        /// Number of the link.
        n: u32,
        /// The signature error.
        #[source]
        why: SignatureRefused,
    },
    /// The member that a head names did not sign it.
    #[error("forged head: head {seq}: {why}")]
    HeadSignature {
        /// Sequence number of the head.
        seq: u64,
        /// The signature error.
        #[source]
        why: SignatureRefused,
    },
    /// The wallet key for this member does not match the commitment in its link.
    #[error(
        "forged key: generation {generation} of the wallet key does not open, or differs from its link"
    )]
    Key {
        /// Generation of the wallet key.
        generation: u32,
    },
    /// A record cannot be decrypted with the wallet key.
    #[error("altered body: record {0} does not open")]
    Body(RecordId),
    /// The head covers a record whose body the server did not send.
    #[error("incomplete pull: the body of record {0} is missing")]
    Withheld(RecordId),
    /// The server lists a recovery code as a member, but the code did not sign the link that added it.
    #[error("forged membership: this recovery code did not sign the link that added it")]
    ForgedCode,
    /// The data violates the protocol format.
    #[error("malformed pull: {0}")]
    Malformed(&'static str),
    /// A signed or encrypted object has an invalid format.
    #[error("malformed pull: {0}")]
    Format(#[from] FormatError),
    /// The server sent more data than any wallet can contain.
    #[error("flood: the pull has more than {limit} {what}")]
    Flood {
        /// The kind of data that exceeds the limit.
        what: &'static str,
        /// The limit.
        limit: usize,
    },
}

/// Adds the cause to the message where it has more detail.
fn with_cause(refused: &FollowRefused) -> String {
    match refused {
        FollowRefused::Link { why, .. } => format!("{refused}: {why}"),
        FollowRefused::BodyFormat { error, .. } => format!("{refused}: {error}"),
        FollowRefused::Rollback { .. } => {
            format!(
                "{refused}; if its operator has restored a backup, heal the wallet from this device"
            )
        }
        FollowRefused::Fork => {
            format!(
                "{refused}; if the operator has restored a backup, heal the wallet with a merge. If that refuses, an export of the wallet saves this device's records for a new wallet"
            )
        }
        _ => refused.to_string(),
    }
}
