//! The open wallets of this replica, and transactions on them.
//!
//! The cache only saves time. Every request starts from the stored state, so it sees all earlier requests of all
//! replicas, and fails if the cluster has lost one.

use std::{num::NonZeroUsize, sync::Arc};

use axum::http::StatusCode;
use client::{Client, MemberId, SharedWallet, Transaction, TransactionError, WalletId};
use lru::LruCache;
use tokio::sync::{Mutex, OnceCell};

use crate::database::{Database, User};
use crate::{failure::Failure, keys::DataKeys};

/// Concurrent requests of one user share one `load`.
type Slot = Arc<OnceCell<SharedWallet>>;
/// Wallet, device, data key and revision. Revisions repeat after a row was deleted, or the database lost an update.
type CacheKey = (WalletId, MemberId, String, i64);

pub(crate) struct Wallets {
    pub(crate) cluster: Client,
    pub(crate) database: Database,
    pub(crate) keys: DataKeys,
    /// An evicted wallet closes when its last request ends.
    open: Mutex<LruCache<CacheKey, Slot>>,
}

impl Wallets {
    pub(crate) fn new(
        cluster: Client,
        database: Database,
        keys: DataKeys,
        capacity: NonZeroUsize,
    ) -> Self {
        Self { cluster, database, keys, open: Mutex::new(LruCache::new(capacity)) }
    }

    /// Returns the row of a user, and a wallet that has reached its state.
    pub(crate) async fn open(&self, name: &str) -> Result<(User, SharedWallet), Failure> {
        let user = self.database.get(name).await?.filter(|user| user.is_created);
        let user = user.ok_or_else(Failure::no_user)?;
        let protection = self.keys.find(&user.key_id)?.protection();
        let id = (user.state.wallet(), user.state.device(), user.key_id.clone(), user.revision);
        let slot = self.open.lock().await.get_or_insert(id, Slot::default).clone();
        let wallet = slot.get_or_try_init(|| self.cluster.load(&user.state, &protection)).await?;
        wallet.require(&user.state).await?;
        Ok((user, wallet.clone()))
    }

    /// Runs `function` on the latest head, and commits all its changes or none.
    pub(crate) async fn transact<T>(
        &self,
        name: &str,
        function: impl Fn(&Transaction) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let (user, wallet) = self.open(name).await?;
        // Outside the transaction, so that it is also there after an unknown outcome.
        let mut value = None;
        let outcome = wallet.transact(|tx| function(tx).map(|last| value = Some(last))).await;
        let is_committed = match outcome {
            Ok(()) => Ok(true),
            Err(TransactionError::Aborted(failure)) => Err(failure),
            Err(TransactionError::Failed(error)) => Err(error.into()),
            Err(TransactionError::Unknown(doubt)) => {
                wallet.resolve(&doubt).await.map_err(Failure::unknown)
            }
        };
        self.store(&user, &wallet).await;
        let is_committed = is_committed?;
        value.filter(|_| is_committed).ok_or_else(|| {
            let message = "the cluster did not take the write in time; nothing was changed";
            Failure::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", message)
        })
    }

    /// Stores the wallet's state if it is newer. A failure does not undo a commit, so it must not fail the request.
    /// Until the next request stores the state, other replicas would miss a rollback of that commit.
    pub(crate) async fn store(&self, user: &User, wallet: &SharedWallet) {
        let store = async {
            let state = wallet.save()?;
            if state.as_bytes() > user.state.as_bytes() {
                self.database.advance(user, &state).await?;
            }
            anyhow::Ok(())
        };
        if let Err(error) = store.await {
            eprintln!("state of wallet {} not stored: {error:#}", wallet.id());
        }
    }
}
