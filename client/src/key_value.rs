//! A wallet as a key-value store, for back ends.
//!
//! A read pulls and verifies the latest head, and then searches the local copy, so no request depends on a name.
//! Concurrent writes share a transaction that resolves its own doubts. Entries are ordinary records, which all devices
//! share.

use std::fmt;
use std::sync::Arc;

use crypto::typed;
use futures::future::BoxFuture;
use zeroize::Zeroizing;

use crate::error::{ClientError, Result};
use crate::span::traced;
use crate::wallet::{SharedWallet, Target, Transaction, Written};

mod entry;
mod error;
mod secret_file;
mod transaction;
mod version;
mod watch;

pub use entry::{Entry, Page};
pub use error::WriteError;
pub use secret_file::SecretFile;
pub use transaction::KeyValueTransaction;
pub use version::Version;
pub use watch::KeyValueEvent;

use transaction::{check_listing, check_name};

/// The name of the only method that writes without a condition.
const PUT: &str = "put";

/// The records of a wallet by name. A write is stored in the cluster when it returns, and a read sees every write that
/// returned before it began, on any instance or device. Clones are cheap, and their concurrent writes share commits.
///
/// Each call ends within the overall deadline. Dropping the future of a write leaves its outcome unknown. The handle
/// sees no changes that wait for a push, no records that are for this device only, and no received credentials.
#[derive(Clone)]
pub struct KeyValue {
    wallet: SharedWallet,
    /// Runs after each call, for the wallet of a user.
    pub(crate) store_state: Option<Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>>,
}

impl SharedWallet {
    /// Returns a handle whose `get` and `put` go to the cluster.
    pub fn key_value(&self) -> KeyValue {
        KeyValue { wallet: self.clone(), store_state: None }
    }
}

impl KeyValue {
    /// Most entries of a page.
    pub const PAGE_MAX: usize = 1000;

    /// The wallet, for transactions, deadlines, credentials and devices.
    pub fn wallet(&self) -> &SharedWallet {
        &self.wallet
    }

    /// Returns the current entry, if there is one. Fails with [`crate::Usage`] for a name that [`KeyValue::put`]
    /// refuses; otherwise like [`SharedWallet::pull`].
    pub async fn get(&self, name: &str) -> Result<Option<Entry>> {
        let read = async {
            check_name(name)?;
            self.wallet.read(|tx| tx.key_value().get(name)).await
        };
        self.call("get", read, ClientError::code).await
    }

    /// Returns up to `limit` entries whose names begin with `prefix` and sort after `after`.
    ///
    /// Each page is current, and any instance can serve the next one. An entry that exists during the whole listing
    /// appears exactly once. Fails with [`crate::Usage`] unless `limit` is from 1 to [`KeyValue::PAGE_MAX`].
    pub async fn list(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page> {
        let read = async {
            check_listing(prefix, after, limit)?;
            self.wallet.read(|tx| tx.key_value().list(prefix, after, limit)).await
        };
        self.call("list", read, ClientError::code).await
    }

    /// Stores a value. The record keeps its fields, and gets the kind `opaque` if its value changes.
    pub async fn put(&self, name: &str, value: impl Into<Vec<u8>>) -> Result<Version, WriteError> {
        let value = Zeroizing::new(value.into());
        let write = self.write(PUT, name, value.len(), move |tx, name| tx.put(name, &value[..]));
        write.await.map(final_version)
    }

    /// Compare-and-swap: stores a value only if the entry has the `expected` version, or with `None` only if there is no
    /// entry. Fails with [`WriteError::Mismatch`] otherwise.
    pub async fn put_if(
        &self,
        name: &str,
        value: impl Into<Vec<u8>>,
        expected: Option<Version>,
    ) -> Result<Version, WriteError> {
        let value = Zeroizing::new(value.into());
        let write = self.write("put_if", name, value.len(), move |tx, name| {
            tx.put_if(name, &value[..], expected)
        });
        write.await.map(final_version)
    }

    /// Deletes an entry. Returns whether there was one; of concurrent calls, only one gets `true`.
    pub async fn delete(&self, name: &str) -> Result<bool, WriteError> {
        Ok(self.write("delete", name, 0, KeyValueTransaction::delete).await?.value)
    }

    /// Deletes an entry only if it has the `expected` version. Fails with [`WriteError::Mismatch`] otherwise.
    pub async fn delete_if(&self, name: &str, expected: Version) -> Result<(), WriteError> {
        self.write("delete_if", name, 0, move |tx, name| tx.delete_if(name, expected))
            .await
            .map(drop)
    }

    /// Runs `change` in the next transaction of this wallet's writes. `method` names its span.
    async fn write<T: Send + 'static>(
        &self,
        method: &'static str,
        name: &str,
        bytes: usize,
        change: impl Fn(&KeyValueTransaction, &str) -> Result<T, WriteError> + Send + 'static,
    ) -> Result<Written<T>, WriteError> {
        let write = async {
            check_name(name)?;
            let target =
                Target { name: typed::composed(name), bytes, is_unconditional: method == PUT };
            let name = name.to_owned();
            let change = move |tx: &Transaction| change(&tx.key_value(), &name);
            self.wallet.update_in_group(target, change).await.map_err(WriteError::of)
        };
        self.call(method, write, WriteError::code).await
    }

    /// Gives a call its deadline and its span.
    fn call<T, E>(
        &self,
        method: &'static str,
        work: impl Future<Output = Result<T, E>>,
        code: fn(&E) -> &str,
    ) -> impl Future<Output = Result<T, E>> {
        let call = self.wallet.deadline().scope(async {
            let result = work.await;
            if let Some(store_state) = &self.store_state {
                store_state().await;
            }
            result
        });
        traced(method, call, code)
    }
}

/// A write that was replaced within its commit must not share the version of the next one, even with the same value.
fn final_version(written: Written<Version>) -> Version {
    if written.is_replaced { Version::unused() } else { written.value }
}

impl fmt::Debug for KeyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyValue({})", self.wallet.id())
    }
}

#[cfg(test)]
mod tests;
