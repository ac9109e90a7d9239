//! The time limits of a call and of its steps.
//!
//! A public call runs inside [`Deadline::scope`]. Each step takes its limit from [`Deadline::after`], which never
//! exceeds the deadline of the surrounding scope. A scope cancels nothing: the step that runs out of time returns, so it
//! can still tell whether a commit was sent. The scope belongs to the future, and a spawned task begins without one.
//!
//! Two limits begin again while a transfer continues: that of an attempt with each sign of life, and the default one of
//! a call with each progress. A caller's own deadline never does.

use std::cell::RefCell;
use std::future::poll_fn;
use std::iter::successors;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::error::{ClientError, Result, Unavailable};
use crate::runtime::{Instant, timeout};

/// Progress is reported after so many bytes, so that the small answers of a poll do not count.
pub(crate) const PROGRESS_BYTES: usize = 16 << 10;

thread_local! {
    /// Set while a scope is polled. Tokio's task-local values need its runtime, which WebAssembly does not have.
    static CURRENT: RefCell<Option<Deadline>> = const { RefCell::new(None) };
}

/// The time by which a call ends. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Deadline(Arc<Timer>);

#[derive(Debug)]
struct Timer {
    started: Mutex<Instant>,
    limit: Duration,
    restart: Restart,
    outer: Option<Deadline>,
}

/// The event at which a timer begins again. Progress is a sign of life too.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
enum Restart {
    OnLife,
    OnProgress,
    Never,
}

impl Timer {
    fn left(&self) -> Duration {
        self.limit.saturating_sub(self.started.lock().elapsed())
    }
}

impl Deadline {
    /// Ends after `limit`, or with the surrounding scope if that ends first.
    pub(crate) fn after(limit: Duration) -> Self {
        Self::new(limit, Restart::Never, Self::current())
    }

    /// Like [`Deadline::after`], counted from the last progress.
    /// Within a call that has this limit, it is the deadline of that call, so the progress of any step counts.
    pub(crate) fn without_progress(limit: Duration) -> Self {
        let is_same = |timer: &Timer| timer.restart == Restart::OnProgress && timer.limit == limit;
        match Self::current() {
            Some(call) if call.timers().any(is_same) => call,
            outer => Self::new(limit, Restart::OnProgress, outer),
        }
    }

    /// Like [`Deadline::after`], counted from the last sign of life.
    pub(crate) fn of_silence(limit: Duration) -> Self {
        Self::new(limit, Restart::OnLife, Self::current())
    }

    /// Ends after `limit`, regardless of the surrounding scope.
    pub(crate) fn detached(limit: Duration) -> Self {
        Self::new(limit, Restart::Never, None)
    }

    /// A deadline of the same kind, with half of the time that is left.
    pub(crate) fn half(&self) -> Self {
        Self::new(self.left() / 2, self.0.restart, Some(self.clone()))
    }

    fn new(limit: Duration, restart: Restart, outer: Option<Self>) -> Self {
        Self(Arc::new(Timer { started: Instant::now().into(), limit, restart, outer }))
    }

    fn current() -> Option<Self> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Its own timer, and those of the surrounding scopes.
    fn timers(&self) -> impl Iterator<Item = &Timer> {
        successors(Some(self), |it| it.0.outer.as_ref()).map(|it| &*it.0)
    }

    /// The timer that ends first. Of several that have ended, the outermost.
    fn first(&self) -> &Timer {
        self.timers()
            .fold(&self.0, |first, outer| if first.left() < outer.left() { first } else { outer })
    }

    pub(crate) fn left(&self) -> Duration {
        self.timers().map(Timer::left).min().unwrap_or_default()
    }

    pub(crate) fn has_passed(&self) -> bool {
        self.left().is_zero()
    }

    /// The whole limit, for messages.
    pub(crate) fn seconds(&self) -> u64 {
        self.first().limit.as_secs()
    }

    /// The error of a call that ran out of time without an effect.
    pub(crate) fn not_done(&self, last: impl Into<String>) -> ClientError {
        Unavailable::NotDone { seconds: self.seconds(), last: last.into() }.into()
    }

