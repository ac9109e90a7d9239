//! Brings records back from an extract: the file with one wallet that operators get out of a backup.
//!
//! A value returns as an ordinary edit, and never replaces a present one. The wallet's own records, such as its log of
//! presentations, never return. Received credentials return as in an undo, without copies and tokens that may be spent.

use std::collections::BTreeSet;

use crypto::typed::composed;
use sync::record::Record;
use types::Entry;

use super::restorable::{
    Beside, drop_conflicting_batches, place_beside, retire_spent_parts, successor_of,
};
use crate::error::{Refusal, Result};
use crate::local::shown::is_worth_keeping;
use crate::wallet::exchange::Exchange;
use crate::wallet::records::Records;
use verify::EarlierState;

pub(crate) mod verify;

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

/// See [`crate::SharedWallet::list_extract`].
pub(crate) async fn list(exchange: &mut Exchange, file: &[u8]) -> Result<ExtractListing> {
    let EarlierState { head, records, unreadable } = restorable_state(exchange, file).await?;
    let mut listing =
        ExtractListing { seq: head.seq, time_s: head.time_s, unreadable, ..Default::default() };
    for (entry, record) in records {
        match free_name_for(&exchange.records, &entry, &record)? {
            Some(name) if name == record.name => listing.deleted.push(name),
            Some(_) => listing.overwritten.push(record.name),
            None => {}
        }
    }
    Ok(listing)
}

/// See [`crate::SharedWallet::restore_extract`].
pub(crate) async fn restore(
    exchange: &mut Exchange,
    file: &[u8],
    names: &[String],
) -> Result<Vec<String>> {
    let mut earlier = restorable_state(exchange, file).await?.records;
    let chosen: BTreeSet<_> = names.iter().map(|name| composed(name)).collect();
    earlier.retain(|(_, record)| chosen.contains(&composed(&record.name)));
    let found: BTreeSet<_> = earlier.iter().map(|(_, record)| composed(&record.name)).collect();
    if let Some(name) = chosen.difference(&found).next() {
        return Err(Refusal::NoSuchRecord(name.clone()).into());
    }

    exchange.records.batch(|records| {
        let mut restored = Vec::new();
        for (entry, mut record) in earlier {
            let Some(name) = free_name_for(records, &entry, &record)? else { continue };
            retire_spent_parts(records, &mut record)?;
            if let Some(present) = records.find_record(&record.name)? {
                record.sharing = present.sharing;
            }
            record.name.clone_from(&name);
            records.replace(None, record)?;
            restored.push(name);
        }
        Ok(restored)
    })
}

/// The records of an extract that may return, sorted by name.
async fn restorable_state(exchange: &mut Exchange, file: &[u8]) -> Result<EarlierState> {
    let mut state = Box::pin(verify::open_extract(exchange, file)).await?;
    let withdrawn = exchange.records.withdrawn_by_active_devices()?;
    state.records.retain_mut(|(entry, record)| {
        drop_conflicting_batches(record);
        is_worth_keeping(record, None) && !withdrawn.contains(&entry.id)
    });
    state.records.sort_by(|one, other| one.1.name.cmp(&other.1.name));
    Ok(state)
}

/// The name under which an earlier value would return. `None` if the wallet has that value.
fn free_name_for(records: &Records, entry: &Entry, earlier: &Record) -> Result<Option<String>> {
    let is_unchanged = records.known()?.entries.get(&entry.id) == Some(entry);
    if is_unchanged && records.is_elsewhere(&earlier.name)?
        || successor_of(records, earlier)?.is_some()
    {
        return Ok(None);
    }
    Ok(match place_beside(records, earlier)? {
        Beside::FreeName(name) => Some(name),
        Beside::Present(_) => None,
    })
}
