//! Keys of the column `State`, and the type of the row under each.
//!
//! Every key begins with the same fifteen bytes:
//!
//! ```text
//! group u32 ‖ incarnation u64 ‖ slot u16 ‖ table u8 ‖ rest        big-endian, at most 64 bytes in all
//! ```
//!
//! So a group, an incarnation of a group (see [`crate::snapshot`]), a slot, a table and a wallet are each one
//! range of keys, and a slot moves to another group as a range. Rows of the group itself have slot
//! `ffff`, after all real slots. The bytes sort as the values do, and decoding reverses encoding.

use std::ops::Range;

use types::ciphertext::Ciphertext;
use types::head::SignedHead;
use types::ids::{
    GroupId, Locator, NodeId, RecordId, RegisterId, RequestId, Slot, TreeHash, WalletId,
};
use types::layout::{FormatError, Problem, Reader, Writer};
use types::membership::Membership;
use types::node::NodeInfo;
use types::tree::Frontier;

use crate::admin_request::Caller;
use crate::codec::{self, Decode, DecodeError};
use crate::engine::column::Column;
use crate::fault::Fault;
use crate::policy::Policy;
use crate::rows::*;

#[cfg(test)]
mod tests;

/// Maximum length of a key, in bytes.
pub(crate) const KEY_MAX: usize = 64;
/// Length of a [`Prefix`], in bytes.
const PREFIX_LEN: usize = 12;
/// The slot number of rows that belong to the group itself.
const GROUP_SLOT: u16 = 0xffff;
/// The first byte of the keys of incarnations in `Meta`.
pub(crate) const INCARNATION_TABLE: u8 = 1;
const WHAT: &str = "state key";

/// Declares [`Key`] from its tables: number, name and fields; type of the row, and its name in errors.
macro_rules! tables {
    ($($number:literal $name:ident $(($($field:ident: $type:ty),+))? = $row:ty, $kind:literal;)+) => {
        /// A key of a group's replicated state, without its [`Prefix`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Key {
            $(#[doc = $kind] $name $(($($type),+))?,)+
        }

        impl Key {
            const fn table(&self) -> u8 {
                match self { $(Key::$name { .. } => $number,)+ }
            }

            /// The name of the row's kind in errors.
            pub const fn kind(&self) -> &'static str {
                match self { $(Key::$name { .. } => $kind,)+ }
            }

            /// Checks that a value from outside decodes as the row of this key.
            pub(crate) fn check(&self, value: &[u8]) -> Result<(), DecodeError> {
                match self { $(Key::$name { .. } => codec::decode::<$row>(value).map(drop),)+ }
            }

            /// The wallet that the row belongs to; `None` for rows of the group itself.
            pub(crate) fn wallet(&self) -> Option<WalletRef> {
                match self { $(Key::$name $(($($field),+))? => None $($(.or($field.wallet()))+)?,)+ }
            }

            fn write(&self, key: Writer) -> Writer {
                match self { $(Key::$name $(($($field),+))? => key $($(.bytes($field.to_bytes()))+)?,)+ }
            }

            fn read(table: u8, reader: &mut Reader<'_>) -> Result<Self, FormatError> {
                Ok(match table {
                    $($number => Key::$name $(($(Field::read(reader, stringify!($field))?),+))?,)+
                    _ => {
                        let allowed = "a table of this release";
                        return Err(reader.error(Problem::Value { field: "table", allowed }));
                    }
                })
            }
        }
    };
}

