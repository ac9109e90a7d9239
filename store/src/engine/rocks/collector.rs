//! Collects the garbage in blob files.
//!
//! RocksDB learns that a value was replaced only when a compaction merges both versions. The tables are small, so that
//! can take until the blob files have doubled. This module therefore assumes that each new value has replaced one. At a
//! limit it makes a *pass*: it compacts all tables, which also copies the live values out of the oldest blob files.
//!
//! Less garbage costs more writes, because the oldest files then have more live values.
//!
//! That estimate misses deletions, and the garbage from before a restart. So passes also *search* for garbage: after
//! deletions, and while the disk is at its reserve, where no push causes a compaction. RocksDB's own trigger on
//! deletions would rewrite all tables after each flush with a moved slot.
//!
//! A disk at its reserve may lack the space for any compaction. RocksDB's own compactions of the state then wait too.

use std::time::{Duration, Instant, SystemTime};

use rocksdb::{BottommostLevelCompaction, CompactOptions, DB};

use super::blobs::{self, Usage};
use super::message::table_number;
use super::options::COMPACTION_BYTES;
use super::pace::Pace;
use super::{END, disk_fault, handle, path_of, tables};
use crate::engine::{Collection, Column, Garbage, successor};
use crate::fault::Fault;

/// Possible garbage, in percent of the live data, at which a pass begins.
const LIMIT_PERCENT: u64 = 48;
/// The difference between the limits of two replicas.
const STAGGER_PERCENT: u64 = 2;
/// The lowest limit, for a disk that has less free space than garbage. Pushes could stop there before the usual limit.
const SCARCE_PERCENT: u64 = 5;
/// Size of the files that a pass empties, in percent of the live data. The disk has their live values twice until it ends.
const PASS_PERCENT: u64 = 36;
/// Less garbage is not worth a pass.
const GARBAGE_BYTES_MIN: u64 = 4 << 20;
/// Bytes of tables in one step of a pass, on a disk that is nearly full.
const STEP_BYTES_MIN: u64 = 256 << 20;
/// Fewer deletions are not worth a search.
const DELETIONS_MIN: u64 = 1_000;
/// Deletions, in percent of the rows in tables, at which a search begins at once.
const DELETED_PERCENT: u64 = 10;
/// The wait of deletions that are 1 % of the rows. A search rewrites all tables, so fewer wait longer in proportion.
const DELETIONS_WAIT: Duration = Duration::from_secs(24 * 3_600);
/// RocksDB's last level. It has deletions only while a reader needs the rows, and RocksDB removes them afterwards.
const LAST_LEVEL: i32 = 6;
/// The shortest pause between a pass and the next search.
const SEARCH_PAUSE: Duration = Duration::from_secs(5);
/// That pause, relative to the duration of the pass.
const SEARCH_PAUSE_FACTOR: u32 = 10;

pub(super) struct Collector {
    /// The least bytes that have counted as live in blob files since the last pass.
    live_bytes: u64,
    pass: Option<Pass>,
    next_search: Instant,
    deletions: Deletions,
    /// A database opens with paused compactions.
    are_compactions_paused: bool,
    are_blob_files_on: bool,
}

struct Pass {
    began: Instant,
    next_key: Vec<u8>,
    /// The number of the newest blob file that it empties.
    last_file: Option<u64>,
    is_search: bool,
}

impl Collector {
    pub(super) fn new() -> Self {
        Self {
            live_bytes: u64::MAX,
            pass: None,
            next_search: Instant::now(),
            deletions: Deletions::default(),
            are_compactions_paused: true,
            are_blob_files_on: false,
        }
    }

