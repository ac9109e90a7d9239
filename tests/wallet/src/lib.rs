//! Wallets as a client and the leader see them, as a series of states.
//!
//! Signatures are zeros, because `store` and `raft` check none. This crate stands apart from `testkit`, so that the
//! tests of the client need no RocksDB.

#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

use store::{AuditLeaf, command::*};
use types::ciphertext::Ciphertext;
use types::envelope::{EnvelopeHeader, Purpose};
use types::hash::{tagged, tagged_16};
use types::head::{Head, SignedHead};
use types::ids::*;
use types::key_grant::KeyGrant;
use types::link::{Add, Genesis, Link, LinkPayload, Revoke, Rotate, SignedLink};
use types::member::{Member, MemberKind, PublicKey};
use types::membership::Membership;
use types::root::{Entries, Entry};
use types::signature::MemberSignature;
use types::suite::Suite;
use types::tree::Frontier;

const TAG: &str = "holdfast/1 test";

/// A wallet state that a push can build on. Tests clone it to simulate a client that is behind.
#[derive(Clone, Debug)]
pub struct Draft {
    pub wallet: WalletId,
    /// `None` before the first push.
    pub head: Option<SignedHead>,
    pub history: Frontier,
    pub membership: Membership,
    pub entries: Entries,
    /// Links that were made but not pushed yet: the genesis.
    pending: Vec<SignedLink>,
}

/// One change of a push.
#[derive(Clone, Debug)]
pub enum Edit {
    Write(RecordId, Vec<u8>),
    Remove(RecordId),
    Add(Member),
    Revoke(MemberId),
    Rotate,
    Erase,
}

/// A member of a kind; the same name always gives the same member.
pub fn member(kind: MemberKind, name: &str) -> Member {
    let key = |what: &str| {
        let x = tagged(TAG, &[what.as_bytes(), b"/", name.as_bytes()]);
        PublicKey::parse(&[&[4], &x[..], &[4; 32]].concat()).unwrap()
    };
    match kind {
        MemberKind::Device => Member::device(key("sign"), key("seal")).unwrap(),
        MemberKind::RecoveryCode => {
            Member::recovery_code(key("sign"), key("seal"), locator(name)).unwrap()
        }
        MemberKind::Revoker => Member::revoker(key("sign"), locator(name)),
        MemberKind::Passphrase => unreachable!("no test has a passphrase"),
    }
}

/// The locator of the member with this name.
pub fn locator(name: &str) -> Locator {
    Locator::from_bytes(tagged_16(TAG, &[b"locator/", name.as_bytes()]))
}

pub fn device(name: &str) -> Member {
    member(MemberKind::Device, name)
}

/// The record with this name.
pub fn record(name: &str) -> RecordId {
    RecordId::from_bytes(tagged_16(TAG, &[b"record/", name.as_bytes()]))
}

impl Draft {
    /// A wallet with these members that was never pushed. The first member is a device.
    pub fn new(name: &str, region: u8, members: Vec<Member>) -> Self {
        let signer = members[0].id();
        let nonce = tagged(TAG, &[b"wallet/", name.as_bytes()]);
        let payload = LinkPayload::Genesis(Genesis { region, nonce, members });
        let (suite, wallet, prev) = (Suite::P256, WalletId::ZERO, LinkHash::ZERO);
        let genesis = sign(&Link { suite, wallet, n: 0, prev, signer, payload });
        Draft {
            wallet: genesis.wallet(),
            head: None,
            history: Frontier::EMPTY,
            membership: Membership::genesis(&genesis).unwrap(),
            entries: Entries::EMPTY,
            pending: vec![genesis],
        }
    }

    /// Like [`Draft::new`], with a name that puts the wallet into the first wallet group if two wallet
    /// groups share the slots evenly.
    pub fn in_group(members: Vec<Member>) -> Self {
        Self::in_group_from(0, members)
    }

    /// Like [`Draft::in_group`], trying names from this number on, so that other numbers give other wallets.
    pub fn in_group_from(number: usize, members: Vec<Member>) -> Self {
        let mut drafts = (number..).map(|n| Draft::new(&format!("wallet {n}"), 0, members.clone()));
        drafts.find(|draft| Slot::of(&draft.wallet).get() < Slot::COUNT / 2).unwrap()
    }

    /// The sequence number of the head; 0 before the first.
    pub fn seq(&self) -> u64 {
        self.head.map_or(0, |head| head.head().seq)
    }

    /// The hash of the head; zero before the first.
    pub fn hash(&self) -> HeadHash {
        self.head.map_or(HeadHash::ZERO, |head| head.hash())
    }

    /// A push of `edits`, signed by `signer`, and the state after it.
    pub fn push(&self, signer: &Member, edits: &[Edit], time_ms: u64) -> (Push, Draft) {
        self.heal(signer, signer, edits, &[], time_ms)
    }

