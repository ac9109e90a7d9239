//! Random histories, and a model that predicts the reply to each command.
//!
//! The model lists the states of every wallet. It follows the documented rules, not the store's code: it has
//! no rows, batches or digests.

use std::collections::{BTreeMap, VecDeque};

use proptest::collection::vec;
use proptest::prelude::*;
use store::command::{Command, Push};
use store::{Policy, Reply};
use test_wallet::{Draft, Edit, device, member, record};
use types::head::SignedHead;
use types::ids::{RecordId, WalletId};
use types::member::{Member, MemberKind};
use types::rejection::Rejection;

use super::admin;

/// One step of a history.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// A push based on the current head, or on one `behind` heads below it.
    Push {
        wallet: u8,
        behind: usize,
        by: By,
        writes: Vec<(u8, u16)>,
        removes: Vec<u8>,
        links: Links,
    },
    /// Repeats the push that was made `ago` pushes ago.
    Again { ago: usize },
    /// Repeats it with other content.
    Tampered { ago: usize },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum By {
    Phone,
    Tablet(u8),
    Code,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Links {
    None,
    Add(u8),
    Revoke(u8),
    RevokeAndRotate(u8),
    Rotate,
}

/// Steps for three wallets, with few enough names that steps collide.
pub(crate) fn step() -> impl Strategy<Value = Step> {
    let by =
        prop_oneof![6 => Just(By::Phone), 2 => (0..3_u8).prop_map(By::Tablet), 1 => Just(By::Code)];
    let links = prop_oneof![
        8 => Just(Links::None),
        1 => (0..3_u8).prop_map(Links::Add),
        1 => (0..3_u8).prop_map(Links::Revoke),
        1 => (0..3_u8).prop_map(Links::RevokeAndRotate),
        1 => Just(Links::Rotate),
    ];
    let (writes, removes) = (vec((0..24_u8, 1..2_000_u16), 0..6), vec(0..24_u8, 0..4));
    let behind = prop_oneof![5 => Just(0_usize), 1 => 1..3_usize];
    let push = (0..3_u8, behind, by, writes, removes, links);
    prop_oneof![
        8 => push.prop_map(|(wallet, behind, by, writes, removes, links)| {
            Step::Push { wallet, behind, by, writes, removes, links }
        }),
        1 => (0..20_usize).prop_map(|ago| Step::Again { ago }),
        1 => (0..20_usize).prop_map(|ago| Step::Tampered { ago }),
    ]
}

/// A step in which the phone writes two records.
pub(crate) fn write(wallet: u8, behind: usize) -> Step {
    let (writes, removes) = (vec![(1, 100), (2, 200)], Vec::new());
    Step::Push { wallet, behind, by: By::Phone, writes, removes, links: Links::None }
}

/// The state of the model.
pub(crate) struct World {
    /// Limits low enough to be reached.
    policy: Policy,
    pub(crate) wallets: BTreeMap<WalletId, WalletModel>,
    /// Every push ever made, with its reply if it was accepted.
    sent: Vec<(Push, Option<Reply>)>,
    clock_ms: u64,
}

/// A wallet of the model: its states, oldest first, and its contents.
#[derive(Default)]
pub(crate) struct WalletModel {
    pub(crate) drafts: Vec<Draft>,
    pub(crate) bodies: BTreeMap<RecordId, Vec<u8>>,
    /// The removals that still have tombstones, oldest first.
    pub(crate) removals: VecDeque<(RecordId, u64)>,
    pub(crate) forgotten: u64,
    /// The heads below the current one, newest first, back to one that a device signed.
    pub(crate) trail: Vec<SignedHead>,
}

impl World {
    pub(crate) fn new() -> Self {
        let (wallets, sent) = (BTreeMap::new(), Vec::new());
        World { policy: Policy::FLOOR, wallets, sent, clock_ms: 1_000 }
    }

    /// The first command of every history.
    pub(crate) fn bootstrap(&self) -> Command {
        admin::bootstrap(self.policy.clone())
    }

    /// The command of a step and its expected reply; `None` if the step is impossible in the current state.
    pub(crate) fn take(&mut self, step: &Step) -> Option<(Command, Reply)> {
        // More than a second, so that no two pushes have the same head.
        self.clock_ms += 1_007;
        let (push, reply) = match step {
            Step::Push { wallet, behind, by, writes, removes, links } => {
                let (push, next) = self.make(*wallet, *behind, *by, writes, removes, *links)?;
                let model = self.wallets.entry(next.wallet).or_default();
                let reply = match model.check(&push, &self.policy) {
                    Err(rejection) => Reply::Rejected(rejection),
                    Ok(()) => {
                        model.accept(&push, &next, &self.policy);
                        Reply::Pushed { seq: next.seq(), head: push.request() }
                    }
                };
                let accepted = matches!(reply, Reply::Pushed { .. }).then(|| reply.clone());
                self.sent.push((push.clone(), accepted));
                (push, reply)
            }
            Step::Again { ago } => {
                let (push, reply) = self.accepted(*ago)?;
                (Push { time_ms: self.clock_ms, ..push }, reply)
            }
            Step::Tampered { ago } => {
                let (push, _) = self.accepted(*ago)?;
                (Push { content: [0; 32], ..push }, Reply::Rejected(Rejection::RequestReused))
            }
        };
        Some((Command::Push(Box::new(push)), reply))
    }

    fn accepted(&self, ago: usize) -> Option<(Push, Reply)> {
        let (push, reply) = self.sent.iter().rev().nth(ago)?;
        Some((push.clone(), reply.clone()?))
    }

    fn make(
        &self,
        wallet: u8,
        behind: usize,
        by: By,
        writes: &[(u8, u16)],
        removes: &[u8],
        links: Links,
    ) -> Option<(Push, Draft)> {
        let members = vec![device("phone"), member(MemberKind::RecoveryCode, "code")];
        let (phone, code) = (members[0], members[1]);
        let first = Draft::new(&format!("wallet {wallet}"), wallet % 2, members);
        // A push from behind the first head creates the wallet a second time.
        let known = self.wallets.get(&first.wallet);
        let draft = known.and_then(|known| known.drafts.iter().rev().nth(behind)).unwrap_or(&first);
        let signer = match by {
            By::Phone => phone,
            By::Tablet(n) => tablet(n),
            By::Code => code,
        };
        let member = draft.membership.member(&signer.id())?;
        let mut edits = if by == By::Code { Vec::new() } else { edits(draft, writes, removes) };
        if member.is_active() && by == By::Phone && draft.head.is_some() {
            edits.extend(link_edits(draft, links));
        }
        Some(draft.push(&signer, &edits, self.clock_ms))
    }
}

impl WalletModel {
    fn check(&self, push: &Push, policy: &Policy) -> Result<(), Rejection> {
        let head = push.head.head();
        if let Some(base) = push.base {
            let present = self.drafts.last().ok_or(Rejection::NotFound)?;
            let found = present.head.ok_or(Rejection::NotFound)?.hash();
            if base.head != found {
                let (named, found_seq) = (base.head, present.seq());
                return Err(Rejection::Conflict { named, found, found_seq });
            }
        } else if !self.drafts.is_empty() {
            return Err(Rejection::Exists);
        }
        let full = |what: &str, limit: u64| Err(Rejection::QuotaFull { what: what.into(), limit });
        let present = self.drafts.last().map(|draft| &draft.membership);
        let members = push.membership.as_ref().or(present).unwrap();
        let signer = members.active(&head.signer).ok_or(Rejection::MemberInactive)?;
        if members.rotation_due() && !(push.records.is_empty() && push.removed.is_empty()) {
            return Err(Rejection::RotationDue);
        }
        let by_device = signer.member.kind() == MemberKind::Device;
        if !by_device && self.trail.len() >= policy.trail_heads as usize {
            return full("heads since one that a device signed", policy.trail_heads.into());
        }
        let removed = |id: &RecordId| self.removals.iter().any(|(removed, _)| removed == id);
        if push.records.iter().any(|record| removed(&record.id)) {
            return Err(Rejection::Refused {
                code: "malformed".into(),
                message: "the push is malformed: the id of a removed record is used again".into(),
            });
        }
        let mut bodies = self.bodies.clone();
        write_bodies(&mut bodies, push);
        let size = |bodies: &BTreeMap<_, Vec<u8>>| bodies.values().map(Vec::len).sum::<usize>();
        let (records, bytes) = (bodies.len(), size(&bodies));
        if records > policy.wallet_records as usize && records > self.bodies.len() {
            return full("records", policy.wallet_records.into());
        }
        if bytes as u64 > policy.wallet_bytes && bytes > size(&self.bodies) {
            return full("bytes", policy.wallet_bytes);
        }
        Ok(())
    }

    fn accept(&mut self, push: &Push, next: &Draft, policy: &Policy) {
        let signer = next.membership.active(&push.head.head().signer).unwrap();
        if signer.member.kind() == MemberKind::Device {
            self.trail.clear();
        } else if let Some(head) = self.drafts.last().and_then(|draft| draft.head) {
            self.trail.insert(0, head);
        }
        write_bodies(&mut self.bodies, push);
        self.removals.extend(push.removed.iter().map(|id| (*id, next.seq())));
        while self.removals.len() > policy.tombstones as usize {
            self.forgotten = self.removals.pop_front().unwrap().1;
        }
        self.drafts.push(next.clone());
    }
}

fn write_bodies(bodies: &mut BTreeMap<RecordId, Vec<u8>>, push: &Push) {
    bodies.extend(push.records.iter().map(|write| (write.id, write.sealed.as_bytes().to_vec())));
    push.removed.iter().for_each(|id| drop(bodies.remove(id)));
}

fn edits(draft: &Draft, writes: &[(u8, u16)], removes: &[u8]) -> Vec<Edit> {
    let id = |name: u8| record(&name.to_string());
    let writes = writes
        .iter()
        .map(|(name, size)| (*name, Edit::Write(id(*name), vec![*name; usize::from(*size)])));
    let removes = removes.iter().filter(|name| draft.entries.get(&id(**name)).is_some());
    let removes = removes.map(|name| (*name, Edit::Remove(id(*name))));
    writes.chain(removes).collect::<BTreeMap<_, _>>().into_values().collect()
}

fn link_edits(draft: &Draft, links: Links) -> Vec<Edit> {
    let known = |n: u8| draft.membership.member(&tablet(n).id());
    let active = |n: u8| known(n).is_some_and(|state| state.is_active());
    match links {
        Links::Add(n) if known(n).is_none() => vec![Edit::Add(tablet(n))],
        Links::Revoke(n) if active(n) => vec![Edit::Revoke(tablet(n).id())],
        Links::RevokeAndRotate(n) if active(n) => vec![Edit::Revoke(tablet(n).id()), Edit::Rotate],
        Links::Rotate => vec![Edit::Rotate],
        _ => Vec::new(),
    }
}

fn tablet(n: u8) -> Member {
    device(&format!("tablet {n}"))
}
