//! Wallet keys, derived from the membership links. The newest key is granted to each member, and each
//! key decrypts its predecessor. Every key is checked against the commitment in its Rotate link.
//!
//! Servers cannot check a grant or the encrypted predecessor. Where a device has signed an invalid one, a member
//! continues with its own grant of the generation before.

use std::collections::BTreeMap;

use crypto::{CryptoError, MemberKeys, WalletKey};
use types::{KeyGrant, LinkPayload, MemberId, Rotate, SignedLink, WalletId};

use crate::error::Violation;

/// Wallet keys by generation.
pub struct Keyring {
    keys: BTreeMap<u32, WalletKey>,
    /// The signers of the member's grants that did not open.
    bad_grants: BTreeMap<u32, MemberId>,
    /// The newest generation to which the current key does not lead.
    cut_off: Option<u32>,
}

impl Keyring {
    /// Decrypts the newest wallet key for this member, and the older ones down to generation `oldest`. `links` must
    /// be the complete, verified chain. Fails unless all these keys open.
    pub fn open(
        member: &dyn MemberKeys,
        wallet: WalletId,
        links: &[SignedLink],
        oldest: u32,
    ) -> Result<Self, Violation> {
        let mut generations =
            links.iter().rev().filter_map(rotation).map(|rotate| rotate.generation);
        let newest = generations.next().unwrap_or(1);
        let keyring = Self::readable(member, wallet, links, oldest)
            .map_err(|_| Violation::Key { generation: newest })?;
        match (oldest.clamp(1, newest)..=newest).rfind(|at| keyring.get(*at).is_none()) {
            Some(generation) => Err(Violation::Key { generation }),
            None => Ok(keyring),
        }
    }

    /// Like [`Keyring::open`], but leaves out the keys that do not open. Fails if the member's key is unavailable
    /// for the newest grant.
    pub fn readable(
        member: &dyn MemberKeys,
        wallet: WalletId,
        links: &[SignedLink],
        oldest: u32,
    ) -> Result<Self, CryptoError> {
        let grants = grants(member.id(), links);
        let mut keyring =
            Self { keys: BTreeMap::new(), bad_grants: BTreeMap::new(), cut_off: None };
        let mut later: Option<&Rotate> = None;
        for rotate in links.iter().rev().filter_map(rotation) {
            let (generation, commit) = (rotate.generation, &rotate.wk_commit);
            let mut key = later.and_then(|later| {
                keyring.get(later.generation)?.open_history(&later.history, commit).ok()
            });
            if key.is_none() && later.is_some() {
                keyring.cut_off.get_or_insert(generation);
            }
            if let (None, Some((grant, signer))) = (&key, grants.get(&generation)) {
                match WalletKey::open_grant(member, wallet, generation, commit, grant) {
                    Ok(opened) => key = Some(opened),
                    Err(CryptoError::KeyUnavailable(_)) if later.is_some() => {}
                    Err(error @ CryptoError::KeyUnavailable(_)) => return Err(error),
                    Err(_) => _ = keyring.bad_grants.insert(generation, *signer),
                }
            }
            keyring.keys.extend(key.map(|key| (generation, key)));
            if generation <= oldest {
                break;
            }
            later = Some(rotate);
        }
        Ok(keyring)
    }

    /// The member that signed the grant of a generation, if that grant was needed and did not open.
    pub fn bad_grant(&self, generation: u32) -> Option<MemberId> {
        self.bad_grants.get(&generation).copied()
    }

    /// The newest generation to which the current key does not lead. A new member can open none up to it.
    pub fn cut_off(&self) -> Option<u32> {
        self.cut_off
    }

    pub fn get(&self, generation: u32) -> Option<&WalletKey> {
        self.keys.get(&generation)
    }

    pub fn newest(self) -> Option<WalletKey> {
        self.keys.into_values().next_back()
    }
}

fn rotation(link: &SignedLink) -> Option<&Rotate> {
    match &link.link().payload {
        LinkPayload::Rotate(rotate) => Some(rotate),
        _ => None,
    }
}

/// A member's key grants by generation, each with its signer: from rotations, and from the link that added it.
pub fn grants(member: MemberId, links: &[SignedLink]) -> BTreeMap<u32, (&KeyGrant, MemberId)> {
    let own = links.iter().map(SignedLink::link).filter_map(|link| {
        let (generation, grants) = match &link.payload {
            LinkPayload::Rotate(rotate) => (rotate.generation, rotate.seals.as_slice()),
            LinkPayload::Add(add) => (add.generation, add.seal.as_slice()),
            _ => return None,
        };
        Some((generation, (grants.iter().find(|grant| grant.member == member)?, link.signer)))
    });
    own.collect()
}
