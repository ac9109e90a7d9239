//! The native platform: a Tokio runtime for all wallets, and callbacks through UniFFI.

use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::{ClientBuilder, Http};
use futures::FutureExt;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};

use crate::error::{CallbackError, Result};

static STARTED: Mutex<Option<Runtime>> = Mutex::new(None);

pub(crate) static RUNTIME: LazyLock<Handle> = LazyLock::new(|| {
    let runtime = Builder::new_multi_thread().thread_name("holdfast").enable_all().build();
    STARTED.lock().insert(runtime.expect("the process can start threads")).handle().clone()
});

/// Only for the end of the process: drops all tasks, and waits for their threads. No call works afterwards.
///
/// Python does that, because a task that calls or frees a callback of a finalized interpreter aborts the process.
#[uniffi::export]
fn stop_runtime(limit_ms: u64) {
    let Some(runtime) = STARTED.lock().take() else { return };
    // A task that returns from a callback finds the timers gone. Tokio catches that panic, and it is no news.
    std::panic::set_hook(Box::new(|_| {}));
    runtime.shutdown_timeout(Duration::from_millis(limit_ms));
}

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

/// The SDK's own HTTP client fits.
pub(crate) fn http() -> Option<Arc<dyn Http>> {
    None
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
