//! Wallet keys, derived from the membership links. The newest key is granted to each member, and each
//! key decrypts its predecessor. Every key is checked against the commitment in its Rotate link.

use std::collections::BTreeMap;

use crypto::{MemberKeys, WalletKey};
use types::{KeyGrant, LinkPayload, Rotate, SignedLink, ids::WalletId};

use crate::error::Violation;

/// Wallet keys by generation.
pub struct Keyring {
    keys: BTreeMap<u32, WalletKey>,
}

impl Keyring {
    /// Decrypts the newest wallet key for this member, and the older ones down to generation `oldest`. `links` must
    /// be the complete, verified chain.
    pub fn open(
        member: &dyn MemberKeys,
        wallet: WalletId,
        links: &[SignedLink],
        oldest: u32,
    ) -> Result<Self, Violation> {
        let rotations: BTreeMap<u32, &Rotate> = links.iter().filter_map(rotation).collect();
        let (generation, newest) =
            rotations.last_key_value().ok_or(Violation::Key { generation: 1 })?;
        let refused = |generation| move |_| Violation::Key { generation };
        let grant = find_grant(member, *generation, newest, links)
            .ok_or(Violation::Key { generation: *generation })?;
        let key = WalletKey::open_grant(member, wallet, *generation, &newest.wk_commit, grant);
        let mut keyring = Self { keys: BTreeMap::new() };
        keyring.insert(key.map_err(refused(*generation))?);
        for generation in (oldest.max(1)..*generation).rev() {
            let missing = Violation::Key { generation };
            let (after, rotate) =
                (generation + 1, rotations.get(&generation).ok_or(missing.clone())?);
            let history = &rotations.get(&after).ok_or(missing.clone())?.history;
            let key = keyring.get(after).ok_or(missing)?.open_history(history, &rotate.wk_commit);
            keyring.insert(key.map_err(refused(generation))?);
        }
        Ok(keyring)
    }

    fn insert(&mut self, key: WalletKey) {
        self.keys.insert(key.generation(), key);
    }

    pub fn get(&self, generation: u32) -> Option<&WalletKey> {
        self.keys.get(&generation)
    }

    pub fn newest(self) -> Option<WalletKey> {
        self.keys.into_values().next_back()
    }
}

fn rotation(link: &SignedLink) -> Option<(u32, &Rotate)> {
    match &link.link().payload {
        LinkPayload::Rotate(rotate) => Some((rotate.generation, rotate)),
        _ => None,
    }
}

/// Finds the member's key grant: in the rotation, or in the later link that added the member.
fn find_grant<'a>(
    member: &dyn MemberKeys,
    generation: u32,
    newest: &'a Rotate,
    links: &'a [SignedLink],
) -> Option<&'a KeyGrant> {
    let id = member.id();
    let added = links.iter().filter_map(|link| match &link.link().payload {
        LinkPayload::Add(add) if add.generation == generation => add.seal.as_ref(),
        _ => None,
    });
    newest.seals.iter().chain(added).find(|grant| grant.member == id)
}