    /// Like [`Draft::push`], with the hashes of heads in between that the server does not have. Another member
    /// than that of the links may sign the head: how a recovery code recovers a wallet.
    pub fn heal(
        &self,
        signer: &Member,
        head_signer: &Member,
        edits: &[Edit],
        between: &[HeadHash],
        time_ms: u64,
    ) -> (Push, Draft) {
        let (mut next, signer) = (self.clone(), signer.id());
        let mut links = std::mem::take(&mut next.pending);
        if self.head.is_none() {
            links.push(next.link(signer, next.rotate()));
        }
        let (mut records, mut removed) = (Vec::new(), Vec::new());
        for edit in edits {
            let payload = match edit {
                Edit::Write(id, body) => {
                    records.push(next.write(*id, body));
                    continue;
                }
                Edit::Remove(id) => {
                    removed.push(*id);
                    continue;
                }
                Edit::Add(member) => LinkPayload::Add(Add {
                    member: *member,
                    generation: next.membership.generation(),
                    seal: member.encryption_key().map(|_| grant_to(member.id())),
                }),
                Edit::Revoke(member) => LinkPayload::Revoke(Revoke { member: *member, reason: 0 }),
                Edit::Rotate => next.rotate(),
                Edit::Erase => LinkPayload::Erase,
            };
            links.push(next.link(signer, payload));
        }
        records.sort_by_key(|record| record.id);
        removed.sort_unstable();
        next.entries = next.entries.with([], &removed);

        next.history.append_heads(between);
        let head = Head {
            suite: Suite::P256,
            wallet: self.wallet,
            seq: self.seq() + 1 + between.len() as u64,
            prev: between.last().copied().unwrap_or(self.hash()),
            history: next.history.root(),
            root: next.entries.root(),
            links: next.membership.links(),
            link: next.membership.last_link(),
            signer: head_signer.id(),
            time_s: time_ms / 1000,
        };
        let head = SignedHead::new(&head, signature(head_signer.id())).unwrap();
        next.history.append_heads([&head.hash()]);
        next.head = Some(head);
        let first = self.head.map_or(0, |head| head.head().links);
        let push = Push {
            content: tagged(TAG, &[b"content", head.hash().as_bytes()]),
            base: self.head.map(|head| Base { head: head.hash(), link: head.head().link }),
            head,
            between: between.to_vec(),
            membership: (!links.is_empty()).then(|| next.membership.clone()),
            links: (first..).zip(&links).map(|(n, link)| wrap(n, link)).collect(),
            records,
            removed,
            data_key: self.head.is_none().then(|| Ciphertext::new(*b"wrapped data key")),
            time_ms,
            leaf: AuditLeaf { token: *head.hash().as_bytes() },
        };
        (push, next)
    }

    fn write(&mut self, id: RecordId, body: &[u8]) -> RecordWrite {
        let version = self.entries.version(&id) + 1;
        let body_hash = BodyHash::from_bytes(tagged("holdfast/1 body", &[body]));
        self.entries = self.entries.with([Entry { id, version, body_hash }], &[]);
        RecordWrite {
            id,
            version,
            body_hash,
            size: body.len() as u32,
            sealed: Ciphertext::new(body),
        }
    }

    fn link(&mut self, signer: MemberId, payload: LinkPayload) -> SignedLink {
        let (n, prev) = (self.membership.links(), self.membership.last_link());
        let (suite, wallet) = (Suite::P256, self.wallet);
        let link = sign(&Link { suite, wallet, n, prev, signer, payload });
        self.membership.admit(&link).unwrap();
        link
    }

    fn rotate(&self) -> LinkPayload {
        let generation = self.membership.generation() + 1;
        let mut members: Vec<_> = self.membership.grantees().map(|state| state.id).collect();
        members.sort_unstable();
        let header = EnvelopeHeader {
            suite: Suite::P256,
            purpose: Purpose::History,
            wallet: self.wallet,
            id: RecordId::ZERO,
            version: 0,
            generation,
        };
        let history = [header.encode(), vec![0; 112]].concat();
        LinkPayload::Rotate(Rotate {
            generation,
            wk_commit: [7; 32],
            history: if generation > 1 { history } else { Vec::new() },
            seals: members.into_iter().map(grant_to).collect(),
        })
    }
}

fn grant_to(member: MemberId) -> KeyGrant {
    KeyGrant { member, suite: Suite::P256, enc: [4; 65], ct: [5; 48] }
}

fn signature(member: MemberId) -> MemberSignature {
    MemberSignature { member, signature: [0; 64] }
}

fn sign(link: &Link) -> SignedLink {
    SignedLink::new(link, link.required_signers().into_iter().map(signature).collect()).unwrap()
}

fn wrap(n: u32, link: &SignedLink) -> LinkWrite {
    LinkWrite { n, hash: link.hash(), sealed: Ciphertext::new(link.to_stored()) }
}
