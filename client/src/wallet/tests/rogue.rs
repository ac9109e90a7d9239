//! A device that signs any commit, and the devices of its owner.

use std::time::Duration;

use crypto::{MemberKeys, RecoveryCode, SoftwareMember, WalletKey, sign_head, sign_link};
use sync::draft::{self, Chain, RecordChanges};
use sync::{keyring::Keyring, known::Known, random::rng};
use types::{Head, HeadHash, LinkPayload, MemberId, RecordId, Secret, WalletId};

use super::{create, push, second};
use crate::fake::Fake;
use crate::keys::Signer;
use crate::{Client, Deadlines, Keep, Protection, RecoverOptions, Wallet};

/// With its padding, more than a brief pull carries.
pub(super) const LARGE: usize = 200_000;

/// One commit. Members are counted in the order of their addition.
#[derive(Clone, Debug)]
pub(super) enum Deed {
    /// Encrypts these bytes correctly.
    Write(RecordId, Vec<u8>),
    /// Writes so many bytes under a key that no member has.
    Garble(RecordId, usize),
    Remove(RecordId),
    /// Each bit of `bad_grants` spoils the grant of one member.
    Rotate {
        bad_grants: u8,
        has_history: bool,
    },
    AddDevices(usize),
    Revoke(usize),
    /// Invents so many heads, as a healing commit can.
    Skip(usize),
}

pub(super) fn id(number: u8) -> RecordId {
    RecordId::from_bytes([number; 16])
}

#[derive(Clone)]
pub(super) struct Rogue {
    fake: Fake,
    wallet: WalletId,
    keys: Signer,
}

/// A phone and a rogue "tablet" with the same head, which contains the record "licence" with the value "one".
pub(super) async fn scene() -> (Fake, Wallet, Rogue, RecoveryCode) {
    let (fake, mut phone, code) = create().await;
    push(&mut phone, "licence", "one").await;
    let keys = second(&fake, &code).await.core.exchange.member.clone();
    phone.set_deadlines(patient(&fake).deadlines).unwrap();
    phone.pull().await.unwrap();
    let rogue = Rogue { fake: fake.clone(), wallet: phone.id(), keys };
    (fake, phone, rogue, code)
}

/// A client with time for long chains on a busy machine.
pub(super) fn patient(fake: &Fake) -> Client {
    let (client, long) = (fake.client(), Duration::from_secs(60));
    client.with_deadlines(Deadlines { attempt: long, overall: long, ..client.deadlines })
}

pub(super) fn keeping(keep: Keep) -> RecoverOptions {
    RecoverOptions {
        device_name: "new".into(),
        protection: Protection::FileMode,
        keep,
        wallet: None,
    }
}

impl Rogue {
    pub(super) fn device(&self) -> MemberId {
        self.keys.id()
    }

    /// Returns whether the cluster has accepted the commit.
    pub(super) fn does(&self, deed: &Deed) -> bool {
        self.commit(deed).is_some_and(|commit| self.fake.offer(&commit))
    }

    /// `None` if the rules for links forbid it.
    fn commit(&self, deed: &Deed) -> Option<types::Commit> {
        let state = self.fake.wallet(&self.wallet);
        let (head, frontier) = (*state.heads.last().unwrap(), state.history);
        let known = Known { head, frontier, membership: state.membership, entries: state.entries };
        let wrong = WalletKey::stand_in(&mut rng(), self.wallet, known.membership.generation());
        let key =
            Keyring::readable(&self.keys, self.wallet, &state.links, u32::MAX).unwrap().newest();
        let key = key.as_ref().unwrap_or(&wrong);
        let (mut chain, mut changes) = (Chain::of(&known), RecordChanges::default());
        let mut write = |id: &RecordId, data: Option<Vec<u8>>, key: &WalletKey| {
            changes.add(id, data.map(Secret::new), Some(&known), key).unwrap();
        };
        match deed {
            Deed::Write(id, data) => write(id, Some(data.clone()), key),
            Deed::Garble(id, bytes) => write(id, Some(vec![0; *bytes]), &wrong),
            Deed::Remove(id) => write(id, None, key),
            Deed::Rotate { bad_grants, has_history } => {
                self.rotate(&mut chain, if *has_history { key } else { &wrong }, *bad_grants)?;
            }
            Deed::AddDevices(count) => {
                for _ in 0..*count {
                    let new = SoftwareMember::generate_device(&mut rng());
                    chain.add(&[&self.keys, &new], new.member(), &wrong).ok()?;
                }
            }
            Deed::Revoke(at) => {
                chain.revoke(&self.keys, known.membership.members().get(*at)?.id).ok()?
            }
            Deed::Skip(_) => {}
        }
        let mut commit =
            draft::commit(Some(&known), chain, changes, &self.keys, u64::MAX).ok()?.commit;
        if let Deed::Skip(count) = deed {
            let (prev, mut history) = (HeadHash::from_bytes([9; 32]), known.frontier);
            commit.between = vec![prev; *count];
            history.append_heads(&commit.between);
            let head = Head {
                seq: history.size() + 1,
                prev,
                history: history.root(),
                ..*commit.head.head()
            };
            commit.head = sign_head(&mut rng(), &self.keys, &head).unwrap();
        }
        Some(commit)
    }

    fn rotate(&self, chain: &mut Chain, before: &WalletKey, bad_grants: u8) -> Option<()> {
        let members = chain.membership.grantees().map(|state| &state.member);
        let mut rotate =
            before.successor(&mut rng()).rotate(&mut rng(), Some(before), members).unwrap();
        for grant in &mut rotate.seals {
            let at =
                chain.membership.members().iter().position(|state| state.id == grant.member)?;
            grant.ct[0] ^= (bad_grants >> (at % 8)) & 1;
        }
        let link = chain.next_link(self.device(), LinkPayload::Rotate(rotate));
        chain.push(sign_link(&mut rng(), &[&self.keys], &link).unwrap()).ok()
    }
}
