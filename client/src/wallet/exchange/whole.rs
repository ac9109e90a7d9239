//! Reads the whole wallet, with the records that this device does not store.
//!
//! Another device may write during the download. A pull follows it, and the two together have every record of the
//! newer head.

use sync::verify::{Verified, verify};

use crate::error::{Result, Unavailable};
use crate::fetch::FOR_LOAD;
use crate::wallet::Wallet;

const ATTEMPTS: u32 = 5;

/// The wallet at the head of the local copy.
pub(in crate::wallet) struct Whole {
    /// Has all records and links, and no head hashes.
    pub(in crate::wallet) verified: Verified,
    /// Those of all records, and perhaps of earlier versions.
    pub(in crate::wallet) envelopes: Vec<Vec<u8>>,
}

impl Wallet {
    /// Pulls, and returns the whole wallet at that head.
    pub(in crate::wallet) async fn read_whole(&mut self) -> Result<Whole> {
        for _ in 0..ATTEMPTS {
            if let Some(whole) = Box::pin(self.try_read_whole()).await? {
                return Ok(whole);
            }
        }
        Err(Unavailable::Contended { attempts: ATTEMPTS }.into())
    }

    /// Returns `None` if another call has moved the local copy further, or if the download was older than that copy.
    async fn try_read_whole(&mut self) -> Result<Option<Whole>> {
        let (held, before, links) = (self.held()?, self.known.clone(), self.links()?);
        let download = self.fetch_whole(FOR_LOAD).await?;
        let pull = self.fetch_since(held, false).await?;
        self.store(pull.clone()).await?;
        let is_stale =
            before.as_ref().is_some_and(|it| download.head.head().seq < it.head.head().seq);
        if is_stale || pull.head.hash() != self.known()?.head.hash() {
            return Ok(None);
        }
        self.check_stored(&download.head)?;

        let mut whole = verify(self.id(), None, &[], self.reader(), &download)?;
        if download.head.hash() != pull.head.hash() {
            let mut later = verify(self.id(), before.as_deref(), &links, self.reader(), &pull)?;
            later.fresh.retain(|it| whole.known.entries.get(&it.entry.id) != Some(&it.entry));
            whole.fresh.retain(|it| later.known.entries.get(&it.entry.id) == Some(&it.entry));
            whole.fresh.append(&mut later.fresh);
            (whole.known, whole.links) = (later.known, self.links()?);
        }
        whole.head_hashes.clear();
        self.keep_last_values(&mut whole.fresh)?;
        Ok(Some(Whole {
            verified: whole,
            envelopes: [download.envelopes, pull.envelopes].concat(),
        }))
    }
}
