//! Client-side validation of a pull against the state that the client holds.
//!
//! The new head must descend from the held one. Links and members are authorised by the same code as on the
//! server. No record may return to an older version, change without a new version, or change under a signer
//! that may not change records. Each refusal names the attack.
//!
//! `crypto` opens the encrypted data and checks the signatures of links, head and trail, with the keys in
//! [`Followed::membership`]. Heads are drawn in docs/internals/formats.md, Head.

use thiserror::Error;

use crate::accept::Stored;
use crate::commit::RecordHeader;
use crate::head::{Head, SignedHead};
use crate::ids::{HeadHash, LinkHash, RecordId};
use crate::layout::FormatError;
use crate::link::{LinkPayload, SignedLink};
use crate::member::Right;
use crate::membership::{LinkRefused, Membership};
use crate::outline;
use crate::root::{Entries, Entry};
use crate::tree::Frontier;

/// A server's reply to a pull.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pulled {
    /// Current head.
    pub head: SignedHead,
    /// Hashes of the heads between the held head and the current one, oldest first. They may begin with an
    /// [`outline`].
    pub between: Vec<HeadHash>,
    /// Links after the held ones.
    pub links: Vec<SignedLink>,
    /// Record entries.
    pub entries: PulledEntries,
    /// Only if no device signed the current head: the heads before it, newest first, back to one that a
    /// device signed or to the held head.
    pub trail: Vec<SignedHead>,
}

/// Record entries in a pull.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PulledEntries {
    /// Changes since the cursor. They may repeat held entries and name removed ids that the client never had.
    Changes {
        /// New and changed entries.
        changed: Entries,
        /// Removed records.
        removed: Vec<RecordId>,
    },
    /// All entries, because the cursor was too old.
    All(Entries),
}

/// State that the client holds after a pull.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Followed {
    /// The membership.
    pub membership: Membership,
    /// Entries of all records.
    pub entries: Entries,
    /// Merkle tree over all head hashes, the current one included.
    pub history: Frontier,
    /// Whether the current head directly follows the held one. Then every changed record is encrypted under the
    /// current generation.
    adjacent: bool,
    /// Entries held before the pull, to find the new bodies.
    before: Entries,
}

/// Reason for refusing a pull. Each names an attack by the server, or by a third party through it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum FollowRefused {
    #[error("rollback: the server shows head {found}, this device has seen head {held}")]
    Rollback { found: u64, held: u64 },
    #[error("fork: the head does not descend from the one this device has seen")]
    Fork,
    #[error("swapped wallet: the head belongs to another wallet")]
    OtherWallet,
    #[error("forged membership: link {n} is refused")]
    Link {
        /// Number expected at the link's position.
        n: u32,
        #[source]
        why: LinkRefused,
    },
    #[error("forged membership: the head's links are not those of the chain")]
    Links,
    #[error("forged membership: the wallet has no key yet")]
    NoWalletKey,
    #[error("forged head: head {seq} is signed by a member that was not active, or by a reader")]
    SignerInactive { seq: u64 },
    #[error("downgrade: the suite is below the lowest that this wallet still admits")]
    SuiteTooLow,
    #[error("forged change: records change in a head that must leave them")]
    RootNotLeft,
    #[error("incomplete pull: the heads before one not signed by a device are missing")]
    TrailMissing,
    #[error(
        "forged change: records change although a member was revoked and the wallet key not rotated"
    )]
    RotationDue,
    #[error("record rollback: record {id} is older than this device has seen")]
    RecordRollback { id: RecordId },
    #[error("swapped record: record {id} changed without a new version")]
    RecordSwapped { id: RecordId },
    /// Between two adjacent heads a record has consecutive versions.
    #[error("forged record: record {id} skips versions")]
    RecordVersion { id: RecordId },
    #[error("altered entries: they do not make the head's root")]
    Root,
    #[error("altered body of record {id}")]
    BodyFormat {
        id: RecordId,
        #[source]
        error: FormatError,
    },
    #[error("swapped body: the body of record {id} is not the one that its entry names")]
    Body { id: RecordId },
    #[error(
        "stale key: record {id} is encrypted under another generation of the wallet key than is due"
    )]
    BodyGeneration { id: RecordId },
}

