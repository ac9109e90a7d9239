//! The native platform: a Tokio runtime for all wallets, and callbacks through UniFFI.

use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use client::ClientBuilder;
use futures::FutureExt;
use tokio::runtime::{Builder, Runtime};

use crate::error::{CallbackError, Result};

pub(crate) static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_multi_thread().thread_name("holdfast").enable_all().build();
    runtime.expect("the process can start threads")
});

/// Runs `work` on the runtime, until it ends or the returned future is dropped.
pub(crate) fn run<T: Send + 'static>(
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> impl Future<Output = Result<T>> + Send {
    // With boxes, the compiler generates the code of a task once.
    let (task, outcome) = work.boxed().remote_handle();
    RUNTIME.spawn(task.boxed());
    outcome
}

/// Calls code that may block, or wait for other wallets. Another thread takes over the runtime's tasks meanwhile.
pub(crate) fn blocking<T>(call: impl FnOnce() -> T) -> T {
    tokio::task::block_in_place(call)
}

/// The SDK's own transport fits.
pub(crate) fn client_builder() -> ClientBuilder {
    client::Client::builder()
}

pub(crate) fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Without this conversion, UniFFI panics when a callback raises an exception.
impl From<uniffi::UnexpectedUniFFICallbackError> for CallbackError {
    fn from(error: uniffi::UnexpectedUniFFICallbackError) -> Self {
        Self::Failed { reason: error.reason }
    }
}
