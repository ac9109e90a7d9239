//! Every RocksDB option that is not left at its default, with the reason.

use std::path::Path;
use std::thread;

use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ChecksumType, ColumnFamilyDescriptor,
    DBCompressionType, DBRecoveryMode, DataBlockIndexType, Options, ReadOptions, SliceTransform,
};
use rustix::process::{Resource, getrlimit};

use super::log_chain::LogChain;
use crate::engine::{Column, Direction};

/// Memory limits of the database, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// Block cache for reads, shared by all columns.
    pub block_cache: usize,
    /// Size at which a write buffer of the state or the log is written to a file. Up to three of them per
    /// column wait when the disk is slow.
    pub write_buffer: usize,
}

impl Default for Memory {
    /// 48 MiB of block cache and 16 MiB per write buffer: for a node of a small cluster.
    fn default() -> Self {
        Memory { block_cache: 48 << 20, write_buffer: 16 << 20 }
    }
}

/// Maximum size of one file of RocksDB's info log, in bytes.
const INFO_LOG_BYTES: usize = 8 << 20;
/// Bytes of the state's tables that one compaction rewrites. The disk has them twice until it ends.
pub(super) const COMPACTION_BYTES: u64 = 1 << 30;
/// Flushes of the log that wait for their purge without a compaction.
const LOG_FILES: i32 = 32;
/// Length of the start that the keys of one wallet in one table share, in bytes: see [`crate::keys`].
const FILTERED_PREFIX: usize = 47;

/// The options of the database in `directory` and of its columns. Fails if RocksDB does not know one.
pub(super) fn open(
    directory: &Path,
    memory: Memory,
    chain: LogChain,
) -> Result<(Options, Vec<ColumnFamilyDescriptor>), rocksdb::Error> {
    // An LRU cache of this size has shards of at most 1 MiB, in which the filters of files evict each other.
    let cache = Cache::new_hyper_clock_cache(memory.block_cache, 0);
    let mut columns = Vec::new();
    for column in Column::ALL {
        let mut options = of_column(column, memory, Some(&cache))?;
        // `super::collector` decides whether the disk has space for them.
        options.set_disable_auto_compactions(column == Column::State);
        columns.push(ColumnFamilyDescriptor::new(column.name(), options));
    }
    // Space that one file has allocated ahead is missing for the others on a disk that is nearly full.
    let mut database = of_database(memory).get_options_from_string("allow_fallocate=false")?;
    if chain == LogChain::Kept && !lost_its_log(directory) {
        // A write-ahead log file without its end, followed by another file, is damage. The replay mode
        // below would take it for complete and continue with the next one (decision 0095).
        database = database.get_options_from_string("track_and_verify_wals=true")?;
    }
    Ok((database, columns))
}

/// As [`open`], for a database with damaged or missing table files. Only reads of those files fail.
pub(super) fn open_damaged(
    directory: &Path,
    memory: Memory,
    chain: LogChain,
) -> Result<(Options, Vec<ColumnFamilyDescriptor>), rocksdb::Error> {
    let (mut database, _) = open(directory, memory, chain)?;
    database.create_if_missing(false);
    database.set_paranoid_checks(false);
    database.set_max_open_files(few_files());
    let describe = |column: Column| {
        Ok(ColumnFamilyDescriptor::new(column.name(), of_damaged_column(column, memory)?))
    };
    Ok((database, Column::ALL.into_iter().map(describe).collect::<Result<_, _>>()?))
}

/// Limit of open files for a short-lived instance, which then opens a table only to read it. A scan jumps between all
/// blob files, so it gets an eighth of the process's limit.
pub(super) fn few_files() -> i32 {
    (getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / 8).clamp(128, 1 << 16) as i32
}

/// The options of a column whose files a compaction may be unable to read.
pub(super) fn of_damaged_column(column: Column, memory: Memory) -> Result<Options, rocksdb::Error> {
    // With a cache, a table of level 0 loads its whole index and filter, and one bad block there hides all its rows.
    let mut options = of_column(column, memory, None)?;
    options.set_disable_auto_compactions(true);
    Ok(options)
}

/// Whether the database in `directory` has no write-ahead log file. `track_and_verify_wals` refuses to open
/// such a database, although its process may have ended while creating it. Lost log files are detected by the
/// database's manifest and by the durable watermarks of the `raft` crate.
fn lost_its_log(directory: &Path) -> bool {
    directory.join("CURRENT").is_file() && log_files(directory).is_empty()
}

/// The names of the files of the write-ahead log.
pub(super) fn log_files(directory: &Path) -> Vec<String> {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let names = files.flat_map(|file| file.file_name().into_string());
    names.filter(|name| name.ends_with(".log")).collect()
}

/// Options to read one key: the checksum of every block is verified.
pub(super) fn read() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_verify_checksums(true);
    options
}

/// Options to scan `from <= key < to` with checksums verified; `None` if the range is empty.
pub(super) fn read_range(from: &[u8], to: &[u8], direction: Direction) -> Option<ReadOptions> {
    let mut options = read();
    options.set_iterate_lower_bound(from);
    options.set_iterate_upper_bound(to);
    // The filters are right only for a scan within one prefix.
    let has_one_prefix = from.get(..FILTERED_PREFIX).is_some_and(|prefix| to.starts_with(prefix));
    options.set_total_order_seek(!has_one_prefix || direction == Direction::Reverse);
    (from < to).then_some(options)
}