/// Checks whether `pulled` may follow `held` and returns the new state. Signatures are not checked.
///
/// # Errors
/// The first rule that the pull breaks.
pub fn follow(held: Option<&Stored<'_>>, pulled: &Pulled) -> Result<Followed, FollowRefused> {
    let (membership, history) = follow_head(held, pulled)?;
    let is_held = held.is_some_and(|held| held.head_hash == pulled.head.hash());
    let adjacent = !is_held && pulled.between.is_empty();
    let before = held.map_or(Entries::EMPTY, |held| held.entries.clone());
    let entries = check_entries(&before, pulled, adjacent)?;
    Ok(Followed { membership, entries, history, adjacent, before })
}

/// As [`follow`], but ignores the entries. Returns the membership, and the tree over all head hashes.
///
/// # Errors
/// The first rule for heads and links that the pull breaks.
pub fn follow_head(
    held: Option<&Stored<'_>>,
    pulled: &Pulled,
) -> Result<(Membership, Frontier), FollowRefused> {
    let mut history = check_position(held, pulled)?;
    let membership = Membership::after(held.map(|held| held.membership), &pulled.links)
        .map_err(|(n, why)| FollowRefused::Link { n, why })?;
    check_head(pulled, &membership)?;
    if held.is_none_or(|held| held.head_hash != pulled.head.hash()) {
        if pulled.between.is_empty() {
            check_step(held, pulled, &membership)?;
        }
        check_trail(held, pulled, &membership)?;
        history.append_heads([&pulled.head.hash()]);
    }
    Ok((membership, history))
}

/// Checks that the head descends from the held one. Returns the tree over all previous heads, or the held
/// tree if the head is the held one.
fn check_position(held: Option<&Stored<'_>>, pulled: &Pulled) -> Result<Frontier, FollowRefused> {
    let head = pulled.head.head();
    let (seq, hash) = held.map_or((0, HeadHash::ZERO), |held| (held.head.seq, held.head_hash));
    if held.is_some_and(|held| held.head.wallet != head.wallet) {
        return Err(FollowRefused::OtherWallet);
    }
    let mut history = held.map_or(Frontier::EMPTY, |held| held.history.clone());
    if pulled.head.hash() == hash {
        return if pulled.between.is_empty() { Ok(history) } else { Err(FollowRefused::Fork) };
    }
    if head.seq < seq {
        return Err(FollowRefused::Rollback { found: head.seq, held: seq });
    }
    let before = pulled.between.last().unwrap_or(&hash);
    outline::append(&mut history, &pulled.between, &pulled.head).ok_or(FollowRefused::Fork)?;
    let expected = history.size().checked_add(1);
    if expected != Some(head.seq) || *before != head.prev || history.root() != head.history {
        return Err(FollowRefused::Fork);
    }
    Ok(history)
}

fn check_head(pulled: &Pulled, membership: &Membership) -> Result<(), FollowRefused> {
    let head = pulled.head.head();
    if head.wallet != membership.wallet() {
        Err(FollowRefused::OtherWallet)
    } else if head.links != membership.links() || head.link != membership.last_link() {
        Err(FollowRefused::Links)
    } else if membership.generation() == 0 {
        Err(FollowRefused::NoWalletKey)
    } else if head.suite < membership.min_suite() {
        Err(FollowRefused::SuiteTooLow)
    } else if !membership.allows(&head.signer, Right::SignHead) {
        Err(FollowRefused::SignerInactive { seq: head.seq })
    } else {
        Ok(())
    }
}

fn check_entries(
    before: &Entries,
    pulled: &Pulled,
    adjacent: bool,
) -> Result<Entries, FollowRefused> {
    let given = match &pulled.entries {
        PulledEntries::Changes { changed, .. } => changed,
        PulledEntries::All(entries) => entries,
    };
    for Entry { id, version, body_hash } in given.iter() {
        let held = before.get(id);
        let held_version = before.version(id);
        if *version < held_version {
            return Err(FollowRefused::RecordRollback { id: *id });
        }
        if *version == held_version && held.is_none_or(|held| held.body_hash != *body_hash) {
            return Err(FollowRefused::RecordSwapped { id: *id });
        }
        if adjacent && *version > held_version.saturating_add(1) {
            return Err(FollowRefused::RecordVersion { id: *id });
        }
    }
    let entries = match &pulled.entries {
        PulledEntries::Changes { changed, removed } => {
            before.with(changed.iter().copied(), removed)
        }
        PulledEntries::All(entries) => entries.clone(),
    };
    if entries.root() == pulled.head.head().root { Ok(entries) } else { Err(FollowRefused::Root) }
}

