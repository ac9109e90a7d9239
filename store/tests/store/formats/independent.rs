//! Second reader of the value encoding, written from its description alone, with the structure of every stored
//! value and command.
//!
//! ```text
//! value    = version 01 ‖ fields, or another version ‖ its fields where a value has several
//! u8, bool = one byte; an array of u8 = its bytes
//! number   = below 251: one byte; else 251 ‖ u16, 252 ‖ u32 or 253 ‖ u64, the shortest that fits, little-endian
//! bytes, text, list = number of elements ‖ elements
//! option   = 00, or 01 ‖ value
//! choice   = number of the variant ‖ its fields
//! ```

use store::keys::Key;

use Shape::*;

/// The structure of a value.
#[derive(Clone, Copy)]
pub(super) enum Shape {
    /// One raw byte; also a bool.
    Byte,
    Number,
    /// This many raw bytes.
    Raw(u64),
    /// Bytes or text, with a length prefix.
    Bytes,
    Maybe(&'static Shape),
    List(&'static Shape),
    Fields(&'static [Shape]),
    Choice(&'static [Shape]),
    /// The shapes of a value's versions, from version 1 on.
    Versions(&'static [Shape]),
}

impl Shape {
    /// Checks that the bytes are exactly one value of this shape, in the only encoding that it has.
    pub(super) fn check(&self, name: &str, bytes: &[u8]) {
        assert!(self.numbers(bytes).is_some(), "{name} has another shape: {}", hex::encode(bytes));
    }

    /// The numbers of a value, in order.
    pub(super) fn numbers(&self, bytes: &[u8]) -> Option<Vec<u64>> {
        let ((version, mut rest), mut numbers) = (bytes.split_first()?, Vec::new());
        let versions =
            if let Versions(shapes) = self { shapes } else { std::slice::from_ref(self) };
        versions.get(usize::from(*version).checked_sub(1)?)?.read(&mut rest, &mut numbers)?;
        rest.is_empty().then_some(numbers)
    }

    fn read(&self, rest: &mut &[u8], numbers: &mut Vec<u64>) -> Option<()> {
        let mut all = |shapes: &[Shape], rest: &mut &[u8]| {
            shapes.iter().try_for_each(|shape| shape.read(rest, numbers))
        };
        match self {
            Byte => take(rest, 1).map(drop),
            Raw(length) => take(rest, *length).map(drop),
            Bytes => number(rest).and_then(|length| take(rest, length)).map(drop),
            Maybe(shape) => match take(rest, 1)?[0] {
                0 => Some(()),
                1 => shape.read(rest, numbers),
                _ => None,
            },
            List(shape) => {
                let length = number(rest)?;
                (0..length).try_for_each(|_| shape.read(rest, numbers))
            }
            Fields(shapes) => all(shapes, rest),
            Versions(_) => None,
            Choice(shapes) => {
                let variant = number(rest)? as usize;
                all(shapes.get(variant..=variant)?, rest)
            }
            Number => {
                numbers.push(number(rest)?);
                Some(())
            }
        }
    }
}

fn take<'a>(rest: &mut &'a [u8], length: u64) -> Option<&'a [u8]> {
    let (taken, left) = rest.split_at_checked(length as usize)?;
    *rest = left;
    Some(taken)
}

fn number(rest: &mut &[u8]) -> Option<u64> {
    let (length, least) = match take(rest, 1)?[0] {
        small @ 0..=250 => return Some(small.into()),
        251 => (2, 251),
        252 => (4, 1 << 16),
        253 => (8, 1 << 32),
        _ => return None,
    };
    let bytes = take(rest, length)?.iter().rev();
    let number = bytes.fold(0, |number, byte| number << 8 | u64::from(*byte));
    (number >= least).then_some(number)
}

const NONE: Shape = Fields(&[]);
const POSITION: Shape = Fields(&[Number; 3]);
const DIGEST: Shape = Fields(&[Number; 4]);
const ATTEMPT: Shape = Fields(&[Number; 4]);
const RING: Shape = Fields(&[Number; 2]);
const NODE_STATE: Shape = Choice(&[NONE; 4]);
const ROLE: Shape = Choice(&[NONE; 2]);
const POLICY: Shape = Fields(&[Number; 7]);
const LINK: Shape = Fields(&[Bytes; 2]);
const HISTORY: Shape = Fields(&[Number, List(&Bytes)]);
const WALLET: Shape =
    Fields(&[Bytes, HISTORY, List(&Number), Number, Number, RING, Number, Number, Number]);
const RECENT_COMMIT: Shape = Fields(&[Bytes, List(&Fields(&[Bytes, Number])), List(&Bytes)]);
const SUMMARY: Shape = Fields(&[List(&Bytes), Bytes, List(&RECENT_COMMIT)]);
const MEMBER: Shape = Fields(&[Bytes, Bytes, Number, Maybe(&Number)]);
const MEMBERSHIP: Shape =
    Fields(&[Bytes, Number, Bytes, Number, Byte, Byte, Number, List(&MEMBER)]);

/// The structure of a row's value.
pub(super) fn row(key: &Key) -> Shape {
    match key {
        Key::Wallet(_) => Versions(&[WALLET, Fields(&[WALLET, SUMMARY])]),
        Key::Membership(_) => MEMBERSHIP,
        Key::Link(..) => LINK,
        Key::DataKey(_) | Key::Body(..) | Key::Trail(..) | Key::AuditNode(..) => Bytes,
        Key::Entry(..) => Fields(&[Number, Bytes, Number, Number, Raw(32)]),
        Key::HeadHash(..) => Fields(&[Bytes, Maybe(&Raw(32))]),
        Key::Tombstone(..) | Key::JournalEnd => Number,
        Key::TombstoneOrder(..) => Fields(&[Bytes, Number]),
        Key::MinMembership(_) => Fields(&[MEMBERSHIP, List(&LINK), Bytes]),
        Key::Journal(_) => Fields(&[Bytes, Number, Number]),
        Key::Restore => Fields(&[Raw(32), Number, DIGEST, Bytes, Number, Byte]),
        Key::Backup(_) => Fields(&[Raw(32), Number]),
        Key::Level | Key::NodeLevel(_) => Byte,
        Key::Applied => Fields(&[Maybe(&POSITION), Maybe(&Fields(&[POSITION, Bytes])), DIGEST]),
        Key::Counters => Fields(&[Number, Number, Number, RING]),
        Key::Policy => POLICY,
        Key::Slots => List(&Fields(&[Byte, Number, Number])),
        Key::Locator(_) => List(&Bytes),
        Key::AuditLeaf(_) => Bytes,
        Key::Receipt(..) => {
            Fields(&[Raw(32), Choice(&[NONE, Number, Number, Fields(&[Number, Byte]), NONE, NONE])])
        }
        Key::ReceiptOrder(_) => Fields(&[Raw(16), Bytes]),
        Key::Cluster => CLUSTER,
        Key::Node(_) => Fields(&[Number, Bytes, Bytes, ROLE, Bytes, Bytes, Bytes, NODE_STATE]),
        Key::Placement(_) => Fields(&[Number, List(&Number), List(&Number)]),
        Key::SlotMap(_) => List(&Fields(&[Number, Number])),
        Key::Moves => Fields(&[Number, Maybe(&Fields(&[Number; 3])), Maybe(&Number)]),
        Key::Transfer => {
            Fields(&[ATTEMPT, Choice(&[NONE, NONE, NONE, Bytes, NONE, Bytes, Number, NONE])])
        }
        Key::Epoch(_) => Fields(&[Raw(32), Choice(&[NONE; 3]), Number]),
        Key::Register(_) | Key::Temporary(_) => REGISTER,
        Key::RegisterJournal(_) => Bytes,
        Key::Expiry(_) => Fields(&[Bytes, Number, Number]),
        Key::Expiries => RING,
        Key::Schedule => Fields(&[SCHEDULE, Byte, Maybe(&Fields(&[RUN, Number]))]),
        Key::Activity(..) | Key::HistoryNode(..) => Bytes,
        Key::Erasure(_) => Fields(&[Number, Number, Bytes, Number, Byte]),
        Key::Touched(_) | Key::MinEpoch => Number,
        Key::Role(_) => ROLES,
        Key::JournalStart => Number,
        Key::Archives => Fields(&[ARCHIVE, ARCHIVE, List(&Number)]),
        Key::Grants => List(&Fields(&[Raw(16), Bytes, Number])),
        Key::Groups => Fields(&[Maybe(&Number), Maybe(&Fields(&[Number, List(&Number)]))]),
        Key::RestoreTime => Fields(&[Number; 3]),
        Key::HeadPack(..) => Fields(&[Bytes; 32]),
        Key::Expired(_) => Fields(&[Number; 3]),
        Key::RetentionTime => Number,
        Key::AuditStart => HISTORY,
        Key::Age => Fields(&[Number, List(&AGE_MARK)]),
        Key::ExpiryPass => Fields(&[Number; 2]),
        Key::UsesProposerTime => Byte,
        Key::OwnBars => List(&Fields(&[STAFF, STAFF, Number])),
        Key::Approvals => List(&Fields(&[Raw(32), Raw(16), Byte, Number])),
    }
}

const PUSH: Shape = Fields(&[
    Raw(32),
    Maybe(&Fields(&[Bytes, Bytes])),
    Bytes,
    List(&Bytes),
    List(&Fields(&[Number, Bytes, Bytes])),
    Maybe(&MEMBERSHIP),
    List(&Fields(&[Bytes, Number, Bytes, Number, Bytes])),
    List(&Bytes),
    Maybe(&Bytes),
    Number,
    Raw(32),
]);
const REQUEST: Shape = Fields(&[Raw(16), Bytes, Number, Number, Raw(32)]);
const NEW_NODE: Shape = Fields(&[Bytes, Bytes, ROLE, Bytes, Bytes, Bytes]);
pub(super) const DELTA: Shape = Fields(&[Number, List(&LINK), MEMBERSHIP, Bytes]);
const MOVED: Shape = Fields(&[Bytes, Number, Byte, Byte, List(&Bytes)]);
const REGISTER: Shape = Fields(&[Bytes, Number, Bytes]);
const SCHEDULE: Shape = Fields(&[Number; 4]);
const RUN: Shape = Fields(&[Bytes; 3]);
const ROLES: Shape = Fields(&[Bytes, Bytes, List(&Bytes)]);
const STAFF: Shape = Fields(&[Bytes, Choice(&[NONE; 2])]);
const WALLET_STEP: Shape = Choice(&[
    Fields(&[Number, Number, Bytes, Raw(32)]),
    Fields(&[Bytes, Raw(32)]),
    Fields(&[List(&Number), Maybe(&Fields(&[Bytes, Raw(32)])), Number]),
    NONE,
]);
const AGE_MARK: Shape = Fields(&[Number, List(&Fields(&[Number; 2]))]);
const BACKUP: Shape = Fields(&[Raw(32), Number, Number, Number, List(&Number)]);
const REACH: Shape = Fields(&[Number, List(&Number)]);
const ARCHIVE: Shape = Fields(&[Maybe(&BACKUP), Byte, Maybe(&Raw(32)), Maybe(&REACH)]);
const ARCHIVE_NOTE: Shape = Choice(&[
    Fields(&[BACKUP, Number]),
    Fields(&[Raw(32), Byte, Number]),
    REACH,
    Fields(&[Number, Maybe(&Number)]),
]);
const CLUSTER: Shape = Fields(&[Bytes, Number, List(&Byte), Byte, Number, Number]);
const SYSTEM: Shape = Choice(&[
    Fields(&[Bytes, List(&NEW_NODE), Number, List(&Byte), Byte, POLICY]),
    NEW_NODE,
    Fields(&[Number, Bytes, Bytes]),
    Fields(&[Number, NODE_STATE]),
    Fields(&[Number, Number, List(&Number), List(&Number)]),
    POLICY,
    Byte,
    Fields(&[Number, Raw(32)]),
    Number,
    Raw(32),
    Fields(&[Raw(32), Number, Bytes]),
    Fields(&[Raw(32), List(&DELTA)]),
    Fields(&[Raw(32), Number, DIGEST]),
    Fields(&[Raw(32), Byte, Number]),
    Fields(&[Number, Byte]),
    Byte,
    Choice(&[Fields(&[Number; 3]), Number, Number, Byte]),
    Fields(&[
        ATTEMPT,
        Choice(&[NONE, NONE, Fields(&[Number, Bytes]), NONE, NONE, List(&MOVED), NONE]),
    ]),
    Fields(&[REGISTER, Choice(&[NONE; 3])]),
    Fields(&[Raw(32), List(&REGISTER)]),
    Choice(&[SCHEDULE, NONE, RUN, Bytes]),
    Bytes,
    Fields(&[Raw(16), ROLES, Byte]),
    Fields(&[Raw(32), Byte, Bytes]),
    Fields(&[Number, Bytes, Bytes]),
    Number,
    List(&Fields(&[Bytes; 3])),
    Fields(&[Bytes, WALLET_STEP]),
    Fields(&[Byte, ARCHIVE_NOTE]),
    Number,
    Fields(&[Raw(32), Byte, Bytes]),
    Bytes,
    List(&REGISTER),
    List(&REGISTER),
    Choice(&[
        Fields(&[Maybe(&Number); 2]),
        Number,
        Fields(&[CLUSTER, POLICY, Number]),
        Number,
        NONE,
    ]),
    Fields(&[Raw(32), Number, List(&Fields(&[Number; 2]))]),
    Fields(&[STAFF, List(&STAFF), Byte]),
    List(&Raw(16)),
    Fields(&[Raw(32), Number, Bytes]),
    Number,
    Choice(&[Fields(&[Number, AGE_MARK, Number]), Fields(&[Number; 2]), Number]),
    NONE,
    Fields(&[Bytes, List(&Bytes)]),
]);

const DESCRIBED: Shape = Fields(&[PUSH, Bytes]);
pub(super) const COMMAND: Shape =
    Choice(&[PUSH, Fields(&[REQUEST, SYSTEM]), DESCRIBED, DESCRIBED, DESCRIBED]);
