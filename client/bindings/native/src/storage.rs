//! Where a wallet's local copy is: in memory, or in the caller's store. `files` adds directories.

use std::sync::Arc;

use client::Class;
use client::store::{self, StoreError};
use futures::future::BoxFuture;

use crate::callbacks::{RowChange, Store};
use crate::error::{Result, SdkError};
use crate::platform::{blocking, run};

/// The place of a wallet's local copy.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Storage(pub(crate) client::Storage);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Storage {
    /// The local copy is lost when the wallet is closed.
    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub fn memory() -> Self {
        Self(client::Storage::Memory)
    }

    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub fn custom(store: Box<dyn Store>) -> Self {
        Self(client::Storage::Custom(Arc::new(ForeignStore(store.into()))))
    }
}

/// Runs the conformance suite on an empty store. The error names the first difference. Restarts are not tested.
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub async fn check_store(store: Box<dyn Store>) -> Result<(), SdkError> {
    let broken = |rule| SdkError::new(Class::Usage, "store_nonconforming", rule);
    let store = ForeignStore(store.into());
    let open = move || std::future::ready(Ok(store.clone()));
    run(async move { store::check(open).await.map_err(broken) }).await
}

#[derive(Clone)]
struct ForeignStore(Arc<dyn Store>);

impl store::Store for ForeignStore {
    fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(blocking(|| self.0.get(table.into(), key.into()))?)
    }

    fn scan(
        &self,
        table: &str,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StoreError> {
        let rows = blocking(|| self.0.scan(table.into(), prefix.into()))?;
        rows.iter().for_each(|row| visit(&row.key, &row.value));
        Ok(())
    }

    fn write(&self, changes: Vec<store::RowChange>, is_durable: bool) -> Result<(), StoreError> {
        let convert = |store::RowChange { table, key, value }| RowChange { table, key, value };
        Ok(blocking(|| self.0.write(changes.into_iter().map(convert).collect(), is_durable))?)
    }

    fn flush(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async { Ok(self.0.flush().await?) })
    }
}
