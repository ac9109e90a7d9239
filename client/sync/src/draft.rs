//! Builds commits of this device: membership links, encrypted records, and the signed head.

use std::collections::BTreeMap;

use bytes::Bytes;
use crypto::{CryptoError, MemberKeys, WalletKey, sign_head, sign_link};
use types::commit::RecordHeader;
use types::ids::{HeadHash, LinkHash, MemberId, RecordId, WalletId};
use types::{
    Add, Commit, Entries, Entry, Envelope, EnvelopeHeader, FollowRefused, Frontier, Genesis, Head,
    Link, LinkPayload, Member, Membership, Revoke, Secret, SignedLink, Suite, limits,
    padding::padded_size,
};

use crate::error::{Refusal, Result, Violation};
use crate::known::{Fresh, Known};
use crate::random::rng;
use crate::verify::Tip;

/// Bytes of records in a commit, unless it has only one. With its links, it fits the 4 MiB of format level 1.
const RECORDS_ROOM: usize = 3840 << 10;

/// Bytes of records with which a series of commits begins. A broken link loses no more than that.
pub const COMMIT_BYTES: usize = 264 << 10;

/// A commit of this size is simply sent again.
pub const SMALL_BYTES: usize = 40 << 10;

/// The membership chain with new links at its end.
pub struct Chain {
    pub membership: Membership,
    fresh: Vec<SignedLink>,
}

impl Chain {
    /// Continues the known chain.
    pub fn of(known: &Known) -> Self {
        Self { membership: known.membership.clone(), fresh: Vec::new() }
    }

    /// Continues the chain of a head whose records are unknown.
    pub fn of_tip(tip: &Tip) -> Self {
        Self { membership: tip.membership.clone(), fresh: Vec::new() }
    }

    /// Whether no link was appended.
    pub fn is_unchanged(&self) -> bool {
        self.fresh.is_empty()
    }

    /// Continues the known chain, or begins one, with links that others have signed. Verifies them.
    pub fn with_links(known: Option<&Known>, links: Vec<SignedLink>) -> Result<Self, Violation> {
        Self::verified(known.map(|known| &known.membership), links)
    }

    pub(crate) fn verified(
        before: Option<&Membership>,
        links: Vec<SignedLink>,
    ) -> Result<Self, Violation> {
        let membership =
            Membership::after(before, &links).map_err(|(n, why)| FollowRefused::Link { n, why })?;
        for link in &links {
            let n = link.link().n;
            crypto::verify_link(&membership, link)
                .map_err(|why| Violation::LinkSignature { n, why })?;
        }
        Ok(Self { membership, fresh: links })
    }

    /// Starts a chain. Every member in the genesis signs it.
    pub fn begin(signers: &[&dyn MemberKeys], genesis: Genesis) -> Result<Self> {
        let link = Link {
            suite: Suite::P256,
            wallet: WalletId::ZERO,
            n: 0,
            prev: LinkHash::ZERO,
            signer: signers[0].id(),
            payload: LinkPayload::Genesis(genesis),
        };
        Self::after(sign_link(&mut rng(), signers, &link)?)
    }

    /// Starts a chain from a signed genesis.
    pub fn after(genesis: SignedLink) -> Result<Self> {
        let membership = Membership::genesis(&genesis).map_err(Refusal::Link)?;
        Ok(Self { membership, fresh: vec![genesis] })
    }

    /// Adds a member, and encrypts the wallet key for it unless it is a revoker.
    pub fn add(
        &mut self,
        signers: &[&dyn MemberKeys],
        member: &Member,
        key: &WalletKey,
    ) -> Result<()> {
        self.append(signers, addition(member, key)?)
    }

    pub fn revoke(&mut self, signer: &dyn MemberKeys, member: MemberId) -> Result<()> {
        self.append(&[signer], LinkPayload::Revoke(Revoke { member, reason: 0 }))
    }

    /// Ends the wallet. Only a recovery code may sign this.
    pub fn erase(&mut self, signer: &dyn MemberKeys) -> Result<()> {
        self.append(&[signer], LinkPayload::Erase)
    }

