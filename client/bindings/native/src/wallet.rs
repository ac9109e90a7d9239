//! The open wallet. Other modules add the methods of their topics.

use client::Batch;

use crate::error::{Result, SdkError};
use crate::keys::Protection;
use crate::platform::blocking;

/// An open wallet. Any number of threads and tasks may use it at once.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct SharedWallet(pub(crate) client::SharedWallet);

/// Evaluates an expression that may use `await` and `?` on the runtime, with a clone of the SDK's handle.
macro_rules! on_runtime {
    ($this:expr, |$handle:ident| $body:expr) => {{
        let $handle = $this.0.clone();
        $crate::platform::run(async move {
            let value = $body;
            Ok::<_, $crate::error::SdkError>(value)
        })
        .await
    }};
}
pub(crate) use on_runtime;

impl SharedWallet {
    /// Makes several reads of one state.
    #[cfg(feature = "full")]
    pub(crate) fn read<T>(&self, read: impl FnOnce(&client::Snapshot) -> Result<T>) -> Result<T> {
        self.0.inspect(read)
    }

    /// Makes an offline change, which may compute for long, and waits until it is durable.
    pub(crate) async fn change<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Batch) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let change: Box<Change<T>> = Box::new(change);
        on_runtime!(self, |wallet| wallet.batch(|batch| blocking(|| change(batch))).await?)
    }
}

type Change<T> = dyn FnOnce(&mut Batch) -> Result<T> + Send;

/// The latest head that this device knows.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Summary {
    pub wallet: String,
    pub device: String,
    pub seq: u64,
    pub head: String,
    pub time_s: u64,
    pub records: u64,
    /// Local changes that wait for a push.
    pub changes: u64,
    pub generation: u32,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    pub fn id(&self) -> String {
        self.0.id().to_string()
    }

    /// The id of this device.
    pub fn device(&self) -> String {
        self.0.device().to_string()
    }

    pub fn summary(&self) -> Result<Summary, SdkError> {
        let summary = self.0.summary()?;
        Ok(Summary {
            wallet: summary.wallet.to_string(),
            device: summary.device.to_string(),
            seq: summary.seq,
            head: summary.head.to_string(),
            time_s: summary.time_s,
            records: summary.records as u64,
            changes: summary.changes,
            generation: summary.generation,
        })
    }

    pub async fn set_protection(&self, protection: &Protection) -> Result<(), SdkError> {
        let protection = protection.0.clone();
        self.change(move |wallet| Ok(wallet.set_protection(&protection)?)).await
    }

    /// Waits until all changes are durable in the store.
    pub async fn flush(&self) -> Result<(), SdkError> {
        on_runtime!(self, |wallet| wallet.flush().await?)
    }

    /// Ends watches and releases the storage. Later calls fail.
    pub async fn close(&self) -> Result<(), SdkError> {
        on_runtime!(self, |wallet| wallet.close().await?)
    }
}
