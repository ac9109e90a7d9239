//! Brings records back from an extract: the file with one wallet that operators get out of a backup.
//!
//! A value returns as an ordinary edit, and never replaces a present one. The wallet's own records, such as its log of
//! presentations, never return. Received credentials return as in an undo, without copies and tokens that may be spent.

use std::collections::BTreeSet;

use crypto::typed::composed;
use sync::record::Record;
use types::Entry;

use super::undo::{RESTORED, drop_conflicting_batches};
use crate::error::{Refusal, Result};
use crate::local::replaced::{is_worth_keeping, stays_in};
use crate::naming::with_remark;
use crate::wallet::Wallet;
use verify::EarlierState;

pub(in crate::wallet) mod verify;

/// The values of an extract that the wallet no longer has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ExtractListing {
    /// The number of the wallet's head in the backup.
    pub seq: u64,
    /// When that head was signed, in Unix seconds by the signer's clock.
    pub time_s: u64,
    /// Names of the records that were deleted since.
    pub deleted: Vec<String>,
    /// Names of the records that have another value now.
    pub overwritten: Vec<String>,
    /// Number of records in the extract that this device cannot decrypt.
    pub unreadable: u64,
}

impl Wallet {
    /// See [`crate::SharedWallet::list_extract`].
    pub(in crate::wallet) async fn list_extract(&mut self, file: &[u8]) -> Result<ExtractListing> {
        let EarlierState { head, records, unreadable } = self.restorable_state(file).await?;
        let (mut deleted, mut overwritten) = (Vec::new(), Vec::new());
        for (entry, record) in records {
            match self.free_name_for(&entry, &record)? {
                Some(name) if name == record.name => deleted.push(name),
                Some(_) => overwritten.push(record.name),
                None => {}
            }
        }
        Ok(ExtractListing { seq: head.seq, time_s: head.time_s, deleted, overwritten, unreadable })
    }

    /// See [`crate::SharedWallet::restore_extract`].
    pub(in crate::wallet) async fn restore_extract(
        &mut self,
        file: &[u8],
        names: &[String],
    ) -> Result<Vec<String>> {
        let mut records = self.restorable_state(file).await?.records;
        let chosen = BTreeSet::from_iter(names.iter().map(|name| composed(name)));
        records.retain(|(_, record)| chosen.contains(&composed(&record.name)));
        let found = BTreeSet::from_iter(records.iter().map(|(_, record)| composed(&record.name)));
        if let Some(name) = chosen.difference(&found).next() {
            return Err(Refusal::NoSuchRecord(name.to_string()).into());
        }
        drop(found);
        self.batch(|wallet| {
            let mut restored = Vec::new();
            for (entry, mut record) in records {
                let Some(name) = wallet.free_name_for(&entry, &record)? else { continue };
                wallet.retire_spent_parts(&mut record)?;
                if let Some(present) = wallet.find_record(&record.name)? {
                    record.sharing = present.sharing;
                }
                record.name.clone_from(&name);
                wallet.replace_record(None, record)?;
                restored.push(name);
            }
            Ok(restored)
        })?
    }

    /// The records of an extract that may return, sorted by name.
    async fn restorable_state(&mut self, file: &[u8]) -> Result<EarlierState> {
        let mut state = Box::pin(self.open_extract(file)).await?;
        let withdrawn = self.withdrawn_by_active_devices()?;
        state.records.retain_mut(|(entry, record)| {
            drop_conflicting_batches(record);
            is_worth_keeping(record, None) && !withdrawn.contains(&entry.id)
        });
        state.records.sort_by(|one, other| one.1.name.cmp(&other.1.name));
        Ok(state)
    }

    /// The name under which an earlier value would return. `None` if the wallet has that value.
    fn free_name_for(&self, entry: &Entry, earlier: &Record) -> Result<Option<String>> {
        let is_unchanged = self.known()?.entries.get(&entry.id) == Some(entry);
        if is_unchanged && self.is_elsewhere(&earlier.name)?
            || self.successor_of(earlier)?.is_some()
        {
            return Ok(None);
        }
        let mut name = earlier.name.clone();
        loop {
            match self.find_record(&name)? {
                Some(present) if stays_in(earlier, &present) => return Ok(None),
                None if !self.is_elsewhere(&name)? && self.unreadable_named(&name)?.is_empty() => {
                    return Ok(Some(name));
                }
                _ => name = with_remark(&name, RESTORED),
            }
        }
    }
}
