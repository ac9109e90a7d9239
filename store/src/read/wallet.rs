//! Reads wallets.
//!
//! Each read takes its answer from the summary in the wallet's row if it can, and otherwise from the other rows.

use std::borrow::Cow;
use std::ops::ControlFlow;

use types::accept::Stored;
use types::ciphertext::Ciphertext;
use types::head::SignedHead;
use types::ids::{HeadHash, MemberId, RecordId, TreeHash, WalletId};
use types::membership::Membership;
use types::root::{Entries, Entry};
use types::tree::{Frontier, node_hash};

use super::Reader;
use crate::engine::Direction;
use crate::fault::Fault;
use crate::keys::{Key, WalletRef};
use crate::rows::{
    EntryRow, HeadHashRow, HeadPackRow, LinkRow, MinMembershipRow, RecentCommit, RecordVersion,
    RemovalRow, TombstoneRow, WalletRow,
};

/// The state that a push is checked against.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredWallet {
    pub row: WalletRow,
    pub membership: Membership,
    /// The entries that the head covers.
    pub entries: Entries,
}

/// The changes of a wallet since a given head.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Changes {
    /// The current versions of the records written since, by id, and the records removed since, the latest
    /// first.
    Since { changed: Vec<RecordVersion>, removed: Vec<RecordId> },
    /// The full list of entries, because not all removals since are remembered.
    All(Entries),
}

impl StoredWallet {
    /// Borrows the state as [`types::accept()`](types::accept::accept) takes it.
    pub fn as_stored(&self) -> Stored<'_> {
        Stored {
            head: self.row.head.head(),
            head_hash: self.row.head.hash(),
            history: &self.row.history,
            membership: &self.membership,
            entries: &self.entries,
        }
    }
}

impl Reader {
    /// A wallet's head and counters; `None` if the group does not have the wallet.
    pub fn wallet(&self, wallet: WalletId) -> Result<Option<WalletRow>, Fault> {
        Ok(self.wallet_row(wallet)?.map(Cow::into_owned))
    }

    /// Whether the wallet's row shows that this member may read. If not, [`Reader::membership`] decides.
    pub fn is_listed_member(&self, wallet: WalletId, member: MemberId) -> Result<bool, Fault> {
        let Some(row) = self.wallet_row(wallet)? else { return Ok(false) };
        let is_listed =
            row.summary.as_ref().is_some_and(|summary| summary.members.contains(&member));
        // The journal of a lost cluster may know a later revocation.
        Ok(is_listed && self.min_membership(wallet)?.is_none())
    }

    /// A wallet's members after the last known link, which is either stored or known only from the journal of
    /// a lost cluster.
    pub fn membership(&self, wallet: WalletId) -> Result<Option<Membership>, Fault> {
        match self.min_membership(wallet)? {
            Some(min) => Ok(Some(min.membership)),
            None => self.get(&Key::Membership(WalletRef::of(wallet))),
        }
    }

    /// The minimum membership of a restored wallet; `None` once a push has reached it.
    pub fn min_membership(&self, wallet: WalletId) -> Result<Option<MinMembershipRow>, Fault> {
        // Only restored groups have any; the others save a lookup per wallet.
        match self.restore()? {
            Some(restore) if restore.min_memberships > 0 => {
                self.get(&Key::MinMembership(WalletRef::of(wallet)))
            }
            _ => Ok(None),
        }
    }

    /// The state that a push is checked against.
    pub fn stored(&self, id: WalletId) -> Result<Option<StoredWallet>, Fault> {
        let wallet = WalletRef::of(id);
        let Some(row) = self.wallet(id)? else { return Ok(None) };
        let membership = self.expect(&Key::Membership(wallet))?;
        Ok(Some(StoredWallet { row, membership, entries: self.entries(id)? }))
    }

    /// A wallet's data key, wrapped.
    pub fn data_key(&self, wallet: WalletId) -> Result<Option<Ciphertext>, Fault> {
        match self.wallet_row(wallet)?.as_ref().and_then(|row| row.summary.as_ref()) {
            Some(summary) => Ok(Some(summary.data_key.clone())),
            None => self.get(&Key::DataKey(WalletRef::of(wallet))),
        }
    }

