//! Clocks, timers and tasks: those of Tokio, or those of JavaScript in WebAssembly.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Either, select};
use parking_lot::Mutex;
use tokio::sync::oneshot;

pub(crate) use platform::{
    Id, Instant, SystemTime, UNIX_EPOCH, id, run_blocking, sleep, spawn, spawn_if_running,
};

/// Returns `None` if `work` takes longer than `limit`.
pub(crate) async fn timeout<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    match select(pin!(work), pin!(sleep(limit))).await {
        Either::Left((done, _)) => Some(done),
        Either::Right(_) => None,
    }
}

/// A task whose work is dropped with this value. An aborted task would keep its locks while its runtime is idle.
pub(crate) struct OwnedTask {
    _work: Arc<Mutex<BoxFuture<'static, ()>>>,
    owner: oneshot::Sender<()>,
}

impl OwnedTask {
    pub(crate) fn spawn(work: BoxFuture<'static, ()>) -> Self {
        let (work, (owner, dropped)) = (Arc::new(Mutex::new(work)), oneshot::channel());
        let weak = Arc::downgrade(&work);
        let running = poll_fn(move |context| {
            weak.upgrade().map_or(Poll::Ready(()), |work| work.lock().poll_unpin(context))
        });
        spawn(select(running, dropped).map(drop));
        Self { _work: work, owner }
    }

    pub(crate) fn is_running(&self) -> bool {
        !self.owner.is_closed()
    }
}

#[cfg(not(target_family = "wasm"))]
mod platform {
    pub(crate) use std::time::{SystemTime, UNIX_EPOCH};

    pub(crate) use tokio::runtime::Id;
    pub(crate) use tokio::time::{Instant, sleep};

    /// Names the runtime of this thread.
    pub(crate) fn id() -> Id {
        tokio::runtime::Handle::current().id()
    }

    pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(task);
    }

    /// Drops the task if the thread has no runtime, as can happen in a destructor.
    pub(crate) fn spawn_if_running(task: impl Future<Output = ()> + Send + 'static) {
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(task);
        }
    }

    /// Runs `work` on a thread that may block, in the span of its caller. Returns `None` if it panics.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let span = tracing::Span::current();
        tokio::task::spawn_blocking(move || span.in_scope(work)).await.ok()
    }
}

#[cfg(target_family = "wasm")]
mod platform {
    use std::time::Duration;

    use send_wrapper::SendWrapper;
    pub(crate) use wasm_bindgen_futures::{spawn_local as spawn, spawn_local as spawn_if_running};
    pub(crate) use web_time::{Instant, SystemTime, UNIX_EPOCH};

    pub(crate) type Id = u8;

    pub(crate) fn id() -> Id {
        0
    }

    /// A timer of JavaScript fires at once if its delay exceeds 31 bits of milliseconds.
    const DELAY_MAX: Duration = Duration::from_millis(i32::MAX as u64);

    pub(crate) fn sleep(delay: Duration) -> impl Future<Output = ()> + Send {
        SendWrapper::new(gloo_timers::future::sleep(delay.min(DELAY_MAX)))
    }

    /// WebAssembly has only one thread.
    pub(crate) async fn run_blocking<T>(work: impl FnOnce() -> T) -> Option<T> {
        Some(work())
    }
}