    /// Takes one step, if a pass is running or due. The pass ends early if the disk fills up.
    pub(super) fn step(
        &mut self,
        db: &DB,
        pace: &Pace,
        collection: Collection<'_>,
    ) -> Result<(), Fault> {
        let Collection { uses_blob_files, free_bytes, reserve_bytes, is_paused, stagger, report } =
            collection;
        if uses_blob_files && !self.are_blob_files_on {
            blobs::enable(db, 0)?;
            self.are_blob_files_on = true;
        }
        let usage = Usage::of(db)?;
        self.live_bytes = self.live_bytes.min(usage.live_blob_bytes());
        let (step_bytes, room) = divide_disk(free_bytes, usage.table_bytes);
        self.decide_compactions(db, free_bytes, reserve_bytes)?;
        if !uses_blob_files {
            return Ok(());
        }
        let push_room = free_bytes.saturating_sub(reserve_bytes);
        let is_short =
            push_room <= self.garbage(usage).possible_bytes || lacks_room(usage, push_room);
        let may_run = is_short || !is_paused;
        if room == 0 {
            self.pass = None;
        } else if self.pass.is_none() && may_run {
            if let Some(bytes) = bytes_to_empty(usage, self.live_bytes, room, push_room, stagger) {
                self.pass = Pass::emptying(blobs::files(db)?, bytes, room);
            }
            // The rest of the reserve is for revocations, and a search may free nothing.
            let may_search = free_bytes >= reserve_bytes / 2 && Instant::now() >= self.next_search;
            if self.pass.is_none() && may_search {
                self.deletions.update(db, usage)?;
                let waited = self.deletions.waited();
                let is_due = push_room == 0 || self.deletions.need_search(usage, push_room, waited);
                self.pass = is_due.then(|| Pass { is_search: true, ..Pass::new(None) });
            }
        }
        report(self.garbage(usage));
        if may_run && let Some(pass) = &mut self.pass {
            let _hurry = (is_short || pass.is_search).then(|| pace.hurry());
            pass.step(db, step_bytes)?;
            if pass.next_key == END {
                let pause = SEARCH_PAUSE.max(SEARCH_PAUSE_FACTOR * pass.began.elapsed());
                let usage = Usage::of(db)?;
                (self.live_bytes, self.pass) = (usage.live_blob_bytes(), None);
                self.next_search = Instant::now() + pause;
                report(self.garbage(usage));
            }
        }
        Ok(())
    }

    /// Pauses RocksDB's own compactions of the state while they could fill a disk that is below its reserve.
    pub(super) fn decide_compactions(
        &mut self,
        db: &DB,
        free_bytes: u64,
        reserve_bytes: u64,
    ) -> Result<(), Fault> {
        let is_paused = free_bytes < reserve_bytes
            && divide_disk(free_bytes, Usage::of(db)?.table_bytes).1 == 0;
        if std::mem::replace(&mut self.are_compactions_paused, is_paused) == is_paused {
            return Ok(());
        }
        // The option takes effect even if RocksDB fails to write its file of options.
        let option = ("disable_auto_compactions", &*is_paused.to_string());
        db.set_options_cf(handle(db, Column::State)?, &[option])
            .map_err(|cause| disk_fault("configure", Column::State, cause))
    }

    fn garbage(&self, usage: Usage) -> Garbage {
        Garbage {
            known_bytes: usage.garbage_bytes,
            possible_bytes: usage.blob_bytes - self.live_bytes,
            is_pass_running: self.pass.is_some(),
        }
    }
}

/// Whether slot moves would stop for lack of room before their deletions are many.
fn lacks_room(usage: Usage, push_room: u64) -> bool {
    push_room < (usage.table_bytes + usage.blob_bytes) * DELETED_PERCENT / 100
}

/// The tables of a step, and the room for copied values. A step has its tables twice, and a failed compaction would
/// stop the node. It also rewrites the tables that overlap its ends, so large steps write less.
fn divide_disk(free_bytes: u64, table_bytes: u64) -> (u64, u64) {
    let step_bytes = (free_bytes / 8).clamp(STEP_BYTES_MIN, COMPACTION_BYTES);
    // Flushes add tables during the step.
    let rewritten_bytes = (table_bytes + table_bytes / 4).min(2 * step_bytes);
    (step_bytes, free_bytes.saturating_sub(rewritten_bytes) / 2)
}

