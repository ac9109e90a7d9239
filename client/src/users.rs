//! A wallet for each user of a back end, on any number of instances.
//!
//! The service stores one row for each user. The cache of open wallets only saves time: each `open` starts from the
//! stored row, so it fails if the cluster has lost a write that any instance has seen.

use std::fmt;
use std::num::NonZeroUsize;
use std::sync::Arc;

use crypto::{ProtectionKey, Secret32};
use futures::{FutureExt, future::BoxFuture};
use lru::LruCache;
use parking_lot::Mutex;

use crate::client::Client;
use crate::error::{ClientError, Usage};
use crate::key_value::KeyValue;
use crate::keys::Protection;
use crate::span::traced;
use crate::store::StoreError;
use crate::wallet::{SavedState, SharedWallet};

mod cache;
mod creation;
mod error;
mod maintenance;
mod row;

pub use error::UsersError;
pub use maintenance::LostHeads;
pub use row::UserRow;

type Result<T, E = UsersError> = std::result::Result<T, E>;

const SILENT_STORE: &str = "no answer before the deadline";

/// The service's table of users. A row has at most 2 KiB, and no secret in clear.
pub trait UserStore: Send + Sync {
    /// Returns the latest row of a user. A lagging copy of the database does not suffice.
    fn read<'a>(&'a self, user: &'a str) -> BoxFuture<'a, Result<Option<Vec<u8>>, StoreError>>;

    /// Compare-and-swap: stores `new` durably if the row is still `old`, or with `None` if there is no row. Returns
    /// whether it did.
    fn swap<'a>(
        &'a self,
        user: &'a str,
        old: Option<&'a [u8]>,
        new: &'a [u8],
    ) -> BoxFuture<'a, Result<bool, StoreError>>;
}

/// The settings of [`Users`].
#[non_exhaustive]
pub struct UsersOptions {
    /// The protection key of new rows: 32 random bytes.
    pub key: Secret32,
    /// The other protection keys that rows may have during a rotation.
    pub other_keys: Vec<Secret32>,
    /// The token with which [`Users::open`] creates wallets.
    pub registration_token: String,
    /// The residency region of new wallets.
    pub region: u8,
    /// Most wallets that stay open; 10,000 by default. Wallets that are in use or have unpushed changes stay open
    /// beyond that number.
    pub open_wallets: NonZeroUsize,
    /// Also opens states that are bound to no user. Set it only until [`Users::bind`] has migrated them.
    pub allows_unbound: bool,
}

impl UsersOptions {
    /// The defaults, with this protection key.
    pub fn new(key: Secret32) -> Self {
        let open_wallets = const { NonZeroUsize::new(10_000).expect("it is positive") };
        Self {
            key,
            other_keys: Vec::new(),
            registration_token: String::new(),
            region: 0,
            open_wallets,
            allows_unbound: false,
        }
    }
}

/// The wallets of a service's users. Clones are cheap. Every call is safe to repeat, also after a crash.
///
/// Take the user from the authenticated request, and choose an id that never changes.
#[derive(Clone)]
pub struct Users(Arc<Shared>);

struct Shared {
    client: Client,
    store: Arc<dyn UserStore>,
    /// The first one protects new rows.
    keys: Vec<Key>,
    options: UsersOptions,
    /// By user, so that a copied row does not find the open wallet of its owner.
    slots: Mutex<LruCache<String, Arc<cache::Slot>>>,
}

struct Key {
    id: String,
    protection: Protection,
    codes: ProtectionKey,
}

impl Users {
    /// Sends no request.
    pub fn new(client: &Client, store: Arc<dyn UserStore>, options: UsersOptions) -> Self {
        let keys = [&options.key].into_iter().chain(&options.other_keys).map(|key| {
            let key = ProtectionKey::new(Secret32::new(key.expose()));
            Key {
                id: hex::encode(key.id()),
                protection: Protection::Key(key.for_states()),
                codes: key,
            }
        });
        Self(Arc::new(Shared {
            client: client.clone(),
            store,
            keys: keys.collect(),
            options,
            slots: LruCache::unbounded().into(),
        }))
    }

    /// Opens the wallet of a user, and creates it if there is none. Call it for each request.
    pub async fn open(&self, user: &str) -> Result<KeyValue> {
        self.call("open_user", async {
            let (row, _) = self.find_or_create(user, &self.0.options.registration_token).await?;
            self.open_row(user, row).await
        })
        .await
    }

    /// Like [`Users::open`], but fails with [`UsersError::NoSuchUser`] if there is no wallet.
    pub async fn open_existing(&self, user: &str) -> Result<KeyValue> {
        self.call("open_user", async { self.open_row(user, self.created_row(user).await?).await })
            .await
    }

    /// Creates the wallet of a user with this token, such as an invitation. Returns `false` if it exists already.
    pub async fn create(&self, user: &str, registration_token: &str) -> Result<bool> {
        Ok(self.call("create_user", self.find_or_create(user, registration_token)).await?.1)
    }

    fn call<'a, T: 'a>(
        &self,
        method: &'static str,
        work: impl Future<Output = Result<T>> + Send + 'a,
    ) -> BoxFuture<'a, Result<T>> {
        traced(method, self.0.client.deadline().scope(work), UsersError::code).boxed()
    }

    async fn row(&self, user: &str) -> Result<Option<UserRow>> {
        if user.is_empty() {
            return Err(
                ClientError::from(Usage::Invalid("the id of the user is empty: give one")).into()
            );
        }
        let bytes = self.ask_store(self.0.store.read(user)).await?;
        Ok(bytes.as_deref().map(UserRow::parse).transpose()?)
    }

    async fn created_row(&self, user: &str) -> Result<UserRow> {
        self.row(user).await?.filter(|row| row.is_created).ok_or_else(|| {
            self.evict(user);
            UsersError::NoSuchUser
        })
    }

    async fn swap(&self, user: &str, old: Option<&UserRow>, new: &UserRow) -> Result<bool> {
        let (old, new) = (old.map(UserRow::encode), new.encode());
        self.ask_store(self.0.store.swap(user, old.as_deref(), &new)).await
    }

    /// The deadline also ends the retries of a swap that keeps failing.
    async fn ask_store<T>(&self, request: BoxFuture<'_, Result<T, StoreError>>) -> Result<T> {
        let deadline = self.0.client.deadline();
        let answer = if deadline.has_passed() { None } else { deadline.run(request).await };
        answer.unwrap_or_else(|| Err(SILENT_STORE.into())).map_err(UsersError::Store)
    }

    fn key_of(&self, row: &UserRow) -> Result<&Key> {
        let key = self.0.keys.iter().find(|key| key.id == row.key_id);
        key.ok_or_else(|| UsersError::MissingKey(row.key_id.clone()))
    }

    /// Refuses a state that was saved for another user.
    async fn load(
        &self,
        user: &str,
        state: &SavedState,
        key: &Key,
    ) -> Result<SharedWallet, ClientError> {
        match self.0.options.allows_unbound && !state.is_bound() {
            true => self.0.client.load(state, &key.protection).await,
            false => self.0.client.load_for(state, &key.protection, user.as_bytes()).await,
        }
    }
}

impl fmt::Debug for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Users({} cached)", self.0.slots.lock().len())
    }
}

#[cfg(test)]
mod tests;
