//! Rows of group 0 about staff: roles, approvals that wait for a second person, and approved attempts.

use serde::{Deserialize, Serialize};

use types::RequestId;

use crate::admin_request::Caller;

const APPROVAL_MS: u64 = 3_600_000;

/// The roles of a subject of an identity provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleRow {
    pub issuer: String,
    pub subject: String,
    /// Names of the roles. `services` knows their permissions.
    pub roles: Vec<String>,
}

/// The first approval of a destructive action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approval {
    /// Hash of the method and its arguments.
    pub action: [u8; 32],
    pub caller: Caller,
    pub by_certificate: bool,
    /// In Unix milliseconds.
    pub time_ms: u64,
}

/// An attempt that two people have approved. Its request may be repeated until it is refused, or its hour ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The second person, and the id of that person's request.
    pub caller: Caller,
    pub request: RequestId,
    /// The time of the first approval, in Unix milliseconds.
    pub time_ms: u64,
}

/// Whether an approval from `given_ms` holds at `now_ms`.
///
/// Ages count between the clocks of the proposers. The group's clock never returns from a jump ahead, and would
/// keep approvals for ever.
fn is_fresh(given_ms: u64, now_ms: u64) -> bool {
    given_ms.abs_diff(now_ms) < APPROVAL_MS
}

impl Approval {
    /// Dates the approval back, if its hour would outlast this time.
    pub(crate) fn until(self, ends_ms: u64) -> Self {
        Self { time_ms: self.time_ms.min(ends_ms.saturating_sub(APPROVAL_MS)), ..self }
    }

    pub fn holds_at(&self, now_ms: u64) -> bool {
        is_fresh(self.time_ms, now_ms)
    }
}

impl Grant {
    pub fn holds_at(&self, now_ms: u64) -> bool {
        is_fresh(self.time_ms, now_ms)
    }
}
