//! Failed requests. Only 504 leaves open whether a write took effect.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use client::{Class, ClientError, UsersError, WriteError};
use serde_json::json;

pub(crate) struct Failure {
    status: StatusCode,
    code: String,
    message: String,
}

impl Failure {
    pub(crate) fn new(status: StatusCode, code: &str, message: impl Into<String>) -> Self {
        Self { status, code: code.to_owned(), message: message.into() }
    }

    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "usage", message)
    }

    pub(crate) fn precondition() -> Self {
        let message = "the record does not have the expected ETag; read it again";
        Self::new(StatusCode::PRECONDITION_FAILED, "precondition", message)
    }

    /// For a call that changes the user's row.
    pub(crate) fn of_change(error: UsersError) -> Self {
        let is_unknown = matches!(error.code(), "storage_failed" | "unknown_outcome");
        if is_unknown { Self::unknown(error) } else { error.into() }
    }

    pub(crate) fn no_record() -> Self {
        Self::new(StatusCode::NOT_FOUND, "no_such_record", "the wallet has no record of this name")
    }

    pub(crate) fn unknown(cause: impl Into<anyhow::Error>) -> Self {
        let message = format!("the request may have taken effect: {:#}", cause.into());
        Self::new(StatusCode::GATEWAY_TIMEOUT, "unknown", message)
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let status = match error.class() {
            Class::Usage => StatusCode::BAD_REQUEST,
            Class::Refused => StatusCode::CONFLICT,
            Class::Integrity => StatusCode::BAD_GATEWAY,
            Class::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error.code(), error.to_string())
    }
}

impl From<WriteError> for Failure {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Mismatch { .. } => Self::precondition(),
            WriteError::Failed(error) => error.into(),
            error => Self::unknown(error),
        }
    }
}

impl From<UsersError> for Failure {
    fn from(error: UsersError) -> Self {
        match error {
            UsersError::NoSuchUser => {
                Self::new(StatusCode::NOT_FOUND, error.code(), error.to_string())
            }
            // A state that does not open, such as a copy of another user's, is no mistake of the caller.
            UsersError::Wallet(error) if error.class() == Class::Usage => {
                Self::new(StatusCode::INTERNAL_SERVER_ERROR, "state", error.to_string())
            }
            UsersError::Wallet(error) => error.into(),
            error => anyhow::Error::from(error).into(),
        }
    }
}

/// Errors of the database and of the protection keys.
impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", format!("{error:#}"))
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let Self { status, code, message } = self;
        if status.is_server_error() {
            eprintln!("request failed with {status}: {message}");
        }
        (status, Json(json!({ "code": code, "message": message }))).into_response()
    }
}
