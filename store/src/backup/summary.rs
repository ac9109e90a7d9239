//! Summary of a group's rows, computed in one pass.

use types::ids::TreeHash;
use types::layout::{FormatError, Reader, Writer};
use types::tree::Frontier;

use super::{BackupRefused, KeyUse};
use crate::codec;
use crate::digest::{PairHash, StateDigest};
use crate::keys::Key;
use crate::rows::{AuditLeafRow, ClusterRow, RestoreRow, SlotMapRow, WalletRow};
use crate::snapshot::incoming::IncomingRow;

/// Counts and digests of a group's rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSummary {
    /// Number of rows.
    pub rows: u64,
    /// Number of rows that a restore copies into another cluster: see [`Key::is_restored`].
    pub restored_rows: u64,
    /// Digest of the rows that a restore copies.
    pub restored: StateDigest,
    /// Digest of the rows that are unchanged after a restore: [`Self::restored`] without the group's clock
    /// and counters, its receipts and its audit log, to which the restore itself adds.
    pub kept: StateDigest,
    /// Number of wallets.
    pub wallets: u64,
    /// Digest of the wallets' heads: of pairs of wallet id and head hash.
    pub heads: StateDigest,
    /// Number of audit leaves.
    pub leaves: u64,
    /// Root of the audit tree.
    pub audit_root: TreeHash,
    /// The next journal offset. The rows include all changes before it.
    pub journal_next: u64,
}

impl GroupSummary {
    /// Compares this group of a backup with `restored`, the same group right after it was restored into a
    /// cluster. Returns the first difference. The audit root of `restored` must cover as many leaves as this
    /// one's.
    pub fn differs_from_restored(&self, restored: &GroupSummary) -> Option<&'static str> {
        let same_log = self.leaves <= restored.leaves && self.audit_root == restored.audit_root;
        let same = [
            ("the number of wallets", self.wallets == restored.wallets),
            ("a wallet's head", self.heads == restored.heads),
            ("a row", self.kept == restored.kept),
            ("the audit log", same_log),
        ];
        same.iter().find(|(_, same)| !same).map(|(what, _)| *what)
    }

    pub(super) fn write(&self, writer: Writer) -> Writer {
        writer
            .u64(self.rows)
            .u64(self.restored_rows)
            .bytes(self.restored.to_bytes())
            .bytes(self.kept.to_bytes())
            .u64(self.wallets)
            .bytes(self.heads.to_bytes())
            .u64(self.leaves)
            .bytes(self.audit_root)
            .u64(self.journal_next)
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        Ok(GroupSummary {
            rows: reader.u64("number of rows")?,
            restored_rows: reader.u64("number of restored rows")?,
            restored: StateDigest::from_bytes(reader.fixed("digest of restored rows")?),
            kept: StateDigest::from_bytes(reader.fixed("digest of kept rows")?),
            wallets: reader.u64("number of wallets")?,
            heads: StateDigest::from_bytes(reader.fixed("digest of heads")?),
            leaves: reader.u64("number of audit leaves")?,
            audit_root: TreeHash::from_bytes(reader.fixed("audit root")?),
            journal_next: reader.u64("journal offset")?,
        })
    }
}

/// Computes a [`GroupSummary`] row by row.
pub(super) struct SummaryBuilder {
    pub(super) summary: GroupSummary,
    pub(super) restored_from: Option<[u8; 32]>,
    pub(super) slot_map: Option<SlotMapRow>,
    pub(super) keys: KeyUse,
    cluster: Option<ClusterRow>,
    audit: Frontier,
    /// The audit root covers at most this many leaves.
    leaves_max: u64,
}

impl SummaryBuilder {
    pub(super) fn new(leaves_max: u64) -> Self {
        let none = StateDigest::default();
        let summary = GroupSummary {
            rows: 0,
            restored_rows: 0,
            restored: none,
            kept: none,
            wallets: 0,
            heads: none,
            leaves: 0,
            audit_root: TreeHash::ZERO,
            journal_next: 0,
        };
        let audit = Frontier::EMPTY;
        SummaryBuilder {
            summary,
            restored_from: None,
            slot_map: None,
            keys: KeyUse::default(),
            cluster: None,
            audit,
            leaves_max,
        }
    }

    /// Adds the next row; keys ascend.
    pub(super) fn add(&mut self, row: &IncomingRow<'_>) -> Result<(), BackupRefused> {
        let IncomingRow { key, row: (_, value), hash } = row;
        let unreadable = |source| BackupRefused::Row { kind: key.kind(), source };
        key.check(value).map_err(unreadable)?;
        self.keys.add_row(key, value).map_err(unreadable)?;
        let summary = &mut self.summary;
        summary.rows += 1;
        if key.is_restored() {
            summary.restored_rows += 1;
            summary.restored.add(*hash);
            if is_kept(key) {
                summary.kept.add(*hash);
            }
        }
        match key {
            Key::Wallet(wallet) => {
                let row: WalletRow = codec::decode(value).map_err(unreadable)?;
                summary.wallets += 1;
                let head = row.head.head().hash();
                summary.heads.add(PairHash::of(wallet.id().as_bytes(), head.as_bytes()));
            }
            Key::AuditStart => {
                self.audit = codec::decode(value).map_err(unreadable)?;
                summary.leaves = self.audit.size();
            }
            Key::AuditLeaf(number) => {
                let row: AuditLeafRow = codec::decode(value).map_err(unreadable)?;
                if *number != summary.leaves {
                    return Err(BackupRefused::Leaf { expected: summary.leaves });
                }
                summary.leaves += 1;
                if *number < self.leaves_max {
                    self.audit.append(&row.bytes);
                }
            }
            Key::JournalEnd => summary.journal_next = codec::decode(value).map_err(unreadable)?,
            Key::Cluster => self.cluster = Some(codec::decode(value).map_err(unreadable)?),
            Key::SlotMap(_) => self.slot_map = Some(codec::decode(value).map_err(unreadable)?),
            Key::Restore => {
                let row: RestoreRow = codec::decode(value).map_err(unreadable)?;
                self.restored_from = Some(row.backup);
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns the summary and the cluster row.
    pub(super) fn finish(mut self) -> (GroupSummary, Option<ClusterRow>) {
        self.summary.audit_root = self.audit.root();
        (self.summary, self.cluster)
    }
}

/// Whether a restored row is the same after the restore as in the backup.
fn is_kept(key: &Key) -> bool {
    use Key::*;
    !matches!(key, Counters | AuditLeaf(_) | AuditNode(..) | Receipt(..) | ReceiptOrder(_))
}
