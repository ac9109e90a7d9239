//! Compacts the ranges of keys that were deleted as a whole.
//!
//! The engine finds deleted data only when later writes cause a compaction. That suffices for single rows. But a
//! snapshot replaces a whole state or is abandoned, a replica moves away, and the log that was kept for a replica is
//! purged at once.
//!
//! Each compaction waits until its copies fit on the disk. It may use the reserve.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::{mem, slice};

use store::engine::{Direction, KeyRange};
use store::keys::Prefix;
use store::{Column, Engine, Fault, Reader};

use crate::log::keys;
use crate::node::Inner;
use crate::repair::fetch_state::purged;

/// The empty range behind a state can seem to have a block in each table.
const ABANDONED_BYTES_MIN: u64 = 128 << 10;

#[derive(Default)]
pub(super) struct DeletedRanges {
    /// The deleted bytes that the last compaction of each range had to leave, because a reader has pinned them.
    pinned: BTreeMap<(Column, Vec<u8>), u64>,
    /// The most free space that a waiting compaction lacks.
    missing_bytes: u64,
}

impl DeletedRanges {
    /// Runs all compactions that are due and fit.
    pub(super) fn free(&mut self, node: &Inner) -> Result<(), Fault> {
        let was_waiting = mem::take(&mut self.missing_bytes) > 0;
        self.free_replicas(node)?;
        self.free_states(node)?;
        self.free_log(node)?;
        if self.missing_bytes > 0 && !was_waiting {
            let missing_mib = self.missing_bytes.div_ceil(1 << 20);
            tracing::warn!(
                missing_mib,
                "freeing deleted data waits for free space; enlarge the disk if it stays full"
            );
        }
        Ok(())
    }

    fn free_replicas(&mut self, node: &Inner) -> Result<(), Fault> {
        let deleted = mem::take(&mut *node.groups.deleted.lock());
        for (column, range) in deleted {
            if !self.compact(node, column, &range)? {
                node.groups.deleted.lock().push((column, range));
            }
        }
        Ok(())
    }

    fn free_states(&mut self, node: &Inner) -> Result<(), Fault> {
        let engine = &*node.env.engine;
        for &id in node.groups.all().keys() {
            let current = Reader::open(engine, id)?.prefix();
            let replaced = Prefix { incarnation: 0, ..current }.range().0..current.range().0;
            self.free_if_large(node, Column::State, &[replaced], 0)?;
            let abandoned = current.range().1..end_of_abandoned(engine, current);
            self.free_if_large(node, Column::State, &[abandoned], ABANDONED_BYTES_MIN)?;
        }
        Ok(())
    }

    fn free_log(&mut self, node: &Inner) -> Result<(), Fault> {
        let (env, purged) = (&node.env, purged_ranges(node)?);
        let kept_bytes = size_without(&*env.engine, Column::Log, &purged)?;
        let bytes_min = purged_bytes_min(kept_bytes, env.disks.own().room());
        self.free_if_large(
            node,
            Column::Log,
            &purged,
            bytes_min.max(env.config.maintenance.log_bytes),
        )
    }

    fn free_if_large(
        &mut self,
        node: &Inner,
        column: Column,
        ranges: &[KeyRange],
        bytes_min: u64,
    ) -> Result<(), Fault> {
        let (engine, Some(first)) = (&*node.env.engine, ranges.first()) else { return Ok(()) };
        let (key, bytes) = ((column, first.start.clone()), size(engine, column, ranges)?);
        let left = self.pinned.entry(key.clone()).or_default();
        *left = bytes.min(*left);
        if bytes <= bytes_min.max(2 * *left) {
            return Ok(());
        }
        for range in ranges {
            // The ranges share files, so one compaction can free several.
            let is_large = size(engine, column, [range])? > bytes_min / ranges.len() as u64 / 4;
            if is_large && !self.compact(node, column, range)? {
                return Ok(());
            }
        }
        self.pinned.insert(key, size(engine, column, ranges)?);
        Ok(())
    }

