//! Estimates of the bytes that a group and its slots take on disk.
//!
//! The engine knows the size of a key range in its tables, but only the total of its blob files. The wallets count the
//! bytes of their records, which may be in either. An estimate is the larger of the two, so it can be half the truth.
//! That of a large group also misses a few huge wallets among many small ones.

use std::ops::ControlFlow;

use types::ids::Slot;

use super::Reader;
use crate::engine::{Column, Direction};
use crate::fault::Fault;
use crate::keys::Key;
use crate::rows::WalletRow;

/// The most wallets in a group whose counts are read. Hashes order the wallets, so the first ones are a fair sample.
const SAMPLE: u64 = 512;

/// The bytes of the records in some wallets.
#[derive(Default)]
struct Records {
    wallets: u64,
    bytes: u64,
}

impl Reader {
    /// All the group's slots. It is 0 exactly if the group has no wallets.
    pub fn size(&self) -> Result<u64, Fault> {
        let wallets = self.counters()?.wallets;
        if wallets == 0 {
            return Ok(0);
        }
        let (spans, mut tables, mut sample) = (self.slots()?.spans, 0, Records::default());
        for span in spans.iter().filter(|span| span.region == spans[0].region) {
            tables += self.table_bytes(span.first, span.last)?;
            self.count_records(span.first, span.last, SAMPLE, &mut sample)?;
        }
        let records = match sample.wallets {
            // One huge wallet in the sample must not make the group larger than all files.
            SAMPLE => (sample.bytes / SAMPLE)
                .saturating_mul(wallets)
                .min(tables + self.view.blob_size(&[], &[0xff])?),
            _ => sample.bytes,
        };
        Ok(tables.max(records).max(1))
    }

    /// Each of the group's slots.
    pub fn slot_sizes(&self) -> Result<Vec<(Slot, u64)>, Fault> {
        let owned = self.slots()?;
        let size = |slot| Ok((slot, self.slot_size(slot)?));
        Slot::all().filter(|slot| owned.has(*slot)).map(size).collect()
    }

    pub fn slot_size(&self, slot: Slot) -> Result<u64, Fault> {
        let mut records = Records::default();
        self.count_records(slot, slot, u64::MAX, &mut records)?;
        Ok(self.table_bytes(slot, slot)?.max(records.bytes))
    }

    fn table_bytes(&self, first: Slot, last: Slot) -> Result<u64, Fault> {
        self.view.size(
            Column::State,
            &self.prefix.slot_range(first).0,
            &self.prefix.slot_range(last).1,
        )
    }

    /// The rows with the counts are the first of each slot, so a scan ends at any other row.
    fn count_records(
        &self,
        first: Slot,
        last: Slot,
        wallets_max: u64,
        sum: &mut Records,
    ) -> Result<(), Fault> {
        let (mut next, (_, to)) =
            (Some(self.prefix.slot_range(first).0), self.prefix.slot_range(last));
        while let Some(from) = next.take() {
            self.view.scan(Column::State, &from, &to, Direction::Forward, &mut |key, value| {
                match Key::decode_stored(key).ok() {
                    _ if sum.wallets == wallets_max => ControlFlow::Break(()),
                    Some(key @ Key::Wallet(_)) => {
                        sum.wallets += 1;
                        sum.bytes += key.decode_row(value).map_or(0, |row: WalletRow| row.bytes);
                        ControlFlow::Continue(())
                    }
                    other => {
                        let wallet = other.and_then(|key| key.wallet());
                        next = wallet.map(|wallet| self.prefix.slot_range(wallet.slot()).1);
                        ControlFlow::Break(())
                    }
                }
            })?;
        }
        Ok(())
    }
}
