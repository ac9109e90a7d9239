//! Atomic and durable replacement of files on Unix.
//!
//! The content goes to a [`Draft`] beside the target. The draft is synced and renamed, and then the directory is
//! synced. So readers find the old or the new content, also after a crash. After an error the draft is gone and the
//! old content is in place, unless only the sync of the directory failed.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use tempfile::{Builder, NamedTempFile};

#[cfg(test)]
mod tests;

/// The extension that [`Draft::new`] adds to the name of its target.
pub const DRAFT_EXTENSION: &str = "new";

/// Who can read a file. A draft has these permissions from its creation.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Access {
    /// Only the owner: mode 0600.
    Private,
    /// All users: mode 0644, less the umask.
    Public,
}

/// Replaces or creates a file that has one writer at a time.
pub fn replace(target: &Path, bytes: &[u8], access: Access) -> io::Result<()> {
    Draft::new(target, access)?.write(bytes)?.commit()
}

/// The next content of a file. Dropping a draft removes it.
#[derive(Debug)]
#[must_use = "the target changes only with a commit"]
pub struct Draft {
    file: NamedTempFile,
    target: PathBuf,
}

impl Draft {
    /// Creates the draft `TARGET.new`, for a file that has one writer at a time. It takes the place of a draft that a
    /// crash has left, so that old secrets do not pile up.
    pub fn new(target: &Path, access: Access) -> io::Result<Self> {
        let path = target.with_added_extension(DRAFT_EXTENSION);
        if let Err(error) = fs::remove_file(&path)
            && error.kind() != ErrorKind::NotFound
        {
            return Err(error);
        }
        let name = path.file_name().ok_or(ErrorKind::InvalidFilename)?;
        Self::create(Builder::new().prefix(name).rand_bytes(0), target, access)
    }

    /// Creates a draft with a random name, for a file with several writers, or in a directory with the user's files.
    pub fn with_random_name(target: &Path, access: Access) -> io::Result<Self> {
        Self::create(Builder::new().prefix(".holdfast-"), target, access)
    }

    fn create(name: &Builder, target: &Path, access: Access) -> io::Result<Self> {
        let mode = match access {
            Access::Private => 0o600,
            Access::Public => 0o644,
        };
        let open = |path: &Path| File::options().write(true).create_new(true).mode(mode).open(path);
        Ok(Self { file: name.make_in(directory_of(target), open)?, target: target.to_owned() })
    }

    /// Writes and syncs the content.
    pub fn write(self, bytes: &[u8]) -> io::Result<Self> {
        let mut file = self.file.as_file();
        file.write_all(bytes)?;
        file.sync_all()?;
        Ok(self)
    }

    /// Replaces or creates the target.
    pub fn commit(self) -> io::Result<()> {
        self.file.persist(&self.target)?;
        sync_directory(directory_of(&self.target))
    }

    /// Creates the target. Fails with [`ErrorKind::AlreadyExists`] if there is one.
    pub fn commit_new(self) -> io::Result<()> {
        self.file.persist_noclobber(&self.target)?;
        sync_directory(directory_of(&self.target))
    }
}

fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn sync_directory(directory: &Path) -> io::Result<()> {
    let synced = File::open(directory).and_then(|directory| directory.sync_all());
    synced.or_else(|error| match error.kind() {
        // Users also export to directories that they cannot read, and to network shares that cannot sync one.
        ErrorKind::PermissionDenied | ErrorKind::InvalidInput | ErrorKind::Unsupported => Ok(()),
        _ => Err(error),
    })
}