tables! {
    // Rows of a wallet.
    1 Wallet(wallet: WalletRef) = WalletRow, "a wallet";
    2 Membership(wallet: WalletRef) = Membership, "a membership";
    3 Link(wallet: WalletRef, link: u32) = LinkRow, "a link";
    4 DataKey(wallet: WalletRef) = Ciphertext, "a data key";
    5 Entry(wallet: WalletRef, record: RecordId) = EntryRow, "an entry";
    6 Body(wallet: WalletRef, record: RecordId) = Ciphertext, "a body";
    7 HeadHash(wallet: WalletRef, seq: u64) = HeadHashRow, "a head hash"; // Also the receipt of a push.
    8 Trail(wallet: WalletRef, seq: u64) = SignedHead, "a head of the trail";
    9 Tombstone(wallet: WalletRef, record: RecordId) = TombstoneRow, "a tombstone";
    10 TombstoneOrder(wallet: WalletRef, number: u64) = RemovalRow, "the order of tombstones";
    11 MinMembership(wallet: WalletRef) = MinMembershipRow, "a minimum membership";
    12 Activity(wallet: WalletRef, seq: u64, id: u64) = Ciphertext, "an activity"; // Id 0: the push of this head.
    13 Erasure(wallet: WalletRef) = ErasureRow, "an erasure";
    14 Touched(wallet: WalletRef) = u64, "changes during a move"; // Counts those without a new head.
    15 HistoryNode(wallet: WalletRef, level: u8, index: u64) = TreeHash, "a subtree of a history"; // May be missing.
    16 HeadPack(wallet: WalletRef, pack: u64) = HeadPackRow, "a pack of head hashes";
    17 Expired(wallet: WalletRef) = ExpiredRow, "the expiry of a history";

    // Rows of the group.
    30 RetentionTime = u64, "the retention time"; // In group 1, in seconds; 0 for ever.
    31 AuditStart = Frontier, "the expired audit leaves"; // Sorts before the leaves, whose tree it begins.
    32 Applied = AppliedRow, "the applied position"; // Holds the digest and is not part of it.
    33 Counters = GroupCountersRow, "the group's counters";
    34 Policy = Policy, "the policy";
    35 Slots = SlotsRow, "the group's slots";
    36 Locator(locator: Locator) = LocatorRow, "a locator";
    37 AuditLeaf(number: u64) = AuditLeafRow, "an audit leaf";
    38 AuditNode(level: u8, index: u64) = TreeHash, "a node of the audit tree"; // Levels begin at 1.
    39 Receipt(caller: Caller, request: RequestId) = ReceiptRow, "a receipt";
    40 ReceiptOrder(number: u64) = (Caller, RequestId), "the order of receipts";
    41 Journal(offset: u64) = JournalRow, "an entry of the journal";
    42 JournalEnd = u64, "the end of the journal";
    43 Restore = RestoreRow, "the progress of a restore";
    44 Register(id: RegisterId) = Register, "a register";
    45 RegisterJournal(offset: u64) = RegisterId, "an entry of the registers' journal";
    46 MinEpoch = u32, "the lowest epoch for new keys";
    47 JournalStart = u64, "the start of the journal";
    48 Cluster = ClusterRow, "the cluster's identity";

    // Rows of group 0.
    49 Node(node: NodeId) = NodeInfo, "a node";
    50 Placement(group: GroupId) = PlacementRow, "a placement";
    51 SlotMap(region: u8) = SlotMapRow, "the slot map";
    52 Epoch(epoch: u32) = EpochRow, "a key epoch";
    53 Backup(verified: u8) = BackupRow, "a backup"; // The last one taken (0), or compared (1).
    54 Level = LevelRow, "the format level";
    55 NodeLevel(node: NodeId) = LevelRow, "a node's format level";
    56 Moves = MovesRow, "the moves of slots";

    // A row of wallet groups that is not restored.
    57 Transfer = TransferRow, "the transfer of a slot";
    // Rows of group 1 that are not restored.
    58 Temporary(id: RegisterId) = Register, "a temporary register";
    59 Expiry(number: u64) = ExpiryRow, "an expiry";
    60 Expiries = Ring, "the queue of expiries";
    // Rows of group 0.
    61 Schedule = ScheduleRow, "the schedule of backups";
    62 Role(caller: Caller) = RoleRow, "the roles of a subject";
    63 Approvals = Vec<Approval>, "the open approvals";
    64 Archives = ArchivesRow, "the backups and journals";
    65 Grants = Vec<Grant>, "the approved attempts";
    66 Groups = GroupsRow, "the changes of groups";
    // A row of group 1 that is not restored.
    67 OwnBars = Bars, "the bars from before a restore";
    // Rows of group 0.
    68 RestoreTime = RestoreTimeRow, "the time of a restore";
    69 Age = AgeRow, "the age of the audit logs";
    // Rows of the group that are not restored.
    70 ExpiryPass = ExpiryPassRow, "the progress of the expiry";
    71 UsesProposerTime = bool, "the source of audit times";
}

