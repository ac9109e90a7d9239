//! Reads the whole wallet, with the records that this device does not store.
//!
//! Another device may write during the download. A pull follows it, and the two together have every record of the
//! newer head.

use sync::verify::{Verified, verify};

use super::Exchange;
use crate::Scope;
use crate::error::{Result, Unavailable};
use crate::fetch::FOR_LOAD;
use crate::local::Known;

const ATTEMPTS: u32 = 5;

/// The wallet at the head of the local copy.
pub(crate) struct Whole {
    /// Has all records and links, and no head hashes.
    pub(crate) verified: Verified,
    /// Those of all records, and perhaps of earlier versions.
    pub(crate) envelopes: Vec<Vec<u8>>,
}

impl Exchange {
    /// Changes the scope: fetches the records within it, and drops the others unless they have local changes.
    pub(crate) async fn set_scope(&mut self, scope: Scope) -> Result<()> {
        self.finish_revocation().await?;
        let whole = self.read_whole().await?.verified;
        self.batch(|exchange| {
            exchange.records.note_scope(scope)?;
            exchange.merge(whole)?;
            exchange.records.purge_outside_scope()
        })?;
        self.connection.wake_watches();
        Ok(())
    }

    /// A new key may lead to one that this device lacked. Only logs a failure, because the pull itself is stored.
    pub(crate) async fn retry_after_rotation(&mut self, before: Option<&Known>) {
        let generation = |known: &Known| known.membership.generation();
        if before.map(generation) != self.records.known_if_any().map(generation)
            && let Err(error) = Box::pin(self.retry_unreadable()).await
        {
            tracing::warn!(%error, "records stay unreadable until they are examined");
        }
    }

    /// Reads the wallet again if this device has lacked the key of a record.
    pub(crate) async fn retry_unreadable(&mut self) -> Result<()> {
        let keyless = self.records.placeholders(|id, it| Ok((!it.has_key).then_some(id)))?;
        if keyless.is_empty() {
            return Ok(());
        }
        self.set_scope(self.records.scope()?).await
    }

    /// Pulls, and returns the whole wallet at that head.
    pub(crate) async fn read_whole(&mut self) -> Result<Whole> {
        for _ in 0..ATTEMPTS {
            if let Some(whole) = Box::pin(self.try_read_whole()).await? {
                return Ok(whole);
            }
        }
        Err(Unavailable::Contended { attempts: ATTEMPTS }.into())
    }

    /// Returns `None` if another call has moved the local copy further, or if the download was older than that copy.
    async fn try_read_whole(&mut self) -> Result<Option<Whole>> {
        let held = self.held()?;
        let before = self.known().ok().cloned();
        let links = self.records.links()?;

        let download = self.fetch_whole(FOR_LOAD).await?;
        let pull = self.fetch_since(held).await?;
        self.store(pull.clone()).await?;
        let is_stale =
            before.as_ref().is_some_and(|it| download.head.head().seq < it.head.head().seq);
        if is_stale || pull.head.hash() != self.known()?.head.hash() {
            return Ok(None);
        }
        self.records.check_stored(&download.head)?;

        let mut whole = verify(self.wallet(), None, &[], self.reader(), &download)?;
        if download.head.hash() != pull.head.hash() {
            let mut later = verify(self.wallet(), before.as_deref(), &links, self.reader(), &pull)?;
            later.fresh.retain(|it| whole.known.entries.get(&it.entry.id) != Some(&it.entry));
            whole.fresh.retain(|it| later.known.entries.get(&it.entry.id) == Some(&it.entry));
            whole.fresh.append(&mut later.fresh);
            whole.known = later.known;
            whole.links = self.records.links()?;
        }
        whole.head_hashes.clear();
        self.records.keep_last_values(&mut whole.fresh)?;
        Ok(Some(Whole {
            verified: whole,
            envelopes: [download.envelopes, pull.envelopes].concat(),
        }))
    }
}