    /// A wallet's links from number `from` on, in order.
    pub fn links(&self, wallet: WalletId, from: u32) -> Result<Vec<LinkRow>, Fault> {
        let wallet = WalletRef::of(wallet);
        self.collect((Key::Link(wallet, from), Key::Link(wallet, u32::MAX)), |_, link| link)
    }

    /// One of a wallet's links, by its number.
    pub fn link(&self, wallet: WalletId, number: u32) -> Result<Option<LinkRow>, Fault> {
        self.get(&Key::Link(WalletRef::of(wallet), number))
    }

    /// All entries of a wallet; empty if there is no such wallet.
    pub fn entries(&self, wallet: WalletId) -> Result<Entries, Fault> {
        let entries = self.entries_since(WalletRef::of(wallet), 0)?;
        Entries::from_sorted(entries)
            .map_err(|_| Fault::Inconsistent { group: self.group(), what: "an entry" })
    }

    /// The entry of one record.
    pub fn entry(&self, wallet: WalletId, record: RecordId) -> Result<Option<EntryRow>, Fault> {
        self.get(&Key::Entry(WalletRef::of(wallet), record))
    }

    /// A record's body as stored: encrypted under the wallet's data key.
    pub fn body(&self, wallet: WalletId, record: RecordId) -> Result<Option<Ciphertext>, Fault> {
        self.get(&Key::Body(WalletRef::of(wallet), record))
    }

    /// The changes since the head with sequence number `seq`; all records if it is 0.
    pub fn changes_since(&self, id: WalletId, seq: u64) -> Result<Changes, Fault> {
        let Some(row) = self.wallet_row(id)? else {
            return Ok(Changes::Since { changed: Vec::new(), removed: Vec::new() });
        };
        if seq < row.forgotten {
            return Ok(Changes::All(self.entries(id)?));
        }
        if let Some(commits) = row.commits_after(seq) {
            let changed = RecentCommit::written_by(commits);
            return Ok(Changes::Since { changed, removed: RecentCommit::removed_by(commits) });
        }

        // A head that a healing commit only named may have had records that never arrived here. A packed head
        // may be such a one.
        let was_lost = (1..row.head.head().seq).contains(&seq)
            && self.head_hash(id, seq)?.is_some_and(|head| head.content.is_none());
        if was_lost {
            return Ok(Changes::All(self.entries(id)?));
        }

        let wallet = WalletRef::of(id);
        let entries = self.entries_since(wallet, seq)?.into_iter();
        let changed =
            entries.map(|entry| RecordVersion { id: entry.id, version: entry.version }).collect();
        let mut removed = Vec::new();
        if row.tombstones.is_empty() {
            return Ok(Changes::Since { changed, removed });
        }
        let all = (Key::TombstoneOrder(wallet, 0), Key::TombstoneOrder(wallet, u64::MAX));
        self.each(all, Direction::Reverse, |_, removal: RemovalRow| {
            if removal.seq <= seq {
                return ControlFlow::Break(());
            }
            removed.push(removal.record);
            ControlFlow::Continue(())
        })?;
        Ok(Changes::Since { changed, removed })
    }

    /// Whether a tombstone of the record is stored. The id of a removed record is never used again.
    pub fn was_removed(&self, wallet: WalletId, record: RecordId) -> Result<bool, Fault> {
        let tombstone = self.get::<TombstoneRow>(&Key::Tombstone(WalletRef::of(wallet), record))?;
        Ok(tombstone.is_some())
    }

    /// The hash of the head with sequence number `seq`, and of the commit that was pushed with it.
    pub fn head_hash(&self, wallet: WalletId, seq: u64) -> Result<Option<HeadHashRow>, Fault> {
        let wallet = WalletRef::of(wallet);
        if let Some(row) = self.get(&Key::HeadHash(wallet, seq))? {
            return Ok(Some(row));
        }
        let pack = self.get::<HeadPackRow>(&Key::HeadPack(wallet, HeadPackRow::number_of(seq)))?;
        Ok(pack.map(|pack| pack.row_of(seq)))
    }

