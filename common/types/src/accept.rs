//! Server-side validation of a commit against the stored state of the wallet.
//!
//! [`accept`] reads nothing but its arguments, so a client can predict the server's answer. An accepted
//! commit continues the chain of heads, the chain of links and every record's versions without a gap. Its
//! records are encrypted under the current generation of the wallet key; a healing commit may use older ones.
//!
//! `crypto` checks the signatures, with the keys in [`Accepted::membership`]. Heads are drawn in
//! docs/internals/formats.md, Head.

use thiserror::Error;

use crate::commit::{CheckedCommit, Commit, CommitError, RecordHeader};
use crate::head::Head;
use crate::ids::{HeadHash, RecordId};
use crate::link::LinkPayload;
use crate::member::Right;
use crate::membership::{LinkRefused, Membership};
use crate::rejection::Rejection;
use crate::root::Entries;
use crate::tree::Frontier;

/// Stored state of a wallet.
#[derive(Clone, Copy, Debug)]
pub struct Stored<'a> {
    /// The current head.
    pub head: &'a Head,
    /// Its hash.
    pub head_hash: HeadHash,
    /// Merkle tree over the hashes of heads 1 to `head.seq`.
    pub history: &'a Frontier,
    /// Membership after the links of the current head.
    pub membership: &'a Membership,
    /// Entries of all records.
    pub entries: &'a Entries,
}

/// State of a wallet after an accepted commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accepted {
    /// Membership after the commit's links.
    pub membership: Membership,
    /// Entries of all records.
    pub entries: Entries,
    /// Merkle tree over all head hashes, the new one included.
    pub history: Frontier,
    /// Headers of the commit's records, in the commit's order.
    pub records: Vec<RecordHeader>,
    /// Ids of the records that the commit creates. Record ids are never reused: a caller that remembers
    /// removed records must check that none of them is listed here.
    pub created: Vec<RecordId>,
}

/// The rule that a refused commit breaks.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum CommitRefused {
    #[error("the commit is malformed")]
    Shape(#[from] CommitError),
    /// The commit is well-formed, but the stored state does not allow it.
    #[error(transparent)]
    State(#[from] Rejection),
    #[error("the head names another wallet than its links or the stored head")]
    OtherWallet,
    #[error("the head's sequence number must be {expected}")]
    Sequence { expected: u64 },
    #[error("the head's history is not the tree over the heads before it")]
    History,
    #[error("link {n} is refused")]
    Link {
        /// Number expected at the link's position.
        n: u32,
        #[source]
        why: LinkRefused,
    },
    #[error("the head's number of links and last link are not those of the chain")]
    Links,
    #[error("the first commit holds the genesis and the first rotation")]
    NoWalletKey,
    #[error("the suite is below the lowest that this wallet still admits")]
    SuiteTooLow,
    #[error("record {id} is encrypted for another wallet")]
    RecordWallet { id: RecordId },
    /// `stored` is 0 if the record does not exist.
    #[error("record {id} has not the version that follows the stored one, which is {stored}")]
    RecordVersion { id: RecordId, stored: u64 },
    #[error(
        "record {id} is not encrypted under generation {due} of the wallet key; encrypt it again"
    )]
    RecordGeneration { id: RecordId, due: u32 },
    #[error("record {id} is removed but not stored")]
    RemovedAbsent { id: RecordId },
    #[error("the head's root is not that of the stored records with the commit's changes")]
    Root,
    /// The root changes although the signer or a link forbids it, or the previous root is unknown.
    #[error(
        "only a device changes records, and an erasure changes none: sign on top of the stored head, as it is"
    )]
    RootNotLeft,
}

impl CommitRefused {
    /// Whether a newer version of Holdfast could read the commit.
    pub const fn is_update(&self) -> bool {
        matches!(self, Self::Shape(error) if error.is_update())
    }
}

/// Checks whether `commit` may follow `stored` and returns the new state. Signatures are not checked.
///
/// `stored` is `None` for an unknown wallet. The commit must then create the wallet, or heal it from nothing.
///
/// # Errors
/// The first rule that the commit breaks.
pub fn accept(stored: Option<&Stored<'_>>, commit: &Commit) -> Result<Accepted, CommitRefused> {
    let records = commit.check_shape()?;
    let history = check_position(stored, commit)?;
    let membership = Membership::after(stored.map(|stored| stored.membership), &commit.links)
        .map_err(|(n, why)| CommitRefused::Link { n, why })?;
    check_content(stored, commit, records, history, membership, false)
}

/// As [`accept`], for a commit whose shape and links are checked: `membership` is that after its links.
///
/// # Errors
/// The first remaining rule that the commit breaks.
pub fn accept_checked(
    stored: Option<&Stored<'_>>,
    commit: &CheckedCommit,
    membership: Membership,
) -> Result<Accepted, CommitRefused> {
    let history = check_position(stored, commit)?;
    check_content(stored, commit, commit.records().to_vec(), history, membership, false)
}

/// As [`accept_checked`], for the first head of a wallet of which a restore has brought only the links. Any member may
/// sign that head if it has no records.
///
/// # Errors
/// The first remaining rule that the commit breaks.
pub fn accept_restored(
    commit: &CheckedCommit,
    membership: Membership,
) -> Result<Accepted, CommitRefused> {
    let history = check_position(None, commit)?;
    check_content(None, commit, commit.records().to_vec(), history, membership, true)
}