impl Key {
    /// Whether a restore copies the row into another cluster. That cluster has its own identity, slots, nodes
    /// and restore progress.
    pub const fn is_restored(&self) -> bool {
        !matches!(self, Key::Applied | Key::Slots | Key::Restore) && self.table() < 48
    }

    pub fn encode(&self, prefix: Prefix) -> Vec<u8> {
        self.write(prefix.start().u16(self.slot()).u8(self.table())).finish()
    }

    /// Decodes a key and its prefix. Fails if the bytes are not exactly what [`Key::encode`] writes.
    pub fn decode(bytes: &[u8]) -> Result<(Prefix, Key), FormatError> {
        let mut reader = Reader::new(WHAT, bytes);
        let group = GroupId(reader.u32("group")?);
        let prefix = Prefix { group, incarnation: reader.u64("incarnation")? };
        Ok((prefix, Key::decode_rest(reader)?))
    }

    /// Decodes a key that this node stored.
    pub(crate) fn decode_stored(bytes: &[u8]) -> Result<Key, Fault> {
        Key::decode(bytes).map(|(_, key)| key).map_err(|error| Fault::Corrupt {
            column: Column::State,
            kind: "a key",
            source: DecodeError::Malformed(error.to_string()),
        })
    }

    /// Decodes a key without its prefix.
    pub fn decode_bare(bytes: &[u8]) -> Result<Key, FormatError> {
        Key::decode_rest(Reader::new(WHAT, bytes))
    }

    /// Decodes the row that this node stored under the key.
    pub fn decode_row<T: Decode>(&self, value: &[u8]) -> Result<T, Fault> {
        let (column, kind) = (Column::State, self.kind());
        codec::decode(value).map_err(|source| Fault::Corrupt { column, kind, source })
    }

    fn decode_rest(mut reader: Reader<'_>) -> Result<Key, FormatError> {
        let slot = reader.u16("slot")?;
        let table = reader.u8("table")?;
        let key = Key::read(table, &mut reader)?;
        reader.require(slot == key.slot(), "slot", "the wallet's")?;
        reader.finish()?;
        Ok(key)
    }

    fn slot(&self) -> u16 {
        self.wallet().map_or(GROUP_SLOT, |wallet| wallet.slot.get())
    }
}

pub(crate) fn is_read_by_every_request(key: &[u8]) -> bool {
    const TABLES: [u8; 3] = [Key::Policy.table(), Key::Slots.table(), Key::Restore.table()];
    matches!(key.get(PREFIX_LEN..), Some([_, _, table]) if TABLES.contains(table))
}

/// The key prefix of one incarnation of one group. Every installed snapshot begins a new incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Prefix {
    pub group: GroupId,
    pub incarnation: u64,
}

impl Prefix {
    /// The range of all keys with this prefix; the end is exclusive.
    pub fn range(self) -> (Vec<u8>, Vec<u8>) {
        let end = match self.incarnation.checked_add(1) {
            Some(next) => Prefix { incarnation: next, ..self },
            None => Prefix { group: GroupId(self.group.0 + 1), incarnation: 0 },
        };
        (self.start().finish(), end.start().finish())
    }

    /// The range of the keys of a slot; the end is exclusive.
    pub fn slot_range(self, slot: Slot) -> (Vec<u8>, Vec<u8>) {
        (self.start().u16(slot.get()).finish(), self.start().u16(slot.get() + 1).finish())
    }

