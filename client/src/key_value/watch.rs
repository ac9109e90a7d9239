//! Watches of a prefix.
//!
//! A watch compares the entries at the head with those that it has reported. It needs no log of changes, so a slow
//! reader or a broken connection can skip values, but never the last one. It looks only at the records that have
//! changed since its last look.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use futures::stream::BoxStream;
use types::RecordId;

use super::{Entry, KeyValue};
use crate::error::Result;
use crate::wallet::{Cursor, Records};

/// News of [`KeyValue::watch`].
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyValueEvent {
    /// An entry that is present, new or changed.
    Put(Entry),
    /// The name of a reported entry that is gone.
    Deleted(String),
    /// The reader has all entries: for the first time, or after [`KeyValueEvent::Offline`].
    Online,
    /// No node answers, for this reason. The watch keeps trying.
    Offline(String),
}

impl KeyValue {
    /// Reports the entries whose names begin with `prefix`, and then their changes. It ends like a [`crate::Watch`].
    pub fn watch(&self, prefix: &str) -> BoxStream<'static, Result<KeyValueEvent>> {
        let mut reader = Reader { prefix: prefix.to_owned(), ..Reader::default() };
        self.wallet.watch_records(move |records, obstacle| match obstacle {
            Some(reason) => Ok(reader.go_offline(reason)),
            None => reader.next(records),
        })
    }
}

#[derive(Default)]
struct Reader {
    prefix: String,
    cursor: Option<Cursor>,
    /// The entries that the caller has, by their names in NFC.
    reported: BTreeMap<Arc<str>, Reported>,
    reported_names: BTreeMap<RecordId, Arc<str>>,
    /// The names of the round in progress. A name that changes often thus holds back no other.
    due: Option<BTreeSet<Arc<str>>>,
    /// The names of the next round.
    touched: BTreeSet<Arc<str>>,
    is_online: Option<bool>,
}

struct Reported {
    spelling: String,
    id: RecordId,
    write: Option<types::Entry>,
}

impl Reader {
    fn go_offline(&mut self, reason: String) -> Option<KeyValueEvent> {
        self.touched.extend(self.due.take().unwrap_or_default());
        (self.is_online.replace(false) != Some(false)).then_some(KeyValueEvent::Offline(reason))
    }

    fn next(&mut self, records: &Records) -> Result<Option<KeyValueEvent>> {
        self.note_touched(records)?;
        if let Some(event) = self.next_due(records)? {
            return Ok(Some(event));
        }
        self.due = Some(std::mem::take(&mut self.touched));
        self.next_due(records)
    }

    fn note_touched(&mut self, records: &Records) -> Result<()> {
        let touched = records.touched_since(&self.prefix, self.cursor.as_ref())?;
        self.touched.extend(touched.names);
        match touched.ids {
            Some(ids) => {
                let earlier_names = ids.iter().filter_map(|id| self.reported_names.get(id));
                self.touched.extend(earlier_names.cloned());
            }
            None => self.touched.extend(self.reported.keys().cloned()),
        }
        self.cursor = Some(touched.cursor);
        Ok(())
    }

    fn next_due(&mut self, records: &Records) -> Result<Option<KeyValueEvent>> {
        if self.due.is_none() {
            return Ok(None);
        }
        while let Some(name) = self.due.as_ref().and_then(BTreeSet::first).cloned() {
            // A name stays due if its record cannot be read now.
            let found = records.find_entry(&name)?;
            self.due.as_mut().map(BTreeSet::pop_first);
            if let Some(event) = self.report(records, name, found)? {
                return Ok(Some(event));
            }
        }
        self.due = None;
        Ok((self.is_online.replace(true) != Some(true)).then_some(KeyValueEvent::Online))
    }

    fn report(
        &mut self,
        records: &Records,
        name: Arc<str>,
        found: Option<crate::RecordInfo>,
    ) -> Result<Option<KeyValueEvent>> {
        let before = self.reported.remove(&name);
        if let Some(before) = &before
            && self.reported_names.get(&before.id) == Some(&name)
        {
            self.reported_names.remove(&before.id);
        }

        let id = found.as_ref().map(|found| found.id);
        let Some((id, entry)) = id.zip(found.and_then(Entry::of)) else {
            return Ok(before.map(|before| KeyValueEvent::Deleted(before.spelling)));
        };
        // A caller takes another spelling for another name, so the old one goes first.
        if let Some(before) = before.as_ref().filter(|before| before.spelling != entry.name) {
            self.due.get_or_insert_default().insert(name);
            return Ok(Some(KeyValueEvent::Deleted(before.spelling.clone())));
        }

        let write = records.known()?.entries.get(&id).copied();
        self.reported_names.insert(id, name.clone());
        self.reported.insert(name, Reported { spelling: entry.name.clone(), id, write });
        let is_new = before.is_none_or(|before| before.write != write);
        Ok(is_new.then_some(KeyValueEvent::Put(entry)))
    }
}

/// Shows no name and no value.
impl fmt::Debug for KeyValueEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Put(entry) => write!(f, "Put({entry:?})"),
            Self::Deleted(_) => f.write_str("Deleted"),
            Self::Online => f.write_str("Online"),
            Self::Offline(reason) => write!(f, "Offline({reason:?})"),
        }
    }
}
