//! The records in the local copy.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use sync::record_id;
use types::RecordId;

mod bound;
pub(super) mod deletions;
pub(super) mod edit;
pub(super) mod extract;
pub(super) mod index;
mod sharing;
pub(super) mod undo;
pub(super) mod unreadable;
mod withdrawal;

/// The state that only this topic uses. All views share it.
#[derive(Clone, Default)]
pub(super) struct State {
    index: Arc<Mutex<Option<index::Index>>>,
    new_ids: Option<Arc<Mutex<HashMap<String, RecordId>>>>,
}

impl State {
    /// The state for all attempts of one transaction. They give a new record the same id, so it is uploaded once.
    pub(super) fn for_transaction(&self) -> Self {
        Self { new_ids: Some(Arc::default()), ..self.clone() }
    }

    fn new_id(&self, name: &str, seq: u64) -> RecordId {
        let id = record_id::new_after(seq);
        self.new_ids.as_ref().map_or(id, |ids| *ids.lock().entry(name.to_owned()).or_insert(id))
    }

    /// Call it if names have changed without a new head.
    pub(super) fn forget_index(&self) {
        *self.index.lock() = None;
    }
}