    /// The ranges of a wallet's keys, one for each table, without the head hashes and activities before `seq`.
    pub(crate) fn wallet_ranges(
        self,
        wallet: WalletRef,
        seq: u64,
    ) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        let starts = [Key::HeadHash(wallet, seq), Key::Activity(wallet, seq, 0)];
        (1..=Key::Expired(wallet).table()).map(move |table| {
            let from = self.start().u16(wallet.slot.get()).u8(table).bytes(wallet.id).finish();
            let to = [&from[..], &[0xff; KEY_MAX]].concat();
            let start = starts.iter().find(|start| start.table() == table);
            (start.map_or(from, |start| start.encode(self)), to)
        })
    }

    /// Puts the prefix before a bare key.
    pub(crate) fn with(self, bare: &[u8]) -> Vec<u8> {
        self.start().bytes(bare).finish()
    }

    /// Puts the prefix before both ends of a range of bare keys.
    pub(crate) fn with_range(self, bare: &Range<Vec<u8>>) -> Range<Vec<u8>> {
        self.with(&bare.start)..self.with(&bare.end)
    }

    /// As [`Prefix::range`], but the end has this prefix too.
    pub fn rows(self) -> (Vec<u8>, Vec<u8>) {
        (self.with(&[]), self.with(&[0xff; 3]))
    }

    fn start(self) -> Writer {
        Writer::with_capacity(KEY_MAX).u32(self.group.0).u64(self.incarnation)
    }
}

/// A key without its prefix: the part that the digest covers.
pub fn bare(key: &[u8]) -> &[u8] {
    key.get(PREFIX_LEN..).unwrap_or_default()
}

/// A wallet id and its slot, which costs a hash to compute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WalletRef {
    slot: Slot,
    id: WalletId,
}

impl WalletRef {
    pub fn of(id: WalletId) -> Self {
        WalletRef { slot: Slot::of(&id), id }
    }

    /// Bounds for a scan of all wallets of a slot.
    pub(crate) fn bounds(slot: Slot) -> [Self; 2] {
        [0, 0xff].map(|byte| WalletRef { slot, id: WalletId::from_bytes([byte; WalletId::LEN]) })
    }

    pub fn id(self) -> WalletId {
        self.id
    }

    pub fn slot(self) -> Slot {
        self.slot
    }
}

/// A field of a key: big-endian bytes of a fixed length.
trait Field: Sized {
    fn read(reader: &mut Reader<'_>, name: &'static str) -> Result<Self, FormatError>;
    fn to_bytes(&self) -> impl AsRef<[u8]>;

    fn wallet(&self) -> Option<WalletRef> {
        None
    }
}

impl Field for WalletRef {
    fn read(reader: &mut Reader<'_>, name: &'static str) -> Result<Self, FormatError> {
        reader.fixed(name).map(|id| WalletRef::of(WalletId::from_bytes(id)))
    }

    fn to_bytes(&self) -> impl AsRef<[u8]> {
        self.id
    }

    fn wallet(&self) -> Option<WalletRef> {
        Some(*self)
    }
}

/// Implements [`Field`] by two conversions.
macro_rules! fields {
    ($($type:ty: $from_bytes:expr, $value:ident => $to_bytes:expr;)+) => {$(
        impl Field for $type {
            fn read(reader: &mut Reader<'_>, name: &'static str) -> Result<Self, FormatError> {
                reader.fixed(name).map($from_bytes)
            }

            fn to_bytes(&self) -> impl AsRef<[u8]> {
                let $value = self;
                $to_bytes
            }
        }
    )+};
}

fields! {
    u8: u8::from_be_bytes, number => number.to_be_bytes();
    u32: u32::from_be_bytes, number => number.to_be_bytes();
    u64: u64::from_be_bytes, number => number.to_be_bytes();
    GroupId: |bytes| GroupId(u32::from_be_bytes(bytes)), group => group.0.to_be_bytes();
    NodeId: |bytes| NodeId(u64::from_be_bytes(bytes)), node => node.0.to_be_bytes();
    RecordId: RecordId::from_bytes, id => *id;
    RegisterId: RegisterId::from_bytes, id => *id;
    RequestId: RequestId::from_bytes, id => *id;
    Locator: Locator::from_bytes, locator => *locator;
    Caller: Caller::from_bytes, caller => *caller.as_bytes();
}
