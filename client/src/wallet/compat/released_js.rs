//! Reads the bytes that `Wallet.save()` of the first TypeScript package wrote: `HFjs`, the byte 1, and CBOR.
//!
//! They have the keys, the verified state, the records, the unsent changes and the commit in progress. They lack the
//! hashes of earlier heads, so such a wallet cannot compare or heal. Its class in TypeScript has neither method.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64URL};
use bytes::Bytes;
use ciborium::Value;
use prost::Message;
use proto::v1;
use serde::{Deserialize, de::IgnoredAny};
use types::{
    Commit, Entries, Entry, Frontier, Membership, RecordId, Secret, SignedHead, SignedLink,
};

use crate::error::Result;
use crate::keys::{Keys, PLAIN, Protection};
use crate::local::{Change, Fresh, Known, LocalChange, LocalError, PENDING, Update};
use crate::place::Place;
use crate::wallet::Wallet;
use crate::wallet::lifecycle::open::{Env, prepare};
use crate::{Client, Record, store::Store};

const DAMAGED: LocalError = LocalError::Damaged("the saved wallet");

#[derive(Deserialize)]
struct State {
    head: (SignedHead, Frontier, Entries),
    links: Vec<SignedLink>,
    records: Records,
    /// Head hash and JSON of the commit in progress.
    pending: Option<(IgnoredAny, String)>,
}

/// A table has a version and an encoded record, which is missing if it is deleted or omitted.
#[derive(Deserialize)]
struct Records {
    head: BTreeMap<RecordId, (u64, Option<Value>)>,
    changes: BTreeMap<RecordId, (u64, Option<Value>)>,
    /// The changes in the last commit.
    sent: BTreeMap<RecordId, IgnoredAny>,
    /// Hashed names of the omitted records.
    elsewhere: BTreeMap<RecordId, [u8; 32]>,
}

impl Client {
    /// Fills an empty store from what follows `HFjs` and the byte 1 in a save of the first TypeScript package. The
    /// wallet has [`Protection::FileMode`].
    #[doc(hidden)]
    pub fn load_released_js(&self, saved: &[u8], store: Arc<dyn Store>) -> Result<Wallet> {
        let (keys, State { head: (head, frontier, entries), links, records, pending }) =
            ciborium::from_reader::<(Vec<u8>, State), _>(saved).map_err(|_| DAMAGED)?;
        let (place, keys) = (Place::Custom(store), Secret::new(keys));
        let file = Secret::new([PLAIN, keys.expose()].concat());
        let keys = Keys::open(file.expose(), &Protection::FileMode, &place.name())?;
        let mut wallet =
            Wallet::new(prepare(Env { place, ..Env::of(self) }, keys, head.head().wallet)?);
        let membership = Membership::after(None, &links).map_err(|_| DAMAGED)?;
        let known = Known { head, frontier, membership, entries };
        wallet.store_released(&known, &links, records, pending.is_some())?;
        if let Some((_, json)) = pending {
            wallet
                .core
                .records()
                .local
                .set_row(PENDING, Some(&parse_commit(&json).ok_or(DAMAGED)?))?;
        }
        // Checks that the parts match the head.
        wallet.core.exchange.records.reload()?;
        Ok(wallet)
    }
}

impl Wallet {
    fn store_released(
        &self,
        known: &Known,
        links: &[SignedLink],
        Records { mut head, mut changes, sent, elsewhere }: Records,
        is_sending: bool,
    ) -> Result<()> {
        let at_head = |entry: &Entry| {
            let (_, record) = head.remove(&entry.id)?;
            let data = record.map_or(Ok(Vec::new()), Value::into_bytes).ok()?;
            Some(Fresh { entry: *entry, data: Secret::new(data) })
        };
        let fresh: Vec<_> =
            known.entries.iter().map(at_head).collect::<Option<_>>().ok_or(DAMAGED)?;
        let name_row = |fresh: &Fresh| {
            Some(
                self.core.records().local.name_rows(&fresh.at_head().record?.name, &fresh.entry.id),
            )
        };
        // The deletion of a new record matters only if the commit in progress may create that record.
        changes.retain(|id, change| *change != (0, None) || is_sending && sent.contains_key(id));
        let change = |(id, (base, record)): (RecordId, (u64, Option<Value>))| {
            let change = match record {
                Some(record) => Change::Put(Record::decode(record.as_bytes()?).ok()?),
                None => Change::Delete,
            };
            Some((id, Some(LocalChange { base, change })))
        };
        let changes = changes.into_iter().map(change).collect::<Option<_>>().ok_or(DAMAGED)?;
        self.core.records().local.apply(&Update {
            known,
            links,
            head_hashes: &[known.head.hash()],
            fresh: &fresh,
            name_rows: &fresh.iter().filter_map(name_row).flatten().collect::<Vec<_>>(),
            removed: &[],
            deleted_here: &[],
            cause: None,
            changes: &changes,
            settles_pending: false,
        })?;
        for (id, hash) in elsewhere {
            self.core.records().note_omitted_by_hash(&hash, &id)?;
        }
        Ok(())
    }
}

/// Converts a commit from the JSON of the HTTP API to the bytes that the local copy stores.
fn parse_commit(json: &str) -> Option<Vec<u8>> {
    use serde_json::Value as Json;

    let bytes = |text: &Json| BASE64URL.decode(text.as_str()?).ok().map(Bytes::from);
    let list = |list: &Json| list.as_array()?.iter().map(bytes).collect::<Option<Vec<_>>>();
    let link = |link: &Json| {
        Some(v1::SignedLink { link: bytes(&link["link"])?, signatures: list(&link["signatures"])? })
    };
    let json: Json = serde_json::from_str(json).ok()?;
    let (head, signature) = (bytes(&json["head"]["head"])?, bytes(&json["head"]["signature"])?);
    let commit = v1::Commit {
        head: Some(v1::SignedHead { head, signature }),
        between: Vec::new(),
        links: json["links"].as_array()?.iter().map(link).collect::<Option<_>>()?,
        envelopes: list(&json["envelopes"])?,
        removed: list(&json["removed"])?,
    };
    Commit::try_from(&commit).ok().map(|_| commit.encode_to_vec())
}

#[cfg(test)]
mod tests;
