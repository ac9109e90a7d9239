//! Errors with a class and a stable code, and the checks of arguments that cause them.

use std::fmt::Display;
use std::str::FromStr;

use client::{AccessError, Class, Doubt};

pub(crate) type Result<T, E = SdkError> = std::result::Result<T, E>;

/// An error, by how to react. `code` is stable, and `reason` is for people.
#[derive(Debug, thiserror::Error)]
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Error))]
pub enum SdkError {
    /// A retry is refused again.
    #[error("{reason}")]
    Refused { code: String, reason: String },
    /// The call must change first.
    #[error("{reason}")]
    Usage { code: String, reason: String },
    /// Try again later. If a write may have been committed, `resolve` takes its `doubt`.
    #[error("{reason}")]
    Unavailable { code: String, reason: String, doubt: Option<String> },
    /// The data is not what the wallet's devices signed.
    #[error("{reason}")]
    Integrity { code: String, reason: String },
}

impl SdkError {
    pub(crate) fn new(class: Class, code: &str, reason: impl Display) -> Self {
        let (code, reason) = (code.to_owned(), reason.to_string());
        match class {
            Class::Refused => Self::Refused { code, reason },
            Class::Usage => Self::Usage { code, reason },
            Class::Unavailable => Self::Unavailable { code, reason, doubt: None },
            Class::Integrity => Self::Integrity { code, reason },
        }
    }
}

impl<E: Into<AccessError>> From<E> for SdkError {
    fn from(error: E) -> Self {
        let error = error.into();
        let first: &dyn std::error::Error = &error;
        let causes = std::iter::successors(Some(first), |error| (*error).source());
        let reason = causes.map(ToString::to_string).collect::<Vec<_>>().join(": ");
        Self::new(error.class(), error.code(), reason)
    }
}

/// A second `From` would overlap with the one above.
#[cfg(feature = "full")]
pub(crate) fn of_holder(error: client::HolderError) -> SdkError {
    match error {
        client::HolderError::Wallet(error) => error.into(),
        error => SdkError::new(error.class(), error.code(), &error),
    }
}

/// A commit that may have been stored.
pub(crate) fn in_doubt(doubt: &Doubt, reason: impl Display) -> SdkError {
    let (code, doubt) = ("unknown_outcome".into(), Some(doubt.to_string()));
    SdkError::Unavailable { code, reason: reason.to_string(), doubt }
}

/// The failure of a callback. Any other exception in a callback becomes this one.
#[derive(Debug, thiserror::Error)]
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Error))]
pub enum CallbackError {
    #[error("a callback failed: {reason}")]
    Failed { reason: String },
}

impl From<CallbackError> for SdkError {
    fn from(error: CallbackError) -> Self {
        Self::new(Class::Usage, "callback_failed", error)
    }
}

pub(crate) fn invalid(reason: impl Display) -> SdkError {
    SdkError::new(Class::Usage, "invalid_argument", reason)
}

/// For objects whose last step consumes them.
pub(crate) fn used_up() -> SdkError {
    SdkError::new(Class::Usage, "used_up", "this object has done its last step; make a new one")
}

pub(crate) fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T> {
    text.parse().map_err(invalid)
}

pub(crate) fn parse_all<T: FromStr<Err: Display>, C: FromIterator<T>>(
    texts: &[String],
) -> Result<C> {
    texts.iter().map(|text| parse(text)).collect()
}
