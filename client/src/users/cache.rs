//! The open wallets of an instance, and the heads that it stores for them.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Mutex as Queue, OwnedMutexGuard};

use super::row::{Origin, UserRow};
use super::{Result, Users};
use crate::deadline::Deadline;
use crate::error::{Class, ClientError};
use crate::key_value::KeyValue;
use crate::runtime::Instant;
use crate::span;
use crate::wallet::SharedWallet;

/// Its lock lets the concurrent requests of a user share one creation and one load.
pub(super) type Slot = Queue<Option<Arc<Open>>>;

/// A wallet in the cache.
pub(super) struct Open {
    user: String,
    wallet: SharedWallet,
    origin: Origin,
    /// The row as this instance saw it last.
    row: Mutex<UserRow>,
    /// Concurrent calls share one update of the row.
    storing: Queue<()>,
}

impl Users {
    pub(super) async fn lock_slot(&self, user: &str) -> Result<OwnedMutexGuard<Option<Arc<Open>>>> {
        let slot = self.slot(user);
        let (obstacle, since) = ("an earlier call still opens this user's wallet", Instant::now());
        let locked = self.0.client.deadline().wait(obstacle, slot.lock_owned()).await;
        span::note_wait(since);
        Ok(locked?)
    }

    /// Makes room by evicting the wallets that were used least recently.
    fn slot(&self, user: &str) -> Arc<Slot> {
        let mut slots = self.0.slots.lock();
        let slot = slots.get_or_insert(user.to_owned(), Arc::default).clone();

        let surplus = slots.len().saturating_sub(self.0.options.open_wallets.get());
        let oldest_first = slots.iter().rev();
        let evictable = oldest_first.filter(|(name, slot)| *name != user && can_evict(slot));
        let evicted: Vec<String> = evictable.take(surplus).map(|(name, _)| name.clone()).collect();
        for name in evicted {
            slots.pop(&name);
        }
        slot
    }

    /// Evicts no other wallet.
    pub(super) async fn cached_wallet(&self, user: &str) -> Option<SharedWallet> {
        let slot = self.0.slots.lock().peek(user)?.clone();
        Some(slot.lock().await.as_ref()?.wallet.clone())
    }

    pub(super) fn evict(&self, user: &str) {
        self.0.slots.lock().pop(user);
    }

    /// Returns a handle whose wallet has reached the state of this row.
    pub(super) async fn open_row(&self, user: &str, row: UserRow) -> Result<KeyValue> {
        let open = self.cached(user, &row).await?;
        open.wallet.require(&row.saved_state()?).await?;
        *open.row.lock() = row;
        self.clone().store_state(open.clone()).await;
        let (users, mut handle) = (self.clone(), open.wallet.key_value());
        handle.store_state =
            Some(Arc::new(move || Box::pin(users.clone().store_state(open.clone()))));
        Ok(handle)
    }

    async fn cached(&self, user: &str, row: &UserRow) -> Result<Arc<Open>> {
        let (key, origin) = (self.key_of(row)?, row.origin()?);
        let mut slot = self.lock_slot(user).await?;
        let mut refusal = None;
        if let Some(open) = slot.as_ref().filter(|open| !open.wallet.is_closed()) {
            if open.origin == origin {
                return Ok(open.clone());
            }
            refusal = push_before_reload(&open.wallet).await?;
        }

        // If this fails, the old copy stays in the cache with its changes.
        let wallet = self.load(user, &row.saved_state()?, key).await?;
        if let Some(refusal) = refusal {
            tracing::warn!(wallet = %wallet.id(), code = refusal.code(), "unpushed changes dropped");
        }
        wallet.complete_heads_later();
        let open = Open {
            user: user.to_owned(),
            wallet,
            origin,
            row: row.clone().into(),
            storing: Queue::new(()),
        };
        Ok(slot.insert(open.into()).clone())
    }

    /// A failure does not undo a commit, so it must not fail the call. Until a later call stores the state, other
    /// instances would miss a rollback of that commit.
    async fn store_state(self, open: Arc<Open>) {
        let limit = Deadline::after(self.0.client.deadlines.attempt);
        if let Err(error) = limit.scope(self.advance(&open, &limit)).await {
            tracing::warn!(wallet = %open.wallet.id(), code = error.code(), "saved state not stored");
        }
    }

    async fn advance(&self, open: &Open, limit: &Deadline) -> Result<()> {
        let seen = open.wallet.save()?;
        let _turn =
            limit.wait("an earlier call still stores the state", open.storing.lock()).await?;
        loop {
            let row = open.row.lock().clone();
            if row.origin()? != open.origin || *row.state >= *seen.as_bytes() {
                return Ok(());
            }
            let mut next = row.with_state(&open.wallet.save()?);
            if !self.swap(&open.user, Some(&row), &next).await? {
                next = self.created_row(&open.user).await?;
            }
            *open.row.lock() = next;
        }
    }
}

/// The cache may have the only copy of a wallet's unpushed changes, and a request that uses the wallet can make more.
///
/// A request takes the slot, then its [`Open`], and then a handle, each before it drops the previous one. So the checks
/// follow that order.
fn can_evict(slot: &Arc<Slot>) -> bool {
    if Arc::strong_count(slot) > 1 {
        return false;
    }
    let Ok(slot) = slot.try_lock() else { return false };
    let Some(open) = slot.as_ref() else { return true };

    let is_in_use = Arc::strong_count(open) > 1 || open.wallet.has_other_handles();
    !is_in_use && open.wallet.check_can_close().is_ok()
}

/// A wallet that is loaded again has only the changes that the cluster has. Changes that the cluster does not accept,
/// as after [`Users::accept_restore`], must not keep the user from the wallet. Returns the error that refused them.
async fn push_before_reload(wallet: &SharedWallet) -> Result<Option<ClientError>> {
    if wallet.check_can_close().is_ok() {
        return Ok(None);
    }
    match wallet.push().await {
        Err(error) if error.class() == Class::Unavailable => Err(error.into()),
        pushed => Ok(pushed.err()),
    }
}
