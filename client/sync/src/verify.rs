//! Verifies a pull before it is stored: it must be signed by members of this wallet, extend the state that this
//! device has seen, be complete, and open with the wallet key. The rules are in `types::follow`, which the server
//! uses too.

use std::collections::BTreeMap;

use crypto::MemberKeys;
use types::commit::RecordHeader;
use types::follow::{Pulled, PulledEntries};
use types::ids::{HeadHash, RecordId, WalletId};
use types::{Entries, Entry, FollowRefused, Followed, Membership, SignedHead, SignedLink, follow};

use crate::error::{Refusal, Result, Violation};
use crate::keyring::Keyring;
use crate::known::{Fresh, Known};

/// Parsed data of one pull, not verified yet.
#[derive(Clone, Debug)]
pub struct Received {
    pub head: SignedHead,
    pub trail: Vec<SignedHead>,
    pub links: Vec<SignedLink>,
    /// Hashes of the heads after the caller's, ending with the current one.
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
}

/// A verified pull, ready to be stored.
pub struct Verified {
    pub known: Known,
    /// Links that are new to this device.
    pub links: Vec<SignedLink>,
    /// Hashes of heads that are new to this device, ending with the current one.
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
        Some(_) => open_bodies(member, held_links, &pulled.links, &followed, &bodies)?,
        None => Vec::new(),
    };
    let Pulled { head, between: mut head_hashes, links, .. } = pulled;
    if held.is_none_or(|held| held.head.hash() != head.hash()) {
        head_hashes.push(head.hash());
    }
    let Followed { membership, entries, history, .. } = followed;
    let before = held.into_iter().flat_map(|held| held.entries.iter());
    let removed = before.map(|entry| entry.id).filter(|id| entries.get(id).is_none());
    let removed = removed.collect();
    let known = Known { head, frontier: history, membership, entries };
    Ok(Verified { known, links, head_hashes, fresh, removed })
}

/// Checks a pull of the whole `wallet` without decrypting it, so the caller need not be a member at its head.
pub fn authenticate(wallet: WalletId, received: &Received) -> Result<Known> {
    let (_, Followed { membership, entries, history, .. }, _) = check(wallet, None, received)?;
    Ok(Known { head: received.head, frontier: history, membership, entries })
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
    let followed = follow(held.map(Known::stored).as_ref(), &pulled)?;
    check_signatures(held, &pulled, &followed.membership)?;
    Ok((pulled, followed, bodies))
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

/// Decrypts the record bodies that are new to this device, and fails if one is missing. Also decrypts new wallet keys
/// that no record uses yet, so that an invalid key is detected early.
fn open_bodies(
    member: &dyn MemberKeys,
    held_links: &[SignedLink],
    fresh_links: &[SignedLink],
    followed: &Followed,
    bodies: &Bodies<'_>,
) -> Result<Vec<Fresh>, Violation> {
    let mut encrypted = Vec::new();
    for entry in followed.new_bodies() {
        let (record, envelope) = bodies.get(&entry.id).ok_or(Violation::Withheld(entry.id))?;
        followed.check_record(record)?;
        encrypted.push((*entry, record.header.generation, *envelope));
    }
    if encrypted.is_empty() && fresh_links.is_empty() {
        return Ok(Vec::new());
    }
    // A device that loads the wallet for the first time verifies the complete key history.
    let oldest = match held_links {
        [] => Some(1),
        _ => encrypted.iter().map(|(_, generation, _)| *generation).min(),
    };
    let links = [held_links, fresh_links].concat();
    let wallet = followed.membership.wallet();
    let keyring = Keyring::open(member, wallet, &links, oldest.unwrap_or(u32::MAX))?;
    let open = |(entry, generation, envelope): (Entry, u32, &[u8])| {
        let key = keyring.get(generation).ok_or(Violation::Key { generation })?;
        let data = key.open_record(&entry.id, entry.version, envelope);
        Ok(Fresh { entry, data: data.map_err(|_| Violation::Body(entry.id))? })
    };
    encrypted.into_iter().map(open).collect()
}
