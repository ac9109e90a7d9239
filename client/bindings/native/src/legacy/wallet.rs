//! Creation, opening and synchronization.

use std::collections::BTreeSet;
use std::path::PathBuf;

use futures::FutureExt;
use parking_lot::Mutex;

use super::blocking::{HoldfastError, Result, wait};
use crate::callbacks::CodeDisplay;
use crate::cluster::{Cluster, CreateOptions, Settings};
use crate::files::open_profile;
use crate::keys::Protection;
use crate::storage::Storage;
use crate::wallet::SharedWallet;

/// A new device and its cluster.
#[derive(uniffi::Record)]
pub(super) struct Setup {
    endpoints: Vec<String>,
    ca_pem: String,
    pub(super) device_name: String,
    /// The profile directory. Without one, the wallet is in memory.
    #[uniffi(default = None)]
    pub(super) directory: Option<String>,
}

impl Setup {
    /// `device_passphrase` encrypts the keys in the profile directory.
    pub(super) fn parts(
        &self,
        device_passphrase: Option<String>,
    ) -> Result<(Cluster, Storage, Protection)> {
        let settings =
            Settings { endpoints: self.endpoints.clone(), ca_pem: Some(self.ca_pem.clone()) };
        Ok((
            Cluster::new(settings, None)?,
            self.directory.clone().map_or_else(Storage::memory, Storage::directory),
            device_passphrase.map_or_else(Protection::file_mode, Protection::passphrase),
        ))
    }
}

/// The directories of open `Wallet`s. Programs rely on the refusal of a second one, and an idle profile has no lock.
static DIRECTORIES: Mutex<BTreeSet<Directory>> = Mutex::new(BTreeSet::new());

/// A directory that a process has open. A child of `fork` cannot use the wallets of its parent, and may open their
/// directories.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Directory {
    process: u32,
    path: PathBuf,
}

impl Directory {
    fn of(path: &str) -> Option<Self> {
        Some(Self { process: std::process::id(), path: std::fs::canonicalize(path).ok()? })
    }
}

/// A wallet on this device. Its calls block.
#[derive(uniffi::Object)]
pub(super) struct Wallet(pub(super) SharedWallet, Option<Directory>);

impl Wallet {
    pub(super) fn new(wallet: SharedWallet, directory: Option<String>) -> Self {
        let directory = directory.and_then(|directory| Directory::of(&directory));
        DIRECTORIES.lock().extend(directory.clone());
        Self(wallet, directory)
    }
}

impl Drop for Wallet {
    fn drop(&mut self) {
        // Releases the profile at once. No call is in progress, and a directory needs no flush.
        self.0.0.close().now_or_never();
        self.1.take().map(|directory| DIRECTORIES.lock().remove(&directory));
    }
}

#[uniffi::export]
impl Wallet {
    #[uniffi::constructor(default(device_passphrase = None, registration_token = "", region = 0))]
    fn create(
        setup: Setup,
        display: Box<dyn CodeDisplay>,
        device_passphrase: Option<String>,
        registration_token: String,
        region: u8,
    ) -> Result<Self> {
        let (cluster, storage, protection) = setup.parts(device_passphrase)?;
        let options = CreateOptions {
            device_name: setup.device_name,
            has_recovery_code: true,
            has_revoker_code: false,
            region,
            registration_token,
        };
        let new = wait(cluster.new_wallet(&storage, &protection, options))?;
        new.recovery_code()?.map(|code| display.show(code)).transpose()?;
        Ok(Self::new(wait(new.create())?, setup.directory))
    }

    /// Opens a profile directory. Works offline.
    #[uniffi::constructor(default(device_passphrase = None))]
    fn load(directory: String, device_passphrase: Option<String>) -> Result<Self> {
        if Directory::of(&directory).is_some_and(|open| DIRECTORIES.lock().contains(&open)) {
            let reason = format!(
                "this process has the profile {directory} open: use that wallet, or release it"
            );
            return Err(HoldfastError::Unavailable(reason));
        }
        Ok(Self::new(wait(open_profile(directory.clone(), device_passphrase))?, Some(directory)))
    }

    /// Sends the local changes. Returns the names of the records with a new conflict.
    fn push(&self) -> Result<Vec<String>> {
        Ok(wait(self.0.push())?.merged.set_aside)
    }

    /// Fetches and verifies the changes of other devices. Returns the names of new and changed records.
    fn pull(&self) -> Result<Vec<String>> {
        Ok(wait(self.0.pull())?.changed)
    }

    fn comparison_code(&self) -> Result<String> {
        Ok(self.0.comparison_code()?)
    }

    /// Whether this device has the whole history of the device that shows the code.
    fn agrees_with(&self, code: String) -> Result<bool> {
        let comparison = self.0.compare(code)?;
        Ok(!comparison.is_forked && comparison.behind == 0)
    }

    #[uniffi::method(default(merges_fork = false, registration_token = ""))]
    fn heal(&self, merges_fork: bool, registration_token: String) -> Result<()> {
        wait(self.0.heal(merges_fork, Some(registration_token))).map(drop)
    }
}