    /// Compacts a range, unless the node is stopping or the copies do not fit. Returns whether it has.
    fn compact(&mut self, node: &Inner, column: Column, deleted: &KeyRange) -> Result<bool, Fault> {
        if node.env.tasks.stopping.is_cancelled() || !self.fits(node, column, deleted)? {
            return Ok(false);
        }
        // A compaction ignores the deletions that are still in memory. The new table can make it larger.
        node.env.engine.flush(column)?;
        if !self.fits(node, column, deleted)? {
            return Ok(false);
        }
        node.env.engine.compact(column, &deleted.start, &deleted.end)?;
        Ok(true)
    }

    fn fits(&mut self, node: &Inner, column: Column, deleted: &KeyRange) -> Result<bool, Fault> {
        let engine = &*node.env.engine;
        let kept_bytes = match column {
            // The tables of the log mix all groups, so one compaction drops the purged entries of each.
            Column::Log => size_without(engine, column, &purged_ranges(node)?)?,
            _ => size_without(engine, column, slice::from_ref(deleted))?,
        };
        // Flushes and new entries need space meanwhile.
        let needed_bytes = engine.compaction_bytes(column, deleted, kept_bytes)? / 3 * 4;
        let missing_bytes = needed_bytes.saturating_sub(node.env.disks.own().free);
        self.missing_bytes = self.missing_bytes.max(missing_bytes);
        Ok(missing_bytes == 0)
    }
}

/// The purged entries of each group, also of those that do not run here.
fn purged_ranges(node: &Inner) -> Result<Vec<KeyRange>, Fault> {
    let range = |id| {
        let end = purged(&*node.env.engine, id)?.map_or(0, |last| last.index + 1);
        Ok(keys::entry(id, 0)..keys::entry(id, end))
    };
    node.groups.ids().map(range).collect()
}

/// A compaction copies the entries that are kept. So while the disk has room, it waits until few of them are left.
fn purged_bytes_min(kept_bytes: u64, room: u64) -> u64 {
    (room / 8).clamp(kept_bytes, kept_bytes.saturating_mul(16))
}

fn size<'a>(
    engine: &dyn Engine,
    column: Column,
    ranges: impl IntoIterator<Item = &'a KeyRange>,
) -> Result<u64, Fault> {
    let view = engine.snapshot();
    ranges.into_iter().map(|range| view.size(column, &range.start, &range.end)).sum()
}

fn size_without(engine: &dyn Engine, column: Column, ranges: &[KeyRange]) -> Result<u64, Fault> {
    let left_out = size(engine, column, ranges)?;
    Ok(engine.snapshot().size(column, &[], &[0xff])?.saturating_sub(left_out))
}

/// Snapshots arrive in later incarnations. Those before the first one with a row were abandoned.
fn end_of_abandoned(engine: &dyn Engine, current: Prefix) -> Vec<u8> {
    let (from, to) = (current.range().1, Prefix { incarnation: u64::MAX, ..current }.range().0);
    let mut end = to.clone();
    let scanned = engine.scan(Column::State, &from, &to, Direction::Forward, &mut |key, _| {
        end = key.iter().copied().take(from.len()).collect();
        ControlFlow::Break(())
    });
    if scanned.is_ok() { end } else { from }
}

#[test]
fn a_snapshot_that_is_arriving_does_not_count_as_abandoned() {
    let engine = store::engine::memory::MemoryEngine::new();
    let prefix = |group, incarnation| Prefix { group: types::GroupId(group), incarnation };
    let mut batch = store::Batch::new();
    for with_rows in [prefix(2, 1), prefix(2, 4), prefix(3, 0), prefix(4, 0)] {
        batch.put(Column::State, &store::keys::Key::Counters.encode(with_rows), &[]);
    }
    engine.write(batch, store::Durability::Unlogged).unwrap();

    assert_eq!(end_of_abandoned(&engine, prefix(2, 1)), prefix(2, 4).range().0);
    assert_eq!(end_of_abandoned(&engine, prefix(3, 0)), prefix(3, u64::MAX).range().0);
}
