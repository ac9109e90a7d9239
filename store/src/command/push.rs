//! A push: one wallet commit, verified and wrapped by the leader.

use serde::{Deserialize, Serialize};
use types::ciphertext::Ciphertext;
use types::head::SignedHead;
use types::ids::{BodyHash, HeadHash, LinkHash, RecordId, WalletId};
use types::membership::Membership;

use crate::audit::AuditLeaf;

/// A commit as replicated. Its request id is the hash of its head.
///
/// The leader verified signatures, root, history and envelopes against the state that `base` names. `apply`
/// accepts the push only if this is still the state, so the result of these checks still holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Push {
    /// The hash of the complete commit as the device sent it, before wrapping. A retry with the same head hash
    /// and other content is refused.
    pub content: [u8; 32],
    /// The state that the commit was checked against; `None` for the first commit of a wallet.
    pub base: Option<Base>,
    /// The new head. It also names the wallet and the sequence number.
    pub head: SignedHead,
    /// The hashes of the heads between the base and this one; empty except when healing.
    pub between: Vec<HeadHash>,
    /// The new links, in order.
    pub links: Vec<LinkWrite>,
    /// The members after the new links; `Some` exactly if there are links.
    pub membership: Option<Membership>,
    /// The records to write, by id, strictly ascending.
    pub records: Vec<RecordWrite>,
    /// The records to remove, strictly ascending, none of them in `records`.
    pub removed: Vec<RecordId>,
    /// The wallet's data key, wrapped under the current epoch. Part of the first commit, and ignored in later
    /// ones, because the stored data is encrypted under the first key.
    pub data_key: Option<Ciphertext>,
    /// When the leader proposed it, in Unix milliseconds. Differs between attempts.
    pub time_ms: u64,
    pub leaf: AuditLeaf,
}

/// The state that a push was checked against: the stored head and the last stored link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Base {
    pub head: HeadHash,
    pub link: LinkHash,
}

/// A link to store, with its number, from 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkWrite {
    pub n: u32,
    pub hash: LinkHash,
    /// The signed link, encrypted under the wallet's data key.
    pub sealed: Ciphertext,
}

/// A record to store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordWrite {
    pub id: RecordId,
    /// Its new version.
    pub version: u64,
    /// The hash of the envelope as the device encrypted it.
    pub body_hash: BodyHash,
    /// The length of that envelope in bytes, which counts against the wallet's limit.
    pub size: u32,
    /// The envelope, encrypted under the wallet's data key.
    pub sealed: Ciphertext,
}

impl Push {
    pub fn wallet(&self) -> WalletId {
        self.head.head().wallet
    }

    /// A little more than the encoded length of a push without links.
    pub(super) fn estimated_bytes(&self) -> usize {
        const FIXED_BYTES: usize = 1024;
        const RECORD_HEADER_BYTES: usize = 80;
        let record_bytes =
            |record: &RecordWrite| RECORD_HEADER_BYTES + record.sealed.as_bytes().len();
        FIXED_BYTES + self.records.iter().map(record_bytes).sum::<usize>()
    }

    /// The request id, which is the hash of the head.
    pub fn request(&self) -> HeadHash {
        self.head.hash()
    }
}