/// Checks the rules for a single step from the held head, or from an empty wallet.
fn check_step(
    held: Option<&Stored<'_>>,
    pulled: &Pulled,
    membership: &Membership,
) -> Result<(), FollowRefused> {
    let root = pulled.head.head().root;
    let before = held.map_or_else(|| Entries::EMPTY.root(), |held| held.head.root);
    if root == before {
        return Ok(());
    }
    if membership.rotation_due() {
        return Err(FollowRefused::RotationDue);
    }
    let erases = pulled.links.iter().any(|link| link.link().payload == LinkPayload::Erase);
    if erases { Err(FollowRefused::RootNotLeft) } else { Ok(()) }
}

/// Checks that each head not signed by a device keeps the root of the previous head, back to a head that a
/// device signed or that the client holds, or to the empty wallet.
fn check_trail(
    held: Option<&Stored<'_>>,
    pulled: &Pulled,
    membership: &Membership,
) -> Result<(), FollowRefused> {
    let mut head = pulled.head.head();
    let mut trail = pulled.trail.iter();
    while !signed_by_device(head, membership)? {
        if let Some(held) = held.filter(|held| held.head_hash == head.prev) {
            let is_left = held.head.root == head.root;
            return if is_left { Ok(()) } else { Err(FollowRefused::RootNotLeft) };
        }
        if head.seq == 1 {
            let is_empty = head.root == Entries::EMPTY.root();
            return if is_empty { Ok(()) } else { Err(FollowRefused::RootNotLeft) };
        }
        let before = trail.next().filter(|before| before.hash() == head.prev);
        let before = before.ok_or(FollowRefused::TrailMissing)?.head();
        let on_chain = link_hash(held, pulled, before.links) == Some(before.link);
        if before.wallet != head.wallet || !on_chain {
            return Err(FollowRefused::Links);
        }
        if before.root != head.root {
            return Err(FollowRefused::RootNotLeft);
        }
        head = before;
    }
    Ok(())
}

fn signed_by_device(head: &Head, membership: &Membership) -> Result<bool, FollowRefused> {
    let signer = membership
        .member(&head.signer)
        .filter(|signer| signer.is_active_after(head.links) && signer.member.may(Right::SignHead));
    let signer = signer.ok_or(FollowRefused::SignerInactive { seq: head.seq })?;
    Ok(signer.member.may(Right::ChangeRecords))
}

/// Hash of the last of the first `links` links, if the pull contains it or if it is the last held link.
fn link_hash(held: Option<&Stored<'_>>, pulled: &Pulled, links: u32) -> Option<LinkHash> {
    let (count, last) = held.map_or((0, None), |held| (held.head.links, Some(held.head.link)));
    match links.checked_sub(count)? {
        0 => last,
        more => pulled.links.get(usize::try_from(more).ok()?.checked_sub(1)?).map(SignedLink::hash),
    }
}

impl Followed {
    /// Entries of the records whose bodies the client does not have yet.
    pub fn new_bodies(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| self.before.get(&entry.id) != Some(*entry))
    }

    /// Checks that a record's body matches its entry and is encrypted under an allowed generation.
    ///
    /// # Errors
    /// If the envelope is malformed, does not match the entry, or uses a generation that is not allowed.
    pub fn check_body(
        &self,
        id: &RecordId,
        envelope: &[u8],
    ) -> Result<RecordHeader, FollowRefused> {
        let id = *id;
        let record = RecordHeader::parse(envelope)
            .map_err(|error| FollowRefused::BodyFormat { id, error })?;
        if record.header.id != id {
            return Err(FollowRefused::Body { id });
        }
        self.check_record(&record)?;
        Ok(record)
    }

    /// As [`Self::check_body`], for a body that was parsed before.
    ///
    /// # Errors
    /// If the record does not match its entry, or uses a generation that is not allowed.
    pub fn check_record(&self, record: &RecordHeader) -> Result<(), FollowRefused> {
        let id = record.header.id;
        let entry = self.entries.get(&id);
        if entry != Some(&record.entry()) || record.header.wallet != self.membership.wallet() {
            return Err(FollowRefused::Body { id });
        }
        let generation = self.membership.generation();
        let changed = self.before.get(&id) != entry;
        let oldest = if self.adjacent && changed { generation } else { 1 };
        if (oldest..=generation).contains(&record.header.generation) {
            Ok(())
        } else {
            Err(FollowRefused::BodyGeneration { id })
        }
    }
}

#[cfg(test)]
mod tests;
