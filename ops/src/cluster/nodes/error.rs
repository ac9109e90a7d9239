//! The failure of an operator's request.

use proto::convert::detail_of;
use tonic::{Code, Status};

use crate::cluster::admin::ConnectError;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// No node could be reached.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// A node refused the request or did not answer.
    #[error("{endpoint}: {}", status.message())]
    Status {
        /// The node's endpoint.
        endpoint: String,
        /// The gRPC status.
        status: Box<Status>,
    },
}

impl RequestError {
    pub(crate) fn code(&self) -> Option<Code> {
        match self {
            RequestError::Connect(_) => None,
            RequestError::Status { status, .. } => Some(status.code()),
        }
    }

    /// Whether the node did not answer, so that another one may.
    pub(super) fn is_unanswered(&self) -> bool {
        matches!(self.code(), None | Some(Code::Unavailable | Code::Unknown))
    }

    /// Whether a retry, on this or another node, may succeed.
    pub fn is_transient(&self) -> bool {
        use Code::{Cancelled, DeadlineExceeded, ResourceExhausted, Unavailable, Unknown};
        let codes = [Cancelled, DeadlineExceeded, ResourceExhausted, Unavailable, Unknown];
        match self {
            RequestError::Connect(error) => matches!(error, ConnectError::Unreachable { .. }),
            RequestError::Status { status, .. } => {
                codes.contains(&status.code()) && !self.is_restoring()
            }
        }
    }

    /// Whether the node refused because a restore into the group is in progress.
    pub(crate) fn is_restoring(&self) -> bool {
        self.has_code("restoring")
    }

    pub(crate) fn has_code(&self, code: &str) -> bool {
        let RequestError::Status { status, .. } = self else { return false };
        detail_of(status).is_some_and(|detail| detail.code == code)
    }
}