/// The size of the files that a pass should empty, or `None` if no pass is due. Pushes stop after `push_room` bytes.
fn bytes_to_empty(
    usage: Usage,
    live_bytes: u64,
    room: u64,
    push_room: u64,
    stagger: u64,
) -> Option<u64> {
    let share = |percent: u64| (live_bytes + usage.table_bytes) * percent / 100;
    let limit =
        push_room.clamp(share(SCARCE_PERCENT), share(LIMIT_PERCENT - STAGGER_PERCENT * stagger));
    if usage.blob_bytes - live_bytes < limit.max(GARBAGE_BYTES_MIN) {
        return None;
    }
    // With little known garbage, the state may only have grown. The pass then copies no values.
    if usage.garbage_bytes < limit / 3 {
        return Some(0);
    }
    Some(share(PASS_PERCENT).max(1).min(room))
}

/// The deletions that no compaction has merged with their rows.
#[derive(Default)]
struct Deletions {
    count: u64,
    all_rows: u64,
    /// The size of the tables in which they were counted.
    table_bytes: u64,
    /// Half of the rows are in tables of at least this age. A pass rewrites most rows, so this time outlasts restarts.
    since: Option<SystemTime>,
}

impl Deletions {
    /// RocksDB has the counts of all tables only while `max_open_files` is unlimited.
    fn update(&mut self, db: &DB, usage: Usage) -> Result<(), Fault> {
        // Listing many tables holds RocksDB's mutex for milliseconds, and every request needs it.
        if usage.table_bytes == self.table_bytes {
            return Ok(());
        }
        let mut tables = tables(db, Column::State)?;
        tables.sort_by_cached_key(|table| table_number(&table.name));
        let (all_rows, mut older_rows) = (tables.iter().map(|table| table.num_entries).sum(), 0);
        let median = tables.iter().find(|table| {
            older_rows += table.num_entries;
            2 * older_rows > all_rows
        });
        let upper = tables.iter().filter(|table| table.level < LAST_LEVEL);
        *self = Deletions {
            count: upper.map(|table| table.num_deletions).sum(),
            all_rows,
            table_bytes: usage.table_bytes,
            since: median
                .and_then(|table| path_of(db.path(), table).metadata().ok()?.modified().ok()),
        };
        Ok(())
    }

    /// A time in the future counts like one in the past, so a wrong clock cannot postpone a search for years.
    fn waited(&self) -> Duration {
        let distance = |since: SystemTime| since.elapsed().unwrap_or_else(|ahead| ahead.duration());
        self.since.map(distance).unwrap_or_default()
    }

    fn need_search(&self, usage: Usage, push_room: u64, waited: Duration) -> bool {
        let are_many = self.count >= self.all_rows * DELETED_PERCENT / 100;
        let days = waited.as_secs() / DELETIONS_WAIT.as_secs();
        let have_waited = self.count.saturating_mul(days) >= self.all_rows / 100;
        self.count >= DELETIONS_MIN && (are_many || lacks_room(usage, push_room) || have_waited)
    }
}

impl Pass {
    fn new(last_file: Option<u64>) -> Self {
        Pass { began: Instant::now(), next_key: Vec::new(), last_file, is_search: false }
    }

    /// Unless `bytes` is 0, it empties at least one file. `None` if that one exceeds the `room`.
    fn emptying(files: Vec<(u64, u64)>, mut bytes: u64, room: u64) -> Option<Self> {
        let mut last_file = None;
        for (number, size) in files {
            if bytes == 0 || last_file.is_some() && size > bytes {
                break;
            }
            if size > room {
                return None;
            }
            (last_file, bytes) = (Some(number), bytes.saturating_sub(size));
        }
        Some(Pass::new(last_file))
    }

