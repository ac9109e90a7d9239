//! The names that have entered or left the scope of this device, for the watches of this process.
//!
//! Two heads do not show that: a new scope needs no head, and the local copy forgets the name of a record that leaves.

use std::collections::VecDeque;

use types::limits::TOMBSTONES;

use super::Records;
use crate::local::Fresh;

#[derive(Default)]
pub(super) struct ScopeLog {
    /// The last names, oldest first.
    names: VecDeque<String>,
    /// The number of all names so far.
    count: usize,
}

impl Records {
    /// The position after the last name.
    pub(crate) fn scope_log_end(&self) -> usize {
        self.scope_log.lock().count
    }

    /// The names from a position on. `None` if the log has dropped some of them.
    pub(crate) fn scope_log_since(&self, position: usize) -> Option<Vec<String>> {
        let log = self.scope_log.lock();
        let first = log.names.len().checked_sub(log.count - position)?;
        Some(log.names.range(first..).cloned().collect())
    }

    /// Notes the records that an update hides or shows, before it is stored. The data of hidden ones is empty.
    pub(super) fn note_scope_changes(&self, fresh: &[Fresh]) {
        let Some(known) = self.known_if_any() else { return };
        for write in fresh {
            let id = &write.entry.id;
            // A damaged value must not stop its replacement.
            let record = if write.data.is_empty() {
                self.local.at_head(id).ok().flatten().and_then(|stored| stored.record)
            } else if known.entries.get(id) == Some(&write.entry) {
                let was_hidden =
                    !matches!(self.local.at_head(id), Ok(Some(it)) if it.record.is_some());
                was_hidden.then(|| write.at_head().record).flatten()
            } else {
                // The new head shows this write.
                None
            };

            if let Some(record) = record.filter(|record| !record.is_reserved()) {
                let mut log = self.scope_log.lock();
                log.count += 1;
                log.names.push_back(record.name);
                if log.names.len() > TOMBSTONES as usize {
                    log.names.pop_front();
                }
            }
        }
    }
}
