//! Verifies a pull before it is stored: it must be signed by members of this wallet, extend the state that this
//! device has seen, and be complete. The rules are in `types::follow`, which the server uses too.
//!
//! A record that passes these checks and does not open is the fault of a member. It becomes a [`Placeholder`], and
//! blocks no other record.

use std::collections::BTreeMap;

use crypto::MemberKeys;
use types::commit::RecordHeader;
use types::follow::{Pulled, PulledEntries, follow_head};
use types::ids::{HeadHash, RecordId, WalletId};
use types::{
    Entries, Entry, FollowRefused, Followed, Frontier, Membership, SignedHead, SignedLink, Stored,
    follow,
};

use crate::error::{Refusal, Result, Violation};
use crate::keyring::Keyring;
use crate::known::{Fresh, Known, removed_ids};
use crate::placeholder::{Placeholder, may_be_record};

/// Parsed data of one pull, not verified yet.
#[derive(Clone, Debug)]
pub struct Received {
    pub head: SignedHead,
    pub trail: Vec<SignedHead>,
    pub links: Vec<SignedLink>,
    /// Hashes of the heads after the caller's, ending with the current one. Read them with [`types::outline`].
    pub head_hashes: Vec<HeadHash>,
    pub removed: Vec<RecordId>,
    /// The complete list of records, sent if the caller's state was too old.
    pub entries: Option<Vec<Entry>>,
    pub envelopes: Vec<Vec<u8>>,
    pub leader: String,
}

impl Received {
    /// Begins a pull. If `is_full`, all entries follow.
    pub fn new(head: SignedHead, is_full: bool) -> Self {
        Self {
            head,
            trail: Vec::new(),
            links: Vec::new(),
            head_hashes: Vec::new(),
            removed: Vec::new(),
            entries: is_full.then(Vec::new),
            envelopes: Vec::new(),
            leader: String::new(),
        }
    }

    /// Whether the node has left out all records, as it may in a brief pull.
    pub fn lacks_records(&self) -> bool {
        self.entries.as_ref().is_some_and(Vec::is_empty)
            && self.head.head().root != Entries::EMPTY.root()
    }

    /// The hash that the pull gives for head `seq`. It is proven once the pull is verified.
    pub fn head_at(&self, seq: u64) -> Option<HeadHash> {
        let is_complete = self.head_hashes.last() == Some(&self.head.hash());
        types::outline::head_at(&self.head_hashes, self.head.head().seq, seq)
            .filter(|_| is_complete)
    }
}

/// A verified pull, ready to be stored.
pub struct Verified {
    pub known: Known,
    /// Links that are new to this device.
    pub links: Vec<SignedLink>,
    /// Hashes of heads that are new to this device, ending with the current one. Read them with [`types::outline`].
    pub head_hashes: Vec<HeadHash>,
    pub fresh: Vec<Fresh>,
    pub removed: Vec<RecordId>,
}

/// Record headers and envelopes of a pull.
type Bodies<'a> = BTreeMap<RecordId, (RecordHeader, &'a [u8])>;

/// Checks a pull of `wallet` against the local state and decrypts it as `member`. A revoker decrypts nothing.
pub fn verify(
    wallet: WalletId,
    held: Option<&Known>,
    held_links: &[SignedLink],
    member: &dyn MemberKeys,
    received: &Received,
) -> Result<Verified> {
    let (pulled, followed, bodies) = check(wallet, held, received)?;
    if followed.membership.active(&member.id()).is_none() {
        return Err(Refusal::NotActive(member.id()).into());
    }
    let fresh = match member.member().encryption_key() {
        Some(_) => open_bodies(member, held_links, &pulled, &followed, &bodies)?,
        None => Vec::new(),
    };
    let Pulled { head, between: mut head_hashes, links, .. } = pulled;
    if held.is_none_or(|held| held.head.hash() != head.hash()) {
        head_hashes.push(head.hash());
    }
    let Followed { membership, entries, history, .. } = followed;
    let removed = held.map(|held| removed_ids(&held.entries, &entries)).unwrap_or_default();
    let known = Known { head, frontier: history, membership, entries };
    Ok(Verified { known, links, head_hashes, fresh, removed })
}

/// Checks a pull of the whole `wallet` without decrypting it, so the caller need not be a member at its head.
pub fn authenticate(wallet: WalletId, received: &Received) -> Result<Known> {
    let (_, Followed { membership, entries, history, .. }, _) = check(wallet, None, received)?;
    Ok(Known { head: received.head, frontier: history, membership, entries })
}

/// A verified head with its members, without its records. It suffices to sign a change of the members.
#[derive(Clone)]
#[non_exhaustive]
pub struct Tip {
    pub head: SignedHead,
    /// Covers the head hashes from 1 to this head.
    pub frontier: Frontier,
    pub membership: Membership,
}

/// Checks the heads and links of a pull against the local state, and ignores its records.
pub fn verify_tip(
    wallet: WalletId,
    held: Option<&Known>,
    received: &Received,
) -> Result<Tip, Violation> {
    if received.head.head().wallet != wallet {
        return Err(FollowRefused::OtherWallet.into());
    }
    let pulled = pulled(received, &Bodies::new())?;
    let (membership, frontier) = follow_head(held.map(Known::stored).as_ref(), &pulled)?;
    check_signatures(held, &pulled, &membership)?;
    Ok(Tip { head: received.head, frontier, membership })
}