    fn step(&mut self, db: &DB, bytes: u64) -> Result<(), Fault> {
        let end = end_of_step(db, &self.next_key, bytes)?;
        let oldest =
            blobs::files(db)?.partition_point(|(number, _)| Some(*number) <= self.last_file);
        let mut options = CompactOptions::default();
        if oldest > 0 {
            options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        }
        blobs::enable(db, oldest)?;
        // RocksDB reports damage at the next write. After a lack of space, the garbage stays for the next pass.
        db.compact_range_cf_opt(
            handle(db, Column::State)?,
            Some(&self.next_key),
            Some(&end),
            &options,
        );
        blobs::enable(db, 0)?;
        self.next_key = if end == END { end } else { successor(&end) };
        Ok(())
    }
}

/// The last key of the tables that one step compacts.
fn end_of_step(db: &DB, from: &[u8], step_bytes: u64) -> Result<Vec<u8>, Fault> {
    let ends =
        tables(db, Column::State)?.into_iter().filter_map(|file| Some((file.end_key?, file.size)));
    let mut ends = Vec::from_iter(ends.filter(|(key, _)| key[..] >= *from));
    ends.sort();
    let mut bytes = 0;
    for (key, size) in ends {
        bytes += size as u64;
        if bytes >= step_bytes {
            return Ok(key);
        }
    }
    Ok(END.to_vec())
}

#[test]
fn a_pass_follows_the_possible_garbage_the_known_garbage_and_the_free_disk() {
    for (possible_gib, known_gib, room_gib, push_room_gib, expected) in [
        (47, 47, 500, 999, None),
        (48, 15, 500, 999, Some(0)),
        (48, 16, 500, 999, Some(36 << 30)),
        (48, 48, 5, 9, Some(5 << 30)),
        (48, 48, 1, 0, Some(1 << 30)),
        (25, 25, 13, 26, None),
        (26, 26, 12, 25, Some(12 << 30)),
        (20, 20, 20, 8, Some(20 << 30)),
        (9, 3, 5, 9, Some(5 << 30)),
        (4, 4, 1, 0, None),
    ] {
        let (garbage_bytes, blob_bytes) = (known_gib << 30, (90 + possible_gib) << 30);
        let usage = Usage { table_bytes: 10 << 30, blob_bytes, garbage_bytes, ..Usage::default() };
        assert_eq!(
            bytes_to_empty(usage, 90 << 30, room_gib << 30, push_room_gib << 30, 0),
            expected
        );
    }
}

#[test]
fn replicas_begin_their_passes_one_after_another() {
    let first_gib = |stagger| {
        (0..100).find(|gib| {
            let usage = Usage { blob_bytes: (100 + gib) << 30, ..Usage::default() };
            bytes_to_empty(usage, 100 << 30, u64::MAX, u64::MAX, stagger).is_some()
        })
    };
    assert_eq!([0, 1, 2].map(first_gib), [48, 46, 44].map(Some));
}

#[test]
fn passes_of_small_and_large_nodes_continue_in_the_default_reserve() {
    assert_eq!(divide_disk(410 << 20, 256 << 20), (256 << 20, 45 << 20));
    assert_eq!(divide_disk(1 << 30, 50 << 30), (256 << 20, 256 << 20));
    assert_eq!(divide_disk(100 << 30, 50 << 30), (1 << 30, 49 << 30));
}

#[test]
fn a_small_share_of_deletions_waits_for_days_unless_the_disk_lacks_room() {
    let usage = Usage { table_bytes: 10 << 30, blob_bytes: 90 << 30, ..Usage::default() };
    for (count, push_room_gib, hours, expected) in [
        (99_999, 10, 23, false),
        (100_000, 10, 0, true),
        (1_000, 9, 0, true),
        (10_000, 10, 24, true),
        (1_000, 10, 239, false),
        (1_000, 10, 240, true),
        (999, 9, 24, false),
    ] {
        let deletions = Deletions { count, all_rows: 1_000_000, ..Deletions::default() };
        let waited = Duration::from_secs(hours * 3_600);
        assert_eq!(deletions.need_search(usage, push_room_gib << 30, waited), expected, "{count}");
    }
}
