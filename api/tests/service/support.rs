//! Test support: whole nodes in this process, and devices that push real commits to them.

pub mod authority;
pub mod client;
pub mod cluster;
pub mod http;
pub mod owner;

use std::time::Duration;

use proto::convert::detail_of;
use proto::v1::ErrorDetail;
use tonic::Status;

/// Longest wait for a condition.
pub const PATIENCE: Duration = Duration::from_secs(20);

/// The detail of an error.
pub fn detail(status: &Status) -> ErrorDetail {
    detail_of(status).unwrap_or_else(|| panic!("an error without a detail: {status:?}"))
}

/// The code of the result, or `ok`.
pub fn code<T>(result: Result<T, Status>) -> String {
    result.map_or_else(|status| detail(&status).code, |_| "ok".to_owned())
}
