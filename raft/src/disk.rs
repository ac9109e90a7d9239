//! Disk access: small files beside the database, blocking work, and an engine that reports its faults.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

use atomic_file::Access;
use parking_lot::Mutex;
use store::device;
use types::FormatError;

pub(crate) mod file_system;
pub(crate) mod monitored;
mod shared_flush;
pub(crate) mod stall;

/// Reads and decodes a file; `None` if there is none. Only lasting damage fails with [`io::ErrorKind::InvalidData`].
pub(crate) fn read<T>(
    directory: &Path,
    name: &str,
    decode: impl Fn(&[u8]) -> Result<T, FormatError>,
) -> io::Result<Option<T>> {
    let path = directory.join(name);
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    match device::confirm(&path, || decode(&fs::read(&path)?).map_err(invalid)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// Replaces a file durably and atomically. Only its owner can read it. After an error the old content is still in
/// place, unless only the last directory sync failed.
pub(crate) fn replace(directory: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    atomic_file::replace(&directory.join(name), bytes, Access::Private)
}

/// Removes a file durably.
pub(crate) fn remove(directory: &Path, name: &str) -> io::Result<()> {
    fs::remove_file(directory.join(name))?;
    File::open(directory)?.sync_all()
}

/// Runs `work` on the blocking thread pool if `blocks` is set, or else in place. Fails if the runtime is shutting
/// down, or `work` panicked on the pool.
pub(crate) async fn run_blocking<T: Send + 'static>(
    blocks: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    if !blocks {
        return Ok(work());
    }
    let result = Arc::new(Mutex::new(None));
    let done = result.clone();
    run_boxed(Box::new(move || *done.lock() = Some(work()))).await?;
    let result = result.lock().take();
    result.ok_or_else(|| io::Error::other("blocking work ended without a result"))
}

/// Not generic, so that tokio's part of a task is compiled once.
async fn run_boxed(work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)
}
