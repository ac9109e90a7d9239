//! In-memory engine that simulates crashes.
//!
//! Each column is a map behind an `Arc`, so that a snapshot only clones a pointer, and an undo list of the
//! changes that are not durable yet, newest last. A crash undoes these changes. A real crash may keep any
//! prefix of the unsynced writes. [`MemoryEngine::crash`] keeps the shortest prefix that the contract allows,
//! which is the hardest case; [`MemoryEngine::crash_leaving`] keeps any other. A batch that a disk has
//! written only in part (a torn last record) is lost entirely.
//!
//! For models and simulation: nothing survives the process.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{Batch, Change, Column, Direction, Durability, Engine, EngineView, Visit};
use crate::fault::Fault;

type Map = BTreeMap<Vec<u8>, Arc<[u8]>>;

/// The kind of crash to simulate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// The process dies and the operating system survives: only unflushed writes to `State` are lost.
    Process,
    /// The machine dies: unsynced writes are lost as well.
    Power,
}

/// Numbers of batches that are not durable, so that a crash may lose them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pending {
    /// Batches to `Log` and `Meta`.
    pub logged: usize,
    /// Batches to `State`.
    pub unlogged: usize,
}

#[derive(Default)]
pub struct MemoryEngine {
    state: Mutex<State>,
}

#[derive(Clone, Default)]
struct State {
    columns: [ColumnState; 3],
    /// Number of batches written.
    batches: u64,
}

#[derive(Clone, Default)]
struct ColumnState {
    map: Arc<Map>,
    undo: Vec<Undo>,
}

/// The old value under a key that a batch changed.
#[derive(Clone)]
struct Undo {
    batch: u64,
    key: Vec<u8>,
    before: Option<Arc<[u8]>>,
}

impl ColumnState {
    fn set(&mut self, batch: u64, key: Vec<u8>, value: Option<Arc<[u8]>>) {
        let before = replace(&mut self.map, key.clone(), value);
        self.undo.push(Undo { batch, key, before });
    }

    /// Undoes the batches from number `from` on. The remaining ones are durable.
    fn lose(&mut self, from: u64) {
        while let Some(undo) = self.undo.pop_if(|undo| undo.batch >= from) {
            replace(&mut self.map, undo.key, undo.before);
        }
        self.undo.clear();
    }
}

/// Sets or removes a value and returns the old one.
fn replace(map: &mut Arc<Map>, key: Vec<u8>, value: Option<Arc<[u8]>>) -> Option<Arc<[u8]>> {
    let map = Arc::make_mut(map);
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    }
}

impl State {
    /// The columns of which a crash keeps one common prefix: `Log` and `Meta`, or `State`.
    fn kept_together(&mut self, logged: bool) -> impl Iterator<Item = &mut ColumnState> {
        let columns = Column::ALL.into_iter().zip(&mut self.columns);
        columns.filter(move |(column, _)| column.is_logged() == logged).map(|(_, state)| state)
    }

    /// The numbers of the batches that are not durable, ascending.
    fn pending(&mut self, logged: bool) -> BTreeSet<u64> {
        self.kept_together(logged).flat_map(|column| &column.undo).map(|undo| undo.batch).collect()
    }

    fn lose(&mut self, logged: bool, kept: usize) {
        let from = self.pending(logged).into_iter().nth(kept).unwrap_or(u64::MAX);
        self.kept_together(logged).for_each(|column| column.lose(from));
    }
}

impl MemoryEngine {
    pub fn new() -> Self {
        MemoryEngine::default()
    }

    /// Simulates a crash that loses as much as the contract allows. Existing snapshots keep their data.
    pub fn crash(&self, crash: Crash) {
        self.crash_leaving(crash, Pending::default());
    }

    /// Like [`MemoryEngine::crash`], but keeps the oldest `left` of the batches that were not durable.
    pub fn crash_leaving(&self, crash: Crash, left: Pending) {
        let mut state = self.lock();
        state.lose(false, left.unlogged);
        if crash == Crash::Power {
            state.lose(true, left.logged);
        }
    }

