//! How a transaction fails.

use std::error::Error;
use std::fmt;

use crate::error::{Class, ClientError, Unavailable};
use crate::wallet::exchange::outcome::Doubt;

/// Why a transaction has not returned a value.
#[derive(Debug)]
pub enum TransactionError<E = ClientError> {
    /// The function failed. Nothing was written.
    Aborted(E),
    /// Nothing was written, and nothing will be.
    Failed(ClientError),
    /// The commit was sent, and no node confirmed it. [`crate::SharedWallet::resolve`] finds out whether it took
    /// effect.
    Unknown(Doubt),
}

impl<E> TransactionError<E> {
    /// The outcome in a span.
    pub(super) fn outcome(&self) -> &str {
        match self {
            Self::Aborted(_) => "aborted",
            Self::Failed(error) => error.code(),
            Self::Unknown(_) => "unknown_outcome",
        }
    }
}

impl TransactionError {
    /// A stable name for the cause, as in [`ClientError::code`].
    pub fn code(&self) -> &str {
        match self {
            Self::Aborted(error) | Self::Failed(error) => error.code(),
            Self::Unknown(_) => "unknown_outcome",
        }
    }

    /// The class of this error, which tells how to react.
    pub fn class(&self) -> Class {
        match self {
            Self::Aborted(error) | Self::Failed(error) => error.class(),
            Self::Unknown(_) => Class::Unavailable,
        }
    }
}

impl<E: fmt::Display> fmt::Display for TransactionError<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Aborted(error) => error.fmt(f),
            Self::Failed(error) => fmt::Display::fmt(error, f),
            Self::Unknown(doubt) => write!(f, "{}{doubt}", Unavailable::IN_DOUBT),
        }
    }
}

/// Boxed errors and those of `anyhow` do not implement `Error`, so `E` need not. Its causes stay in `Aborted`.
impl<E: fmt::Debug + fmt::Display> Error for TransactionError<E> {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        if let Self::Failed(error) = self { error.source() } else { None }
    }
}

/// The message of an unknown outcome ends with its [`Doubt`].
impl From<TransactionError> for ClientError {
    fn from(error: TransactionError) -> Self {
        match error {
            TransactionError::Aborted(error) | TransactionError::Failed(error) => error,
            unknown => Unavailable::Unknown { seconds: 0, last: unknown.to_string() }.into(),
        }
    }
}
