//! Reads the slots of a group: their owners and rows.

use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;

use types::ids::{Slot, WalletId};
use types::membership::Membership;

use super::Reader;
use crate::command::MovedWallet;
use crate::digest::{PairHash, StateDigest};
use crate::engine::{Column, Direction};
use crate::fault::Fault;
use crate::keys::{Key, WalletRef, bare};
use crate::rows::{GroupsRow, MinMembershipRow, MovesRow, SlotsRow, TransferRow, WalletRow};
use crate::snapshot::format::{FRAME_TARGET, push_row};

impl Reader {
    pub fn slots(&self) -> Result<SlotsRow, Fault> {
        Ok(self.get(&Key::Slots)?.unwrap_or_default())
    }

    /// Whether the group owns the wallet's slot. If not, its rows of the wallet are incomplete or outdated.
    pub fn owns(&self, wallet: &WalletId) -> Result<bool, Fault> {
        Ok(self.slots()?.contains(wallet, Slot::of(wallet)))
    }

    pub fn moves(&self) -> Result<MovesRow, Fault> {
        Ok(self.get(&Key::Moves)?.unwrap_or_default())
    }

    pub fn groups(&self) -> Result<GroupsRow, Fault> {
        Ok(self.get(&Key::Groups)?.unwrap_or_default())
    }

    pub fn transfer(&self) -> Result<Option<TransferRow>, Fault> {
        self.get(&Key::Transfer)
    }

    /// Reads all rows of a slot. The digest is equal in two groups exactly if their rows are.
    pub fn slot_digest(&self, slot: Slot) -> Result<StateDigest, Fault> {
        let (from, to) = self.prefix.slot_range(slot);
        let mut digest = StateDigest::default();
        self.view.scan(Column::State, &from, &to, Direction::Forward, &mut |key, value| {
            digest.add(PairHash::of(bare(key), value));
            ControlFlow::Continue(())
        })?;
        Ok(digest)
    }

    /// The wallets of a slot, for the group that accepts it.
    pub fn moved_wallets(&self, slot: Slot) -> Result<Vec<MovedWallet>, Fault> {
        let [first, last] = WalletRef::bounds(slot);
        let describe = |members: Membership| MovedWallet {
            wallet: members.wallet(),
            links: members.links(),
            has_head: !members.is_forgotten(),
            has_min_membership: false,
            locators: members
                .members()
                .iter()
                .filter_map(|state| state.member.locator().copied())
                .collect(),
        };
        let stored =
            self.collect((Key::Membership(first), Key::Membership(last)), |_, row| describe(row))?;
        let mut wallets: BTreeMap<_, _> =
            stored.into_iter().map(|moved| (moved.wallet, moved)).collect();
        let minimums = (Key::MinMembership(first), Key::MinMembership(last));
        for moved in self.collect(minimums, |_, row: MinMembershipRow| describe(row.membership))? {
            let has_head = wallets.contains_key(&moved.wallet);
            wallets
                .insert(moved.wallet, MovedWallet { has_head, has_min_membership: true, ..moved });
        }
        for moved in wallets.values_mut() {
            for locator in std::mem::take(&mut moved.locators) {
                if self.locator(locator)?.contains(&moved.wallet) {
                    moved.locators.push(locator);
                }
            }
        }
        Ok(wallets.into_values().collect())
    }

    /// For each wallet of a slot, its sequence number and the count of its other changes during moves.
    fn versions(&self, slot: Slot) -> Result<BTreeMap<WalletId, (u64, u64)>, Fault> {
        let range = |key: fn(WalletRef) -> Key| WalletRef::bounds(slot).map(key).into();
        let heads = self.collect(range(Key::Wallet), |_, row: WalletRow| {
            (row.head.head().wallet, (row.head.head().seq, 0))
        })?;
        let mut versions: BTreeMap<_, _> = heads.into_iter().collect();
        for (wallet, count) in self
            .collect(range(Key::Touched), |key, count| key.wallet().zip(Some(count)))?
            .into_iter()
            .flatten()
        {
            versions.entry(wallet.id()).or_default().1 = count;
        }
        Ok(versions)
    }
}

/// Copies a slot while it changes: all rows of one state, and then the differences to each later state.
pub struct SlotCopy {
    slot: Slot,
    /// The state that the target has.
    old: Option<Reader>,
    new: Reader,
    /// Ranges that are left to compare.
    scans: VecDeque<Scan>,
}

/// A range of keys of the new state, or of the old one to find deleted rows.
struct Scan {
    range: (Vec<u8>, Vec<u8>),
    finds_deleted: bool,
}

impl SlotCopy {
    pub fn new(reader: Reader, slot: Slot) -> Self {
        let all = Scan { range: reader.prefix.slot_range(slot), finds_deleted: false };
        SlotCopy { slot, old: None, new: reader, scans: [all].into() }
    }

    /// Continues with a later state, after the last batch. Only wallets with a new version can have other rows.
    pub fn advance(&mut self, reader: Reader) -> Result<(), Fault> {
        debug_assert!(self.scans.is_empty(), "the last state was not copied completely");
        let old = self.old.insert(std::mem::replace(&mut self.new, reader));
        let copied = old.versions(self.slot)?;
        for (wallet, version) in self.new.versions(self.slot)? {
            let before = copied.get(&wallet).copied().unwrap_or_default();
            if before != version {
                // An activity that arrived late may belong to an earlier head.
                let seq = if before.1 == version.1 { before.0 } else { 0 };
                for (reader, finds_deleted) in [(&self.new, false), (&*old, true)] {
                    let ranges = reader.prefix.wallet_ranges(WalletRef::of(wallet), seq);
                    self.scans.extend(ranges.map(|range| Scan { range, finds_deleted }));
                }
            }
        }
        Ok(())
    }

    /// The next rows for [`crate::command::TransferStep::Rows`], until they reach `bytes`; `None` after the last.
    pub fn next_batch(&mut self, bytes: usize) -> Result<Option<Vec<u8>>, Fault> {
        let mut batch = Vec::new();
        while batch.len() < bytes
            && let Some(mut scan) = self.scans.pop_front()
        {
            if let Some(next) = self.compare(&scan, &mut batch)? {
                scan.range.0 = next;
                self.scans.push_front(scan);
            }
        }
        Ok((!batch.is_empty()).then_some(batch))
    }

    /// Adds the differences in the first part of a range to a batch. Returns the key at which the rest begins.
    fn compare(&self, scan: &Scan, batch: &mut Vec<u8>) -> Result<Option<Vec<u8>>, Fault> {
        let (scanned, other) = match &self.old {
            Some(old) if scan.finds_deleted => (old, Some(&self.new)),
            old => (&self.new, old.as_ref()),
        };
        let (mut rows, mut bytes, mut next) = (Vec::new(), 0, None);
        let (from, to) = &scan.range;
        scanned.view.scan(Column::State, from, to, Direction::Forward, &mut |key, value| {
            if bytes >= FRAME_TARGET {
                next = Some(key.to_vec());
                return ControlFlow::Break(());
            }
            bytes += bare(key).len() + value.len();
            rows.push((bare(key).to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        })?;
        for (key, value) in rows {
            let found = other.map(|other| other.view.get(Column::State, &other.prefix.with(&key)));
            match (scan.finds_deleted, found.transpose()?.flatten()) {
                (true, None) => push_row(batch, (&key, &[])),
                (false, found) if found.as_ref() != Some(&value) => push_row(batch, (&key, &value)),
                _ => {}
            }
        }
        Ok(next)
    }
}