fn of_database(memory: Memory) -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);

    // Replay. An unfinished record at the very end of the log is a write that was never acknowledged. A bad
    // record anywhere else is damage and must fail the start. The default mode would silently drop all
    // records after it.
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    // A log file that is missing, or shorter than it was when synced, is damage as well.
    options.set_track_and_verify_wals_in_manifest(true);
    // A recycled file ends in records of its previous use, which the replay mode above could not tell from
    // damage. Recycling can also not be combined with writes that skip the log.
    options.set_recycle_log_file_num(0);
    // Buffered writes are passed to the operating system at once, so that they survive the process.
    options.set_manual_wal_flush(false);
    // Columns need not be flushed together: Raft keeps the log entries that `State` still needs (see the
    // module above).
    options.set_atomic_flush(false);
    options.set_paranoid_checks(true);
    // `fdatasync` suffices: RocksDB makes the file length durable when it matters.
    options.set_use_fsync(false);

    // Writes keep the order of the batches, in the memtable too.
    options.set_unordered_write(false);
    options.set_enable_pipelined_write(false);

    // A column that is rarely written would keep all files of the write-ahead log since its last flush. It is
    // flushed at this size. `Log` fills a write buffer sooner, and is not flushed early.
    options.set_max_total_wal_size(2 * memory.write_buffer as u64);
    options.set_max_background_jobs(background_jobs());
    // Files are synced as they grow, not in one burst at the end that delays the log.
    options.set_bytes_per_sync(1 << 20);
    // `super::pace` can pause a flush or compaction only when it writes this buffer.
    options.set_writable_file_max_buffer_size(256 << 10);
    options.set_avoid_unnecessary_blocking_io(true);
    // A scan reads each blob file from start to end, one value at a time. Only the operating system reads ahead there.
    options.set_advise_random_on_open(false);

    // RocksDB's info log: a few files of bounded size.
    options.set_max_log_file_size(INFO_LOG_BYTES);
    options.set_keep_log_file_num(4);
    options.set_stats_dump_period_sec(0);
    options
}

/// RocksDB uses a quarter of the jobs for flushes. Only two write buffers of a column can wait for theirs.
fn background_jobs() -> i32 {
    thread::available_parallelism().map_or(1, usize::from).clamp(4, 8) as i32
}

fn of_column(
    column: Column,
    memory: Memory,
    cache: Option<&Cache>,
) -> Result<Options, rocksdb::Error> {
    let mut table = BlockBasedOptions::default();
    match cache {
        Some(cache) => table.set_block_cache(cache),
        None => table.disable_cache(),
    }
    table.set_block_size(16 << 10);
    // `super::table_file` reads this layout, so an upgrade of RocksDB must not change it.
    table.set_format_version(6);
    table.set_checksum_type(ChecksumType::XXH3);
    table.set_index_type(BlockBasedIndexType::BinarySearch);
    table.set_index_block_restart_interval(1);
    table.set_data_block_index_type(DataBlockIndexType::BinarySearch);
    table.set_cache_index_and_filter_blocks(cache.is_some());
    table.set_pin_l0_filter_and_index_blocks_in_cache(cache.is_some());

    let mut options = Options::default();
    options.set_write_buffer_size(memory.write_buffer);
    options.set_max_write_buffer_number(3);
    // A compaction rewrites whole files. The default of 64 MiB exceeds the reserve of a small disk.
    options.set_target_file_size_base(memory.write_buffer.min(64 << 20) as u64);
    options.set_level_compaction_dynamic_level_bytes(true);
    // Nearly all bytes are ciphertext or hashes. Compression saves a few percent, and slows each read of a cold wallet.
    options.set_compression_type(DBCompressionType::None);
    options.set_blob_compression_type(DBCompressionType::None);
    match column {
        Column::State => {
            // A push reads a few small rows from each of several blocks.
            table.set_block_size(4 << 10);
            // Indexes and filters of a large state exceed the cache. A read then loads 4 KiB of each, not a megabyte.
            table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
            table.set_partition_filters(true);
            table.set_pin_top_level_index_and_filter(true);
            // The filters answer most lookups of keys that a file or a write buffer does not have.
            table.set_bloom_filter(10.0, false);
            options.set_memtable_whole_key_filtering(true);
            options.set_memtable_prefix_bloom_ratio(0.01);
            // A scan of a wallet's records then skips the files without them.
            options.set_prefix_extractor(SliceTransform::create_fixed_prefix(FILTERED_PREFIX));
            // New files have rows of all slots, so merging them rewrites a whole level. Three times as many as by
            // default are merged at once.
            options.set_level_zero_file_num_compaction_trigger(12);
            // The upper levels can then hold the new rows until `super::collector` rewrites the last level anyway.
            options.set_max_bytes_for_level_multiplier(4.0);
            options.set_max_compaction_bytes(COMPACTION_BYTES);
            // `super::blobs` turns these files on. Smaller values are cheaper to compact than to read separately.
            options.set_min_blob_size(2 << 10);
            options.set_blob_file_size(memory.write_buffer as u64);
        }
        // A flush leaves out the entries that were purged in the buffer, which are nearly all. Those that are kept
        // for an absent node stay in the files of their flushes, unless these become too many to search.
        Column::Log => {
            options.set_level_zero_file_num_compaction_trigger(LOG_FILES);
            options.set_level_zero_slowdown_writes_trigger(2 * LOG_FILES);
            options.set_level_zero_stop_writes_trigger(3 * LOG_FILES);
            options.set_max_bytes_for_level_base(LOG_FILES as u64 * memory.write_buffer as u64);
        }
        // Few keys. Every reader looks up the incarnation of its group, which most groups do not have.
        Column::Meta => {
            table.set_bloom_filter(10.0, false);
            options.set_write_buffer_size(1 << 20);
        }
    }
    options.set_block_based_table_factory(&table);
    // The crate has no setters for the rest of the layout.
    options.get_options_from_string(
        "block_based_table_factory={uniform_cv_threshold=-1;separate_key_value_in_data_block=false}",
    )
}
