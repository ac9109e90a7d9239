//! Classifies the result of an attempt and defines the retry rules.
//!
//! | outcome | retry of the same request | error at the deadline |
//! |---|---|---|
//! | refused for good | never | the refusal |
//! | refused by a proxy or firewall | once at each other node | `Usage::Connection` |
//! | not done | yes, at the named leader or another node | `NotDone` |
//! | unknown: response lost | yes, identical bytes and request id | `Unknown` for a push, `NotDone` for a read |
//!
//! After an unknown outcome, a request with a new id could apply the change twice. No layer of the client sends one.

use std::error::Error;
use std::iter;
use std::time::Duration;

use http::StatusCode;
use proto::convert::detail_of;
use proto::v1::error_detail::Retry;
use rand::RngExt;
use sync::random::rng;
use tonic::{Code, Status};
use types::ids::HeadHash;
pub(crate) use types::text::printable;

use crate::deadline::Deadline;
use crate::error::{Found, Refusal, unauthenticated};

/// Error codes that reject the session, challenge or proof. A new one may be accepted.
const SESSION_CODES: [&str; 3] = ["session", "proof", "challenge"];
/// Error codes after which a new connection would only add load.
const WAIT_CODES: [&str; 3] = ["busy", "wrong_group", "restoring"];
const FIRST_WAIT: Duration = Duration::from_millis(20);
/// Short, because a cluster elects a new leader within a second, and a client that polls rarely notices late. An
/// overloaded node asks for a longer wait itself.
const LONGEST_WAIT: Duration = Duration::from_millis(100);
/// Maximum wait that a server can request.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// So many failures in a row take longer than an election.
const OUTAGE_FAILURES: u32 = 30;
/// The longest pause between two rounds of attempts during an outage.
const OUTAGE_WAIT_MAX: Duration = Duration::from_secs(3);

/// A proxy, firewall or login page has refused a request, which therefore has not reached the cluster.
#[derive(Debug, thiserror::Error)]
#[error("{} with HTTP status {status}; {advice}", Self::TEXT)]
pub(crate) struct Blocked {
    status: StatusCode,
    advice: &'static str,
}

impl Blocked {
    pub(crate) const TEXT: &str = "a proxy or firewall refuses the request";

    /// `None` if the same request may pass in a moment. A balancer answers 404 while it has no route.
    pub(crate) fn by(status: StatusCode) -> Option<Self> {
        let advice = match status.as_u16() {
            404 | 408 | 421 | 425 | 429 | 499 => return None,
            407 => "check the user and password in HTTPS_PROXY",
            413 => "ask its operator to allow requests of 20 MB",
            300..400 | 511 => "log in to this network, or check the endpoint",
            400..500 => "use another network, or ask its operator to allow this endpoint",
            _ => return None,
        };
        Some(Self { status, advice })
    }

    pub(crate) fn is_behind(status: &Status) -> bool {
        causes(status).any(|cause| cause.is::<Self>())
    }
}

/// The error for a response that is not gRPC, and so does not come from a node.
pub(crate) fn status_of_http(status: StatusCode) -> Status {
    let unsent = |cause| Status::from_error(tonic::ConnectError(cause).into());
    match Blocked::by(status) {
        Some(blocked) => unsent(blocked.into()),
        None if matches!(status.as_u16(), 404 | 429) => unsent(ProxyAnswer(status).into()),
        None => Status::unavailable(ProxyAnswer(status).to_string()),
    }
}

#[derive(Debug, thiserror::Error)]
#[error("a proxy answers with HTTP status {0}")]
struct ProxyAnswer(StatusCode);

/// Whether a proxy has answered a request without passing it on.
pub(crate) fn is_from_proxy(status: &Status) -> bool {
    causes(status).any(|cause| cause.is::<Blocked>() || cause.is::<ProxyAnswer>())
}

/// Ends retries that move bytes, and so prolong the deadline of their call, but achieve nothing.
#[derive(Default)]
pub(crate) struct Setbacks {
    pub(crate) count: u32,
    /// Runs from the first one.
    patience: Option<Deadline>,
}

impl Setbacks {
    /// Counts one. Returns whether there were several, for longer than `patience`.
    pub(crate) fn add(&mut self, patience: Duration) -> bool {
        self.count += 1;
        self.patience.get_or_insert_with(|| Deadline::detached(patience)).has_passed()
            && self.count >= 3
    }
}