    /// The hashes of the heads from `first` to `last`, both included, as far as they exist.
    pub fn head_hashes(
        &self,
        wallet: WalletId,
        first: u64,
        last: u64,
    ) -> Result<Vec<HeadHash>, Fault> {
        let first = first.max(1);
        let count = last.saturating_sub(first - 1) as usize;
        if let Some(row) = self.wallet_row(wallet)?
            && let Some(commits) = row.commits_after(first - 1)
        {
            return Ok(commits.iter().take(count).map(|commit| commit.head).collect());
        }

        let wallet = WalletRef::of(wallet);
        let range = (Key::HeadHash(wallet, first), Key::HeadHash(wallet, last));
        let newer = self.collect(range, |_, row: HeadHashRow| row.hash)?;
        if newer.len() == count {
            return Ok(newer);
        }
        let packs = [first, last].map(|seq| Key::HeadPack(wallet, HeadPackRow::number_of(seq)));
        let packed = self.collect(packs.into(), |_, pack: HeadPackRow| pack.0)?;
        let packed = packed.into_iter().flatten().skip(((first - 1) % HeadPackRow::HEADS) as usize);
        Ok(packed.take(count).chain(newer).collect())
    }

    /// The hash of a complete subtree of a wallet's history, by level and index as in [`types::tree`]. Small subtrees,
    /// and those from before format level 9, are computed from their heads.
    pub fn history_subtree(
        &self,
        row: &WalletRow,
        level: u32,
        index: u64,
    ) -> Result<TreeHash, Fault> {
        let wallet = row.head.head().wallet;
        let missing = || Fault::Inconsistent { group: self.group(), what: "a head hash" };
        let complete = row.history.size().checked_shr(level).filter(|complete| index < *complete);
        if complete.ok_or_else(missing)? == index + 1 && index & 1 == 0 {
            return row
                .history
                .peaks()
                .get(index.count_ones() as usize)
                .copied()
                .ok_or_else(missing);
        }
        if level < WalletRow::SUBTREE_LEVEL_MIN {
            let mut tree = Frontier::EMPTY;
            tree.append_heads(&self.head_hashes(
                wallet,
                (index << level) + 1,
                (index + 1) << level,
            )?);
            return if tree.size() == 1 << level { Ok(tree.root()) } else { Err(missing()) };
        }
        if let Some(hash) =
            self.get(&Key::HistoryNode(WalletRef::of(wallet), level as u8, index))?
        {
            return Ok(hash);
        }
        let half = |index| self.history_subtree(row, level - 1, index);
        Ok(node_hash(&half(2 * index)?, &half(2 * index + 1)?))
    }

    /// The heads below the current one, newest first, back to one that a device signed; empty if a device
    /// signed the current one.
    pub fn trail(&self, wallet: WalletId) -> Result<Vec<SignedHead>, Fault> {
        let wallet = WalletRef::of(wallet);
        let all = (Key::Trail(wallet, 0), Key::Trail(wallet, u64::MAX));
        let mut heads = self.collect(all, |_, head| head)?;
        heads.reverse();
        Ok(heads)
    }

    /// The wallet's row. That of the first wallet is read and decoded only once.
    fn wallet_row(&self, wallet: WalletId) -> Result<Option<Cow<'_, WalletRow>>, Fault> {
        let read = || self.get::<WalletRow>(&Key::Wallet(WalletRef::of(wallet)));
        let (first, row) = match self.first_wallet.get() {
            Some(first) => first.as_ref(),
            None => {
                let first = Box::new((wallet, read()?));
                self.first_wallet.get_or_init(|| first).as_ref()
            }
        };
        if *first == wallet {
            Ok(row.as_ref().map(Cow::Borrowed))
        } else {
            Ok(read()?.map(Cow::Owned))
        }
    }

    /// The entries that heads after sequence number `seq` wrote, by record id.
    fn entries_since(&self, wallet: WalletRef, seq: u64) -> Result<Vec<Entry>, Fault> {
        let last = RecordId::from_bytes([0xff; 16]);
        let all = (Key::Entry(wallet, RecordId::ZERO), Key::Entry(wallet, last));
        let entries = self.collect(all, |key, row: EntryRow| match key {
            Key::Entry(_, id) if row.seq > seq => {
                Some(Entry { id, version: row.version, body_hash: row.body_hash })
            }
            _ => None,
        })?;
        Ok(entries.into_iter().flatten().collect())
    }
}
