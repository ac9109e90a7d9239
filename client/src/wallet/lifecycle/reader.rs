//! Adds a reader: a device that can decrypt the wallet, and can change nothing.
//!
//! A reader cannot write its own name, so the device that adds it generates its keys and writes that record.

use crypto::MemberKeys;
use sync::draft::{Chain, RecordChanges};
use types::Secret;

use super::saved::{self, SavedState};
use crate::Record;
use crate::error::Result;
use crate::keys::Keys;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::policy::Policy;
use crate::wallet::members::lost::mend_keys;

/// See [`crate::SharedWallet::add_reader`].
pub(crate) async fn add(exchange: &mut Exchange, name: &str) -> Result<SavedState> {
    let keys = Keys::generate_reader()?;
    let reader = keys.signer.member();
    let name = Record::of_device(&reader.id(), name);
    name.check()?;

    exchange.pull_members().await?;
    mend_keys(exchange).await;

    let build = |exchange: &mut Exchange| {
        let known = exchange.known()?.clone();
        // An earlier attempt has lost its response.
        if known.membership.member(&reader.id()).is_some() {
            return Ok(None);
        }
        let mut chain = Chain::of(&known);
        let key = exchange.current_key(&mut chain)?;
        chain.add(&[&exchange.member, &keys.signer], reader, &key)?;

        let mut changes = RecordChanges::default();
        let id = sync::record_id::new_after(known.head.head().seq);
        changes.add(&id, Some(Secret::new(name.encode().to_vec())), Some(&known), &key)?;
        exchange.sign(chain, changes).map(Some)
    };
    exchange.commit(Policy::Merging, build).await?;

    Ok(saved::first_state(&keys, &exchange.known()?.head))
}