    /// Appends a new generation of the wallet key, encrypted for the current members. `before` is `None` for the
    /// first key, and if the signer cannot open the current one.
    pub fn rotate(
        &mut self,
        signer: &dyn MemberKeys,
        before: Option<&WalletKey>,
    ) -> Result<WalletKey> {
        let (wallet, generation) = (self.membership.wallet(), self.membership.generation());
        let is_lost = before.is_none() && generation > 0;
        let stand_in = is_lost.then(|| WalletKey::stand_in(&mut rng(), wallet, generation));
        let before = before.or(stand_in.as_ref());
        let key = match before {
            Some(before) => before.successor(&mut rng()),
            None => WalletKey::generate(&mut rng(), wallet),
        };
        let members = self.membership.grantees().map(|state| &state.member);
        let rotate = key.rotate(&mut rng(), before, members)?;
        self.append(&[signer], LinkPayload::Rotate(rotate))?;
        Ok(key)
    }

    /// Appends a link with `signers[0]` as its author. All `signers` sign it.
    fn append(&mut self, signers: &[&dyn MemberKeys], payload: LinkPayload) -> Result<()> {
        self.push(sign_link(&mut rng(), signers, &self.next_link(signers[0].id(), payload))?)
    }

    /// The next link, unsigned.
    pub fn next_link(&self, signer: MemberId, payload: LinkPayload) -> Link {
        let members = &self.membership;
        Link {
            suite: members.min_suite(),
            wallet: members.wallet(),
            n: members.links(),
            prev: members.last_link(),
            signer,
            payload,
        }
    }

    /// Appends a signed link.
    pub fn push(&mut self, link: SignedLink) -> Result<()> {
        self.membership.admit(&link).map_err(Refusal::Link)?;
        self.fresh.push(link);
        Ok(())
    }
}

/// The payload that adds a member, with the wallet key encrypted for it.
pub fn addition(member: &Member, key: &WalletKey) -> Result<LinkPayload> {
    let grant = member.encryption_key().map(|_| key.grant_to(&mut rng(), member)).transpose()?;
    Ok(LinkPayload::Add(Add { member: *member, generation: key.generation(), seal: grant }))
}

/// Encrypted record changes of a commit.
#[derive(Default)]
pub struct RecordChanges {
    /// Plaintext and envelope of each written record.
    written: Vec<(Fresh, Bytes)>,
    removed: Vec<RecordId>,
    bytes: usize,
}

/// The envelopes of the last large draft, by their headers.
#[derive(Default)]
pub struct Envelopes(BTreeMap<Bytes, (Fresh, Bytes)>);

impl RecordChanges {
    /// Takes over the `earlier` envelopes of unchanged records, and replaces `earlier`. A node that has refused them for
    /// a conflict still has their bytes.
    pub fn reuse(&mut self, earlier: &mut Envelopes) {
        if self.bytes <= SMALL_BYTES {
            return;
        }
        let mut last = std::mem::take(&mut earlier.0);
        for (fresh, envelope) in &mut self.written {
            if let Some((before, same)) = last.remove(&envelope[..EnvelopeHeader::LEN])
                && before.data.expose() == fresh.data.expose()
            {
                (fresh.entry, *envelope) = (before.entry, same);
            }
            let copy =
                Fresh { entry: fresh.entry, data: Secret::new(fresh.data.expose().to_vec()) };
            earlier.0.insert(envelope.slice(..EnvelopeHeader::LEN), (copy, envelope.clone()));
        }
    }

    /// Whether one push has room for another change with so many bytes.
    pub fn has_room(&self, bytes: usize) -> bool {
        self.fits(bytes, RECORDS_ROOM)
    }

    /// Like [`RecordChanges::has_room`], for a commit of at most `room` bytes.
    pub fn fits(&self, bytes: usize, room: usize) -> bool {
        let size = Envelope::OVERHEAD + padded_size(bytes).unwrap_or(bytes);
        self.count() == 0
            || (self.count() < limits::PUSH_RECORDS_MAX
                && self.bytes + size <= room.min(RECORDS_ROOM))
    }

