//! The open wallets of this replica.
//!
//! The cache only saves time. Every request starts from the stored state, so it sees all earlier requests of all
//! replicas, and fails if the cluster has lost one.

use std::{num::NonZeroUsize, sync::Arc};

use client::{
    Client, ClientError, KeyValue, MemberId, Protection, SavedState, SharedWallet, WalletId,
};
use lru::LruCache;
use tokio::sync::{Mutex, OnceCell};

use crate::database::{Database, User};
use crate::{failure::Failure, keys::DataKeys};

/// Concurrent requests of one user share one `load`.
type Slot = Arc<OnceCell<SharedWallet>>;
/// Wallet, device, binding, data key and revision of a row. Revisions repeat after the database has lost an update.
type Origin = (WalletId, MemberId, bool, String, i64);

pub(crate) struct Wallets {
    pub(crate) cluster: Client,
    pub(crate) database: Database,
    pub(crate) keys: DataKeys,
    allows_unbound: bool,
    /// By user, so that a copied row does not find the open wallet of its owner. An evicted wallet closes when its last
    /// request ends.
    open: Mutex<LruCache<String, (Origin, Slot)>>,
}

impl Wallets {
    pub(crate) fn new(
        cluster: Client,
        database: Database,
        keys: DataKeys,
        capacity: NonZeroUsize,
        allows_unbound: bool,
    ) -> Self {
        Self { cluster, database, keys, allows_unbound, open: Mutex::new(LruCache::new(capacity)) }
    }

    /// Refuses a state that was saved for another user.
    pub(crate) async fn load(
        &self,
        name: &str,
        state: &SavedState,
        protection: &Protection,
    ) -> Result<SharedWallet, ClientError> {
        if self.allows_unbound && !state.is_bound() {
            return self.cluster.load(state, protection).await;
        }
        self.cluster.load_for(state, protection, name.as_bytes()).await
    }

    /// Returns the row of a user, and a wallet that has reached its state.
    pub(crate) async fn open(&self, name: &str) -> Result<(User, SharedWallet), Failure> {
        let Some(user) = self.database.get(name).await?.filter(|user| user.is_created) else {
            self.open.lock().await.pop(name);
            return Err(Failure::no_user());
        };
        let protection = self.keys.find(&user.key_id)?.protection();
        let slot = self.slot(&user).await;
        let wallet = slot.get_or_try_init(|| self.load(name, &user.state, &protection)).await;
        let wallet = wallet.map_err(Failure::of_state)?;
        wallet.require(&user.state).await.map_err(Failure::of_state)?;
        Ok((user, wallet.clone()))
    }

    async fn slot(&self, user: &User) -> Slot {
        let User { name, state, key_id, revision, .. } = user;
        let origin = (state.wallet(), state.device(), state.is_bound(), key_id.clone(), *revision);
        let mut open = self.open.lock().await;
        let cached = open.pop(name).filter(|(cached, _)| *cached == origin);
        let slot = cached.map(|(_, slot)| slot).unwrap_or_default();
        open.put(name.clone(), (origin, slot.clone()));
        slot
    }

    /// Serves one request with the records of a user, and stores the head that it has seen.
    pub(crate) async fn with_records<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        name: &str,
        request: impl FnOnce(KeyValue) -> F,
    ) -> Result<T, Failure> {
        let (user, wallet) = self.open(name).await?;
        let outcome = request(wallet.key_value()).await;
        self.store(&user, &wallet).await;
        outcome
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