    pub fn pending(&self) -> Pending {
        let mut state = self.lock();
        Pending { logged: state.pending(true).len(), unlogged: state.pending(false).len() }
    }

    /// A copy of this engine as [`MemoryEngine::crash`] would leave it.
    pub fn left_by(&self, crash: Crash) -> MemoryEngine {
        let left = MemoryEngine { state: Mutex::new(self.lock().clone()) };
        left.crash(crash);
        left
    }

    /// The value that [`MemoryEngine::crash`] would leave under `key`.
    pub fn after(&self, crash: Crash, column: Column, key: &[u8]) -> Option<Vec<u8>> {
        let state = self.lock();
        let ColumnState { map, undo } = &state.columns[column as usize];
        let lost = crash == Crash::Power || !column.is_logged();
        let value = match undo.iter().find(|undo| lost && undo.key == key) {
            Some(undo) => undo.before.as_ref(),
            None => map.get(key),
        };
        value.map(|value| value.to_vec())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // A panic while the lock was held is a failed test; the maps are consistent between changes.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pin(&self) -> Pinned {
        Pinned { maps: self.lock().columns.each_ref().map(|column| Arc::clone(&column.map)) }
    }
}

impl EngineView for MemoryEngine {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self.lock().columns[column as usize].map.get(key).map(|value| value.to_vec()))
    }

    fn scan(
        &self,
        column: Column,
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        self.pin().scan(column, from, to, direction, visit)
    }

    fn blocks(&self) -> bool {
        false
    }
}

impl Engine for MemoryEngine {
    fn write(&self, batch: Batch, durability: Durability) -> Result<(), Fault> {
        batch.check(durability);
        let mut state = self.lock();
        state.batches += 1;
        let State { columns, batches } = &mut *state;
        for change in batch.into_changes() {
            let column = &mut columns[change.column() as usize];
            match change {
                Change::Put { key, value, .. } => column.set(*batches, key, Some(value[..].into())),
                Change::Delete { key, .. } => column.set(*batches, key, None),
                Change::DeleteRange { from, to, .. } => {
                    let keys: Vec<_> =
                        range(&column.map, &from, &to).map(|pair| pair.0.clone()).collect();
                    keys.into_iter().for_each(|key| column.set(*batches, key, None));
                }
            }
        }
        drop(state);
        if durability == Durability::Synced { self.sync() } else { Ok(()) }
    }

    fn sync(&self) -> Result<(), Fault> {
        self.lock().kept_together(true).for_each(|column| column.undo.clear());
        Ok(())
    }

    fn flush(&self, column: Column) -> Result<(), Fault> {
        self.lock().columns[column as usize].undo.clear();
        Ok(())
    }

    fn snapshot(&self) -> Arc<dyn EngineView> {
        Arc::new(self.pin())
    }
}

/// A snapshot of a [`MemoryEngine`].
struct Pinned {
    maps: [Arc<Map>; 3],
}

impl EngineView for Pinned {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self.maps[column as usize].get(key).map(|value| value.to_vec()))
    }

    fn scan(
        &self,
        column: Column,
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        let mut pairs = range(&self.maps[column as usize], from, to);
        loop {
            let pair = match direction {
                Direction::Forward => pairs.next(),
                Direction::Reverse => pairs.next_back(),
            };
            match pair {
                Some((key, value)) if visit(key, value).is_continue() => {}
                _ => return Ok(()),
            }
        }
    }

    fn blocks(&self) -> bool {
        false
    }
}

fn range<'a>(
    map: &'a Map,
    from: &[u8],
    to: &[u8],
) -> impl DoubleEndedIterator<Item = (&'a Vec<u8>, &'a Arc<[u8]>)> {
    // `BTreeMap::range` panics on bounds that cross; here they mean an empty range.
    let to = to.max(from);
    map.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)))
}
