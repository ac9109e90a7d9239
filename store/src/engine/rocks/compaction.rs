//! Estimates the disk space that the compaction of a deleted range needs.
//!
//! RocksDB merges the range into one level after another. Each merge copies the other rows of the tables that it
//! touches, and deletes those tables only at its end.

use std::collections::BTreeSet;

use rocksdb::properties::NUM_SNAPSHOTS;
use rocksdb::{DB, LiveFile};

use super::options::COMPACTION_BYTES;
use super::{range_of, tables};
use crate::engine::{Column, KeyRange};
use crate::fault::Fault;

/// See [`crate::Engine::compaction_bytes`].
pub(super) fn needed_bytes(
    db: &DB,
    column: Column,
    deleted: &KeyRange,
    kept_bytes: u64,
) -> Result<u64, Fault> {
    let tables = tables(db, column)?;
    let copied_bytes = copied_bytes(&tables, deleted);
    if db.property_int_value(NUM_SNAPSHOTS) == Ok(Some(0)) {
        return Ok(copied_bytes.min(kept_bytes));
    }
    // A reader may still see the deleted rows, and RocksDB then copies them too.
    let within = tables.iter().filter(|table| is_within(table, deleted));
    Ok(copied_bytes + COMPACTION_BYTES.min(within.map(|table| table.size as u64).sum()))
}

/// The size of the tables that the largest merge copies, without those that lie within the deleted range.
fn copied_bytes(tables: &[LiveFile], deleted: &KeyRange) -> u64 {
    let levels = BTreeSet::from_iter(tables.iter().map(|table| table.level));
    let merge = |&level: &i32| {
        // The tables of level 0 overlap each other, so they move together.
        let is_input =
            |table: &&LiveFile| table.level == level && (level == 0 || overlaps(table, deleted));
        let inputs = tables.iter().filter(is_input);
        let span = inputs.clone().map(range_of).fold(deleted.clone(), |span, range| {
            span.start.min(range.start)..span.end.max(range.end)
        });
        let next = levels.range(level + 1..).next();
        let below =
            tables.iter().filter(|table| Some(&table.level) == next && overlaps(table, &span));
        let copied = inputs.chain(below).filter(|table| !is_within(table, deleted));
        copied.map(|table| table.size as u64).sum()
    };
    levels.iter().map(merge).max().unwrap_or(0)
}

fn overlaps(table: &LiveFile, range: &KeyRange) -> bool {
    let keys = range_of(table);
    keys.start < range.end && range.start < keys.end
}

fn is_within(table: &LiveFile, range: &KeyRange) -> bool {
    let keys = range_of(table);
    range.start <= keys.start && keys.end <= range.end
}
