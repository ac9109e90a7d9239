//! Reads the state of a group at one moment.
//!
//! A [`Reader`] pins the engine when it is opened, so all its reads are consistent and entries applied later
//! are not visible. It prevents the engine from reclaiming space, so open one per request, not per
//! connection. Opening one takes about a microsecond.
//!
//! The read index in `raft` decides whether that moment is recent enough.
//!
//! Every method fails with [`Fault::Disk`], [`Fault::Corrupt`] or [`Fault::Gap`].

use std::ops::ControlFlow;
use std::sync::{Arc, OnceLock};

use types::ids::{GroupId, WalletId};

use crate::codec::Decode;
use crate::digest::{PairHash, StateDigest};
use crate::engine::{Column, Direction, Engine, EngineView, KeyRanges};
use crate::entry::{Applied, Position};
use crate::fault::Fault;
use crate::incarnation;
use crate::keys::{Key, Prefix, bare};
use crate::rows::{AppliedRow, WalletRow};

mod expiry;
mod group;
mod keys;
mod sizes;
mod slots;
mod system;
mod wallet;

pub use keys::SlotKeys;
pub use slots::SlotCopy;
pub use wallet::{Changes, StoredWallet};

/// The state of one group at the moment the reader was opened.
pub struct Reader {
    pub(crate) view: Arc<dyn EngineView>,
    pub(crate) prefix: Prefix,
    /// The first wallet that was read. A request concerns one, and each of its steps needs this row.
    first_wallet: OnceLock<Box<(WalletId, Option<WalletRow>)>>,
}

impl Reader {
    /// Pins the current state of `group`. Needs no [`crate::Machine`], so reads never wait for one.
    pub fn open(engine: &dyn Engine, group: GroupId) -> Result<Self, Fault> {
        let view = engine.snapshot();
        // Read from the snapshot itself, so that an install that finishes meanwhile is not visible.
        let prefix = incarnation::current(&*view, group)?;
        Ok(Reader { view, prefix, first_wallet: OnceLock::new() })
    }

    pub fn group(&self) -> GroupId {
        self.prefix.group
    }

    pub fn prefix(&self) -> Prefix {
        self.prefix
    }

    /// The gaps of this state, as ranges of bare keys.
    pub fn gaps(&self) -> KeyRanges {
        let (from, to) = self.prefix.rows();
        let gaps = self.view.gaps().within(&from, &to);
        gaps.iter().map(|gap| bare(&gap.start).to_vec()..bare(&gap.end).to_vec()).collect()
    }

    /// An estimate of the state's bytes on disk.
    pub fn stored_bytes(&self) -> Result<u64, Fault> {
        let (from, to) = self.prefix.range();
        let share = self.view.size(Column::State, &from, &to)? + self.view.blob_size(&from, &to)?;
        // The share is too small while other groups have their bodies in tables. A damaged state may have no other size.
        Ok(share.max(self.size().unwrap_or(0)))
    }

    /// The last entry and membership applied.
    pub fn applied(&self) -> Result<Applied, Fault> {
        self.applied_row().map(Applied::from)
    }

    /// The last entry applied.
    pub fn position(&self) -> Result<Option<Position>, Fault> {
        self.applied_row().map(|row| row.position)
    }

    /// The digest of the complete state, as maintained by `apply`.
    pub fn digest(&self) -> Result<StateDigest, Fault> {
        self.applied_row().map(|row| row.digest)
    }

    /// Recomputes the digest from every row outside the gaps. It differs from [`Reader::digest`] exactly if the disk
    /// does not hold what was applied.
    pub fn recount(&self) -> Result<StateDigest, Fault> {
        self.recount_while(&mut || true).map(Option::unwrap_or_default)
    }

    /// Like [`Reader::recount`], but calls `go_on` before each row, which may pause. Returns `None` once it
    /// returns `false`.
    pub fn recount_while(
        &self,
        go_on: &mut dyn FnMut() -> bool,
    ) -> Result<Option<StateDigest>, Fault> {
        let (mut digest, mut stopped) = (StateDigest::default(), false);
        let applied = Key::Applied.encode(self.prefix);
        let mut count = |key: &[u8], value: &[u8]| {
            stopped = stopped || !go_on();
            if stopped {
                return ControlFlow::Break(());
            }
            if *key != applied[..] {
                digest.add(PairHash::of(bare(key), value));
            }
            ControlFlow::Continue(())
        };
        for range in KeyRanges::from(self.prefix.range()).without(&self.view.gaps()).iter() {
            self.view.scan(
                Column::State,
                &range.start,
                &range.end,
                Direction::Forward,
                &mut count,
            )?;
        }
        Ok((!stopped).then_some(digest))
    }

    pub(crate) fn applied_row(&self) -> Result<AppliedRow, Fault> {
        Ok(self.get(&Key::Applied)?.unwrap_or_default())
    }

    pub(crate) fn get<T: Decode>(&self, key: &Key) -> Result<Option<T>, Fault> {
        let value = self.view.get(Column::State, &key.encode(self.prefix))?;
        value.map(|value| key.decode_row(&value)).transpose()
    }

    fn expect<T: Decode>(&self, key: &Key) -> Result<T, Fault> {
        self.get(key)?.ok_or(Fault::Inconsistent { group: self.group(), what: key.kind() })
    }

    /// Maps the rows of a range with `row`, in order.
    fn collect<T: Decode, R>(
        &self,
        range: (Key, Key),
        mut row: impl FnMut(Key, T) -> R,
    ) -> Result<Vec<R>, Fault> {
        let mut rows = Vec::new();
        self.each(range, Direction::Forward, |key, value| {
            rows.push(row(key, value));
            ControlFlow::Continue(())
        })?;
        Ok(rows)
    }

    /// Calls `visit` for the rows of one table from `first` to `last`, both included.
    fn each<T: Decode>(
        &self,
        (first, last): (Key, Key),
        direction: Direction,
        mut visit: impl FnMut(Key, T) -> ControlFlow<()>,
    ) -> Result<(), Fault> {
        let mut outcome = Ok(());
        let (from, mut to) = (first.encode(self.prefix), last.encode(self.prefix));
        to.push(0);
        let mut decoding = |key: &[u8], value: &[u8]| match decode(key, value) {
            Ok((key, row)) => visit(key, row),
            Err(fault) => {
                outcome = Err(fault);
                ControlFlow::Break(())
            }
        };
        self.view.scan(Column::State, &from, &to, direction, &mut decoding)?;
        outcome
    }
}

fn decode<T: Decode>(key: &[u8], value: &[u8]) -> Result<(Key, T), Fault> {
    let key = Key::decode_stored(key)?;
    Ok((key, key.decode_row(value)?))
}
