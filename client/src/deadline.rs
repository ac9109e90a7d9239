//! One deadline for all steps of a call.
//!
//! A public call runs inside [`Deadline::scope`]. Each step takes its limit from [`Deadline::after`], which never
//! exceeds the deadline of the surrounding scope. A scope cancels nothing: the step that runs out of time returns, so it
//! can still tell whether a commit was sent. The scope belongs to the future, and a spawned task begins without one.

use std::cell::Cell;
use std::future::poll_fn;
use std::time::Duration;

use crate::error::{ClientError, Result, Unavailable};
use crate::runtime::{Instant, timeout};

thread_local! {
    /// Set while a scope is polled. Tokio's task-local values need its runtime, which WebAssembly does not have.
    static CURRENT: Cell<Option<Deadline>> = const { Cell::new(None) };
}

/// The time by which a call ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    started: Instant,
    limit: Duration,
}

impl Deadline {
    /// Ends after `limit`, or with the surrounding scope if that ends first.
    pub(crate) fn after(limit: Duration) -> Self {
        CURRENT.get().filter(|outer| outer.left() <= limit).unwrap_or_else(|| Self::detached(limit))
    }

    /// Ends after `limit`, regardless of the surrounding scope.
    pub(crate) fn detached(limit: Duration) -> Self {
        Self { started: Instant::now(), limit }
    }

    pub(crate) fn left(self) -> Duration {
        self.limit.saturating_sub(self.started.elapsed())
    }

    pub(crate) fn has_passed(self) -> bool {
        self.left().is_zero()
    }

    /// The whole limit, for messages.
    pub(crate) fn seconds(self) -> u64 {
        self.limit.as_secs()
    }

    /// The error of a call that ran out of time without an effect.
    pub(crate) fn not_done(self, last: impl Into<String>) -> ClientError {
        Unavailable::NotDone { seconds: self.seconds(), last: last.into() }.into()
    }

    /// Waits for work that is safe to drop, such as a lock. `obstacle` explains the error at the deadline.
    pub(crate) async fn wait<T>(self, obstacle: &str, work: impl Future<Output = T>) -> Result<T> {
        timeout(self.left(), work).await.ok_or_else(|| self.not_done(obstacle))
    }

    /// Makes this the deadline of all steps of `work`, which moves to the heap.
    pub(crate) fn scope<F: Future>(mut self, work: F) -> impl Future<Output = F::Output> {
        let mut work = Box::pin(work);
        poll_fn(move |context| {
            let _outer = Outer(CURRENT.replace(Some(self)));
            let polled = work.as_mut().poll(context);
            self = CURRENT.get().unwrap_or(self);
            polled
        })
    }

    /// Stops the clock of the innermost scope during a callback that may wait for a person.
    pub(crate) fn pause<T>(callback: impl FnOnce() -> T) -> T {
        let (paused, since) = (CURRENT.take(), Instant::now());
        let value = callback();
        CURRENT.set(paused);
        Self::postpone(since.elapsed());
        value
    }

    /// Gives the innermost scope back the time that it has waited for a person or for another device.
    pub(crate) fn postpone(waited: Duration) {
        CURRENT.set(CURRENT.get().map(|it| Self { started: it.started + waited, ..it }));
    }
}

/// Restores the surrounding scope, also after a panic.
struct Outer(Option<Deadline>);

impl Drop for Outer {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn a_step_gets_the_earlier_of_its_own_deadline_and_that_of_the_call() {
        let steps = async {
            tokio::task::yield_now().await;
            let long = 2 * MINUTE;
            [Deadline::after(long), Deadline::after(MINUTE / 6), Deadline::detached(long)]
        };
        let deadlines = Deadline::after(MINUTE).scope(steps).await;
        assert_eq!(deadlines.map(Deadline::seconds), [60, 10, 120]);
    }

    #[tokio::test]
    async fn a_pause_postpones_the_deadline_of_all_later_steps() {
        let (deadline, pause) = (Deadline::after(MINUTE), Duration::from_millis(5));
        let steps = async {
            Deadline::pause(|| std::thread::sleep(pause));
            tokio::task::yield_now().await;
            Deadline::after(Duration::MAX)
        };
        let later = deadline.scope(steps).await;
        assert!(later.limit == MINUTE && later.started >= deadline.started + pause);
    }

    #[test]
    fn a_waiting_call_does_not_limit_other_calls_of_its_thread() {
        let mut waiting =
            Deadline::after(Duration::ZERO).scope(std::future::pending::<()>()).boxed();
        assert!((&mut waiting).now_or_never().is_none());
        assert!(!Deadline::after(Duration::MAX).has_passed());
    }
}
