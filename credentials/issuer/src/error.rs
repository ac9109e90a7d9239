//! Errors for the program that runs the issuer, and refusals for wallets.

use std::fmt::Display;

use axum::http::StatusCode;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("the issuer's URL must be absolute, with a plain path and no slash at the end")]
    Url,
    #[error("the claims must be a JSON object without reserved names such as iss, exp and status")]
    Claims,
    #[error("the issuer knows no holder of this name; make an offer first")]
    UnknownHolder,
    #[error("signing failed: {0}")]
    Signing(String),
    #[error("the issuer cannot listen on port {0}: {1}")]
    Listen(u16, std::io::Error),
    #[error("the status list has changed, but the edge did not take the notice: {0}")]
    Notice(String),
}

pub(crate) fn signing(cause: impl Display) -> Error {
    Error::Signing(cause.to_string())
}

/// An error response of OAuth (RFC 6749, section 5.2).
pub(crate) struct Refusal {
    pub(crate) status: StatusCode,
    pub(crate) code: &'static str,
    pub(crate) description: String,
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self { status: StatusCode::INTERNAL_SERVER_ERROR, ..refusal("server_error", error) }
    }
}

pub(crate) fn refusal(code: &'static str, description: impl Display) -> Refusal {
    Refusal { status: StatusCode::BAD_REQUEST, code, description: description.to_string() }
}

pub(crate) fn require(holds: bool, code: &'static str, problem: &str) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(refusal(code, problem)) }
}
