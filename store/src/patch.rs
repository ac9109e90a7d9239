//! Patches: rows that one replica reads for the gaps of another.
//!
//! The engine refuses writes into a gap, so the lost rows stay the same while their replica applies entries. A patch is
//! therefore right if it was read at any position that the replica has had since the damage. A patch of another position
//! is right if it completes the replica's digest. `raft` checks one of the two before [`crate::Machine::fill`].
//!
//! Keys and ranges have no group and incarnation.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use crate::digest::{PairHash, StateDigest};
use crate::engine::{Column, Direction, KeyRange, KeyRanges};
use crate::fault::Fault;
use crate::keys::{Key, bare};
use crate::read::Reader;

/// A patch is closed at this size.
const PATCH_BYTES: usize = 1 << 20;

/// All rows of some key ranges, without that of the applied position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Patch {
    pub ranges: KeyRanges,
    pub rows: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Patch {
    /// Adds the ranges of another patch that this one lacks.
    pub fn extend(&mut self, other: &Patch) {
        let rows = other.rows.iter().filter(|(key, _)| !self.ranges.contains(key));
        self.rows.extend(rows.map(|(key, value)| (key.clone(), value.clone())));
        self.ranges = self.ranges.union(&other.ranges);
    }

    pub fn digest(&self) -> StateDigest {
        let mut digest = StateDigest::default();
        self.rows.iter().for_each(|(key, value)| digest.add(PairHash::of(key, value)));
        digest
    }

    pub fn bytes(&self) -> usize {
        self.rows.iter().map(|(key, value)| key.len() + value.len()).sum()
    }
}

impl Reader {
    /// Reads the first rows of the wanted ranges, and leaves out this replica's own gaps.
    pub fn patch(&self, wanted: &KeyRanges) -> Result<Patch, Fault> {
        let (mut ranges, mut rows, mut bytes) = (Vec::new(), BTreeMap::new(), 0);
        let applied = Key::Applied.encode(self.prefix);
        for range in wanted.without(&self.gaps()).iter() {
            let (stored, mut read) = (self.prefix.with_range(range), range.clone());
            self.view.scan(
                Column::State,
                &stored.start,
                &stored.end,
                Direction::Forward,
                &mut |key, value| {
                    if bytes >= PATCH_BYTES {
                        read.end = bare(key).to_vec();
                        return ControlFlow::Break(());
                    }
                    if key != applied {
                        bytes += key.len() + value.len();
                        rows.insert(bare(key).to_vec(), value.to_vec());
                    }
                    ControlFlow::Continue(())
                },
            )?;
            ranges.push(read);
        }
        Ok(Patch { ranges: ranges.into_iter().collect(), rows })
    }
}

/// Names the content of a gap for operators. It names slots, because wallet ids must not reach logs.
pub fn describe(gap: &KeyRange) -> Vec<String> {
    const LAST_SLOT: u16 = 4095;
    let slot = |key: &[u8]| u16::from_be_bytes([0, 1].map(|at| key.get(at).copied().unwrap_or(0)));
    let own = "rows of the group itself, such as its audit log".to_owned();
    match (slot(&gap.start), slot(&gap.end)) {
        (first, _) if first > LAST_SLOT => vec![own],
        (first, u16::MAX) => vec![format!("wallets in slots {first} to {LAST_SLOT}"), own],
        (first, last) if first == last => vec![format!("wallets in slot {first}")],
        (first, last) => vec![format!("wallets in slots {first} to {}", last.min(LAST_SLOT))],
    }
}
