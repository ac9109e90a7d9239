//! Key-value calls: each one goes to the cluster, so a write is stored when it returns, and a read is current.

use std::fmt;

use client::{SecretFile, WriteError};

use crate::cluster::Deadlines;
use crate::error::{Result, SdkError, in_doubt, parse};
use crate::platform::{client_builder, run};
use crate::wallet::{SharedWallet, on_runtime};

/// A name with its value.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
#[cfg_attr(not(target_family = "wasm"), uniffi::export(Display))]
pub struct KeyValueEntry {
    pub name: String,
    pub value: Vec<u8>,
    /// For `put_if` and `delete_if`. Versions have no order.
    pub version: String,
}

/// Hides the content.
impl fmt::Display for KeyValueEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyValueEntry of {} bytes", self.value.len())
    }
}

/// One page of a listing.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct KeyValuePage {
    pub entries: Vec<KeyValueEntry>,
    /// The `after` of the next page. Nothing on the last one.
    pub next: Option<String>,
}

/// A wallet as a key-value store. A write resolves an unknown outcome itself, until its deadline.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct KeyValue(pub(crate) client::KeyValue, pub(crate) Ownership);

/// Whether `close` of a store closes its wallet.
pub(crate) enum Ownership {
    Owned,
    /// The store is a view of a wallet that the program or `Users` has opened.
    Borrowed,
}

/// Opens the wallet of a service with the content of its secret file, which `holdfast kv create` writes.
// In JavaScript, the next argument is the signal that limits the call. `files.rs` has the form of the other languages.
#[cfg(target_family = "wasm")]
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub async fn load_key_value(secret_file: Vec<u8>) -> Result<KeyValue, SdkError> {
    open(SecretFile::parse(&secret_file)?, None).await
}

pub(crate) async fn open(file: SecretFile, deadlines: Option<Deadlines>) -> Result<KeyValue> {
    let deadlines = deadlines.map(Into::into).unwrap_or_default();
    let client = client_builder().settings(&file.settings).deadlines(deadlines).build()?;
    run(async move { Ok(KeyValue(file.open(&client).await?, Ownership::Owned)) }).await
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    pub fn key_value(&self) -> KeyValue {
        KeyValue(self.0.key_value(), Ownership::Borrowed)
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl KeyValue {
    /// The wallet, for transactions, deadlines and `resolve`.
    pub fn wallet(&self) -> SharedWallet {
        SharedWallet(self.0.wallet().clone())
    }

    /// The current value, or nothing.
    pub async fn get(&self, name: String) -> Result<Option<KeyValueEntry>, SdkError> {
        on_runtime!(self, |store| store.get(&name).await?.map(Into::into))
    }

    /// The entries whose names begin with `prefix` and follow `after`, by name. `limit` is 1,000 at most, and by default.
    pub async fn list(
        &self,
        prefix: String,
        after: Option<String>,
        limit: Option<u32>,
    ) -> Result<KeyValuePage, SdkError> {
        on_runtime!(self, |store| store
            .list(&prefix, after.as_deref(), page_size(limit))
            .await?
            .into())
    }

    /// All entries whose names begin with `prefix`, by name. They are no snapshot if there are more than 1,000.
    pub async fn entries(&self, prefix: String) -> Result<Vec<KeyValueEntry>, SdkError> {
        let mut entries = Vec::new();
        let mut after = None;
        loop {
            let page = self.list(prefix.clone(), after, None).await?;
            entries.extend(page.entries);
            after = page.next;
            if after.is_none() {
                return Ok(entries);
            }
        }
    }

    /// Stores a value, and returns its version.
    pub async fn put(&self, name: String, value: Vec<u8>) -> Result<String, SdkError> {
        on_runtime!(self, |store| store.put(&name, value).await.map_err(of_write)?.to_string())
    }

    /// Like `put`, if the name has this version; without one, if the name is new. Otherwise fails with `version_mismatch`.
    pub async fn put_if(
        &self,
        name: String,
        value: Vec<u8>,
        expected: Option<String>,
    ) -> Result<String, SdkError> {
        let expected = expected.as_deref().map(parse).transpose()?;
        on_runtime!(self, |store| {
            store.put_if(&name, value, expected).await.map_err(of_write)?.to_string()
        })
    }

    /// Returns whether the name had a value.
    pub async fn delete(&self, name: String) -> Result<bool, SdkError> {
        on_runtime!(self, |store| store.delete(&name).await.map_err(of_write)?)
    }

    /// Deletes the name if it has this version. Otherwise fails with `version_mismatch`.
    pub async fn delete_if(&self, name: String, expected: String) -> Result<(), SdkError> {
        let expected = parse(&expected)?;
        on_runtime!(self, |store| store.delete_if(&name, expected).await.map_err(of_write)?)
    }

    /// Closes the wallet of a secret file. A store of `Users` or of a `SharedWallet` leaves its wallet open.
    pub async fn close(&self) -> Result<(), SdkError> {
        match self.1 {
            Ownership::Owned => self.wallet().close().await,
            Ownership::Borrowed => Ok(()),
        }
    }
}

impl From<client::Entry> for KeyValueEntry {
    fn from(entry: client::Entry) -> Self {
        Self { value: entry.value.to_vec(), version: entry.version.to_string(), name: entry.name }
    }
}

impl From<client::Page> for KeyValuePage {
    fn from(page: client::Page) -> Self {
        Self { entries: page.entries.into_iter().map(Into::into).collect(), next: page.next }
    }
}

pub(crate) fn page_size(limit: Option<u32>) -> usize {
    limit.map_or(client::KeyValue::PAGE_MAX, |limit| limit as usize)
}

pub(crate) fn of_write(error: WriteError) -> SdkError {
    match error {
        WriteError::Failed(error) => error.into(),
        WriteError::Unknown(ref doubt) => in_doubt(doubt, &error),
        _ => SdkError::new(error.class(), error.code(), &error),
    }
}
