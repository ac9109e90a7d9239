//! Runs a piece of work once for many waiting callers.
//!
//! A caller that arrives during a run waits for the next run. This matters for read indexes: one that was
//! requested before a read began may be too old for it.

use std::future::Future;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt};
use parking_lot::Mutex;
use tokio::sync::oneshot;

type Work<T, E> = Box<dyn Fn() -> BoxFuture<'static, Result<T, E>> + Send + Sync>;

/// Shares the runs of one piece of work.
pub(crate) struct SingleFlight<T, E> {
    state: Mutex<State<T, E>>,
    work: Work<T, E>,
    /// The result for callers if the work panics.
    lost: E,
}

struct State<T, E> {
    waiting: Vec<oneshot::Sender<Result<T, E>>>,
    running: bool,
}

impl<T: Clone + Send + 'static, E: Clone + Send + Sync + 'static> SingleFlight<T, E> {
    pub(crate) fn new<F>(lost: E, work: impl Fn() -> F + Send + Sync + 'static) -> Arc<Self>
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
    {
        let state = Mutex::new(State { waiting: Vec::new(), running: false });
        Arc::new(SingleFlight { state, work: Box::new(move || Box::pin(work())), lost })
    }

    /// Waits for the result of a run that starts after this call.
    pub(crate) async fn join(self: &Arc<Self>) -> Result<T, E> {
        let (answer, answered) = oneshot::channel();
        let start = {
            let mut state = self.state.lock();
            state.waiting.push(answer);
            !std::mem::replace(&mut state.running, true)
        };
        if start {
            let flight = self.clone();
            tokio::spawn(async move { flight.run().await }.boxed());
        }
        answered.await.unwrap_or_else(|_| Err(self.lost.clone()))
    }

    async fn run(&self) {
        // If the work panics, the next caller starts a new run.
        let _running = Running(self);
        loop {
            // Callers that are ready to run join first.
            tokio::task::yield_now().await;
            let waiting = {
                let mut state = self.state.lock();
                if state.waiting.is_empty() {
                    state.running = false;
                    return;
                }
                std::mem::take(&mut state.waiting)
            };
            let result = (self.work)().await;
            for waiter in waiting {
                // The caller may have given up waiting.
                let _ = waiter.send(result.clone());
            }
        }
    }

    /// Number of callers that wait for the next run.
    #[cfg(test)]
    fn waiting(&self) -> usize {
        self.state.lock().waiting.len()
    }
}

struct Running<'a, T, E>(&'a SingleFlight<T, E>);

impl<T, E> Drop for Running<'_, T, E> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let mut state = self.0.state.lock();
            state.running = false;
            state.waiting.clear();
        }
    }
}

#[cfg(test)]
mod tests;
