//! A device in WebAssembly. It builds and verifies the JSON of the HTTP API, and `index.ts` carries it.
//!
//! A commit is sent until a pull shows its outcome. So the device learns of its own changes like of any others.

#![allow(missing_docs, reason = "only index.ts uses these methods")]

mod http;
mod records;

use crypto::es256::SoftwareKey;
use crypto::{DeviceKeys, MemberKeys, RecoveryCode, SoftwareMember, dpop};
use rand::RngExt;
use serde::{Deserialize, Serialize};
use sync::draft::{self, Chain};
use sync::keyring::Keyring;
use sync::known::Known;
use sync::random::rng;
use sync::record::{ConflictOrigin, Record};
use sync::restored::continuation;
use sync::verify::{Verified, authenticate, verify};
use types::{
    Entries, Frontier, Genesis, HeadHash, Membership, Secret, SignedHead, SignedLink, WalletId,
};
use wasm_bindgen::prelude::*;

use records::Records;

type Result<T, E = JsError> = std::result::Result<T, E>;

const SAVED: &[u8] = b"HFjs\x01";

#[derive(Default, Serialize, Deserialize)]
struct State {
    head: Option<(SignedHead, Frontier, Entries)>,
    links: Vec<SignedLink>,
    records: Records,
    /// Head hash and JSON of the commit whose outcome is open.
    pending: Option<(HeadHash, String)>,
}

#[wasm_bindgen]
pub struct Device {
    keys: DeviceKeys,
    /// The recovery code, until this device is a member.
    code: Option<SoftwareMember>,
    session_key: SoftwareKey,
    state: State,
}

#[wasm_bindgen]
pub fn new_recovery_code() -> String {
    RecoveryCode::generate(&mut rng()).reveal().as_str().into()
}

#[wasm_bindgen]
impl Device {
    /// A new device. Its first commit creates a wallet, unless a pull has found one.
    #[wasm_bindgen(constructor)]
    pub fn new(name: &str, code: &str) -> Result<Device> {
        let (keys, mut state) = (DeviceKeys::generate(&mut rng()), State::default());
        state.records.put(Record::of_device(&keys.member.id(), name))?;
        Ok(Self {
            keys,
            code: Some(RecoveryCode::parse(code)?.member_keys()),
            session_key: SoftwareKey::generate(&mut rng()),
            state,
        })
    }

    /// Keys and state, unencrypted.
    pub fn save(&self) -> Result<Vec<u8>> {
        let mut bytes = SAVED.to_vec();
        ciborium::into_writer(&(self.keys.to_plain().expose(), &self.state), &mut bytes)?;
        Ok(bytes)
    }

    pub fn load(saved: &[u8]) -> Result<Device> {
        let (keys, state) = ciborium::from_reader(
            saved
                .strip_prefix(SAVED)
                .ok_or_else(|| JsError::new("this is no wallet that this version has saved"))?,
        )?;
        Ok(Self {
            keys: DeviceKeys::from_plain(&Secret::new(keys))?,
            code: None,
            session_key: SoftwareKey::generate(&mut rng()),
            state,
        })
    }

    pub fn is_member(&self) -> bool {
        self.code.is_none()
    }

    /// The request that opens a session.
    pub fn answer(&self, challenge: &str) -> Result<String> {
        http::answer(challenge, self.reader(), self.wallet(), &self.session_key)
    }

    pub fn proof(&self, uri: &str, token: &str, now_s: u64) -> Result<String> {
        Ok(dpop::build(
            &mut rng(),
            &self.session_key,
            &dpop::Request { method: "GET", uri, token },
            now_s,
        )?)
    }

    /// The query of a pull.
    pub fn query(&self) -> String {
        let query = |(head, ..): &(SignedHead, _, _)| {
            format!(
                "?seq={}&links={}&head={}",
                head.head().seq,
                head.head().links,
                http::text(head.hash())
            )
        };
        self.state.head.as_ref().map(query).unwrap_or_default()
    }

