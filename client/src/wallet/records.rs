//! The records in the local copy.

use std::sync::Arc;

use parking_lot::Mutex;

mod bound;
pub(super) mod deletions;
pub(super) mod edit;
pub(super) mod index;
mod sharing;
pub(super) mod undo;
pub(super) mod unreadable;
mod withdrawal;

/// The state that only this topic uses. All views share it.
#[derive(Clone, Default)]
pub(super) struct State {
    index: Arc<Mutex<Option<index::Index>>>,
}

impl State {
    /// Call it if names have changed without a new head.
    pub(super) fn forget_index(&self) {
        *self.index.lock() = None;
    }
}
