//! An engine that keeps changes of the state in memory, above a database that is only read.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::engine::{Batch, Change, Column, Direction, Durability, Engine, EngineView, Visit};
use crate::fault::Fault;

/// `None` is a deleted row.
type Value = Option<Arc<[u8]>>;

pub(super) struct Overlay {
    base: Arc<dyn EngineView>,
    changes: Arc<Mutex<Changes>>,
    /// The last version that reads see.
    visible: u64,
}

#[derive(Default)]
struct Changes {
    /// Each snapshot ends a version.
    version: u64,
    rows: BTreeMap<Vec<u8>, Vec<(u64, Value)>>,
}

impl Overlay {
    pub(super) fn new(base: Arc<dyn EngineView>) -> Self {
        Overlay { base, changes: Arc::default(), visible: u64::MAX }
    }

    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn newest(&self, versions: &[(u64, Value)]) -> Option<Value> {
        let found = versions.iter().rfind(|(version, _)| *version <= self.visible);
        found.map(|(_, value)| value.clone())
    }
}

impl EngineView for Overlay {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        let changed = self.changes().rows.get(key).and_then(|versions| self.newest(versions));
        match changed.filter(|_| column == Column::State) {
            Some(value) => Ok(value.map(|value| value.to_vec())),
            None => self.base.get(column, key),
        }
    }

    fn scan(
        &self,
        column: Column,
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        let is_forward = direction == Direction::Forward;
        // The next row is the last one.
        let mut changed = Vec::new();
        if column == Column::State && from < to {
            for (key, versions) in self.changes().rows.range(from.to_vec()..to.to_vec()) {
                changed.extend(self.newest(versions).map(|value| (key.clone(), value)));
            }
        }
        if is_forward {
            changed.reverse();
        }
        // Visits the changes up to a stored row and then that row, or all remaining changes.
        let mut merge = |stored: Option<(&[u8], &[u8])>| {
            let is_due = |key: &[u8]| {
                stored.is_none_or(|(next, _)| if is_forward { key <= next } else { key >= next })
            };
            let mut unchanged = stored;
            while let Some((key, value)) = changed.pop_if(|(key, _)| is_due(key)) {
                unchanged.take_if(|(next, _)| *next == key.as_slice());
                if let Some(value) = value {
                    visit(&key, &value)?;
                }
            }
            unchanged.map_or(ControlFlow::Continue(()), |(key, value)| visit(key, value))
        };
        let mut flow = ControlFlow::Continue(());
        self.base.scan(column, from, to, direction, &mut |key, value| {
            flow = merge(Some((key, value)));
            flow
        })?;
        if flow.is_continue() {
            let _ = merge(None);
        }
        Ok(())
    }
}

impl Engine for Overlay {
    fn write(&self, batch: Batch, _: Durability) -> Result<(), Fault> {
        let Changes { version, rows } = &mut *self.changes();
        for change in batch.changes() {
            let (key, value) = match change {
                Change::Put { column: Column::State, key, value } => (key, Some(value[..].into())),
                Change::Delete { column: Column::State, key } => (key, None),
                // Beyond those, a machine only deletes other incarnations, which are never read.
                _ => continue,
            };
            let versions = rows.entry(key.clone()).or_default();
            versions.pop_if(|(last, _)| last == version);
            versions.push((*version, value));
        }
        Ok(())
    }

    fn sync(&self) -> Result<(), Fault> {
        Ok(())
    }

    fn flush(&self, _: Column) -> Result<(), Fault> {
        Ok(())
    }

    fn snapshot(&self) -> Arc<dyn EngineView> {
        let mut changes = self.changes();
        let visible = changes.version;
        changes.version += 1;
        Arc::new(Overlay { base: self.base.clone(), changes: self.changes.clone(), visible })
    }
}
