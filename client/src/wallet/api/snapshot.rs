//! Read-only view of a wallet. Works while another process changes the wallet, and on read-only file systems.

use std::ops::Deref;
#[cfg(feature = "directory")]
use {
    crate::wallet::lifecycle::open::{self, Env, by_passphrase},
    crate::{ClientError, Secret, place::Directory},
    std::path::PathBuf,
};

use crate::error::Result;
use crate::wallet::Wallet;
use crate::wallet::core::Core;
use crate::{MemberId, RecordInfo, Settings, WalletId};

/// The local copy of a wallet at one moment.
pub struct Snapshot(pub(crate) Wallet);

#[doc(hidden)]
impl Deref for Snapshot {
    type Target = Wallet;

    fn deref(&self) -> &Wallet {
        &self.0
    }
}

impl Snapshot {
    pub(super) fn new(core: Core) -> Self {
        Self(Wallet::new(core))
    }

    pub(super) fn core(&self) -> &Core {
        &self.0.core
    }

    /// The wallet's id.
    pub fn id(&self) -> WalletId {
        self.core().exchange.wallet()
    }

    /// This device's member id.
    pub fn device(&self) -> MemberId {
        self.core().exchange.device()
    }

    /// The endpoints and the CA.
    pub fn settings(&self) -> &Settings {
        self.core().exchange.settings()
    }

    /// Reads the user's records one by one, in no particular order. Needs less memory than [`Snapshot::list`].
    pub fn records(&self) -> Result<impl Iterator<Item = Result<RecordInfo>>> {
        self.core().records().iter()
    }

    /// Returns a function that tells the [`prospect`](Self::prospect) of a record.
    #[cfg(feature = "credentials")]
    pub fn prospects(
        &self,
    ) -> Result<impl FnMut(&RecordInfo) -> Result<crate::credential::Prospect>> {
        self.core().credentials().prospects()
    }
}

#[cfg(feature = "directory")]
impl Snapshot {
    /// Reads the current state of the wallet in a profile directory. Works offline, waits for no other process and
    /// writes nothing. Fails like [`crate::Client::open`].
    pub fn open(dir: impl Into<PathBuf>, passphrase: Option<&Secret>) -> Result<Self> {
        let env = Env::stored_in(Directory::read_only(&dir.into(), false)?)?;
        Self::open_in(env, &by_passphrase(passphrase))
    }

    /// Calls `read` with the current state of the wallet in a profile directory, and returns its result. Like
    /// [`Snapshot::open`], but does not load the wallet into memory unless another process has it open. If another
    /// process changes the wallet meanwhile, calls `read` again.
    pub fn read<T>(
        dir: impl Into<PathBuf>,
        passphrase: Option<&Secret>,
        read: impl FnMut(&Self) -> T,
    ) -> Result<T> {
        let dir = dir.into();
        Self::read_in(
            |in_place| Env::stored_in(Directory::read_only(&dir, in_place)?),
            passphrase,
            read,
        )
    }

    fn open_in(env: Env, protection: &crate::Protection) -> Result<Self> {
        let core = open::open(env, protection)?;
        core.check_finished()?;
        Ok(Self::new(core))
    }

    fn read_in<T>(
        env: impl Fn(bool) -> Result<Env>,
        passphrase: Option<&Secret>,
        mut read: impl FnMut(&Self) -> T,
    ) -> Result<T> {
        let protection = by_passphrase(passphrase);
        match Self::open_in(env(true)?, &protection) {
            Ok(wallet) => {
                let result = read(&wallet);
                if wallet
                    .core()
                    .exchange
                    .place
                    .directory()
                    .map_or(Ok(true), |directory| directory.is_current())?
                {
                    return Ok(result);
                }
            }
            // The file is damaged, or another process has changed it.
            Err(ClientError::Local(_)) => {}
            Err(error) => return Err(error),
        }
        Ok(read(&Self::open_in(env(false)?, &protection)?))
    }
}

#[cfg(test)]
mod tests;