/// A failed attempt that can be repeated.
#[derive(Debug, Default)]
pub(crate) struct Failure {
    pub(crate) why: String,
    /// Endpoint of the leader, or empty.
    pub(crate) leader: String,
    /// The wait that the node asked for.
    pub(crate) wait: Duration,
    /// Whether the request may have taken effect.
    pub(crate) in_doubt: bool,
    /// Whether the node works, and only asks the client to wait.
    pub(crate) keeps_connection: bool,
    /// Whether the connection broke during the request.
    pub(crate) is_of_connection: bool,
}

impl Failure {
    /// Classifies an error from a node or from the connection to it. Returns the refusal if a retry cannot succeed.
    pub(crate) fn of(status: &Status) -> Result<Self, Refusal> {
        let Some(detail) = detail_of(status) else { return Self::without_detail(status) };
        let message = printable(&detail.message);
        let in_doubt = match detail.retry() {
            _ if SESSION_CODES.contains(&detail.code.as_str()) => {
                return Err(unauthenticated(message));
            }
            Retry::Safe => false,
            Retry::SameRequest | Retry::Unspecified => true,
            Retry::Never => {
                let head = HeadHash::parse(&detail.found_head).ok();
                let found = head.map(|head| Found { seq: detail.found_seq, head });
                return Err(Refusal::Cluster { code: printable(&detail.code), message, found });
            }
        };
        let wait = Duration::from_millis(detail.retry_after_ms.into()).min(WAIT_MAX);
        let keeps_connection = WAIT_CODES.contains(&detail.code.as_str());
        Ok(Self {
            why: message,
            leader: detail.leader,
            wait,
            in_doubt,
            keeps_connection,
            is_of_connection: false,
        })
    }

    /// Classifies an error from the connection, a proxy or tonic.
    fn without_detail(status: &Status) -> Result<Self, Refusal> {
        let why = printable(&with_causes(status));
        match status.code() {
            Code::Unauthenticated => Err(unauthenticated(why)),
            Code::Unavailable if never_connected(status) => Ok(Self { why, ..Self::default() }),
            Code::InvalidArgument
            | Code::NotFound
            | Code::AlreadyExists
            | Code::PermissionDenied
            | Code::FailedPrecondition
            | Code::OutOfRange
            | Code::Unimplemented => {
                let code = format!("{:?}", status.code());
                Err(Refusal::Cluster { code, message: why, found: None })
            }
            _ => Ok(Self { why, in_doubt: true, is_of_connection: true, ..Self::default() }),
        }
    }

    /// The failure of an attempt that exceeded its deadline.
    pub(crate) fn timeout() -> Self {
        Self { why: "no answer in time".to_owned(), in_doubt: true, ..Self::default() }
    }
}

/// The message of the status and of its causes.
fn with_causes(status: &Status) -> String {
    let mut text = status.message().to_owned();
    for cause in causes(status).map(ToString::to_string) {
        if !text.contains(&cause) {
            text = if text.is_empty() { cause } else { format!("{text}: {cause}") };
        }
    }
    if text.is_empty() { format!("{:?}", status.code()) } else { text }
}

/// The errors behind a status, outermost first.
pub(crate) fn causes(status: &Status) -> impl Iterator<Item = &(dyn Error + 'static)> {
    iter::successors(status.source(), |&cause| cause.source())
}

/// Whether no connection was established, so that the request cannot have taken effect.
pub(crate) fn never_connected(status: &Status) -> bool {
    causes(status).any(|cause| cause.is::<tonic::ConnectError>())
}

/// Describes a failure to connect that lasts until a setting changes.
pub(crate) fn setup_error(status: &Status) -> Option<String> {
    if Blocked::is_behind(status) {
        return Some(printable(&with_causes(status)));
    }
    #[cfg(not(target_family = "wasm"))]
    return tls::SetupError::behind(status).map(ToString::to_string);
    #[cfg(target_family = "wasm")]
    return Some(status).and(None);
}

/// Returns the exponential backoff after `failures` consecutive failures. Each wait is random within the upper half of
/// its range, so that clients which failed together do not retry together.
pub(crate) fn backoff(failures: u32) -> Duration {
    let doubled = FIRST_WAIT.saturating_mul(1 << failures.saturating_sub(1).min(16));
    doubled.min(LONGEST_WAIT).mul_f64(rng().random_range(0.5..=1.0))
}

/// The pause after a round in which each node has failed. It grows once an election cannot be the cause.
pub(crate) fn outage_backoff(failures: u32) -> Duration {
    let grown = LONGEST_WAIT.saturating_mul(2 * failures.saturating_sub(OUTAGE_FAILURES));
    grown.min(OUTAGE_WAIT_MAX).mul_f64(rng().random_range(0.5..=1.0))
}

#[cfg(test)]
mod tests;
