//! Reads the rows of the group itself: counters, limits, audit log and journal.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

use types::Ciphertext;
use types::ids::{Locator, RegisterId, RequestId, Slot, TreeHash, WalletId};
use types::tree::{leaf_hash, tree_hash};

use super::Reader;
use crate::admin_request::Caller;
use crate::engine::{Column, Direction};
use crate::fault::Fault;
use crate::journal::{JournalPage, MembershipDelta};
use crate::keys::{Key, WalletRef};
use crate::policy::Policy;
use crate::rows::{
    AuditLeafRow, Bars, GroupCountersRow, JournalRow, LocatorRow, ReceiptRow, Register, RestoreRow,
    Stage,
};

/// Maximum number of journal entries per page.
const PAGE: u64 = 1_024;
/// A page of several entries has at most so many bytes of deltas, so that it fits into a response.
const PAGE_BYTES: usize = 4 << 20;

impl Reader {
    pub fn counters(&self) -> Result<GroupCountersRow, Fault> {
        Ok(self.get(&Key::Counters)?.unwrap_or_default())
    }

    /// Number of admin requests that the group has applied: the value for [`crate::AdminRequest::after`] in a
    /// new one.
    pub fn requests(&self) -> Result<u64, Fault> {
        self.counters().map(|counters| counters.receipts.next)
    }

    /// Whether the group has applied this admin request lately.
    pub fn has_receipt(&self, caller: Caller, request: RequestId) -> Result<bool, Fault> {
        Ok(self.get::<ReceiptRow>(&Key::Receipt(caller, request))?.is_some())
    }

    /// Whether the group has applied any admin request of this caller lately.
    pub fn knows_caller(&self, caller: Caller) -> Result<bool, Fault> {
        let range = [0, 0xff].map(|byte| Key::Receipt(caller, RequestId::from_bytes([byte; 32])));
        let mut is_known = false;
        self.each(range.into(), Direction::Forward, |_, _: ReceiptRow| {
            is_known = true;
            ControlFlow::Break(())
        })?;
        Ok(is_known)
    }

    pub fn policy(&self) -> Result<Policy, Fault> {
        Ok(self.get(&Key::Policy)?.unwrap_or_default())
    }

    /// Whether the group is closed because a backup is being restored into it.
    pub fn restoring(&self) -> Result<bool, Fault> {
        Ok(self.restore()?.is_some_and(|restore| !restore.finished))
    }

    /// The backup that the group was restored from, and the progress; `None` if it was not restored.
    pub fn restore(&self) -> Result<Option<RestoreRow>, Fault> {
        self.get(&Key::Restore)
    }

    /// The wallets that ever had a member with this locator, oldest first.
    pub fn locator(&self, locator: Locator) -> Result<Vec<WalletId>, Fault> {
        Ok(self.get::<LocatorRow>(&Key::Locator(locator))?.unwrap_or_default().wallets)
    }

    pub fn register(&self, id: RegisterId) -> Result<Option<Register>, Fault> {
        self.get(&Key::Register(id))
    }

    /// The bars in force, in group 1. Those of a backup count once its restore is finished.
    pub fn bars(&self) -> Result<Bars, Fault> {
        if self.restoring()? {
            return Ok(self.get(&Key::OwnBars)?.unwrap_or_default());
        }
        Bars::from_register(self.register(Register::BARS)?.as_ref())
            .map_err(|source| Fault::Corrupt { column: Column::State, kind: "the bars", source })
    }

    pub fn temporary_register(&self, id: RegisterId) -> Result<Option<Register>, Fault> {
        self.get(&Key::Temporary(id))
    }

    pub fn audit_size(&self) -> Result<u64, Fault> {
        self.counters().map(|counters| counters.leaves)
    }

