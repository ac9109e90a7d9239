//! Current incarnation of a group's keys.
//!
//! The number is stored in `Meta` and synced. A group that never installed a snapshot has no number and is in
//! incarnation 0. Keys of other incarnations are leftovers of an install that was interrupted or has just
//! finished.

use std::ops::ControlFlow;

use types::ids::GroupId;

use crate::codec;
use crate::engine::{Batch, Column, Direction, Durability, Engine, EngineView};
use crate::fault::Fault;
use crate::keys::{INCARNATION_TABLE, Prefix};

/// The key of the number in `Meta`.
fn key(group: GroupId) -> [u8; 5] {
    let [a, b, c, d] = group.0.to_be_bytes();
    [INCARNATION_TABLE, a, b, c, d]
}

/// The key prefix of the current incarnation of `group`.
pub(crate) fn current(view: &dyn EngineView, group: GroupId) -> Result<Prefix, Fault> {
    let (column, kind) = (Column::Meta, "an incarnation");
    let incarnation = match view.get(column, &key(group))? {
        Some(value) => {
            codec::decode(&value).map_err(|source| Fault::Corrupt { column, kind, source })?
        }
        None => 0,
    };
    Ok(Prefix { group, incarnation })
}

/// Makes an incarnation the current one of its group durably, in one batch with the changes in `batch`.
pub(crate) fn set_current(
    engine: &dyn Engine,
    prefix: Prefix,
    mut batch: Batch,
) -> Result<(), Fault> {
    batch.put_owned(Column::Meta, &key(prefix.group), codec::encode(&prefix.incarnation));
    engine.write(batch, Durability::Synced)
}

/// Removes the keys of one incarnation of a group.
pub(crate) fn remove(engine: &dyn Engine, prefix: Prefix) -> Result<(), Fault> {
    let (from, to) = prefix.range();
    let mut batch = Batch::new();
    batch.delete_range(Column::State, &from, &to);
    engine.write(batch, Durability::Unlogged)
}

/// Removes the keys of all other incarnations of the group. Must not run while a snapshot is being received.
pub(crate) fn remove_others(engine: &dyn Engine, current: Prefix) -> Result<(), Fault> {
    let (start, end) = current.range();
    let (first, _) = Prefix { incarnation: 0, ..current }.range();
    let (_, last) = Prefix { incarnation: u64::MAX, ..current }.range();
    let mut batch = Batch::new();
    for (from, to) in [(first, start), (end, last)] {
        // A range tombstone slows down every later read a little, so none is written for an empty range.
        if has_keys(engine, &from, &to)? {
            batch.delete_range(Column::State, &from, &to);
        }
    }
    engine.write(batch, Durability::Unlogged)
}

/// Whether an incarnation of a group has no keys.
pub(crate) fn is_empty(engine: &dyn EngineView, prefix: Prefix) -> Result<bool, Fault> {
    let (from, to) = prefix.range();
    has_keys(engine, &from, &to).map(|found| !found)
}

fn has_keys(engine: &dyn EngineView, from: &[u8], to: &[u8]) -> Result<bool, Fault> {
    if !engine.gaps().within(from, to).is_empty() {
        return Ok(true);
    }
    let mut found = false;
    engine.scan(Column::State, from, to, Direction::Forward, &mut |_, _| {
        found = true;
        ControlFlow::Break(())
    })?;
    Ok(found)
}
