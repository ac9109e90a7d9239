//! Reads the settings and the progress of the expiry.

use std::collections::{BTreeMap, BTreeSet};

use types::{Frontier, RecordId, Slot, WalletId};

use super::Reader;
use crate::fault::Fault;
use crate::keys::{Key, WalletRef};
use crate::rows::{AgeRow, EntryRow, ExpiredRow, ExpiryPassRow, WalletRow};

impl Reader {
    /// The retention time in group 1; 0 for ever, and `None` if none was chosen.
    pub fn retention_s(&self) -> Result<Option<u64>, Fault> {
        self.get(&Key::RetentionTime)
    }

    pub fn age(&self) -> Result<AgeRow, Fault> {
        Ok(self.get(&Key::Age)?.unwrap_or_default())
    }

    pub fn expiry_pass(&self) -> Result<Option<ExpiryPassRow>, Fault> {
        self.get(&Key::ExpiryPass)
    }

    pub fn uses_proposer_time(&self) -> Result<bool, Fault> {
        Ok(self.get(&Key::UsesProposerTime)?.unwrap_or_default())
    }

    /// The number of the first audit leaf that has not expired.
    pub fn audit_start(&self) -> Result<u64, Fault> {
        Ok(self.get(&Key::AuditStart)?.map_or(0, |start: Frontier| start.size()))
    }

    pub fn expired(&self, wallet: WalletId) -> Result<ExpiredRow, Fault> {
        Ok(self.get(&Key::Expired(WalletRef::of(wallet)))?.unwrap_or_default())
    }

    /// The wallets of a slot that may have something to expire.
    pub fn unsettled_wallets(&self, slot: Slot) -> Result<Vec<WalletId>, Fault> {
        let range = |key: fn(WalletRef) -> Key| WalletRef::bounds(slot).map(key).into();
        let heads = self.collect(range(Key::Wallet), |key, row: WalletRow| {
            (key.wallet(), row.head.head().seq)
        })?;
        if heads.is_empty() {
            return Ok(Vec::new());
        }
        let settled =
            self.collect(range(Key::Expired), |key, row: ExpiredRow| (key.wallet(), row.settled))?;
        let settled = BTreeMap::from_iter(settled);
        let unsettled = heads.into_iter().filter(|(wallet, seq)| settled.get(wallet) < Some(seq));
        Ok(unsettled.filter_map(|(wallet, _)| wallet.map(WalletRef::id)).collect())
    }

    /// The heads that wrote the current versions of a wallet's records.
    pub fn heads_of_records(&self, wallet: WalletId) -> Result<BTreeSet<u64>, Fault> {
        let wallet = WalletRef::of(wallet);
        let all = [0, 0xff].map(|byte| Key::Entry(wallet, RecordId::from_bytes([byte; 16])));
        Ok(self.collect(all.into(), |_, row: EntryRow| row.seq)?.into_iter().collect())
    }
}
