//! Finds the received credentials of a wallet, and those of them that need a new issuance.

use client::{ClientError, Record, Wallet, credential::BATCH_KIND};

/// Reads the records one by one. `list` reports a damaged one.
fn all(wallet: &Wallet) -> Result<impl Iterator<Item = Record>, ClientError> {
    let records = wallet.records()?.filter_map(|info| info.ok()?.record);
    Ok(records.filter(|record| record.kind == BATCH_KIND))
}

pub(super) fn has_any(wallet: &Wallet) -> Result<bool, ClientError> {
    Ok(all(wallet)?.next().is_some())
}

pub(super) fn has_renewable(wallet: &Wallet) -> Result<bool, ClientError> {
    Ok(all(wallet)?.count() > to_receive_again(wallet)?.len())
}

/// Names of the received credentials that are bound to another device, or need a login.
pub(super) fn to_receive_again(wallet: &Wallet) -> Result<Vec<String>, ClientError> {
    let (credentials, mut names) = (wallet.credentials(), Vec::new());
    for record in all(wallet)? {
        if credentials.content(&record)?.is_none()
            || credentials.batch(&record)?.is_some_and(|batch| batch.needs_login.is_some())
        {
            names.push(record.name);
        }
    }
    names.sort_unstable();
    Ok(names)
}
