//! Errors of the place in which a device keeps a wallet.

use std::path::{Path, PathBuf};
use std::{fs, io};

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
    #[error("there is no wallet in {}: create one, or recover one", .0.display())]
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

impl ProfileError {
    pub(super) fn duplicate(&self) -> Self {
        match self {
            Self::Open { path, mode, wanted } => {
                Self::Open { path: path.clone(), mode: *mode, wanted: *wanted }
            }
            Self::PassphraseNeeded => Self::PassphraseNeeded,
            Self::Empty(dir) => Self::Empty(dir.clone()),
            Self::Taken(dir) => Self::Taken(dir.clone()),
            Self::Busy(dir) => Self::Busy(dir.clone()),
            Self::Damaged { path, problem } => Self::Damaged { path: path.clone(), problem },
            Self::Disk { action, path, source } => {
                let source = io::Error::new(source.kind(), source.to_string());
                Self::Disk { action, path: path.clone(), source }
            }
        }
    }
}

/// Names the process that holds the profile's lock.
fn holder(dir: &Path) -> String {
    match lock_holder(&dir.join("lock")) {
        Some(id) => format!("process {id}"),
        None => "another process".to_owned(),
    }
}

/// Returns the id of the process that holds a lock, if its file contains it.
pub(crate) fn lock_holder(path: &Path) -> Option<u32> {
    fs::read_to_string(path).ok()?.parse().ok()
}
