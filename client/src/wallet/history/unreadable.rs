//! Lists the records and key grants that are set aside because they do not open, each with its signer.

use sync::placeholder::Placeholder;
use sync::record::Record;
use types::{MemberId, RecordId};

use crate::error::Result;
use crate::wallet::audit::history::writers;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::keys::bad_grant;
use crate::wallet::members::devices::{Device, describe};
use crate::wallet::records::Records;

/// A record or a grant of the wallet key that is set aside, because it does not open on this device.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Unreadable {
    /// The record; `None` for a key grant.
    pub record: Option<RecordId>,
    /// Generation of the wallet key.
    pub generation: u32,
    /// The member that signed it, or the invalid grant of its key. `None` if the pull did not show that.
    pub signer: Option<Device>,
    /// The value that the record had on this device before.
    pub last_value: Option<Record>,
}

/// See [`crate::SharedWallet::unreadable`].
pub(crate) fn list(records: &Records) -> Result<Vec<Unreadable>> {
    let mut found = records.placeholders(|id, placeholder| {
        let Placeholder { generation, signer, last_value, .. } = placeholder;
        let signer = describe_signer(records, signer)?;
        let last_value = Record::decode(last_value).ok();
        Ok(Some(Unreadable { record: Some(id), generation, signer, last_value }))
    })?;

    if let Some((generation, signer)) = bad_grant(records)? {
        let signer = describe_signer(records, Some(signer))?;
        let is_current = generation == records.known()?.membership.generation();
        if is_current || signer.as_ref().is_some_and(|signer| signer.active) {
            found.push(Unreadable { record: None, generation, signer, last_value: None });
        }
    }
    Ok(found)
}

/// See [`crate::SharedWallet::examine_unreadable`].
pub(crate) async fn examine(exchange: &mut Exchange) -> Result<Vec<Unreadable>> {
    exchange.pull().await?;
    Box::pin(exchange.retry_unreadable()).await?;

    // The writer of a record whose key is missing may have done nothing wrong.
    let lacks_signer = |it: Placeholder<'_>| it.has_key && it.signer.is_none();
    let unsigned = exchange.records.placeholders(|id, it| Ok(lacks_signer(it).then_some(id)))?;
    let writers = writers(exchange, &unsigned).await?;

    let mut found = list(&exchange.records)?;
    for item in found.iter_mut().filter(|item| item.signer.is_none()) {
        let writer = item.record.and_then(|id| writers.get(&id).copied());
        item.signer = describe_signer(&exchange.records, writer)?;
    }
    Ok(found)
}

fn describe_signer(records: &Records, id: Option<MemberId>) -> Result<Option<Device>> {
    let members = &records.known()?.membership;
    id.and_then(|id| members.member(&id)).map(|state| describe(records, state)).transpose()
}
