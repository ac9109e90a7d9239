//! The records of a device in memory, with its local changes.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::mem::take;

use crypto::WalletKey;
use rand::RngExt;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sync::change::{AtHead, Change, LocalChange};
use sync::draft::RecordChanges;
use sync::error::{Refusal, Usage};
use sync::known::{Fresh, Known};
use sync::merge::{Heads, merge};
use sync::record::{ConflictOrigin, Record};
use sync::{random::rng, sharing::Scope};
use types::{RecordId, Secret};
use wasm_bindgen::prelude::*;

use crate::{Device, Result};

/// Records with their version at the head. `None` is a deletion, or a record that this device does not store.
type Table = BTreeMap<RecordId, (u64, Option<Saved>)>;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(into = "ciborium::Value", try_from = "ciborium::Value")]
struct Saved(Record);

impl From<Saved> for ciborium::Value {
    fn from(saved: Saved) -> Self {
        Self::Bytes(saved.0.encode().to_vec())
    }
}

impl TryFrom<ciborium::Value> for Saved {
    type Error = sync::record::RecordError;

    fn try_from(value: ciborium::Value) -> Result<Self, Self::Error> {
        Record::decode(&value.into_bytes().unwrap_or_default()).map(Self)
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Records {
    head: Table,
    changes: Table,
    /// The changes in the last commit.
    sent: Table,
    /// Hashed names of the records that this device does not store.
    elsewhere: BTreeMap<RecordId, [u8; 32]>,
}

#[wasm_bindgen]
impl Device {
    pub fn put(&mut self, name: &str, body: &[u8]) -> Result<()> {
        let mut record = Record::new("opaque", name, body);
        if record.is_reserved() {
            return Err(Usage::ReservedName(record.name).into());
        }
        if let Ok(present) = self.state.records.get(name) {
            (record.conflicts, record.sharing) = (present.conflicts, present.sharing);
            if present.kind == record.kind {
                record.fields = present.fields;
            }
        }
        self.state.records.put(record)
    }

    pub fn set_field(&mut self, name: &str, field: String, value: String) -> Result<()> {
        let mut record = self.state.records.get(name)?;
        record.fields.insert(field, value);
        self.state.records.put(record)
    }

    pub fn get(&self, name: &str, conflict: usize) -> Result<Vec<u8>> {
        Ok(self.state.records.value(name, conflict)?.body.to_vec())
    }

    pub fn settle(&mut self, name: &str, conflict: usize) -> Result<()> {
        let mut record = self.state.records.value(name, conflict)?;
        record.conflicts.clear();
        self.state.records.put(record)
    }

    pub fn remove(&mut self, name: &str) -> Result<()> {
        let (id, version, _) = self.state.records.find(name)?;
        self.state.records.changes.insert(id, (version, None));
        Ok(())
    }

    /// All records without their bodies, as JSON.
    pub fn entries(&self) -> String {
        let entry = |(.., Record { name, kind, policy, fields, conflicts, .. }): (
            _,
            _,
            &Record,
        )| {
            json!({ "name": name, "kind": kind, "policy": policy, "fields": fields, "conflicts": conflicts.len() })
        };
        self.state.records.all().map(entry).collect::<serde_json::Value>().to_string()
    }
}

impl Records {
    fn all(&self) -> impl Iterator<Item = (RecordId, u64, &Record)> {
        let all =
            self.head.iter().filter(|(id, _)| !self.changes.contains_key(id)).chain(&self.changes);
        all.filter_map(|(id, (version, record))| Some((*id, *version, &record.as_ref()?.0)))
            .filter(|(.., record)| !record.is_reserved())
    }

    fn find(&self, name: &str) -> Result<(RecordId, u64, &Record), Refusal> {
        self.all()
            .find(|(.., record)| record.name == name)
            .ok_or_else(|| Refusal::NoSuchRecord(name.into()))
    }

    fn get(&self, name: &str) -> Result<Record, Refusal> {
        self.value(name, 0)
    }

    /// The record, or its conflicting value with this number from 1.
    fn value(&self, name: &str, number: usize) -> Result<Record, Refusal> {
        let (.., record) = self.find(name)?;
        let value = number.checked_sub(1).map_or_else(
            || Some(record.clone()),
            |at| record.conflicts.get(at)?.applied_to(record),
        );
        value.ok_or_else(|| Refusal::NoSuchConflict { name: name.into(), number })
    }

    pub(crate) fn put(&mut self, record: Record) -> Result<()> {
        record.check()?;
        if self.elsewhere.values().any(|hash| *hash == name_hash(&record)) {
            return Err(Usage::Record {
                name: record.name,
                problem: "exists on other devices only; choose another name",
            }
            .into());
        }
        let (id, version) = self.find(&record.name).map_or_else(
            |_| (RecordId::from_bytes(rng().random()), 0),
            |(id, version, _)| (id, version),
        );
        self.changes.insert(id, (version, Some(Saved(record))));
        Ok(())
    }

    /// Drops the deletions of records that the cluster never got. No commit may be open.
    pub(crate) fn has_changes(&mut self) -> bool {
        self.changes.retain(|_, change| *change != (0, None));
        !self.changes.is_empty()
    }

    pub(crate) fn encrypt(
        &mut self,
        known: Option<&Known>,
        key: &WalletKey,
    ) -> Result<RecordChanges> {
        let mut encrypted = RecordChanges::default();
        self.sent.clear();
        for (id, change) in &self.changes {
            let data = change.1.as_ref().map(|saved| Secret::new(saved.0.encode().to_vec()));
            if encrypted.has_room(data.as_ref().map_or(0, Secret::len)) {
                encrypted.add(id, data, known, key)?;
                self.sent.insert(*id, change.clone());
            }
        }
        Ok(encrypted)
    }

    /// Moves to a new head, which has the last commit if that `was_accepted`.
    pub(crate) fn advance(
        &mut self,
        fresh: &[Fresh],
        removed: &[RecordId],
        was_accepted: bool,
        origin: ConflictOrigin,
    ) {
        let (mut before, sent) = (self.head.clone(), take(&mut self.sent));
        for (id, (version, record)) in sent.into_iter().filter(|_| was_accepted) {
            if let Some((_, later)) = self.changes.remove(&id).filter(|(_, later)| *later != record)
            {
                self.changes.insert(id, (version + 1, later));
            }
            before.insert(id, (version + 1, record));
        }
        self.head.retain(|id, _| !removed.contains(id));
        self.head.extend(fresh.iter().map(|fresh| {
            (fresh.entry.id, (fresh.entry.version, fresh.at_head().record.map(Saved)))
        }));
        let change = |(base, saved): (u64, Option<Saved>)| LocalChange {
            base,
            change: saved.map_or(Change::Delete, |saved| Change::Put(saved.0)),
        };
        let changes =
            take(&mut self.changes).into_iter().map(|(id, local)| (id, change(local))).collect();
        let Ok((changes, _)) = merge(changes, &BothHeads(&before, &self.head), origin);
        for (id, LocalChange { base, change }) in changes {
            self.changes.insert(
                id,
                (base, if let Change::Put(record) = change { Some(Saved(record)) } else { None }),
            );
        }
        self.elsewhere.retain(|id, _| matches!(self.head.get(id), Some((_, None))));
        for (id, (_, record)) in
            self.head.iter_mut().filter(|(id, _)| !self.changes.contains_key(id))
        {
            if let Some(Saved(omitted)) =
                record.take_if(|saved| !Scope::Synced.covers(&origin.device, &saved.0))
            {
                self.elsewhere.insert(*id, name_hash(&omitted));
            }
        }
    }
}

fn name_hash(record: &Record) -> [u8; 32] {
    types::tagged("holdfast/1 name", &[record.name.as_bytes()])
}

struct BothHeads<'a>(&'a Table, &'a Table);

fn at_head(table: &Table, id: &RecordId) -> Option<AtHead> {
    table
        .get(id)
        .cloned()
        .map(|(version, saved)| AtHead { version, record: saved.map(|saved| saved.0) })
}

impl Heads<Infallible> for BothHeads<'_> {
    fn before(&self, id: &RecordId) -> Result<Option<AtHead>, Infallible> {
        Ok(at_head(self.0, id))
    }

    fn after(&self, id: &RecordId) -> Result<Option<AtHead>, Infallible> {
        Ok(at_head(self.1, id))
    }

    fn holds(&self, id: &RecordId) -> bool {
        self.1.contains_key(id)
    }

    fn named(&self, name: &str) -> Result<Vec<RecordId>, Infallible> {
        Ok(self
            .1
            .iter()
            .filter(|(_, (_, saved))| saved.as_ref().is_some_and(|saved| saved.0.name == name))
            .map(|(id, _)| *id)
            .collect())
    }
}