    /// Verifies a pull, and merges the local changes into it.
    pub fn receive(&mut self, frames: &str, now_s: u64) -> Result<()> {
        let received = http::received(frames)?;
        let wallet = self.wallet().unwrap_or(received.head.head().wallet);
        let Verified { known, links, head_hashes, fresh, removed } =
            verify(wallet, self.known()?.as_ref(), &self.state.links, self.reader(), &received)?;
        if head_hashes.is_empty() {
            return Ok(());
        }
        let was_accepted =
            self.state.pending.take().is_some_and(|(hash, _)| head_hashes.contains(&hash));
        let origin = ConflictOrigin { device: self.keys.member.id(), time_s: now_s };
        self.state.records.advance(&fresh, &removed, was_accepted, origin);
        self.code.take_if(|_| known.membership.active(&origin.device).is_some());
        self.state.links.extend(links);
        self.state.head = Some((known.head, known.frontier, known.entries));
        Ok(())
    }

    /// The commit to send, if there is one. `region` is for a new wallet.
    pub fn commit(&mut self, region: u8, now_s: u64) -> Result<Option<String>> {
        if self.state.pending.is_none() && self.state.records.has_changes() {
            let (known, own) = (self.known()?, &self.keys.member);
            let (mut chain, before) = match &known {
                Some(known) => (
                    Chain::of(known),
                    Keyring::open(
                        self.reader(),
                        known.membership.wallet(),
                        &self.state.links,
                        u32::MAX,
                    )?
                    .newest(),
                ),
                None => {
                    let genesis = Genesis {
                        region,
                        nonce: rng().random(),
                        members: vec![*own.member(), *self.reader().member()],
                    };
                    (Chain::begin(&[own, self.reader()], genesis)?, None)
                }
            };
            if let (Some(code), Some(key)) = (&self.code, &before) {
                chain.add(&[code, own], own.member(), key)?;
            }
            let key = match before {
                Some(key) if !chain.membership.rotation_due() => key,
                before => chain.rotate(own, before.as_ref())?,
            };
            let changes = self.state.records.encrypt(known.as_ref(), &key)?;
            let commit = draft::commit(known.as_ref(), chain, changes, own, now_s)?.commit;
            self.state.pending = Some((commit.head.hash(), http::commit(&commit)));
        }
        Ok(self.state.pending.clone().map(|(_, commit)| commit))
    }

    /// The commit that continues a restored wallet, if its `links` reach beyond its head. A device without a state
    /// passes the `frames` of a pull, unless the cluster has no head.
    pub fn continuation(
        &self,
        frames: Option<String>,
        links: &str,
        now_s: u64,
    ) -> Result<Option<String>> {
        let known = match frames.as_deref().map(http::received).transpose()? {
            Some(received) => Some(authenticate(received.head.head().wallet, &received)?),
            None => self.known()?,
        };
        let covered = known.as_ref().map_or(0, |known| known.membership.links());
        let links = Vec::from_iter(http::links(links)?.into_iter().skip(covered as usize));
        if links.is_empty() {
            return Ok(None);
        }
        Ok(Some(http::commit(&continuation(known.as_ref(), links, self.reader(), now_s)?)))
    }

    /// Drops a commit that the cluster has refused for good. Its changes stay.
    pub fn forget_commit(&mut self) {
        self.state.pending = None;
    }
}

impl Device {
    fn reader(&self) -> &SoftwareMember {
        self.code.as_ref().unwrap_or(&self.keys.member)
    }

    fn wallet(&self) -> Option<WalletId> {
        self.state.links.first().map(SignedLink::wallet)
    }

    fn known(&self) -> Result<Option<Known>> {
        let Some((head, frontier, entries)) = self.state.head.clone() else { return Ok(None) };
        let membership = Membership::after(None, &self.state.links).map_err(|(_, why)| why)?;
        Ok(Some(Known { head, frontier, membership, entries }))
    }
}
