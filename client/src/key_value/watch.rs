//! Watches of a prefix.
//!
//! A watch compares the entries at the head with those that it has reported. It needs no log of changes, so a slow
//! reader or a broken connection can skip values, but never the last one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use futures::stream::BoxStream;

use super::{Entry, KeyValue};
use crate::error::Result;
use crate::wallet::Wallet;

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
        self.wallet.watch_records(move |wallet, obstacle| match obstacle {
            Some(reason) => Ok(reader.go_offline(reason)),
            None => reader.next(wallet),
        })
    }
}

#[derive(Default)]
struct Reader {
    prefix: String,
    /// The spelling and the last write of each reported entry, by its name in NFC.
    reported: BTreeMap<Arc<str>, (String, Option<types::Entry>)>,
    /// The names that the last comparison has found, until all are reported.
    due: Option<BTreeSet<Arc<str>>>,
    is_online: Option<bool>,
}

impl Reader {
    fn go_offline(&mut self, reason: String) -> Option<KeyValueEvent> {
        self.due = None;
        (self.is_online.replace(false) != Some(false)).then_some(KeyValueEvent::Offline(reason))
    }

    fn next(&mut self, wallet: &Wallet) -> Result<Option<KeyValueEvent>> {
        if let Some(event) = self.next_due(wallet)? {
            return Ok(Some(event));
        }
        self.due = Some(self.compare(wallet)?);
        self.next_due(wallet)
    }

    fn next_due(&mut self, wallet: &Wallet) -> Result<Option<KeyValueEvent>> {
        let Some(mut due) = self.due.take() else { return Ok(None) };
        while let Some(name) = due.pop_first() {
            if let Some(event) = self.report(wallet, name)? {
                self.due = Some(due);
                return Ok(Some(event));
            }
        }
        Ok((self.is_online.replace(true) != Some(true)).then_some(KeyValueEvent::Online))
    }

    fn compare(&self, wallet: &Wallet) -> Result<BTreeSet<Arc<str>>> {
        let present = wallet.last_writes(&self.prefix)?;
        let is_gone =
            |name: &&Arc<str>| present.binary_search_by_key(name, |(name, _)| name).is_err();
        let mut due = BTreeSet::from_iter(self.reported.keys().filter(is_gone).cloned());
        for (name, write) in present {
            if self.reported.get(&name).is_none_or(|(_, reported)| *reported != write) {
                due.insert(name);
            }
        }
        Ok(due)
    }

    fn report(&mut self, wallet: &Wallet, name: Arc<str>) -> Result<Option<KeyValueEvent>> {
        let found = wallet.find_entry(&name)?;
        let write = found.as_ref().and_then(|found| wallet.last_write(&found.id));
        // A reader takes another spelling for another name, so the old one goes first.
        let is_same_name = |entry: &Entry| {
            self.reported.get(&name).is_none_or(|(spelling, _)| *spelling == entry.name)
        };
        Ok(match found.and_then(Entry::of).filter(is_same_name) {
            Some(entry) => {
                let before = self.reported.insert(name, (entry.name.clone(), write));
                before
                    .is_none_or(|(_, before)| before != write)
                    .then_some(KeyValueEvent::Put(entry))
            }
            None => {
                self.reported.remove(&name).map(|(spelling, _)| KeyValueEvent::Deleted(spelling))
            }
        })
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
