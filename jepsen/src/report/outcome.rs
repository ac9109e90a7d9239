//! The outcome and the duration of an operation, as its client felt them.

use super::period::Period;
use crate::history::{Operation, Type};

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Acknowledged,
    /// The service refused it by a rule that the workload expects.
    Refused,
    Failed,
    Unknown,
}

impl Outcome {
    /// All outcomes in the order of drawing, so that successes cover no failure.
    pub(super) const ALL: [Outcome; 4] =
        [Outcome::Acknowledged, Outcome::Refused, Outcome::Unknown, Outcome::Failed];

    pub(super) fn of(operation: &Operation<'_>) -> Outcome {
        match operation.outcome() {
            Type::Ok => Outcome::Acknowledged,
            Type::Fail if operation.refused() => Outcome::Refused,
            Type::Fail => Outcome::Failed,
            Type::Info | Type::Invoke => Outcome::Unknown,
        }
    }

    /// Its name on the page, which is also its class in the style sheet.
    pub(super) fn name(self) -> &'static str {
        match self {
            Outcome::Acknowledged => "ok",
            Outcome::Refused => "refused",
            Outcome::Failed => "failed",
            Outcome::Unknown => "unknown",
        }
    }

    /// Whether the client got no regular answer.
    pub(super) fn is_error(self) -> bool {
        matches!(self, Outcome::Failed | Outcome::Unknown)
    }
}

/// The time during which the client waited. An operation without an end waits until `end_ns`.
pub(super) fn waiting(operation: &Operation<'_>, end_ns: u64) -> Period {
    let to_ns = operation.answer.map_or(end_ns, |answer| answer.time);
    Period { from_ns: operation.invoke.time, to_ns }
}
