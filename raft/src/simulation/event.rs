//! Events of a simulated run, which the invariants check.

use std::collections::BTreeSet;

use store::StateDigest;
use types::{GroupId, HeadHash, WalletId};

use crate::log::entry::encode_payload;
use crate::raft_types::{LeaderId, LogId, Payload, Vote};

/// An event on a node or a client.
pub(super) enum Event<'a> {
    /// A node's process ended, for any reason.
    Ended { node: u64 },
    /// A replica has stopped, because its group has moved to other nodes.
    Left { node: u64, group: GroupId },
    /// A node wrote an entry to its log.
    Wrote { node: u64, group: GroupId, id: LogId, content: u64 },
    /// A node truncated its log from this entry on.
    Truncated { node: u64, group: GroupId, first: u64 },
    /// A node purges its log up to this entry.
    Purged { node: u64, group: GroupId, upto: LogId },
    /// A node wrote its vote.
    Voted { node: u64, group: GroupId, vote: Vote },
    /// A node reported its state in a group.
    Reported { node: u64, group: GroupId, report: &'a Report },
    /// The leader that applied a push acknowledged it to a client.
    Acknowledged { group: GroupId, content: u64, push: &'a Push },
    /// The leader that applied a push told the client that it is refused.
    Refused { push: &'a Push },
    /// A client read a wallet.
    Read { wallet: WalletId, seen: Option<(u64, HeadHash)>, floor: u64 },
}

/// A node's state in one group, as the node reports it.
#[derive(Default)]
pub(super) struct Report {
    /// The leadership that the node holds.
    pub(super) leads: Option<LeaderId>,
    pub(super) committed: Option<LogId>,
    /// The last applied entry, and the digest of the state after it.
    pub(super) applied: Option<(LogId, StateDigest)>,
    /// The voter sets, and their position in the log.
    pub(super) voters: Voters,
    pub(super) voters_at: Option<LogId>,
}

/// A push as its client knows it.
pub(super) struct Push {
    pub(super) wallet: WalletId,
    pub(super) seq: u64,
    pub(super) head: HeadHash,
    pub(super) base: HeadHash,
    /// The highest head number that any client had seen before the first attempt of this push.
    pub(super) floor: u64,
    pub(super) is_retry: bool,
}

/// Voter sets. A quorum needs a majority of each.
pub(super) type Voters = Vec<BTreeSet<u64>>;

/// A hash of an entry's payload.
pub(super) fn content(payload: &Payload) -> u64 {
    let (kind, bytes) = encode_payload(payload);
    std::iter::once(&kind).chain(bytes.iter()).fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}
