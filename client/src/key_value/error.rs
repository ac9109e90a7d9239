//! Errors of key-value writes.

use super::version::Version;
use crate::error::{Class, ClientError, Refusal};
use crate::wallet::{Doubt, TransactionError};

/// Why a write has not returned a result. `?` turns it into a [`ClientError`] with the same code and class.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// The condition does not hold. Nothing was written.
    #[error("the entry does not have the expected version; read it again")]
    Mismatch {
        /// The current version, or `None` if there is no entry.
        found: Option<Version>,
    },
    /// Nothing was written, and nothing will be.
    #[error(transparent)]
    Failed(#[from] ClientError),
    /// The write was sent, and the cluster did not tell its outcome before the deadline.
    /// [`SharedWallet::resolve`](crate::SharedWallet::resolve) finds it out later, on any replica or device.
    #[error("the write may have taken effect: resolve {0}")]
    Unknown(Doubt),
}

impl WriteError {
    pub(super) fn of(error: TransactionError<Self>) -> Self {
        match error {
            TransactionError::Aborted(error) => error,
            TransactionError::Failed(error) => Self::Failed(error),
            TransactionError::Unknown(doubt) => Self::Unknown(doubt),
        }
    }

    /// A stable name for the cause, as in [`ClientError::code`].
    pub fn code(&self) -> &str {
        match self {
            Self::Mismatch { .. } => "version_mismatch",
            Self::Failed(error) => error.code(),
            Self::Unknown(_) => "unknown_outcome",
        }
    }

    /// The class of this error, which tells how to react.
    pub fn class(&self) -> Class {
        match self {
            Self::Mismatch { .. } => Class::Refused,
            Self::Failed(error) => error.class(),
            Self::Unknown(_) => Class::Unavailable,
        }
    }
}

impl From<WriteError> for ClientError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Mismatch { .. } => {
                let (code, message) = (error.code().to_owned(), error.to_string());
                Refusal::Cluster { code, message, found: None }.into()
            }
            WriteError::Failed(error) => error,
            WriteError::Unknown(doubt) => TransactionError::<Self>::Unknown(doubt).into(),
        }
    }
}
