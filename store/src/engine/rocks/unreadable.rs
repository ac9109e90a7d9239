//! Finds the key ranges that damage has made unreadable. RocksDB reports only that a scan has failed.

use std::collections::BTreeSet;
use std::fs;
use std::ops::ControlFlow;

use types::text::with_causes;

use super::blob_file::{self, BlobChecker};
use super::direct_file::DirectFile;
use super::links::link_for_reading;
use super::message::Message;
use super::{END, Memory, RocksEngine, all_keys, blobs};
use crate::engine::{Column, Direction, EngineView, KeyRange, KeyRanges, successor};
use crate::fault::Fault;

/// The rows that damaged blob files have cost.
#[derive(Default)]
pub(super) struct LostRows {
    pub(super) keys: KeyRanges,
    /// Whether all tables must be compacted. A collection could otherwise follow an outdated pointer into a lost file.
    pub(super) needs_compaction: bool,
}

impl RocksEngine {
    /// Reads the rows around the damage in the named blob files. Adds the damaged tables that it meets to `found`.
    ///
    /// A collection names no file, but it reads only the oldest ones. So the search begins there, and ends at the first loss.
    pub(super) fn lost_in_blob_files(&self, found: &mut Message) -> Result<LostRows, Fault> {
        if found.blob_files.is_empty()
            && let Some(from) = &found.from_key
        {
            found.blob_files = self.file_of_damaged_body(from).unwrap_or_default();
        }
        let (complete, incomplete): (Vec<_>, _) =
            blobs::files(&self.db)?.into_iter().partition(|(number, bytes)| {
                let on_disk = blob_file::path(self.db.path(), *number).metadata();
                on_disk.is_ok_and(|on_disk| on_disk.len() == blob_file::length(*bytes))
            });
        let mut lost_files = BTreeSet::from_iter(incomplete.into_iter().map(|(number, _)| number));
        let (mut keys, checker) = (KeyRanges::default(), BlobChecker::new(&self.db)?);
        for (number, bytes) in complete {
            let is_searching =
                found.blob_files.is_empty() && keys.is_empty() && lost_files.is_empty();
            if is_searching || found.blob_files.contains(&number) {
                let suspect =
                    DirectFile::open(&blob_file::path(self.db.path(), number), &mut || ())
                        .and_then(|mut file| checker.suspect_keys(&mut file, bytes))
                        .unwrap_or_else(|_| all_keys());
                if suspect == all_keys() {
                    lost_files.insert(number);
                } else {
                    keys = keys.union(&self.unreadable_in(&suspect, found)?);
                }
            }
        }
        if !lost_files.is_empty()
            && let Some(suspect) = blob_file::keys_from_tables(&self.db, &lost_files, &mut || true)?
        {
            keys = keys.union(&self.unreadable_in(&suspect, found)?);
        }
        // Without a loss, the node could meet the same damage at each start.
        if keys.is_empty() {
            let keys = self.unreadable_in(&all_keys(), found)?;
            return Ok(LostRows { keys, needs_compaction: true });
        }
        Ok(LostRows { keys, needs_compaction: !lost_files.is_empty() })
    }

    /// Finds the file of the first unreadable body from this key on. RocksDB names a blob file only if it is missing,
    /// so this reads that row in a copy of the database that has none.
    fn file_of_damaged_body(&self, from: &[u8]) -> Option<Vec<u64>> {
        let (mut next, copy) = (from.to_vec(), self.db.path().with_extension("tables"));
        self.read_on(&mut next, &END).err()?;
        let mut read_in_copy = || {
            link_for_reading(self.db.path(), &copy).ok()?;
            for (number, _) in blobs::files(&self.db).ok()? {
                fs::remove_file(blob_file::path(&copy, number)).ok()?;
            }
            RocksEngine::inspect(&copy, Memory::default()).ok()?.read_on(&mut next, &END).err()
        };
        let fault = read_in_copy();
        // The next repair replaces a copy that stays.
        let _ = fs::remove_dir_all(&copy);
        Some(Message::parse(&with_causes(&fault?)).blob_files)
    }

    /// Reads the state up to `end`, and moves `next` past each readable row.
    fn read_on(&self, next: &mut Vec<u8>, end: &[u8]) -> Result<(), Fault> {
        self.scan(Column::State, &next.clone(), end, Direction::Forward, &mut |key, _| {
            *next = successor(key);
            ControlFlow::Continue(())
        })
    }

    fn unreadable_in(&self, keys: &KeyRanges, found: &mut Message) -> Result<KeyRanges, Fault> {
        let mut lost = Vec::new();
        for KeyRange { start, end } in keys.iter() {
            let mut next = start.clone();
            while let Err(fault) = self.read_on(&mut next, end) {
                if fault.damage().is_none() {
                    return Err(fault);
                }
                found.tables.extend(Message::parse(&with_causes(&fault)).tables);
                let after = self.end_of_damage(Column::State, &next, end);
                lost.push(std::mem::replace(&mut next, after.clone())..after);
            }
        }
        Ok(lost.into_iter().collect())
    }

    /// The key, at most `to`, from which a scan avoids the damage that one from `failed` meets.
    pub(super) fn end_of_damage(&self, column: Column, failed: &[u8], to: &[u8]) -> Vec<u8> {
        let end = match self.damage_at(column, failed, to) {
            // Damaged bodies look alike, and intact rows lie between them. But a scan that ends before one succeeds.
            Some(damage) if damage.concerns_blobs => first_key_after(failed, |end| {
                end >= to || self.damage_at(column, failed, end).is_some()
            }),
            block => first_key_after(failed, |from| {
                let met = self.damage_at(column, from, to);
                met.is_none_or(|met| block.as_ref().is_some_and(|block| met.place != block.place))
            }),
        };
        end.min(to.to_vec())
    }

    /// The damage at which a scan fails before its first row.
    fn damage_at(&self, column: Column, from: &[u8], to: &[u8]) -> Option<Message> {
        let stop = &mut |_: &[u8], _: &[u8]| ControlFlow::Break(());
        let text = with_causes(&self.scan(column, from, to, Direction::Forward, stop).err()?);
        Some(Message::parse(&text))
    }
}

/// Finds the first key after `failed` that lies behind the damage. The steps double until they pass it, and are then
/// halved.
fn first_key_after(failed: &[u8], is_behind: impl Fn(&[u8]) -> bool) -> Vec<u8> {
    let mut key = failed.to_vec();
    key.resize(END.len(), 0);
    let is_past = |key: &[u8]| key > failed && is_behind(key);
    let mask = |bit: usize| 0x80u8 >> (bit % 8);
    let highest = (0..8 * END.len()).rev().find(|bit| {
        key[bit / 8] |= mask(*bit);
        is_past(&key)
    });
    for bit in highest.unwrap_or(0)..8 * END.len() {
        key[bit / 8] ^= mask(bit);
        if !is_past(&key) {
            key[bit / 8] ^= mask(bit);
        }
    }
    key
}