    /// Runs `work` in this scope. Drops it at the deadline, and returns `None`.
    pub(crate) async fn run<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        self.limit(self.scope(work)).await
    }

    /// Waits for work that is safe to drop, such as a lock. `obstacle` explains the error at the deadline.
    pub(crate) async fn wait<T>(&self, obstacle: &str, work: impl Future<Output = T>) -> Result<T> {
        self.limit(work).await.ok_or_else(|| self.not_done(obstacle))
    }

    async fn limit<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let last_start = || self.timers().map(|timer| *timer.started.lock()).max();
        let mut work = pin!(work);
        loop {
            let start = last_start();
            let value = timeout(self.left(), work.as_mut()).await;
            if value.is_some() || last_start() == start || self.has_passed() {
                return value;
            }
        }
    }

    /// Makes this the deadline of all steps of `work`, which moves to the heap.
    pub(crate) fn scope<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        let (deadline, mut work) = (self.clone(), Box::pin(work));
        poll_fn(move |context| {
            let _outer = Outer(CURRENT.replace(Some(deadline.clone())));
            work.as_mut().poll(context)
        })
    }

    /// The silence that the attempt in progress allows.
    pub(crate) fn silence_max() -> Option<Duration> {
        let current = Self::current()?;
        current.timers().find(|timer| timer.restart == Restart::OnLife).map(|timer| timer.limit)
    }

    /// Tells the surrounding scopes that the other party has sent something.
    pub(crate) fn note_life() {
        Self::restart(Restart::OnLife);
    }

    /// Tells the surrounding scopes that a transfer has advanced.
    pub(crate) fn note_progress() {
        Self::restart(Restart::OnProgress);
    }

    fn restart(event: Restart) {
        for timer in Self::current().iter().flat_map(Self::timers).filter(|it| it.restart <= event)
        {
            *timer.started.lock() = Instant::now();
        }
    }

    /// Stops the clock of the call during a callback that may wait for a person.
    pub(crate) fn pause<T>(callback: impl FnOnce() -> T) -> T {
        let (paused, since) = (CURRENT.take(), Instant::now());
        let value = callback();
        CURRENT.set(paused);
        Self::postpone(since.elapsed());
        value
    }

    /// Gives the call back the time that it has waited for a person or for another device.
    pub(crate) fn postpone(waited: Duration) {
        for timer in Self::current().iter().flat_map(Self::timers) {
            *timer.started.lock() += waited;
        }
    }
}

/// Restores the surrounding scope, also after a panic.
struct Outer(Option<Deadline>);

impl Drop for Outer {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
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
        assert_eq!(deadlines.map(|it| it.seconds()), [60, 10, 120]);
    }

    #[tokio::test]
    async fn a_pause_postpones_the_deadline_of_all_later_steps() {
        let (deadline, pause) = (Deadline::after(MINUTE), Duration::from_millis(5));
        let started = *deadline.0.started.lock();
        let steps = async {
            Deadline::pause(|| std::thread::sleep(pause));
            tokio::task::yield_now().await;
            Deadline::after(Duration::MAX)
        };
        let later = deadline.scope(steps).await;
        assert!(later.seconds() == 60 && *later.first().started.lock() >= started + pause);
    }

    #[tokio::test]
    async fn only_progress_prolongs_a_call_and_nothing_prolongs_the_deadline_of_a_caller() {
        for (note, expected) in [
            (Deadline::note_life as fn(), [true, false, false]),
            (Deadline::note_progress, [true, true, false]),
        ] {
            let kinds = [Deadline::of_silence, Deadline::without_progress, Deadline::after];
            for (kind, is_prolonged) in kinds.into_iter().zip(expected) {
                let deadline = kind(MINUTE);
                *deadline.0.started.lock() -= MINUTE;

                deadline.scope(async { note() }).await;

                assert_eq!(!deadline.has_passed(), is_prolonged);
            }
        }
    }

    #[test]
    fn a_waiting_call_does_not_limit_other_calls_of_its_thread() {
        let mut waiting =
            Deadline::after(Duration::ZERO).scope(std::future::pending::<()>()).boxed();
        assert!((&mut waiting).now_or_never().is_none());
        assert!(!Deadline::after(Duration::MAX).has_passed());
    }
}
