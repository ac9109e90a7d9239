//! The records of the transaction log. A page has one field for each entry, and a tombstone for its deleted entries.
//!
//! A tombstone is a blank entry with the used copies, so clients that know no deletion still avoid these copies. Its
//! field is named after its content, so a merge keeps the tombstones of both sides.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::json;
use sync::record::{Conflict, Record};
use types::MemberId;
use types::hash::tagged_16;

use crate::naming::PAGES;

/// Deleted entries count too, which limits the size of a tombstone.
const PAGE_ENTRIES: usize = 100;

/// One request of a verifier that the user has answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogEntry {
    /// Names the entry for [`crate::SharedWallet::delete_transactions`], on all devices. It is not serialized.
    #[serde(skip)]
    pub id: String,
    /// Unix seconds, by the clock of the device.
    pub time_s: u64,
    /// The device that answered.
    #[serde(with = "as_text")]
    pub device: MemberId,
    /// The verifier's client id.
    pub verifier: String,
    /// The name in the verifier's certificate.
    pub verifier_name: Option<String>,
    /// Whether the device trusted that certificate.
    pub is_trusted: bool,
    /// Whether the claims left the device.
    pub outcome: Outcome,
    /// The credentials that were chosen for the request.
    pub credentials: Vec<Logged>,
}

/// The end of a presentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The verifier has taken the response.
    Sent,
    /// The user has refused, and no claim has left.
    Declined,
    /// The verifier has got the claims, and has answered with an error.
    Failed,
    /// No answer came, so the verifier may have the claims.
    Unknown,
}

/// A credential in a [`LogEntry`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Logged {
    /// `vct` or `docType`.
    pub credential_type: String,
    /// The credential's issuer.
    pub issuer: String,
    /// Paths of the claims about the holder.
    pub claims: Vec<String>,
    /// Id of the issue, and index of the copy in it.
    pub(crate) copy: Option<(String, usize)>,
}

mod as_text {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};
    use types::MemberId;

    pub(crate) fn serialize<S: Serializer>(id: &MemberId, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(id)
    }

    pub(crate) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<MemberId, D::Error> {
        String::deserialize(from)?.parse().map_err(D::Error::custom)
    }
}

#[derive(Serialize, Deserialize)]
struct Field {
    #[serde(flatten)]
    entry: LogEntry,
    /// Ids of deleted entries. Only a tombstone has any.
    #[serde(default)]
    deleted: BTreeSet<String>,
}

pub(crate) struct Page {
    pub(crate) record: Record,
    /// The readable fields, also those that a merge has set aside.
    fields: BTreeMap<String, Field>,
}

pub(crate) fn is_page(record: &Record) -> bool {
    record.name.starts_with(PAGES)
}

/// The id of an entry is the digest of its field's name, because that name contains the time.
fn digest(text: &str) -> String {
    hex::encode(&tagged_16("holdfast/1 log entry", &[text.as_bytes()])[..8])
}

fn all_fields(record: &Record) -> BTreeMap<String, String> {
    let aside = record.conflicts.iter().filter_map(Conflict::record).flat_map(|page| page.fields);
    aside.chain(record.fields.clone()).collect()
}

fn used_copies(field: &Field) -> impl Iterator<Item = &(String, usize)> {
    let copies = field.entry.credentials.iter().filter_map(|logged| logged.copy.as_ref());
    copies.filter(|_| field.entry.outcome != Outcome::Declined)
}

fn tombstone(deleted: BTreeSet<String>, copies: BTreeSet<(String, usize)>) -> Field {
    let mark = |copy| Logged {
        credential_type: String::new(),
        issuer: String::new(),
        claims: Vec::new(),
        copy: Some(copy),
    };
    let entry = LogEntry {
        id: String::new(),
        time_s: 0,
        device: MemberId::ZERO,
        verifier: "deleted entries".into(),
        verifier_name: None,
        is_trusted: false,
        outcome: Outcome::Unknown,
        credentials: copies.into_iter().map(mark).collect(),
    };
    Field { entry, deleted }
}

impl Page {
    pub(crate) fn new(record: Record) -> Self {
        let parse = |(key, json): (String, String)| {
            let mut field: Field = serde_json::from_str(&json).ok()?;
            field.entry.id = digest(&key);
            Some((key, field))
        };
        Self { fields: all_fields(&record).into_iter().filter_map(parse).collect(), record }
    }

    /// The entries with the names of their fields, also deleted entries that a merge has brought back.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&String, &LogEntry)> {
        let entries = self.fields.iter().filter(|(_, field)| field.deleted.is_empty());
        entries.map(|(key, field)| (key, &field.entry))
    }

    /// The entry in the field with this name.
    pub(crate) fn entry(&self, key: &str) -> Option<&LogEntry> {
        self.fields.get(key).map(|field| &field.entry)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.entries().count() + self.deleted().count() >= PAGE_ENTRIES
    }

    /// Whether the page has changed since `before` in another way than by presentations.
    pub(crate) fn is_irregular(&self, before: Option<Record>) -> bool {
        let before = Self::new(before.unwrap_or_else(|| Record::new("", "", [])));
        let deleted: BTreeSet<_> = self.deleted().collect();
        deleted != before.deleted().collect()
            || self.record.conflicts != before.record.conflicts
            || self.record.fields.contains_key(Record::FIELD_ASIDE_FROM)
            || self.entries().any(|(_, entry)| deleted.contains(&entry.id))
    }

    /// The ids in the tombstones.
    pub(crate) fn deleted(&self) -> impl Iterator<Item = &String> {
        self.fields.values().flat_map(|field| &field.deleted)
    }

    /// The issue and the index of each copy that has left a device.
    pub(crate) fn used_copies(&self) -> impl Iterator<Item = &(String, usize)> {
        self.fields.values().flat_map(used_copies)
    }

    /// The record with one tombstone in place of these entries, and without conflicts. `None` if it has no such entry.
    pub(crate) fn without(mut self, ids: &BTreeSet<String>) -> Option<Record> {
        let present = self.entries().map(|(_, entry)| entry.id.clone());
        let mut deleted = BTreeSet::from_iter(present.filter(|id| ids.contains(id)));
        deleted.first()?;
        deleted.extend(self.deleted().cloned());
        self.fields.retain(|_, field| !field.deleted.is_empty() || ids.contains(&field.entry.id));
        let json = json!(tombstone(deleted, self.used_copies().cloned().collect())).to_string();
        let mut record = self.record;
        record.fields = all_fields(&record);
        record.conflicts.clear();
        record.fields.retain(|key, _| !self.fields.contains_key(key));
        record.fields.insert(format!("0-{}", digest(&json)), json);
        Some(record)
    }
}
