//! The owner of a wallet, who makes real commits with real keys.

use bytes::Bytes;
use crypto::{MemberKeys, RecoveryCode, SoftwareMember, WalletKey, sign_head, sign_link};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use types::accept::Stored;
use types::commit::RecordHeader;
use types::{
    Accepted, Add, Commit, Entries, Frontier, Genesis, Head, HeadHash, Link, LinkHash, LinkPayload,
    MemberId, Membership, RecordId, Revoke, SignedHead, SignedLink, Suite, WalletId, accept,
};

/// An owner with a phone and a recovery code, and the state that the phone holds.
pub struct Owner {
    pub phone: SoftwareMember,
    pub code: RecoveryCode,
    /// Creates the wallet.
    pub first: Commit,
    pub head: SignedHead,
    pub history: Frontier,
    pub membership: Membership,
    pub entries: Entries,
    pub key: WalletKey,
    rng: StdRng,
}

/// A change that is not signed yet.
#[derive(Default)]
pub struct Change<'a> {
    /// Signer of links and head; the phone by default.
    pub signer: Option<&'a dyn MemberKeys>,
    pub add: Option<&'a SoftwareMember>,
    pub revoke: Option<MemberId>,
    /// Whether to rotate the wallet key.
    pub rotate: bool,
    pub erase: bool,
    pub put: Vec<(RecordId, Vec<u8>)>,
    pub remove: Vec<RecordId>,
}

impl<'a> Change<'a> {
    pub fn put(id: RecordId, data: &[u8]) -> Self {
        Self { put: vec![(id, data.to_vec())], ..Self::default() }
    }

    pub fn remove(remove: &[RecordId]) -> Self {
        Self { remove: remove.to_vec(), ..Self::default() }
    }

    pub fn add(device: &'a SoftwareMember) -> Self {
        Self { add: Some(device), ..Self::default() }
    }

    /// Revokes a device and rotates the wallet key.
    pub fn revoke(device: &SoftwareMember) -> Self {
        Self { revoke: Some(device.id()), rotate: true, ..Self::default() }
    }
}