/// Checks the rules and signatures of a pull.
fn check<'a>(
    wallet: WalletId,
    held: Option<&Known>,
    received: &'a Received,
) -> Result<(Pulled, Followed, Bodies<'a>), Violation> {
    if received.head.head().wallet != wallet {
        return Err(FollowRefused::OtherWallet.into());
    }
    let mut bodies = Bodies::new();
    for envelope in &received.envelopes {
        let record = RecordHeader::parse(envelope)?;
        if bodies.insert(record.header.id, (record, envelope.as_slice())).is_some() {
            return Err(Violation::Malformed("a record is given twice"));
        }
    }
    let pulled = pulled(received, &bodies)?;
    let followed = follow(held.map(Known::stored).as_ref(), &pulled)
        .or_else(|refused| follow_reused_ids(held, &pulled).ok_or(refused))?;
    check_signatures(held, &pulled, &followed.membership)?;
    Ok((pulled, followed, bodies))
}

/// Follows a pull in which a device has deleted records, and created others with their ids. Nodes accept that once they
/// have forgotten the deletion. It takes two commits, and the signed root shows that it is not the work of the cluster.
fn follow_reused_ids(held: Option<&Known>, pulled: &Pulled) -> Option<Followed> {
    let held = held.filter(|_| !pulled.between.is_empty())?;
    let (PulledEntries::All(given) | PulledEntries::Changes { changed: given, .. }) =
        &pulled.entries;
    let mut deleted = Vec::new();
    for new in given.iter() {
        if held.entries.get(&new.id).is_some_and(|old| old != new && old.version >= new.version) {
            deleted.push(new.id);
        }
    }
    let entries = held.entries.with([], &deleted);
    follow(Some(&Stored { entries: &entries, ..held.stored() }), pulled).ok()
}

/// Converts the pull for the rules in `types`.
fn pulled(received: &Received, bodies: &Bodies<'_>) -> Result<Pulled, Violation> {
    let mut between = received.head_hashes.clone();
    // If the last hash is not that of the head, the rules reject the pull as a fork.
    between.pop_if(|last| *last == received.head.hash());
    let entries = match &received.entries {
        Some(entries) => PulledEntries::All(Entries::from_sorted(entries.clone())?),
        None => PulledEntries::Changes {
            changed: Entries::from_sorted(
                bodies.values().map(|(record, _)| record.entry()).collect(),
            )?,
            removed: received.removed.clone(),
        },
    };
    let (links, trail) = (received.links.clone(), received.trail.clone());
    Ok(Pulled { head: received.head, between, links, entries, trail })
}

/// Verifies all signatures of new links, the head and the trail. Each head is checked against the members at its
/// time.
fn check_signatures(
    held: Option<&Known>,
    pulled: &Pulled,
    after: &Membership,
) -> Result<(), Violation> {
    for link in &pulled.links {
        let n = link.link().n;
        crypto::verify_link(after, link).map_err(|why| Violation::LinkSignature { n, why })?;
    }
    check_head(after, &pulled.head)?;
    for head in &pulled.trail {
        // The server must not send a trail that starts before the local state.
        let then = membership_after(held, &pulled.links, head.head().links);
        check_head(&then.ok_or(FollowRefused::Links)?, head)?;
    }
    Ok(())
}

fn check_head(membership: &Membership, head: &SignedHead) -> Result<(), Violation> {
    crypto::verify_head(membership, head)
        .map_err(|why| Violation::HeadSignature { seq: head.head().seq, why })
}

/// Returns the membership after the first `count` links, or `None` if that is older than the local state.
fn membership_after(held: Option<&Known>, links: &[SignedLink], count: u32) -> Option<Membership> {
    let (mut membership, rest) = match held {
        Some(held) => (held.membership.clone(), links),
        None => {
            let (genesis, rest) = links.split_first()?;
            (Membership::genesis(genesis).ok()?, rest)
        }
    };
    for link in rest.iter().take_while(|link| link.link().n < count) {
        membership.admit(link).ok()?;
    }
    (membership.links() == count).then_some(membership)
}

/// Decrypts the record bodies that are new to this device, and fails if one is missing.
fn open_bodies(
    member: &dyn MemberKeys,
    held_links: &[SignedLink],
    pulled: &Pulled,
    followed: &Followed,
    bodies: &Bodies<'_>,
) -> Result<Vec<Fresh>> {
    let mut encrypted = Vec::new();
    for entry in followed.new_bodies() {
        let (record, envelope) = bodies.get(&entry.id).ok_or(Violation::Withheld(entry.id))?;
        followed.check_record(record).map_err(Violation::from)?;
        encrypted.push((*entry, record.header.generation, *envelope));
    }
    let Some(oldest) = encrypted.iter().map(|(_, generation, _)| *generation).min() else {
        return Ok(Vec::new());
    };
    let links = [held_links, pulled.links.as_slice()].concat();
    let keyring = Keyring::readable(member, followed.membership.wallet(), &links, oldest)?;
    // Among several commits, the last head does not show which one wrote a record.
    let writer = pulled.between.is_empty().then_some(pulled.head.head().signer);
    let open = |(entry, generation, envelope): (Entry, u32, &[u8])| {
        let key = keyring.get(generation);
        let data = key.and_then(|key| key.open_record(&entry.id, entry.version, envelope).ok());
        let data = data.filter(|data| may_be_record(data.expose())).unwrap_or_else(|| {
            let has_key = key.is_some();
            let signer = if has_key { writer } else { keyring.bad_grant(generation) };
            Placeholder { generation, has_key, signer, last_value: &[] }.encode()
        });
        Fresh { entry, data }
    };
    Ok(encrypted.into_iter().map(open).collect())
}
