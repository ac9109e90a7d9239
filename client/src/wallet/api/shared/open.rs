//! The ways to a [`SharedWallet`], other than its creation.

use futures::FutureExt;

use super::SharedWallet;
use crate::client::Client;
use crate::error::{AccessError, ClientError, Result};
use crate::keys::Protection;
use crate::place::waiting::when_free;
use crate::place::{Place, Storage};
use crate::span::traced;
use crate::wallet::{Env, Joining, RecoverOptions, Recovery, RecoveryReport, SavedState, Wallet};

impl Client {
    /// Opens the wallet in a directory or a store, with this client's connections. Works offline.
    ///
    /// Fails with [`crate::ProfileError`] if the directory cannot be used, [`crate::Refusal::WrongPassphrase`], or
    /// [`crate::Usage`] if the keys have another protection or the creation or recovery of the wallet is incomplete.
    pub async fn open(&self, storage: Storage, protection: &Protection) -> Result<SharedWallet> {
        let open = || {
            let place = Place::open(storage.clone(), false)?;
            Wallet::open_in(Env { place, ..Env::of(self) }, protection)
        };
        Ok(when_free(open).await?.into_shared())
    }

    /// Opens a wallet in memory as the device that saved this state, and fetches its records. Adds no device. Any
    /// number of processes can do that at once.
    ///
    /// Fails with [`ClientError::Integrity`] if the cluster's history lacks the saved head, and with
    /// [`crate::Usage::Invalid`] if the keys have another protection or the state is bound; otherwise like
    /// [`SharedWallet::pull`].
    pub async fn load(&self, saved: &SavedState, protection: &Protection) -> Result<SharedWallet> {
        let load = Wallet::from_saved(Env::of(self), saved, protection, None);
        Ok(traced("load", self.deadline().scope(load.boxed()), ClientError::code)
            .await?
            .into_shared())
    }

    /// Like [`Client::load`], for a state of [`SharedWallet::save_for`]. Take the context from the authenticated
    /// request, never from the state's own row.
    ///
    /// Fails with [`crate::Usage::Invalid`], before any request, if the state was altered, or has another context or
    /// none.
    pub async fn load_for(
        &self,
        saved: &SavedState,
        protection: &Protection,
        context: &[u8],
    ) -> Result<SharedWallet> {
        let load = Wallet::from_saved(Env::of(self), saved, protection, Some(context));
        Ok(traced("load", self.deadline().scope(load.boxed()), ClientError::code)
            .await?
            .into_shared())
    }
}

impl SharedWallet {
    /// Returns a state that is authenticated and bound to a context, such as the user's id. [`Client::load_for`] opens
    /// it.
    ///
    /// After either call the wallet keeps that context: [`save`](Self::save) binds to it, and
    /// [`require`](Self::require) refuses all other states. Fails with [`crate::Usage::Invalid`] if it has another one.
    pub fn save_for(&self, context: &[u8]) -> Result<SavedState> {
        self.inspect_core(|wallet| wallet.bind_states(context).and_then(|()| wallet.save()))
    }
}

#[cfg(feature = "directory")]
impl SharedWallet {
    /// Opens the wallet in a profile directory, with the endpoints that it has stored. Works offline, and needs no
    /// runtime. Blocks for a few seconds if another process holds the profile. Fails like [`Client::open`].
    pub fn open(dir: &std::path::Path, passphrase: Option<&crate::Secret>) -> Result<Self> {
        let open = || Wallet::open_directory(dir, passphrase);
        Ok(crate::place::waiting::when_free_blocking(open)?.into_shared())
    }
}

impl Recovery {
    /// Runs the recovery as [`Recovery::run`] describes, and opens the wallet.
    pub async fn open(
        self,
        options: RecoverOptions,
    ) -> Result<(SharedWallet, RecoveryReport), AccessError> {
        let (wallet, report) = traced("recover", self.run(options), AccessError::code).await?;
        Ok((wallet.into_shared(), report))
    }
}

impl Joining {
    /// Waits up to two minutes for the user's confirmation on the other device, and loads the wallet.
    pub async fn open(self) -> Result<SharedWallet, AccessError> {
        Ok(traced("join", self.finish(), AccessError::code).await?.into_shared())
    }
}
