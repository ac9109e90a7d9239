//! The issuer's memory: holders, grants, copies, and all codes, tokens and nonces that it gave out.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::SystemTime;

use crypto::jws;
use serde_json::Value;
use types::PublicKey;

use crate::error::Result;
use crate::options::{Configuration, OfferOptions, Settings, specimen};
use crate::signer::Signer;

/// Entries of the status list, and so the number of copies that an issuer can sign.
pub(crate) const COPIES_MAX: usize = 1 << 16;
/// Lifetime of offers, pending transactions and status lists.
pub(crate) const DAY_S: u64 = 86_400;
/// Lifetime of nonces and of the steps of a login, and the largest age of a proof.
pub(crate) const SHORT_S: u64 = 300;

pub(crate) const VALID: u8 = 0;
pub(crate) const REVOKED: u8 = 1;
const SUSPENDED: u8 = 2;
pub(crate) const CHANGED: u8 = 3;

pub(crate) type Form = HashMap<String, String>;

/// The requests that the issuer has seen, for tests.
#[derive(Clone, Default)]
pub struct Counters {
    /// Uses of each refresh token with a valid DPoP proof.
    pub refresh_uses: BTreeMap<String, u32>,
    /// Successful refreshes.
    pub refreshes: u32,
    /// Uses of a refresh token that was already replaced.
    pub reuses: u32,
    /// Grants that wallets have revoked.
    pub revocations: u32,
    /// Responses with credentials.
    pub batches: u32,
    /// Copies in those responses.
    pub copies: u32,
    /// Requests for the status list.
    pub status_fetches: u32,
    /// The first thousand refusals as `code: description`, without the demands for a DPoP nonce.
    pub refusals: Vec<String>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) settings: Settings,
    pub(crate) counters: Counters,
    pub(crate) holders: HashMap<String, Holder>,
    /// Other values name a grant by its index.
    pub(crate) grants: Vec<Grant>,
    /// Holder keys and `jti` values, which work once.
    pub(crate) seen: HashSet<String>,
    /// The signed status list, and when it was signed.
    pub(crate) list: Option<(String, u64)>,
    /// Each with its end in Unix seconds.
    handles: HashMap<String, (Handle, u64)>,
}

pub(crate) struct Holder {
    pub(crate) claims: Value,
    pub(crate) is_suspended: bool,
    /// The status of each copy by its index in the list, apart from a suspension.
    pub(crate) copies: BTreeMap<u32, u8>,
}

#[derive(Clone, Default)]
pub(crate) struct Grant {
    pub(crate) options: OfferOptions,
    pub(crate) configurations: Vec<Configuration>,
    pub(crate) client_id: Option<String>,
    /// Thumbprint of the DPoP key.
    pub(crate) key: Option<String>,
    /// The authorization request of a login.
    pub(crate) request: Form,
    pub(crate) is_ended: bool,
}

/// The meaning of a random text that the issuer gave out.
#[derive(Clone)]
pub(crate) enum Handle {
    Offer(Value),
    IssuerState(usize),
    PreAuthorizedCode(usize),
    Request(usize),
    Code(usize),
    AccessToken(usize),
    RefreshToken { grant: usize, is_spent: bool },
    Transaction(usize, Configuration, Vec<PublicKey>),
    DpopNonce,
    Nonce,
}

impl State {
    pub(crate) fn new(settings: Settings) -> Self {
        Self { settings, ..Self::default() }
    }

    pub(crate) fn mint(&mut self, handle: Handle, lifetime_s: u64) -> String {
        let (text, now_s) = (jws::encode(rand::random::<[u8; 24]>()), now_s());
        if self.handles.len().is_multiple_of(1024) {
            self.handles.retain(|_, (_, end_s)| *end_s > now_s);
        }
        self.handles.insert(text.clone(), (handle, now_s.saturating_add(lifetime_s)));
        text
    }

    pub(crate) fn find(&self, text: &str) -> Option<Handle> {
        let (handle, end_s) = self.handles.get(text)?;
        (*end_s > now_s()).then(|| handle.clone())
    }

    /// Ends a handle. A refresh token stays known, so that its reuse shows.
    pub(crate) fn spend(&mut self, text: &str) {
        match self.handles.get_mut(text) {
            Some((Handle::RefreshToken { is_spent, .. }, _)) => *is_spent = true,
            _ => drop(self.handles.remove(text)),
        }
    }

    pub(crate) fn add_grant(&mut self, grant: Grant) -> usize {
        self.holder(&grant.options.holder);
        self.grants.push(grant);
        self.grants.len() - 1
    }

    /// The holder of this name. A new one has the claims of the specimen.
    pub(crate) fn holder(&mut self, name: &str) -> &mut Holder {
        let new = || Holder { claims: specimen(), is_suspended: false, copies: BTreeMap::new() };
        self.holders.entry(name.to_owned()).or_insert_with(new)
    }

    /// The token of the status list. It stays the same until a status changes or half its lifetime has passed.
    pub(crate) fn status_list(&mut self, signer: &Signer, uri: &str) -> Result<String> {
        let now_s = now_s();
        if let Some((token, _)) = self.list.as_ref().filter(|(_, at_s)| at_s + DAY_S / 2 > now_s) {
            return Ok(token.clone());
        }
        let mut statuses = vec![VALID; COPIES_MAX];
        for holder in self.holders.values() {
            for (index, status) in &holder.copies {
                let is_suspended = holder.is_suspended && *status != REVOKED;
                statuses[*index as usize] = if is_suspended { SUSPENDED } else { *status };
            }
        }
        let token =
            signer.status_list(uri, &statuses, now_s..now_s + DAY_S, self.settings.ttl_s)?;
        Ok(self.list.insert((token, now_s)).0.clone())
    }
}

pub(crate) fn now_s() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_secs())
}
