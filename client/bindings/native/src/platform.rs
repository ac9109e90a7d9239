//! The native platform: a Tokio runtime for all wallets of a process, and callbacks through UniFFI.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::{ClientBuilder, Http};
use futures::FutureExt;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};
use tracing::Instrument;

use crate::error::{CallbackError, Result};

mod callers;
mod warnings;

/// The runtime of one process.
///
/// A child of `fork` has a copy of its parent's runtime, without the threads, and with locks that they may have held. So
/// it never touches that copy, and appends a runtime of its own.
struct Process {
    id: u32,
    handle: Handle,
    runtime: Mutex<Option<Runtime>>,
    child: OnceLock<Box<Process>>,
}

static FIRST_PROCESS: OnceLock<Box<Process>> = OnceLock::new();

impl Process {
    fn start() -> Box<Self> {
        let runtime = Builder::new_multi_thread().thread_name("holdfast").enable_all().build();
        let runtime = runtime.expect("the process can start threads");
        Box::new(Self {
            id: std::process::id(),
            handle: runtime.handle().clone(),
            runtime: Mutex::new(Some(runtime)),
            child: OnceLock::new(),
        })
    }

    /// The place of this process, which is empty until its runtime starts.
    fn place() -> &'static OnceLock<Box<Self>> {
        let id = std::process::id();
        let mut place = &FIRST_PROCESS;
        while let Some(ancestor) = place.get().filter(|process| process.id != id) {
            place = &ancestor.child;
        }
        place
    }
}

pub(crate) fn runtime() -> &'static Handle {
    &Process::place().get_or_init(Process::start).handle
}

/// Only for the end of the process: drops all tasks, and waits for their threads. No call works afterwards.
///
/// Python does that, because a task that calls or frees a callback of a finalized interpreter aborts the process.
#[uniffi::export]
fn stop_runtime(limit_ms: u64) {
    let started = Process::place().get().and_then(|process| process.runtime.lock().take());
    let Some(runtime) = started else { return };
    // A task that returns from a callback finds the timers gone. Tokio catches that panic, and it is no news.
    std::panic::set_hook(Box::new(|_| {}));
    runtime.shutdown_timeout(Duration::from_millis(limit_ms));
}

/// Work of Python that may block.
#[uniffi::export(callback_interface)]
trait ThreadJob: Send + Sync {
    fn run(&self);
}

/// Runs a job on a thread of the library. The threads of Python may be greenlets, which would block each other.
#[uniffi::export]
fn spawn_job(job: Box<dyn ThreadJob>) {
    let span = callers::span();
    runtime().spawn_blocking(move || span.in_scope(|| job.run()));
}

/// Runs `work` on the runtime, until it ends or the returned future is dropped.
pub(crate) fn run<T: Send + 'static>(
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> impl Future<Output = Result<T>> + Send {
    // With boxes, the compiler generates the code of a task once.
    let (task, outcome) = work.boxed().remote_handle();
    runtime().spawn(task.boxed().instrument(callers::span()));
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
