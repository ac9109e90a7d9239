//! Finds the received credentials of a wallet, and those of them that need a new issuance.

use client::{ClientError, Record, Snapshot, credential::BATCH_KIND};

/// Reads the records one by one. `list` reports a damaged one.
fn all(wallet: &Snapshot) -> Result<impl Iterator<Item = Record>, ClientError> {
    let records = wallet.records()?.filter_map(|info| info.ok()?.record);
    Ok(records.filter(|record| record.kind == BATCH_KIND))
}

pub(super) fn has_any(wallet: &Snapshot) -> Result<bool, ClientError> {
    Ok(all(wallet)?.next().is_some())
}

/// Like [`has_any`], and also counts the values that `undo` lists, whose tokens may still work.
pub(super) fn has_or_keeps_any(wallet: &Snapshot) -> Result<bool, ClientError> {
    if has_any(wallet)? {
        return Ok(true);
    }
    for value in wallet.replaced()? {
        let kept = wallet.replaced_value(value.number)?;
        let mut conflicting = kept.conflicts.iter().filter_map(|conflict| conflict.record());
        if kept.kind == BATCH_KIND || conflicting.any(|record| record.kind == BATCH_KIND) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) fn has_renewable(wallet: &Snapshot) -> Result<bool, ClientError> {
    Ok(all(wallet)?.count() > to_receive_again(wallet)?.len())
}

/// Names of the received credentials that are bound to another device, or need a login.
pub(super) fn to_receive_again(wallet: &Snapshot) -> Result<Vec<String>, ClientError> {
    let mut names = Vec::new();
    for record in all(wallet)? {
        if wallet.content(&record)?.is_none()
            || wallet.batch_info(&record)?.is_some_and(|batch| batch.needs_login.is_some())
        {
            names.push(record.name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

/// Names of the imported credentials that this device lacks. The wallet does not know where to log in for them.
pub(super) fn needing_offer(wallet: &Snapshot) -> Result<Vec<String>, ClientError> {
    let mut names = Vec::new();
    for record in wallet.records()?.filter_map(|info| info.ok()?.record) {
        if record.kind != BATCH_KIND && wallet.content(&record)?.is_none() {
            names.push(record.name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

/// The received credentials that a revoked device has, each with the use that it can make of them.
pub(super) fn exposures(wallet: &Snapshot) -> Result<Vec<(String, String)>, ClientError> {
    let mut found = Vec::new();
    for record in all(wallet)? {
        let exposure = wallet.batch_info(&record)?.and_then(|batch| batch.exposure);
        found.extend(exposure.map(|exposure| (record.name, exposure)));
    }
    found.sort_unstable();
    Ok(found)
}