/// Checks that the head follows the stored head and those between. Returns the tree over all previous heads.
fn check_position(stored: Option<&Stored<'_>>, commit: &Commit) -> Result<Frontier, CommitRefused> {
    let head = commit.head.head();
    match stored {
        Some(stored) if stored.membership.erased() => return Err(Rejection::Erased.into()),
        Some(stored) if head.wallet != stored.membership.wallet() => {
            return Err(CommitRefused::OtherWallet);
        }
        Some(_) if head.seq == 1 => return Err(Rejection::Exists.into()),
        None if head.seq > 1 && !commit.is_healing() => return Err(Rejection::NotFound.into()),
        _ => {}
    }
    let (seq, hash) =
        stored.map_or((0, HeadHash::ZERO), |stored| (stored.head.seq, stored.head_hash));
    let continues = *commit.between.last().unwrap_or(&hash) == head.prev;
    let expected = seq.checked_add(1 + commit.between.len() as u64);
    let mut history = stored.map_or(Frontier::EMPTY, |stored| stored.history.clone());
    history.append_heads(&commit.between);
    let problem = if continues && expected != Some(head.seq) {
        CommitRefused::Sequence { expected: expected.unwrap_or(u64::MAX) }
    } else if !continues || history.root() != head.history {
        CommitRefused::History
    } else {
        return Ok(history);
    };
    match stored {
        // A healing commit does not name the stored head. Any mismatch means that it was made for another
        // one.
        Some(_) if commit.is_healing() || !continues => {
            let (named, found, found_seq) = (head.prev, hash, seq);
            Err(Rejection::Conflict { named, found, found_seq }.into())
        }
        _ => Err(problem),
    }
}

/// Checks the head and the records against the membership after the commit.
fn check_content(
    stored: Option<&Stored<'_>>,
    commit: &Commit,
    records: Vec<RecordHeader>,
    mut history: Frontier,
    membership: Membership,
    is_restored: bool,
) -> Result<Accepted, CommitRefused> {
    check_head(stored, commit, &membership, is_restored)?;
    let nothing = Entries::EMPTY;
    let before = stored.map_or(&nothing, |stored| stored.entries);
    let oldest = match stored {
        Some(stored) if commit.is_healing() => stored.membership.generation(),
        None if commit.is_healing() => 0,
        _ => membership.generation(),
    };
    for record in &records {
        check_record(record, &membership, before.version(&record.header.id), oldest, commit)?;
    }
    if let Some(id) = commit.removed.iter().find(|id| before.get(id).is_none()) {
        return Err(CommitRefused::RemovedAbsent { id: *id });
    }
    if membership.rotation_due() && !(records.is_empty() && commit.removed.is_empty()) {
        return Err(Rejection::RotationDue.into());
    }
    let entries = before.with(records.iter().map(RecordHeader::entry), &commit.removed);
    if entries.root() != commit.head.head().root {
        return Err(CommitRefused::Root);
    }
    history.append_heads([&commit.head.hash()]);
    let ids = records.iter().map(|record| record.header.id);
    let created = ids.filter(|id| before.get(id).is_none()).collect();
    Ok(Accepted { membership, entries, history, records, created })
}

fn check_head(
    stored: Option<&Stored<'_>>,
    commit: &Commit,
    membership: &Membership,
    is_restored: bool,
) -> Result<(), CommitRefused> {
    let head = commit.head.head();
    if head.wallet != membership.wallet() {
        return Err(CommitRefused::OtherWallet);
    }
    if head.links != membership.links() || head.link != membership.last_link() {
        return Err(CommitRefused::Links);
    }
    if membership.generation() == 0 {
        return Err(CommitRefused::NoWalletKey);
    }
    if head.suite < membership.min_suite() {
        return Err(CommitRefused::SuiteTooLow);
    }
    if !membership.allows(&head.signer, Right::SignHead) {
        return Err(Rejection::MemberInactive.into());
    }
    let erases = commit.links.iter().any(|link| link.link().payload == LinkPayload::Erase);
    // Such a head must keep the root of the previous head, so the previous head must be known.
    let leaves_root = !membership.allows(&head.signer, Right::ChangeRecords) || erases;
    let before =
        stored.map(|stored| stored.head.root).or(is_restored.then(|| Entries::EMPTY.root()));
    if leaves_root && (commit.is_healing() || before != Some(head.root)) {
        return Err(CommitRefused::RootNotLeft);
    }
    Ok(())
}

/// Limit for the versions of a record that a healing commit may skip. Devices never write this many, and a
/// larger jump could leave no versions for later changes.
const VERSIONS_HEALED_MAX: u64 = 1 << 32;

/// Checks a record whose stored version is `stored`. `oldest` is the oldest allowed generation.
fn check_record(
    record: &RecordHeader,
    membership: &Membership,
    stored: u64,
    oldest: u32,
    commit: &Commit,
) -> Result<(), CommitRefused> {
    let header = &record.header;
    let (id, due) = (header.id, membership.generation());
    let skipped = header.version.checked_sub(stored).and_then(|more| more.checked_sub(1));
    let most = if commit.is_healing() { VERSIONS_HEALED_MAX - 1 } else { 0 };
    if header.wallet != membership.wallet() {
        Err(CommitRefused::RecordWallet { id })
    } else if header.suite < membership.min_suite() {
        Err(CommitRefused::SuiteTooLow)
    } else if skipped.is_none_or(|skipped| skipped > most) {
        Err(CommitRefused::RecordVersion { id, stored })
    } else if !(oldest..=due).contains(&header.generation) {
        Err(CommitRefused::RecordGeneration { id, due })
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
