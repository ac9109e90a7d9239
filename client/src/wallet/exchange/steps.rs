//! Lets calls of one wallet run side by side. A step is the code between two waits, and one step runs at a time.
//!
//! A step has the local copy to itself, also against other processes. No lock outlasts it.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::ready;

use futures::FutureExt;
use parking_lot::ReentrantMutex;
use tokio::sync::watch;

use crate::error::{ClientError, ProfileError, Result, Usage};
use crate::place::{Place, waiting::when_free};
use crate::runtime;
use crate::store::LocalError;

pub(crate) const TAKEN_OVER: Usage = Usage::Invalid(
    "another creation, recovery or pairing has taken this profile meanwhile: use its wallet, or another profile",
);

/// Clones take turns with each other.
#[derive(Clone)]
pub(crate) struct Steps {
    /// Re-entrant, because a callback of the caller may read the wallet during a step.
    lock: Arc<ReentrantMutex<()>>,
    /// Has a receiver for each long step.
    long: watch::Sender<()>,
    place: Place,
}

impl Steps {
    pub(crate) fn new(place: Place) -> Self {
        Self { lock: Arc::default(), long: watch::Sender::new(()), place }
    }

    pub(crate) fn run<T>(&self, step: impl FnOnce() -> T) -> T {
        let _lock = self.lock.lock();
        let _hold = self.place.hold();
        step()
    }

    /// Whether the calling code is part of a step.
    pub(super) fn is_in_step(&self) -> bool {
        self.lock.is_owned_by_current_thread()
    }

    /// Runs a long step on a thread that may block. It completes even if the caller stops waiting.
    pub(crate) async fn run_long<T: Send + 'static>(
        self,
        step: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let running = self.long.subscribe();
        run_blocking(move || {
            let _running = running;
            self.run(step)
        })
        .await
    }

    /// Drives a part of a creation, recovery or pairing. Releases the directory while `work` waits, and holds it again
    /// afterwards.
    pub(crate) fn drive_setup<T, E: From<ClientError>>(
        self,
        work: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, E>> {
        let work = Box::pin(work);
        async move {
            self.drive(async {
                self.place.set_on_demand(true);
                let result = work.await;
                let taken = when_free(|| self.place.take_back()).await;
                self.place.set_on_demand(false);
                match taken {
                    Ok(()) => result,
                    Err(ClientError::Profile(ProfileError::Empty(_))) => {
                        Err(ClientError::from(TAKEN_OVER).into())
                    }
                    Err(error) => result.and(Err(error.into())),
                }
            })
            .await
        }
    }

    /// Makes each poll of `work` a step. Waits for long steps without blocking the thread.
    pub(crate) fn drive<F: Future>(&self, work: F) -> impl Future<Output = F::Output> {
        let (mut work, mut waiting) = (Box::pin(work), None);
        poll_fn(move |context| {
            if self.long.receiver_count() > 0 {
                ready!(
                    waiting.get_or_insert_with(|| self.long.closed().boxed()).poll_unpin(context)
                );
            }
            waiting = None;
            self.run(|| work.as_mut().poll(context))
        })
    }
}

/// Runs `work` on a thread that may block.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let ended = runtime::run_blocking(work).await;
    ended.ok_or_else(|| LocalError::Disk("its thread has stopped".into()))?
}
