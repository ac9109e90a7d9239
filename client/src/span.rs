//! The span of a public call, with its outcome, its attempts and its waiting time. It has no names or values.

use std::cell::Cell;
use std::future::poll_fn;
use std::time::Duration;

use tracing::{Instrument, Span};

use crate::runtime::Instant;

thread_local! {
    /// The effort of the call that this thread polls.
    static EFFORT: Cell<Effort> = Cell::default();
}

/// The delays of a call.
#[derive(Clone, Copy, Default)]
pub(crate) struct Effort {
    /// Requests that were sent again, and commits that were built again.
    pub(crate) retries: u32,
    /// Time spent behind other calls of the same wallet.
    pub(crate) waited: Duration,
}

impl Effort {
    /// Adds this to the effort of the surrounding call.
    pub(crate) fn note(self) {
        let Self { retries, waited } = EFFORT.get();
        EFFORT.set(Self {
            retries: retries.saturating_add(self.retries),
            waited: waited.saturating_add(self.waited),
        });
    }

    /// Runs `work`, and returns the effort that it has noted.
    pub(crate) fn of<F: Future>(work: F) -> impl Future<Output = (F::Output, Self)> {
        let (mut work, mut effort) = (Box::pin(work), Self::default());
        poll_fn(move |context| {
            let outer = EFFORT.replace(effort);
            let polled = work.as_mut().poll(context);
            effort = EFFORT.replace(outer);
            polled.map(|value| (value, effort))
        })
    }
}

pub(crate) fn note_retry() {
    Effort { retries: 1, ..Effort::default() }.note();
}

pub(crate) fn note_wait(since: Instant) {
    Effort { waited: since.elapsed(), ..Effort::default() }.note();
}

/// Runs a call in its span. The span of a call that is dropped has no outcome.
pub(crate) fn traced<T, E>(
    method: &'static str,
    call: impl Future<Output = Result<T, E>>,
    code: fn(&E) -> &str,
) -> impl Future<Output = Result<T, E>> {
    let (span, call) = (new_span(method), Effort::of(call));
    async move {
        let (result, effort) = call.instrument(span.clone()).await;
        finish(&span, result.as_ref().err().map(code), effort);
        result
    }
}

fn finish(span: &Span, code: Option<&str>, effort: Effort) {
    span.record("outcome", code.unwrap_or("ok"));
    span.record("attempts", i64::from(effort.retries) + 1);
    span.record("waited_ms", effort.waited.as_millis() as i64);
    effort.note();
}

#[cfg(feature = "tracing")]
fn new_span(method: &'static str) -> Span {
    use tracing::field::Empty;
    tracing::info_span!(
        target: proto::trace::TARGET, "call", otel.name = method, outcome = Empty, attempts = Empty, waited_ms = Empty
    )
}

#[cfg(not(feature = "tracing"))]
fn new_span(_: &'static str) -> Span {
    Span::none()
}
