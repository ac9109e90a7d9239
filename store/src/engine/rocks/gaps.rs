//! Records the gaps of the state, and keeps reads and writes out of them: see [`crate::engine`].

use std::sync::{Arc, Mutex, PoisonError, RwLock};

use crate::codec;
use crate::engine::{Batch, Change, Column, Direction, Durability, Engine, KeyRanges, Visit};
use crate::fault::Fault;

/// The key of the gaps in `Meta`.
const KEY: [u8; 5] = *b"\x02gaps";

/// The gaps of one database.
#[derive(Default)]
pub(super) struct Gaps {
    current: RwLock<Arc<KeyRanges>>,
    /// Held while a change is stored, so that readers do not wait for the disk.
    changing: Mutex<()>,
}

impl Gaps {
    pub(super) fn get(&self) -> Arc<KeyRanges> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn set(&self, gaps: KeyRanges) {
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(gaps);
    }

    pub(super) fn load(&self, engine: &dyn Engine) -> Result<(), Fault> {
        let (column, kind) = (Column::Meta, "the gaps of the state");
        if let Some(value) = engine.get(column, &KEY)? {
            self.set(codec::decode(&value).map_err(|source| Fault::Corrupt {
                column,
                kind,
                source,
            })?);
        }
        Ok(())
    }

    /// Changes the gaps durably. The rows of a closed gap reach the disk first.
    pub(super) fn change(
        &self,
        engine: &dyn Engine,
        change: impl FnOnce(&KeyRanges) -> KeyRanges,
    ) -> Result<(), Fault> {
        let _changing = self.changing.lock().unwrap_or_else(PoisonError::into_inner);
        let gaps = change(&self.get());
        engine.flush(Column::State)?;
        let mut batch = Batch::new();
        batch.put_owned(Column::Meta, &KEY, codec::encode(&gaps));
        engine.write(batch, Durability::Synced)?;
        self.set(gaps);
        Ok(())
    }
}

pub(super) fn check_key(gaps: &KeyRanges, column: Column, key: &[u8]) -> Result<(), Fault> {
    if column == Column::State && gaps.contains(key) { Err(Fault::Gap) } else { Ok(()) }
}

/// Returns the parts of the gaps that a batch closes. Fails if it writes into another part.
pub(super) fn check_batch(gaps: &KeyRanges, batch: &Batch) -> Result<KeyRanges, Fault> {
    let mut closed = Vec::new();
    for change in batch.changes() {
        if let Change::DeleteRange { column: Column::State, from, to } = change {
            closed.extend(gaps.within(from, to).iter().cloned());
        }
    }
    let closed = KeyRanges::from_iter(closed);
    for change in batch.changes() {
        if let Change::Put { column, key, .. } | Change::Delete { column, key } = change
            && !closed.contains(key)
        {
            check_key(gaps, *column, key)?;
        }
    }
    Ok(closed)
}

/// Calls `scan` for the keys before the first gap. Fails if the visitor wants more.
pub(super) fn scan_to_gap(
    gaps: &KeyRanges,
    column: Column,
    (from, to): (&[u8], &[u8]),
    direction: Direction,
    visit: &mut Visit<'_>,
    scan: impl FnOnce(&[u8], &[u8], &mut Visit<'_>) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let met = gaps.within(from, to);
    let before_gap = match direction {
        Direction::Forward => met.iter().next().map(|gap| (from, gap.start.as_slice())),
        Direction::Reverse => met.iter().next_back().map(|gap| (gap.end.as_slice(), to)),
    };
    let Some((from, to)) = before_gap.filter(|_| column == Column::State) else {
        return scan(from, to, visit);
    };
    let mut has_enough = false;
    scan(from, to, &mut |key, value| {
        let flow = visit(key, value);
        has_enough = flow.is_break();
        flow
    })?;
    if has_enough { Ok(()) } else { Err(Fault::Gap) }
}
