//! Earlier values of records: undo, the changes of a lost device, extracts from backups, and unreadable data.

pub(super) mod device_changes;
pub(super) mod extract;
pub(super) mod purge;
mod restorable;
pub(super) mod undo;
pub(super) mod unreadable;
