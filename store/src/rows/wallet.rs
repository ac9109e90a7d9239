//! Rows of a wallet. Bodies and data keys are stored as [`types::Ciphertext`], members as
//! [`types::membership::Membership`], the heads of the trail as [`SignedHead`].

use serde::{Deserialize, Serialize};
use types::ciphertext::Ciphertext;
use types::head::SignedHead;
use types::ids::{BodyHash, GroupId, HeadHash, LinkHash, RecordId};
use types::membership::Membership;
use types::tree::Frontier;

use super::{RecentCommit, Ring, WalletSummary};
use crate::codec::{self, Decode, DecodeError, Encode, count};
use crate::digest::PairHash;

/// A wallet's head and counters. In version 2, its summary follows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
// The derived functions then cover version 1, and no generic code can lose the summary through them.
#[serde(remote = "Self")]
pub struct WalletRow {
    #[serde(deserialize_with = "count::head")]
    pub head: SignedHead,
    /// The tree over the hashes of all heads, the current one included. Its root is the `history` of the next
    /// head.
    pub history: Frontier,
    /// The sequence numbers of the heads in the trail, ascending. Empty while devices sign.
    pub trail: Vec<u64>,
    /// Number of records.
    pub records: u32,
    /// Total length of the records' envelopes in bytes, as the device encrypted them.
    #[serde(deserialize_with = "count::any")]
    pub bytes: u64,
    /// The tombstones that are kept.
    pub tombstones: Ring,
    /// The highest sequence number with a removal whose tombstone was deleted; 0 if there is none.
    pub forgotten: u64,
    /// When the wallet was created, in Unix milliseconds.
    pub created_ms: u64,
    /// When it was last changed, in Unix milliseconds.
    pub updated_ms: u64,
    /// `None` if the last push is from before [`crate::formats::SUMMARY_LEVEL`], and after the data key is deleted.
    #[serde(skip)]
    pub summary: Option<WalletSummary>,
}

impl WalletRow {
    /// The lowest level at which subtrees of the history have rows.
    pub(crate) const SUBTREE_LEVEL_MIN: u32 = 8;
    /// The version of a row with a summary.
    pub(crate) const SUMMARY_VERSION: u8 = 2;

    /// All commits after the head with sequence number `seq`, if the summary lists them.
    pub(crate) fn commits_after(&self, seq: u64) -> Option<&[RecentCommit]> {
        let commits = &self.summary.as_ref()?.commits;
        let behind = self.head.head().seq.checked_sub(seq)?;
        let first = commits.len().checked_sub(behind.try_into().ok()?)?;
        commits.get(first..)
    }
}

impl Encode for WalletRow {
    fn encode(&self) -> Vec<u8> {
        #[derive(Serialize)]
        struct Fields<'a>(#[serde(with = "WalletRow")] &'a WalletRow);

        match &self.summary {
            None => codec::encode(&Fields(self)),
            Some(summary) => codec::encode_version(Self::SUMMARY_VERSION, &(Fields(self), summary)),
        }
    }
}

impl Decode for WalletRow {
    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        #[derive(Deserialize)]
        struct Fields(#[serde(with = "WalletRow")] WalletRow);

        if bytes.first() == Some(&codec::VERSION) {
            return codec::decode(bytes).map(|Fields(row)| row);
        }
        let (Fields(row), summary) = codec::decode_version(Self::SUMMARY_VERSION, bytes)?;
        Ok(WalletRow { summary: Some(summary), ..row })
    }
}

/// One link, encrypted under the wallet's data key, and its hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkRow {
    pub hash: LinkHash,
    pub sealed: Ciphertext,
}

/// A record's version, hash and size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryRow {
    pub version: u64,
    /// The hash of the envelope as the device encrypted it.
    pub body_hash: BodyHash,
    /// The length of that envelope, in bytes.
    pub size: u32,
    /// The sequence number of the head that wrote it.
    pub seq: u64,
    /// The body's share of the digest, so that the body can be replaced or removed without reading it.
    pub body: PairHash,
}

/// The hash of a head.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadHashRow {
    pub hash: HeadHash,
    /// The hash of the commit that was pushed with it; `None` for a packed head, and for one that a healing commit
    /// named and that was never pushed here.
    pub content: Option<[u8; 32]>,
}

/// The tombstone of a removed record, with its number among the wallet's removals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TombstoneRow {
    pub number: u64,
}

/// A removal: the record, and the sequence number of the head that removed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovalRow {
    pub record: RecordId,
    pub seq: u64,
}

/// The minimum membership of a restored wallet: how far its links had grown when its former cluster was lost.
/// Members that they revoked are refused, and every push must include these links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MinMembershipRow {
    /// The members after the last of these links.
    pub membership: Membership,
    /// The links that the restored head does not cover, in order.
    pub links: Vec<LinkRow>,
    /// The wrapped data key that they are encrypted under.
    pub data_key: Ciphertext,
}

/// The erasure of a wallet, for its certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasureRow {
    /// The log that has its leaf.
    pub group: GroupId,
    /// The number of that leaf.
    pub leaf: u64,
    /// The text whose hash is the token of that leaf.
    pub opening: String,
    /// The last epoch that may have wrapped the wallet's data key.
    pub epoch: u32,
    /// Whether all records, links and activities are deleted.
    pub is_purged: bool,
}
