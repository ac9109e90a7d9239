//! Profile: the directory that holds one wallet on one device. docs/formats/stored.md lists its files.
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
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use types::Secret;

use lock::Lock;

mod lock;

const SETTINGS: &str = "profile.json";
pub(crate) const KEYS: &str = "device.keys";
const COPY: &str = "local.redb";
const LOCK: &str = "lock";
pub(crate) const CODES: &str = "codes";
/// Format version of `profile.json` and of the directory.
const FORMAT: u32 = 1;
/// Size limit, in bytes, of every file of a profile except the local copy.
const FILE_MAX: u64 = 1 << 20;

type Result<T, E = ProfileError> = std::result::Result<T, E>;

/// Error of a profile directory.
#[derive(Debug, thiserror::Error)]
pub enum ProfileError {
    /// Other users of this machine can access the file or directory.
    #[error("{} is open to other users (mode {mode:04o}): run `chmod {wanted:04o} {}`", path.display(), path.display())]
    Open {
        /// The file or directory.
        path: PathBuf,
        /// Its current permission bits.
        mode: u32,
        /// The required permission bits.
        wanted: u32,
    },
    /// Another process has held the profile's lock for several seconds. The error message names the process.
    #[error("{} uses the profile {}: wait for it, or end it", holder(.0), .0.display())]
    Busy(PathBuf),
    /// The directory contains no wallet.
    #[error("there is no wallet in {}: `create` makes one, `recover` fetches one", .0.display())]
    Empty(PathBuf),
    /// The directory already contains a wallet.
    #[error("there is a wallet in {} already: choose another directory", .0.display())]
    Taken(PathBuf),
    /// A file of the profile is damaged or has an unknown format.
    #[error("{} {problem}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The damage.
        problem: &'static str,
    },
    /// The device keys are encrypted, and the caller gave no profile passphrase.
    #[error("the device keys of this profile are encrypted: give the profile passphrase")]
    PassphraseNeeded,
    /// A file operation failed.
    #[error("{action} {}", path.display())]
    Disk {
        /// The operation.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
}

/// Connection settings of a cluster. The profile stores them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The nodes, each as `https://HOST:PORT`.
    pub endpoints: Vec<String>,
    /// The cluster's CA certificates, in PEM.
    pub ca_pem: String,
}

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
    /// `None` if the profile was opened for reading.
    lock: Option<Lock>,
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
        let mut lock = Lock::new(open_private(&path)?);
        match lock.take(&path).map_err(disk("lock", &path))? {
            true => Ok(Self { dir: dir.to_owned(), lock: Some(lock) }),
            false => Err(ProfileError::Busy(dir.to_owned())),
        }
    }

    /// Opens a directory for reading, without the lock.
    pub(crate) fn read_only(dir: &Path) -> Result<Self> {
        if !dir.exists() {
            return Err(ProfileError::Empty(dir.to_owned()));
        }
        check_mode(dir, 0o700)?;
        Ok(Self { dir: dir.to_owned(), lock: None })
    }

    /// Whether this process holds the lock and may change the profile.
    pub(crate) fn is_held(&self) -> bool {
        self.lock.as_ref().is_some_and(|lock| lock.held)
    }

    pub(crate) fn release(&mut self) {
        if let Some(lock) = &mut self.lock {
            lock.release();
        }
    }

    /// Takes the lock again, without waiting.
    pub(crate) fn take_back(&mut self) -> Result<()> {
        let taken = self.lock.as_mut().map_or(Ok(false), Lock::try_take);
        match taken.map_err(disk("lock", &self.path(LOCK)))? {
            true => Ok(()),
            false => Err(ProfileError::Busy(self.dir.clone())),
        }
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
        for path in [self.path(CODES), self.path(&unfinished(CODES))] {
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
        let fresh = self.path(&unfinished(name));
        let mut file = open_private(&fresh)?;
        file.set_len(0)
            .and_then(|()| file.write_all(bytes))
            .and_then(|()| file.sync_all())
            .map_err(disk("write", &fresh))?;
        fs::rename(&fresh, &path).map_err(disk("replace", &path))?;
        let dir = File::open(&self.dir).and_then(|dir| dir.sync_all());
        dir.map_err(disk("sync", &self.dir))
    }
}

/// Name of the temporary file that replaces `name` when it is complete.
fn unfinished(name: &str) -> String {
    format!("{name}.new")
}

fn overwrite(mut file: &File) -> io::Result<()> {
    let mut zeros = io::repeat(0).take(file.metadata()?.len());
    io::copy(&mut zeros, &mut file)?;
    file.sync_data()
}

/// Names the process that holds the profile's lock, for an error message.
fn holder(dir: &Path) -> String {
    match lock::holder(&dir.join(LOCK)) {
        Some(id) => format!("process {id}"),
        None => "another process".to_owned(),
    }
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
