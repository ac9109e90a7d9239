//! Opens the file of the local copy for writing by one process, or for reading beside it.
//!
//! redb follows page contents without checks, and only its check of the whole file tells a lost row from one that never
//! existed. So every opening verifies the checksums of all pages. It needs little memory, because it reads them one by
//! one.
//!
//! A reader takes no lock, so it works beside a writer and on file systems without locks or write access. redb never
//! overwrites data of its last commit, and every commit changes the header. So a file that was read under an unchanged
//! header contains a complete commit. [`read`] loads the file into memory and repairs there any state that a killed
//! writer left. [`read_in_place`] needs no memory for the file, but no process may change it meanwhile.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use redb::backends::InMemoryBackend;
use redb::{BackendError, Builder, DatabaseError, ReadOnlyDatabase, StorageBackend};

use super::{FILE, LocalError};

type Result<T, E = LocalError> = std::result::Result<T, E>;

/// Size of the first page, which contains redb's header.
const PAGE: usize = 4096;
/// Length of the magic number at its beginning.
const MAGIC_LENGTH: usize = 9;
/// How long a reader tries to read the file between two commits.
const PATIENCE: Duration = Duration::from_secs(5);
/// Memory for pages of an open database, in bytes.
const CACHE: usize = 8 << 20;
/// Length of the parts in which the file is copied into memory.
const PART: usize = 1 << 20;

/// Opens a database and verifies all checksums. Damaged pages can make redb panic, which is reported as damage too.
pub(super) fn open<D>(open: impl FnOnce(&Builder) -> Result<D, DatabaseError>) -> Result<D> {
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE).set_check_integrity_on_open(true);
    match catch_unwind(AssertUnwindSafe(|| open(&builder))) {
        Ok(Ok(db)) => Ok(db),
        Ok(Err(DatabaseError::DatabaseAlreadyOpen)) => Err(LocalError::Busy),
        Ok(Err(error)) => Err(failed(error)),
        Err(_) => Err(LocalError::Damaged(FILE)),
    }
}

/// Tells damage from other errors of redb.
pub(super) fn failed(error: impl Into<redb::Error>) -> LocalError {
    match error.into() {
        redb::Error::Corrupted(_) => LocalError::Damaged(FILE),
        error => LocalError::Disk(Box::new(error)),
    }
}

/// Empties a file in which the creation of a database was interrupted, for example by a full disk. Until it is complete,
/// redb writes only the header, and its magic number last.
pub(super) fn discard_unfinished(path: &Path) -> io::Result<()> {
    let file = match File::options().read(true).write(true).open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    let has_magic = !first_page(&file)?.starts_with(&[0; MAGIC_LENGTH]);
    // Other bytes after the header belong to a damaged database, which is kept.
    if !has_magic && fs::read(path)?.iter().skip(PAGE).all(|byte| *byte == 0) {
        file.set_len(0)?;
    }
    Ok(())
}

/// Reads a snapshot of the file into memory.
pub(super) fn read(path: &Path) -> Result<InMemoryBackend> {
    let begun = Instant::now();
    loop {
        if let Some(memory) = read_between_commits(path)? {
            return Ok(memory);
        }
        if begun.elapsed() > PATIENCE {
            return Err(LocalError::Busy);
        }
        thread::sleep(Duration::from_millis(1));
    }
}

/// Returns `None` if the file changed during the read.
fn read_between_commits(path: &Path) -> Result<Option<InMemoryBackend>> {
    let file = UnchangedFile::open(path)?;
    let (length, memory) = (file.len().map_err(failed)?, InMemoryBackend::new());
    memory.set_len(length).map_err(failed)?;
    let mut part = vec![0; PART];
    let mut start = 0;
    while start < length {
        let rest = usize::try_from(length - start).unwrap_or(PART);
        let part = &mut part[..rest.min(PART)];
        match file.file.read_exact_at(part, start) {
            // The file has become shorter.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            read => read?,
        }
        memory.write(start, part).map_err(failed)?;
        start += part.len() as u64;
    }
    Ok(file.is_unchanged()?.then_some(memory))
}

/// Opens a file for reading that no process has open for writing.
pub(super) fn read_in_place(path: &Path) -> Result<(ReadOnlyDatabase, UnchangedFile)> {
    let file = UnchangedFile::open(path)?;
    Ok((open(|builder| builder.open_read_only_with_backend(file.clone()))?, file))
}

/// A file that can be read until another process changes it.
#[derive(Clone, Debug)]
pub(super) struct UnchangedFile {
    file: Arc<File>,
    first_page: Vec<u8>,
}

impl UnchangedFile {
    fn open(path: &Path) -> io::Result<Self> {
        let file = Arc::new(File::open(path)?);
        Ok(Self { first_page: first_page(&file)?, file })
    }

    pub(super) fn is_unchanged(&self) -> io::Result<bool> {
        Ok(first_page(&self.file)? == self.first_page)
    }
}

impl StorageBackend for UnchangedFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read_exact_at(out, offset)?;
        match self.is_unchanged()? {
            true => Ok(()),
            false => Err(io::Error::other("another process has changed the file").into()),
        }
    }

    fn set_len(&self, _: u64) -> Result<(), BackendError> {
        Err(BackendError::Unsupported)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Err(BackendError::Unsupported)
    }

    fn write(&self, _: u64, _: &[u8]) -> Result<(), BackendError> {
        Err(BackendError::Unsupported)
    }
}

fn first_page(file: &File) -> io::Result<Vec<u8>> {
    let mut page = vec![0; PAGE];
    let length = file.read_at(&mut page, 0)?;
    page.truncate(length);
    Ok(page)
}
