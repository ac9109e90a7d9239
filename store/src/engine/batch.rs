//! Atomic batches of changes.

use bytes::Bytes;

use super::{Column, Durability};

/// Changes that an engine applies atomically, in the order they were added.
#[derive(Default)]
pub struct Batch {
    changes: Vec<Change>,
}

/// A change of one key, or of every key with `from <= key < to`.
#[derive(Debug, PartialEq, Eq)]
pub enum Change {
    Put { column: Column, key: Vec<u8>, value: Bytes },
    Delete { column: Column, key: Vec<u8> },
    DeleteRange { column: Column, from: Vec<u8>, to: Vec<u8> },
}

impl Batch {
    pub fn new() -> Self {
        Batch::default()
    }

    pub fn put(&mut self, column: Column, key: &[u8], value: &[u8]) {
        self.put_owned(column, key, value.to_vec());
    }

    /// Like [`Batch::put`], without copying the value.
    pub fn put_owned(&mut self, column: Column, key: &[u8], value: impl Into<Bytes>) {
        self.changes.push(Change::Put { column, key: key.to_vec(), value: value.into() });
    }

    /// Removes `key`, if it is there.
    pub fn delete(&mut self, column: Column, key: &[u8]) {
        self.changes.push(Change::Delete { column, key: key.to_vec() });
    }

    /// Removes every key with `from <= key < to`; does nothing if `from >= to`.
    pub fn delete_range(&mut self, column: Column, from: &[u8], to: &[u8]) {
        if from < to {
            let (from, to) = (from.to_vec(), to.to_vec());
            self.changes.push(Change::DeleteRange { column, from, to });
        }
    }

    /// The changes, in the order they were added.
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    pub(super) fn into_changes(self) -> Vec<Change> {
        self.changes
    }

    /// Total length of its keys and values in bytes.
    pub(super) fn size_bytes(&self) -> usize {
        self.changes.iter().map(Change::size_bytes).sum()
    }

    /// Checks that `durability` fits the column of every change.
    ///
    /// # Panics
    /// If it does not. That is a bug of the caller, and would otherwise show only after a crash.
    pub(super) fn check(&self, durability: Durability) {
        let logged = durability != Durability::Unlogged;
        for column in self.changes.iter().map(Change::column) {
            assert_eq!(column.is_logged(), logged, "write the column {column} as {durability:?}");
        }
    }
}

impl Change {
    pub(super) fn column(&self) -> Column {
        match self {
            Change::Put { column, .. }
            | Change::Delete { column, .. }
            | Change::DeleteRange { column, .. } => *column,
        }
    }

    fn size_bytes(&self) -> usize {
        match self {
            Change::Put { key, value, .. } => key.len() + value.len(),
            Change::Delete { key, .. } => key.len(),
            Change::DeleteRange { from, to, .. } => from.len() + to.len(),
        }
    }
}
