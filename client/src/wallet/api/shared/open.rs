//! The ways to a [`SharedWallet`].

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{Either, select};

use super::SharedWallet;
use crate::client::Client;
use crate::error::{AccessError, Class, ClientError, Result};
use crate::keys::Protection;
use crate::place::waiting::when_free;
use crate::place::{Place, Storage};
use crate::runtime;
use crate::span::traced;
use crate::wallet::lifecycle::create::NewWallet;
use crate::wallet::lifecycle::join::Joining;
use crate::wallet::lifecycle::open::{self, Env};
use crate::wallet::lifecycle::saved::{self, SavedState};
use crate::wallet::recovery::recover::{RecoverOptions, Recovery, RecoveryReport};

/// A wallet that is open for this long probably belongs to a service, and not to a single command.
const LONG_LIVED: Duration = Duration::from_secs(1);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);

impl Client {
    /// Opens the wallet in a directory or a store, with this client's connections. Works offline, unless it has to finish
    /// the download of a device whose pairing or recovery was interrupted.
    ///
    /// Fails with [`crate::ProfileError`] if the directory cannot be used, [`crate::Refusal::WrongPassphrase`], or
    /// [`crate::Usage`] if the keys have another protection or the cluster has not admitted the device.
    pub async fn open(&self, storage: Storage, protection: &Protection) -> Result<SharedWallet> {
        let open = || {
            let place = Place::open(storage.clone(), false)?;
            open::open(Env { place, ..Env::of(self) }, protection)
        };
        let core = when_free(open).await?;

        let is_interrupted = core.interrupted.is_some();
        let wallet = SharedWallet::new(core);
        if is_interrupted {
            Box::pin(wallet.pull()).await?;
        }
        Ok(wallet)
    }

    /// Opens a wallet in memory as the device that saved this state, and fetches its records. Adds no device. Any
    /// number of processes can do that at once.
    ///
    /// Fails with [`ClientError::Integrity`] if the cluster's history lacks the saved head, and with
    /// [`crate::Usage::Invalid`] if the keys have another protection or the state is bound; otherwise like
    /// [`SharedWallet::pull`].
    pub async fn load(&self, saved: &SavedState, protection: &Protection) -> Result<SharedWallet> {
        let load = saved::load(Env::of(self), saved, protection, None);
        traced("load", self.deadline().scope(load.boxed()), ClientError::code)
            .await
            .map(SharedWallet::new)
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
        let load = saved::load(Env::of(self), saved, protection, Some(context));
        traced("load", self.deadline().scope(load.boxed()), ClientError::code)
            .await
            .map(SharedWallet::new)
    }
}

impl SharedWallet {
    /// Returns a state that is authenticated and bound to a context, such as the user's id. [`Client::load_for`] opens
    /// it.
    ///
    /// After either call the wallet keeps that context: [`save`](Self::save) binds to it, and
    /// [`require`](Self::require) refuses all other states. Fails with [`crate::Usage::Invalid`] if it has another one.
    pub fn save_for(&self, context: &[u8]) -> Result<SavedState> {
        self.inspect_core(|core| saved::bind_states(core, context).and_then(|()| saved::save(core)))
    }

    /// Fetches the hashes of earlier heads that a load has left out, if the wallet stays open. Without them, it could not
    /// tell after a restore which of its values the cluster has had before.
    pub(crate) fn complete_heads_later(&self) {
        if !self.inspect_core(|core| core.exchange.has_gaps()).unwrap_or(false) {
            return;
        }
        let shared = Arc::downgrade(&self.0);
        runtime::spawn(async move {
            let mut pause = LONG_LIVED;
            loop {
                runtime::sleep(pause).await;
                let Some(wallet) = shared.upgrade().map(SharedWallet) else { return };
                match wallet.fill_gaps().await {
                    Err(error) if error.class() == Class::Unavailable => {
                        pause = RETRY_PAUSE_MAX.min(pause * 2);
                    }
                    _ => return,
                }
            }
        });
    }

    /// Gives up when the wallet is closed, so that it delays no caller.
    async fn fill_gaps(&self) -> Result<()> {
        let mut is_closed = self.0.is_closed.subscribe();
        let closing = pin!(async { is_closed.wait_for(|is_closed| *is_closed).await.is_ok() });
        let filling = Box::pin(self.call(async |core| core.exchange.fill_gaps().await));
        match select(closing, filling).await {
            Either::Left(_) => Ok(()),
            Either::Right((filled, _)) => filled,
        }
    }
}

#[cfg(feature = "directory")]
impl SharedWallet {
    /// Opens the wallet in a profile directory, with the endpoints that it has stored. Works offline, and needs no
    /// runtime. Blocks for a few seconds if another process holds the profile. Fails like [`Client::open`].
    ///
    /// After an interrupted pairing or recovery, the first call of the cluster finishes the download. Until then, the
    /// other calls fail with [`crate::Usage::Unfinished`].
    pub fn open(dir: &std::path::Path, passphrase: Option<&crate::Secret>) -> Result<Self> {
        let open = || open::open_directory(dir, passphrase);
        crate::place::waiting::when_free_blocking(open).map(Self::new)
    }
}

impl NewWallet {
    /// Sends the wallet to the cluster. Fails with the code `registration` if the cluster requires a token; otherwise
    /// like [`SharedWallet::push`].
    pub async fn create(self) -> Result<SharedWallet> {
        traced("create", self.send(), ClientError::code).await.map(SharedWallet::new)
    }
}

impl Recovery {
    /// Recovers the wallet, or continues an interrupted recovery in the same profile. Afterwards, offer the user a new
    /// recovery code ([`SharedWallet::renew_code`]), because the old one was typed in.
    ///
    /// Fails with [`crate::Refusal::NoWalletForCode`], or [`AccessError::WrongPassphrase`] for a recovery passphrase that
    /// was replaced; [`crate::Usage::SeveralWallets`]; [`crate::Refusal::NotActive`] if a device to keep is not active;
    /// [`ClientError::Integrity`] if the wallet's members have not signed the data; otherwise like [`SharedWallet::push`].
    pub async fn open(
        self,
        options: RecoverOptions,
    ) -> Result<(SharedWallet, RecoveryReport), AccessError> {
        let (core, report) = traced("recover", self.recover(options), AccessError::code).await?;
        Ok((SharedWallet::new(core), report))
    }
}

impl Joining {
    /// Waits up to two minutes for the user's confirmation on the other device, and loads the wallet. If that
    /// download is interrupted, [`Client::open`] finishes it.
    pub async fn open(self) -> Result<SharedWallet, AccessError> {
        traced("join", self.admit(), AccessError::code).await.map(SharedWallet::new)
    }
}
