//! The records in the local copy.

mod bound;
pub(super) mod deletions;
pub(super) mod edit;
pub(super) mod index;
mod sharing;
pub(super) mod unreadable;