    /// The bytes of a leaf, in the format of [`crate::audit`].
    pub fn audit_leaf(&self, number: u64) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self.get::<AuditLeafRow>(&Key::AuditLeaf(number))?.map(|row| row.bytes))
    }

    /// The leaves with these numbers, as far as they exist.
    pub fn audit_leaves(&self, numbers: Range<u64>) -> Result<Vec<Vec<u8>>, Fault> {
        if numbers.is_empty() {
            return Ok(Vec::new());
        }
        self.collect(
            (Key::AuditLeaf(numbers.start), Key::AuditLeaf(numbers.end - 1)),
            |_, row: AuditLeafRow| row.bytes,
        )
    }

    /// The hashes of complete subtrees of `2^level` leaves, as far as they exist.
    pub fn audit_hashes(&self, level: u8, indices: Range<u64>) -> Result<Vec<TreeHash>, Fault> {
        if level == 0 || indices.is_empty() {
            return Ok(self.audit_leaves(indices)?.iter().map(|leaf| leaf_hash(leaf)).collect());
        }
        self.collect(
            (Key::AuditNode(level, indices.start), Key::AuditNode(level, indices.end - 1)),
            |_, hash| hash,
        )
    }

    /// The RFC 6962 tree hash over the first `size` leaves; `None` if there are fewer.
    pub fn audit_root(&self, size: u64) -> Result<Option<TreeHash>, Fault> {
        if size > self.audit_size()? {
            Ok(None)
        } else {
            tree_hash(self.audit_subtrees(), size).map(Some)
        }
    }

    /// The offset of the first journal entry that was not trimmed.
    pub fn journal_start(&self) -> Result<u64, Fault> {
        Ok(self.get(&Key::JournalStart)?.unwrap_or_default())
    }

    /// The offset of the next journal entry.
    pub fn journal_end(&self) -> Result<u64, Fault> {
        Ok(self.get(&Key::JournalEnd)?.unwrap_or_default())
    }

    /// Reads the journal from offset `from` on. The page has one delta for each wallet whose links grew
    /// there: its links from the first new one to the last, and its current members.
    pub fn journal(&self, from: u64) -> Result<JournalPage, Fault> {
        self.journal_page(from, PAGE, &BTreeSet::new())
    }

    /// The same, but leaves out the wallets in these slots that it cannot read.
    pub(crate) fn journal_despite(
        &self,
        from: u64,
        damaged: &BTreeSet<Slot>,
    ) -> Result<JournalPage, Fault> {
        self.journal_page(from, PAGE, damaged)
    }

    fn journal_page(
        &self,
        from: u64,
        entries: u64,
        damaged: &BTreeSet<Slot>,
    ) -> Result<JournalPage, Fault> {
        let end = self.journal_end()?;
        let next = end.min(from.saturating_add(entries)).max(from);
        let mut first_of: BTreeMap<WalletId, u32> = BTreeMap::new();
        let mut changed: Vec<RegisterId> = Vec::new();
        if next > from {
            changed = self.collect(
                (Key::RegisterJournal(from), Key::RegisterJournal(next - 1)),
                |_, id| id,
            )?;
            let page = (Key::Journal(from), Key::Journal(next - 1));
            self.each(page, Direction::Forward, |_, row: JournalRow| {
                let first = first_of.entry(row.wallet).or_insert(row.first);
                *first = row.first.min(*first);
                ControlFlow::Continue(())
            })?;
        }
        // The target of a move adds the wallets to its journal before the source deletes them.
        let (owned, transfer, wallets) = (self.slots()?, self.transfer()?, first_of.len());
        first_of.retain(|wallet, _| {
            let slot = Slot::of(wallet);
            owned.has(slot) || transfer.as_ref().is_some_and(|row| row.is(slot, &Stage::Released))
        });
        let moved = first_of.len() < wallets;
        let mut deltas = Vec::new();
        let mut unreadable = Vec::new();
        let mut bytes = 0;
        for (wallet, first) in first_of {
            let delta = match self.delta(wallet, first) {
                Err(_) if damaged.contains(&Slot::of(&wallet)) => {
                    unreadable.push(wallet);
                    continue;
                }
                delta => delta?,
            };
            bytes += delta.encode().len();
            if bytes > PAGE_BYTES && next - from > 1 {
                drop(deltas);
                return self.journal_page(from, (next - from) / 2, damaged);
            }
            deltas.push(delta);
        }
        // The list of bars may be long, so a page has it once.
        let mut has_bars = false;
        changed.retain(|id| *id != Register::BARS || !std::mem::replace(&mut has_bars, true));
        let register = |id| Ok(self.register(id)?.unwrap_or_else(|| Register::deleted(id)));
        let registers = changed.into_iter().map(register).collect::<Result<_, Fault>>()?;
        Ok(JournalPage { deltas, registers, next, more: next < end, moved, unreadable })
    }

    pub(crate) fn delta(&self, id: WalletId, first: u32) -> Result<MembershipDelta, Fault> {
        if self.wrapped_key(id)?.is_none() {
            let erased = self.membership(id)?.filter(|members| members.erased());
            let membership =
                erased.ok_or(Fault::Inconsistent { group: self.group(), what: "a data key" })?;
            return Ok(MembershipDelta {
                first: membership.links(),
                links: Vec::new(),
                membership,
                data_key: Ciphertext::new([]),
            });
        }
        let mut links = self.links(id, first)?;
        let (membership, data_key) = match self.min_membership(id)? {
            Some(min) => {
                let covered = min.membership.links().saturating_sub(min.links.len() as u32);
                let known = first.saturating_sub(covered) as usize;
                links.extend(min.links.into_iter().skip(known));
                (min.membership, min.data_key)
            }
            None => {
                let wallet = WalletRef::of(id);
                (self.expect(&Key::Membership(wallet))?, self.expect(&Key::DataKey(wallet))?)
            }
        };
        Ok(MembershipDelta { first, links, membership, data_key })
    }

    /// The hashes of the audit tree's complete subtrees, by level and index. Each is a row, unless it lies within an
    /// entry bundle that has expired.
    pub fn audit_subtrees(&self) -> impl Fn(u32, u64) -> Result<TreeHash, Fault> {
        |level, index| match level {
            0 => {
                self.expect(&Key::AuditLeaf(index)).map(|leaf: AuditLeafRow| leaf_hash(&leaf.bytes))
            }
            // A tree has at most 64 levels.
            _ => self.expect(&Key::AuditNode(level as u8, index)),
        }
    }
}
