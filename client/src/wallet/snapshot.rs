//! Read-only view of a wallet. Works while another process changes the wallet, and on read-only file systems.

use std::ops::Deref;
use std::path::PathBuf;

use types::Secret;

use super::{Env, Wallet, open::by_passphrase};
use crate::error::{ClientError, Result};
use crate::place::Directory;

/// A wallet as stored in its profile at one moment. Offers all methods of [`Wallet`] that take `&self`.
pub struct Snapshot(Wallet);

impl Deref for Snapshot {
    type Target = Wallet;

    fn deref(&self) -> &Wallet {
        &self.0
    }
}

impl Wallet {
    /// Reads the current state of the wallet in a profile directory. Works offline, waits for no other process and
    /// writes nothing. Fails like [`Wallet::open`].
    pub fn snapshot(dir: impl Into<PathBuf>, passphrase: Option<&Secret>) -> Result<Snapshot> {
        let env = Env::stored_in(Directory::read_only(&dir.into(), false)?)?;
        Ok(Snapshot(Self::open_in(env, &by_passphrase(passphrase))?))
    }

    /// Calls `read` with the current state of the wallet in a profile directory, and returns its result. Like
    /// [`Wallet::snapshot`], but does not load the wallet into memory unless another process has it open. If another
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

    fn read_in<T>(
        env: impl Fn(bool) -> Result<Env>,
        passphrase: Option<&Secret>,
        mut read: impl FnMut(&Self) -> T,
    ) -> Result<T> {
        let protection = by_passphrase(passphrase);
        match Self::open_in(env(true)?, &protection) {
            Ok(wallet) => {
                let result = read(&wallet);
                if wallet.place.directory().map_or(Ok(true), |directory| directory.is_current())? {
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
