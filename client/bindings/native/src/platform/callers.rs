//! Tells a callback which call needs it, so that Python can run it in the thread of that call.
//!
//! A *caller* is a number that Python gives to a blocking call. Zero stands for background work. The number travels as
//! the id of a `tracing` span, which the SDK carries along when it hands a part of a call to another task or thread.
//! The subscriber in `warnings.rs` enters and leaves these spans.

use std::cell::{Cell, RefCell};

use tracing::span::{Id, Span};

pub(super) const SPAN_NAME: &str = "holdfast caller";

thread_local! {
    static CURRENT: Cell<u32> = const { Cell::new(0) };
    /// The callers that the entered spans have replaced.
    static OUTER: RefCell<Vec<u32>> = const { RefCell::new(Vec::new()) };
}

/// The caller for which this thread works.
#[uniffi::export]
fn current_caller() -> u32 {
    CURRENT.get()
}

/// Gives the work that this thread starts from now on to a caller. Returns the previous one.
#[uniffi::export]
fn replace_caller(caller: u32) -> u32 {
    CURRENT.replace(caller)
}

/// A span of the current caller.
pub(super) fn span() -> Span {
    tracing::error_span!(SPAN_NAME)
}

/// The id of such a span. No id may be zero.
pub(super) fn current_id() -> Id {
    Id::from_u64(u64::from(current_caller()) + 1)
}

pub(super) fn enter(span: &Id) {
    let caller = u32::try_from(span.into_u64() - 1).unwrap_or_default();
    // A thread that ends may drop tasks after its variables.
    let _ = OUTER.try_with(|outer| outer.borrow_mut().push(replace_caller(caller)));
}

pub(super) fn exit() {
    let outer = OUTER.try_with(|outer| outer.borrow_mut().pop());
    replace_caller(outer.ok().flatten().unwrap_or_default());
}
