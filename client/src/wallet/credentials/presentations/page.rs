//! The records of the transaction log. A page has one field for each entry, and a tombstone for its deleted entries.
//!
//! A tombstone is a blank entry with the used copies, so clients that know no deletion still avoid these copies. Its
//! field is named after its content, so a merge keeps the tombstones of both sides.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::json;
use sync::record::{Conflict, Record};
use types::hash::tagged_16;
use types::{MemberId, RecordId};

use super::{LogEntry, Logged, Outcome};
use crate::error::Result;
use crate::wallet::{PAGES, Wallet};

/// Deleted entries count too, which limits the size of a tombstone.
const PAGE_ENTRIES: usize = 100;

#[derive(Serialize, Deserialize)]
struct Field {
    #[serde(flatten)]
    entry: LogEntry,
    /// Ids of deleted entries. Only a tombstone has any.
    #[serde(default)]
    deleted: BTreeSet<String>,
}

pub(super) struct Page {
    pub(super) record: Record,
    /// The readable fields, also those that a merge has set aside.
    fields: BTreeMap<String, Field>,
}

pub(super) fn is_page(record: &Record) -> bool {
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
    pub(super) fn new(record: Record) -> Self {
        let parse = |(key, json): (String, String)| {
            let mut field: Field = serde_json::from_str(&json).ok()?;
            field.entry.id = digest(&key);
            Some((key, field))
        };
        Self { fields: all_fields(&record).into_iter().filter_map(parse).collect(), record }
    }

    /// The entries with the names of their fields, also deleted entries that a merge has brought back.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&String, &LogEntry)> {
        let entries = self.fields.iter().filter(|(_, field)| field.deleted.is_empty());
        entries.map(|(key, field)| (key, &field.entry))
    }

    /// The ids in the tombstones.
    pub(super) fn deleted(&self) -> impl Iterator<Item = &String> {
        self.fields.values().flat_map(|field| &field.deleted)
    }

    /// The issue and the index of each copy that has left a device.
    pub(super) fn used_copies(&self) -> impl Iterator<Item = &(String, usize)> {
        self.fields.values().flat_map(used_copies)
    }

    /// The record with one tombstone in place of these entries, and without conflicts. `None` if it has no such entry.
    pub(super) fn without(mut self, ids: &BTreeSet<String>) -> Option<Record> {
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

impl Wallet {
    /// Reads the whole log.
    pub(super) fn log_pages(&self) -> Result<BTreeMap<RecordId, Page>> {
        let read =
            |id| Some((id, Page::new(self.local.record(&id).ok()??.record.filter(is_page)?)));
        Ok(self.local.record_ids()?.into_iter().filter_map(read).collect())
    }

    /// Adds an entry to the last page of this device. Keys sort by time.
    pub(crate) fn log_presentation(&mut self, key: &str, entry: &LogEntry) -> Result<()> {
        let mut number = self.last_page()?;
        loop {
            let page = self.own_page(number)?;
            if page.entries().count() + page.deleted().count() < PAGE_ENTRIES {
                return self.write_entry(page, key, entry);
            }
            number += 1;
        }
    }

    /// Sets the outcome of an entry of this device, unless the owner has deleted the entry meanwhile.
    pub(crate) fn log_outcome(&mut self, key: &str, outcome: Outcome) -> Result<()> {
        for number in (1..=self.last_page()?).rev() {
            let page = self.own_page(number)?;
            if let Some(entry) = page.fields.get(key).map(|field| field.entry.clone()) {
                return self.write_entry(page, key, &LogEntry { outcome, ..entry });
            }
        }
        Ok(())
    }

    fn write_entry(&mut self, mut page: Page, key: &str, entry: &LogEntry) -> Result<()> {
        page.record.fields.insert(key.to_owned(), json!(entry).to_string());
        self.put_any(page.record)
    }

    /// Reads only the index of names.
    fn last_page(&self) -> Result<u64> {
        let mut last = 1;
        while !self.local.named(&self.page_name(last + 1))?.is_empty() {
            last += 1;
        }
        Ok(last)
    }

    fn own_page(&self, number: u64) -> Result<Page> {
        let name = self.page_name(number);
        Ok(Page::new(self.find_record(&name)?.unwrap_or_else(|| Record::new(PAGES, name, []))))
    }

    fn page_name(&self, number: u64) -> String {
        format!("{PAGES}/{}/{number}", self.device())
    }
}
