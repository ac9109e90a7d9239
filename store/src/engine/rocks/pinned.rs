//! A snapshot of the database, which async tasks may read.
//!
//! Each read first tries the write buffers and the block cache. Only if it needs a file does its thread hand the other
//! tasks of the runtime to another thread. So no async thread waits for the disk, and rows in memory cost no hand-over.

use std::sync::Arc;

use rocksdb::{ErrorKind, Range, ReadTier, Snapshot};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::blobs::Usage;
use super::group_rows::{self, GroupRows, Rows};
use super::open_views::{Generation, OpenViews};
use super::{Database, disk_fault, gaps, handle, options, walk};
use crate::engine::{Column, Direction, EngineView, KeyRanges, Visit, successor};
use crate::fault::Fault;

self_cell::self_cell!(
    /// A snapshot, and the database that it borrows and keeps open. The snapshot is dropped first.
    struct OwnedSnapshot {
        owner: Arc<Database>,
        #[covariant]
        dependent: Snapshot,
    }
);

pub(super) struct Pinned {
    snapshot: OwnedSnapshot,
    gaps: Arc<KeyRanges>,
    group_rows: Arc<Rows>,
    /// Dropped after the snapshot.
    _generation: Generation,
}

impl Pinned {
    /// The gaps must be older than the snapshot: one that closes in between must not look empty.
    pub(super) fn new(
        db: Arc<Database>,
        gaps: Arc<KeyRanges>,
        group_rows: &GroupRows,
        views: &OpenViews,
    ) -> Self {
        let _generation = views.register();
        let (snapshot, group_rows) = group_rows.pin(|| OwnedSnapshot::new(db, |db| db.snapshot()));
        Pinned { snapshot, gaps, group_rows, _generation }
    }

    fn db(&self) -> &Database {
        self.snapshot.borrow_owner()
    }

    fn read(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        let handle = handle(self.db(), column)?;
        let value = memory_first(|tier| {
            let mut options = options::read();
            options.set_read_tier(tier);
            self.snapshot.borrow_dependent().get_cf_opt(handle, key, options)
        });
        value.map_err(|cause| disk_fault("read", column, cause))
    }

    fn read_range(
        &self,
        column: Column,
        (from, to): (&[u8], &[u8]),
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        let handle = handle(self.db(), column)?;
        let mut last: Option<Vec<u8>> = None;
        let scanned = memory_first(|tier| {
            let rest = match (&last, direction) {
                (None, _) => options::read_range(from, to, direction),
                (Some(last), Direction::Forward) => {
                    options::read_range(&successor(last), to, direction)
                }
                (Some(last), Direction::Reverse) => options::read_range(from, last, direction),
            };
            let Some(mut options) = rest else { return Ok(()) };
            options.set_read_tier(tier);
            let pairs = self.snapshot.borrow_dependent().raw_iterator_cf_opt(handle, options);
            walk(pairs, direction, &mut |key, value| {
                key.clone_into(last.get_or_insert_default());
                visit(key, value)
            })
        });
        scanned.map_err(|cause| disk_fault("scan", column, cause))
    }
}

impl EngineView for Pinned {
    fn size(&self, column: Column, from: &[u8], to: &[u8]) -> Result<u64, Fault> {
        let handle = handle(self.db(), column)?;
        let sizes =
            wait_for_disk(|| self.db().get_approximate_sizes_cf(handle, &[Range::new(from, to)]));
        Ok(sizes.iter().sum())
    }

    fn blob_size(&self, from: &[u8], to: &[u8]) -> Result<u64, Fault> {
        Ok(Usage::of(self.db())?.share_of(self.size(Column::State, from, to)?))
    }

    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        gaps::check_key(&self.gaps, column, key)?;
        if group_rows::includes(column, key) {
            return self.group_rows.get_or_read(key, || self.read(column, key));
        }
        self.read(column, key)
    }

    fn scan(
        &self,
        column: Column,
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        gaps::scan_to_gap(&self.gaps, column, (from, to), direction, visit, |from, to, visit| {
            self.read_range(column, (from, to), direction, visit)
        })
    }

    fn gaps(&self) -> KeyRanges {
        KeyRanges::clone(&self.gaps)
    }
}

fn memory_first<T>(
    mut read: impl FnMut(ReadTier) -> Result<T, rocksdb::Error>,
) -> Result<T, rocksdb::Error> {
    match read(ReadTier::BlockCache) {
        Err(cause) if cause.kind() == ErrorKind::Incomplete => {
            wait_for_disk(|| read(ReadTier::All))
        }
        done => done,
    }
}

fn wait_for_disk<T>(read: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(read),
        _ => read(),
    }
}
