//! Profile: the directory that holds one wallet on one device. docs/internals/formats/stored.md lists its files.
//!
//! Files are replaced atomically. One process at a time changes a profile; others wait a few seconds. Readers need no
//! lock and write nothing. Files that other users could access are refused, and their modes are not repaired
//! silently.
//!
//! `codes` exists only while a wallet is being created, encrypted with a key in `device.keys`. A thief of an
//! unconfirmed profile who can open its keys therefore gets the recovery code too, and revoking the device does not
//! revoke that code. Once the wallet exists, the file is overwritten and removed. A disk that keeps old bytes keeps
//! them encrypted.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use atomic_file::{Access, DRAFT_EXTENSION};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use types::Secret;

use crate::error::ProfileError;
use crate::settings::Settings;
use crate::store::DirectoryStore;
use lock::Lock;

mod lock;

const SETTINGS: &str = "profile.json";
const COPY: &str = DirectoryStore::FILE;
const LOCK: &str = "lock";
const CODES: &str = "codes";
/// Format version of `profile.json` and of the directory.
const FORMAT: u32 = 1;
/// Size limit, in bytes, of every file of a profile except the local copy.
const FILE_MAX: u64 = 1 << 20;

type Result<T, E = ProfileError> = std::result::Result<T, E>;

#[derive(Serialize, Deserialize)]
struct SettingsFile {
    format: u32,
    #[serde(flatten)]
    settings: Settings,
}

/// An opened profile directory.
#[derive(Debug)]
pub(crate) struct Profile {
    pub(crate) dir: PathBuf,
    /// `None` if the profile was opened for reading, or is released.
    lock: Mutex<Option<Lock>>,
}

impl Profile {
    /// Opens an existing directory and takes its lock.
    pub(crate) fn existing(dir: &Path) -> Result<Self> {
        if dir.exists() { Self::open(dir) } else { Err(ProfileError::Empty(dir.to_owned())) }
    }

    /// Opens or creates a directory and takes its lock. Waits a few seconds for another process.
    pub(crate) fn open(dir: &Path) -> Result<Self> {
        match DirBuilder::new().recursive(true).mode(0o700).create(dir) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(disk("make the directory", dir)(error));
            }
            _ => check_mode(dir, 0o700)?,
        }
        let path = dir.join(LOCK);
        let lock = Lock::take(open_private(&path)?, &path).map_err(disk("lock", &path))?;
        let lock = lock.ok_or_else(|| ProfileError::Busy(dir.to_owned()))?;
        Ok(Self { dir: dir.to_owned(), lock: Some(lock).into() })
    }

    /// Opens a directory for reading, without the lock.
    pub(crate) fn read_only(dir: &Path) -> Result<Self> {
        if !dir.exists() {
            return Err(ProfileError::Empty(dir.to_owned()));
        }
        check_mode(dir, 0o700)?;
        Ok(Self { dir: dir.to_owned(), lock: Mutex::default() })
    }

    /// Whether this process holds the lock and may change the profile.
    pub(crate) fn is_held(&self) -> bool {
        self.lock.lock().is_some()
    }

    pub(crate) fn release(&self) {
        *self.lock.lock() = None;
    }

    /// Takes the lock again, without waiting.
    pub(crate) fn take_back(&self) -> Result<()> {
        let path = self.path(LOCK);
        let lock = Lock::try_take(open_private(&path)?).map_err(disk("lock", &path))?;
        *self.lock.lock() = Some(lock.ok_or_else(|| ProfileError::Busy(self.dir.clone()))?);
        Ok(())
    }

    pub(crate) fn settings(&self) -> Result<Settings> {
        let damaged = |problem| ProfileError::Damaged { path: self.path(SETTINGS), problem };
        let text = self.read(SETTINGS)?.ok_or_else(|| ProfileError::Empty(self.dir.clone()))?;
        let file: SettingsFile = serde_json::from_slice(text.expose())
            .map_err(|_| damaged("is not a profile in JSON"))?;
        match file.format {
            FORMAT => Ok(file.settings),
            _ => Err(damaged("was written by a newer version: update this program")),
        }
    }

    pub(crate) fn write_settings(&self, settings: &Settings) -> Result<()> {
        let file = SettingsFile { format: FORMAT, settings: settings.clone() };
        self.write(SETTINGS, &serde_json::to_vec_pretty(&file).expect("settings are plain text"))
    }

    /// Returns the path of the local copy and creates the file with mode 0600 if it is missing.
    pub(crate) fn copy(&self) -> Result<PathBuf> {
        let path = self.path(COPY);
        open_private(&path)?;
        check_mode(&path, 0o600)?;
        Ok(path)
    }

    /// Returns the path of the local copy for reading, or `None` if there is none.
    pub(crate) fn existing_copy(&self) -> Result<Option<PathBuf>> {
        let path = self.path(COPY);
        if !path.exists() {
            return Ok(None);
        }
        check_mode(&path, 0o600)?;
        Ok(Some(path))
    }

    /// Removes the local copy of a wallet whose creation was abandoned.
    pub(crate) fn remove_copy(&self) -> Result<()> {
        let path = self.path(COPY);
        fs::remove_file(&path).map_err(disk("remove", &path))
    }

    /// Overwrites and removes the codes, including a partially written file.
    pub(crate) fn remove_codes(&self) -> Result<()> {
        for path in [self.path(CODES), self.path(CODES).with_added_extension(DRAFT_EXTENSION)] {
            let file = match OpenOptions::new().write(true).open(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                opened => opened.map_err(disk("open", &path))?,
            };
            overwrite(&file)
                .and_then(|()| fs::remove_file(&path))
                .map_err(disk("remove", &path))?;
        }
        Ok(())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Reads a file, or returns `None` if there is none.
    pub(crate) fn read(&self, name: &str) -> Result<Option<Secret>> {
        let path = self.path(name);
        match fs::metadata(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(disk("look at", &path)(error)),
            Ok(metadata) if metadata.len() > FILE_MAX => {
                return Err(ProfileError::Damaged { path, problem: "is longer than 1 MiB" });
            }
            Ok(_) => check_mode(&path, 0o600)?,
        }
        Ok(Some(Secret::new(fs::read(&path).map_err(disk("read", &path))?)))
    }

    /// Replaces a file atomically: readers see the old or the new contents.
    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> Result<()> {
        let path = self.path(name);
        atomic_file::replace(&path, bytes, Access::Private).map_err(disk("write", &path))
    }
}

fn overwrite(mut file: &File) -> io::Result<()> {
    let mut zeros = io::repeat(0).take(file.metadata()?.len());
    io::copy(&mut zeros, &mut file)?;
    file.sync_data()
}

/// Opens a file for writing. A new file gets mode 0600.
fn open_private(path: &Path) -> Result<File> {
    let mut options = OpenOptions::new();
    let options = options.mode(0o600).create(true).truncate(false).write(true);
    options.open(path).map_err(disk("open", path))
}

/// Fails if other users can access the file.
fn check_mode(path: &Path, wanted: u32) -> Result<()> {
    let metadata = fs::metadata(path).map_err(disk("look at", path))?;
    let mode = metadata.permissions().mode() & 0o7777;
    if mode & 0o077 != 0 {
        return Err(ProfileError::Open { path: path.to_owned(), mode, wanted });
    }
    Ok(())
}

fn disk(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> ProfileError {
    let path = path.to_owned();
    move |source| ProfileError::Disk { action, path, source }
}

#[cfg(test)]
mod tests;