    /// Encrypts the next version of a record. Without data, removes it.
    pub fn add(
        &mut self,
        id: &RecordId,
        data: Option<Secret>,
        known: Option<&Known>,
        key: &WalletKey,
    ) -> Result<()> {
        let Some(data) = data else {
            self.removed.push(*id);
            return Ok(());
        };
        // The maximum version has no successor, so the cluster refuses this push.
        let version = known.map_or(0, |known| known.entries.version(id)).saturating_add(1);
        let envelope = key.encrypt_record(&mut rng(), id, version, data.expose())?;
        let entry = RecordHeader::parse(&envelope).map_err(CryptoError::from)?.entry();
        self.bytes += envelope.len();
        self.written.push((Fresh { entry, data }, envelope.into()));
        Ok(())
    }

    /// The entries that the written records will have.
    pub(crate) fn entries(&self) -> impl Iterator<Item = Entry> {
        self.written.iter().map(|(fresh, _)| fresh.entry)
    }

    /// The entry that a written record will have.
    pub(crate) fn entry(&self, id: &RecordId) -> Option<Entry> {
        self.written.iter().map(|(fresh, _)| fresh.entry).rfind(|entry| entry.id == *id)
    }

    /// Number of records that are written or removed.
    pub fn count(&self) -> usize {
        self.written.len() + self.removed.len()
    }
}

/// A commit, and the local state after the cluster accepts it.
pub struct Draft {
    pub commit: Commit,
    pub after: Known,
    /// Plaintext of the commit's envelopes.
    pub fresh: Vec<Fresh>,
}

/// Builds and signs a commit that follows `known`, which is `None` for the first commit.
pub fn commit(
    known: Option<&Known>,
    chain: Chain,
    changes: RecordChanges,
    signer: &dyn MemberKeys,
    time_s: u64,
) -> Result<Draft> {
    let RecordChanges { mut written, mut removed, .. } = changes;
    written.sort_unstable_by_key(|(fresh, _)| fresh.entry.id);
    removed.sort_unstable();
    let (fresh, envelopes): (Vec<Fresh>, _) = written.into_iter().unzip();
    let changed = fresh.iter().map(|fresh| fresh.entry);
    let entries = known.map_or(&Entries::EMPTY, |known| &known.entries).with(changed, &removed);
    let mut frontier = known.map_or(Frontier::EMPTY, |known| known.frontier.clone());
    let head = Head {
        suite: chain.membership.min_suite(),
        wallet: chain.membership.wallet(),
        seq: known.map_or(0, |known| known.head.head().seq) + 1,
        prev: known.map_or(HeadHash::ZERO, |known| known.head.hash()),
        history: frontier.root(),
        root: entries.root(),
        links: chain.membership.links(),
        link: chain.membership.last_link(),
        signer: signer.id(),
        time_s,
    };
    let head = sign_head(&mut rng(), signer, &head)?;
    frontier.append_heads([&head.hash()]);
    Ok(Draft {
        commit: Commit { head, between: Vec::new(), links: chain.fresh, envelopes, removed },
        after: Known { head, frontier, membership: chain.membership, entries },
        fresh,
    })
}

/// Builds and signs a commit that follows `tip`, and keeps its records.
pub fn commit_links(
    tip: &Tip,
    chain: Chain,
    signer: &dyn MemberKeys,
    time_s: u64,
) -> Result<Commit> {
    let before = tip.head.head();
    let head = Head {
        suite: chain.membership.min_suite(),
        seq: before.seq + 1,
        prev: tip.head.hash(),
        history: tip.frontier.root(),
        links: chain.membership.links(),
        link: chain.membership.last_link(),
        signer: signer.id(),
        time_s,
        ..*before
    };
    let head = sign_head(&mut rng(), signer, &head)?;
    Ok(Commit {
        head,
        between: Vec::new(),
        links: chain.fresh,
        envelopes: Vec::new(),
        removed: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_envelope_is_reused_only_for_the_same_data_and_key() {
        let (key, mut earlier) =
            (WalletKey::generate(&mut rng(), WalletId::ZERO), Envelopes::default());
        let mut envelope = |byte, key: &WalletKey| {
            let (mut changes, data) =
                (RecordChanges::default(), Secret::new(vec![byte; SMALL_BYTES]));
            changes.add(&RecordId::ZERO, Some(data), None, key).unwrap();
            changes.reuse(&mut earlier);
            changes.written.remove(0).1
        };

        assert!(envelope(1, &key) == envelope(1, &key));
        assert!(envelope(1, &key) != envelope(2, &key));
        assert!(envelope(1, &key) != envelope(1, &key.successor(&mut rng())));
    }
}
