//! After the revocation of a lost device: the data that it may have, and new encryption for all records.

use std::collections::{BTreeMap, BTreeSet};

use sync::draft::{COMMIT_BYTES, Chain, RecordChanges};
use sync::keyring::Keyring;
use sync::placeholder::may_be_record;
use sync::record::RESERVED_PREFIX;
use types::{Envelope, MemberId, Secret};

use super::devices::{Device, added_by};
use crate::error::Result;
use crate::local::Fresh;
use crate::naming::{FIELD_ISSUER, REISSUE};
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::policy::Policy;
use crate::wallet::exchange::whole::Whole;
use crate::wallet::records::Records;

/// The data that the finder of a device may have, if they can unlock it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Exposure {
    /// Names of the records for which it had the key.
    pub records: Vec<String>,
    /// Those of `records` that were deleted or made device-only since it joined. It may have missed that. Records that
    /// came and went between two pulls of this device are unknown here.
    pub deleted: Vec<String>,
    /// Number of further such records, which this device does not store.
    pub further_records: usize,
    /// Credentials that are bound to another device than this one, perhaps the lost one.
    pub bound_elsewhere: Vec<String>,
    /// The credentials that it may have, by issuer. Only the issuer can revoke them, so the user must tell it.
    pub issuers: BTreeMap<String, Vec<String>>,
    /// Active devices that it has paired, or that those have paired.
    pub approved: Vec<Device>,
}

/// Reports the data that a device can read. Call it right after its revocation.
pub(crate) fn exposure(records: &Records, device: MemberId) -> Result<Exposure> {
    let known = records.known()?;
    let mut exposure = Exposure::default();
    for entry in known.entries.iter() {
        let Some(record) = records.local.at_head(&entry.id)?.and_then(|it| it.record) else {
            exposure.further_records += 1;
            continue;
        };
        if record.is_reserved() {
            continue;
        } else if record.policy != REISSUE {
            exposure.records.push(record.name.clone());
        } else if records.is_bound_elsewhere(&record)? {
            exposure.bound_elsewhere.push(record.name.clone());
        }
        // The lost device may have its own issuance of a credential that is bound to this one too.
        if let Some(issuer) = record.fields.get(FIELD_ISSUER).filter(|_| !record.policy.is_empty())
        {
            exposure.issuers.entry(issuer.clone()).or_default().push(record.name);
        }
    }

    let added = known.membership.member(&device).map_or(0, |state| state.added);
    let mut deleted = BTreeSet::new();
    for removed in records.local.removed()?.into_iter().filter(|removed| removed.links > added) {
        match removed.name {
            None => exposure.further_records += 1,
            Some(name) if name.starts_with(RESERVED_PREFIX) => {}
            Some(name) => drop(deleted.insert(name)),
        }
    }
    for name in &exposure.records {
        deleted.remove(name);
    }

    exposure.deleted = deleted.into_iter().collect();
    exposure.records.extend_from_slice(&exposure.deleted);
    exposure.records.sort_unstable();
    exposure.bound_elsewhere.sort_unstable();
    exposure.issuers.values_mut().for_each(|names| names.sort_unstable());
    exposure.approved = added_by(records, &[device])?;
    Ok(exposure)
}

/// See [`crate::SharedWallet::reencrypt`].
pub(crate) async fn reencrypt(exchange: &mut Exchange) -> Result<usize> {
    exchange.pull_members().await?;
    Box::pin(reencrypt_up_to(exchange, u32::MAX)).await
}

/// Encrypts those records again that a new member could not open, because the history of the wallet key has a gap.
/// Only logs a failure, because the device that caused the gap must not block a change of the members.
pub(crate) async fn mend_keys(exchange: &mut Exchange) {
    let mended: Result<usize> = Box::pin(async {
        exchange.prepare_keys(&[]).await?;
        let links = exchange.records.links()?;
        let cut_off = Keyring::readable(exchange.reader(), exchange.wallet(), &links, 1)?.cut_off();
        match cut_off {
            Some(generation) => reencrypt_up_to(exchange, generation).await,
            None => Ok(0),
        }
    })
    .await;
    if let Err(error) = mended {
        tracing::warn!(%error, "new members cannot read old records until they are encrypted again");
    }
}

/// Encrypts the records again whose key is outdated, and at most of generation `last`. Returns their number.
async fn reencrypt_up_to(exchange: &mut Exchange, last: u32) -> Result<usize> {
    let Whole { verified: whole, envelopes } = exchange.read_whole().await?;
    let members = &whole.known.membership;
    let last = last.min(members.generation() - u32::from(!members.rotation_due()));
    let outdated: BTreeSet<_> = envelopes
        .iter()
        .filter_map(|envelope| Some(Envelope::parse(envelope).ok()?.header))
        .filter(|header| header.generation <= last)
        .map(|header| (header.id, header.version))
        .collect();
    let mut left = whole.fresh;
    left.retain(|Fresh { entry, data }| {
        outdated.contains(&(entry.id, entry.version)) && may_be_record(data.expose())
    });

    let count = left.len();
    while !left.is_empty() {
        let key = exchange.committed_key().await?;
        let build = |exchange: &mut Exchange| {
            let known = exchange.known()?.clone();
            let mut changes = RecordChanges::default();
            // A record that has changed meanwhile has the new key already.
            for Fresh { entry, data } in &left {
                if known.entries.get(&entry.id) == Some(entry)
                    && changes.fits(data.len(), COMMIT_BYTES)
                {
                    let data = Secret::new(data.expose().to_vec());
                    changes.add(&entry.id, Some(data), Some(&known), &key)?;
                }
            }
            exchange.sign(Chain::of(&known), changes).map(Some)
        };
        let sent = exchange.commit(Policy::Merging, build).await;
        sent.map_err(|error| if left.len() < count { error.after_commit() } else { error })?;

        let entries = &exchange.known()?.entries;
        left.retain(|record| entries.get(&record.entry.id) == Some(&record.entry));
    }
    Ok(count)
}