impl Owner {
    /// An owner whose keys and wallet depend on `seed`.
    pub fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let phone = SoftwareMember::generate_device(&mut rng);
        let code = RecoveryCode::generate(&mut rng);
        let keys = code.member_keys();
        let mut nonce = [0; 32];
        rng.fill_bytes(&mut nonce);
        let genesis = Genesis { region: 0, nonce, members: vec![*phone.member(), *keys.member()] };
        let genesis = link(None, &[&phone, &keys], LinkPayload::Genesis(genesis));
        let mut membership = Membership::genesis(&genesis).unwrap();
        let key = WalletKey::generate(&mut rng, membership.wallet());
        let members: Vec<_> = membership.grantees().map(|state| state.member).collect();
        let rotate = LinkPayload::Rotate(key.rotate(&mut rng, None, &members).unwrap());
        let links = vec![genesis, link(Some(&membership), &[&phone], rotate)];
        membership.admit(&links[1]).unwrap();
        let head = Head {
            suite: Suite::P256,
            wallet: membership.wallet(),
            seq: 1,
            prev: HeadHash::ZERO,
            history: Frontier::EMPTY.root(),
            root: Entries::EMPTY.root(),
            links: membership.links(),
            link: membership.last_link(),
            signer: phone.id(),
            time_s: 1_700_000_000,
        };
        let head = sign_head(&mut rng, &phone, &head).unwrap();
        let first = Commit { head, between: vec![], links, envelopes: vec![], removed: vec![] };
        let Accepted { history, entries, .. } = accept(None, &first).unwrap();
        Self { phone, code, first, head, history, membership, entries, key, rng }
    }

    /// Creates a device.
    pub fn device(&mut self) -> SoftwareMember {
        SoftwareMember::generate_device(&mut self.rng)
    }

    /// Creates a record id.
    pub fn record(&mut self) -> RecordId {
        let mut id = [0; 16];
        self.rng.fill_bytes(&mut id);
        RecordId::from_bytes(id)
    }

    pub fn wallet(&self) -> WalletId {
        self.membership.wallet()
    }

    /// Builds a commit that writes one record, and updates the held state.
    pub fn put(&mut self, id: RecordId, data: &[u8]) -> Commit {
        self.change(Change::put(id, data))
    }

    /// A change that writes `count` new records of this size.
    pub fn new_records(&mut self, count: usize, bytes: usize) -> Change<'static> {
        let put = (0..count).map(|_| (self.record(), vec![1; bytes])).collect();
        Change { put, ..Change::default() }
    }

    /// Builds a commit with this change, and leaves the held state as it is.
    pub fn draft(&mut self, change: Change<'_>) -> Commit {
        self.build(change).0
    }

    /// Builds a commit with this change, and updates the held state.
    pub fn change(&mut self, change: Change<'_>) -> Commit {
        let (commit, key) = self.build(change);
        let stored = Stored {
            head: self.head.head(),
            head_hash: self.head.hash(),
            history: &self.history,
            membership: &self.membership,
            entries: &self.entries,
        };
        let accepted = accept(Some(&stored), &commit).unwrap();
        self.head = commit.head;
        (self.history, self.membership, self.entries) =
            (accepted.history, accepted.membership, accepted.entries);
        if let Some(key) = key {
            self.key = key;
        }
        commit
    }

    /// Builds a healing commit that names so many made-up heads, and updates the held state.
    pub fn heal(&mut self, lost: usize) -> Commit {
        let between = vec![self.head.hash(); lost];
        self.history.append_heads(&between);
        let commit = Commit { between, ..self.draft(Change::default()) };
        let commit = with_head(&commit, &self.phone, |head| head.seq += lost as u64);
        self.head = commit.head;
        self.history.append_heads([&self.head.hash()]);
        commit
    }

    /// A commit with one link that the phone signs, even if the phone may not do that.
    pub fn forced(&mut self, payload: LinkPayload) -> Commit {
        let links = vec![link(Some(&self.membership), &[&self.phone], payload)];
        let hash = links[0].hash();
        let commit = Commit { links, ..self.draft(Change::default()) };
        with_head(&commit, &self.phone, |head| (head.links, head.link) = (head.links + 1, hash))
    }

    fn build(&mut self, change: Change<'_>) -> (Commit, Option<WalletKey>) {
        let signer: &dyn MemberKeys = change.signer.unwrap_or(&self.phone);
        let mut membership = self.membership.clone();
        let mut links = Vec::new();
        let mut admit = |membership: &mut Membership, signers: &[&dyn MemberKeys], payload| {
            let link = link(Some(membership), signers, payload);
            membership.admit(&link).unwrap();
            links.push(link);
        };
        if let Some(new) = change.add {
            let seal = Some(self.key.grant_to(&mut self.rng, new.member()).unwrap());
            let add = Add { member: *new.member(), generation: membership.generation(), seal };
            admit(&mut membership, &[signer, new], LinkPayload::Add(add));
        }
        if let Some(member) = change.revoke {
            let revoke = LinkPayload::Revoke(Revoke { member, reason: 1 });
            admit(&mut membership, &[signer], revoke);
        }
        let key = change.rotate.then(|| {
            let next = self.key.successor(&mut self.rng);
            let members: Vec<_> = membership.grantees().map(|state| state.member).collect();
            let rotate = next.rotate(&mut self.rng, Some(&self.key), &members).unwrap();
            admit(&mut membership, &[signer], LinkPayload::Rotate(rotate));
            next
        });
        if change.erase {
            admit(&mut membership, &[signer], LinkPayload::Erase);
        }
        let (mut put, mut removed) = (change.put, change.remove);
        put.sort_by_key(|(id, _)| *id);
        removed.sort_unstable();
        let (current, rng) = (key.as_ref().unwrap_or(&self.key), &mut self.rng);
        let envelopes: Vec<Bytes> = put
            .iter()
            .map(|(id, data)| {
                current.encrypt_record(rng, id, self.entries.version(id) + 1, data).unwrap().into()
            })
            .collect();
        let headers = envelopes.iter().map(|envelope| RecordHeader::parse(envelope).unwrap());
        let entries = self.entries.with(headers.map(|header| header.entry()), &removed);
        let signer: &dyn MemberKeys = match change.add {
            Some(new) if membership.active(&signer.id()).is_none() => new,
            _ => signer,
        };
        let head = Head {
            seq: self.head.head().seq + 1,
            prev: self.head.hash(),
            history: self.history.root(),
            root: entries.root(),
            links: membership.links(),
            link: membership.last_link(),
            signer: signer.id(),
            ..*self.head.head()
        };
        let head = sign_head(&mut self.rng, signer, &head).unwrap();
        (Commit { head, between: vec![], links, envelopes, removed }, key)
    }
}

/// Builds a link that follows `before`. The first key is that of its signer.
fn link(
    before: Option<&Membership>,
    signers: &[&dyn MemberKeys],
    payload: LinkPayload,
) -> SignedLink {
    let link = Link {
        suite: Suite::P256,
        wallet: before.map_or(WalletId::ZERO, Membership::wallet),
        n: before.map_or(0, Membership::links),
        prev: before.map_or(LinkHash::ZERO, Membership::last_link),
        signer: signers[0].id(),
        payload,
    };
    sign_link(&mut StdRng::seed_from_u64(7), signers, &link).unwrap()
}

/// The commit with a changed head, signed with these keys.
pub fn with_head(commit: &Commit, keys: &dyn MemberKeys, change: impl FnOnce(&mut Head)) -> Commit {
    let mut head = Head { signer: keys.id(), ..*commit.head.head() };
    change(&mut head);
    let head = sign_head(&mut StdRng::seed_from_u64(8), keys, &head).unwrap();
    Commit { head, ..commit.clone() }
}

/// The commit with a flipped bit in the signature of its head.
pub fn forged(commit: &Commit) -> Commit {
    let mut signature = *commit.head.signature();
    signature.signature[40] ^= 1;
    Commit { head: SignedHead::new(commit.head.head(), signature).unwrap(), ..commit.clone() }
}
