//! Errors of the calls for users.

use crate::error::{Class, ClientError, StateProblem};
use crate::store::StoreError;

/// Why a call of [`Users`](super::Users) has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UsersError {
    /// The user has no wallet.
    #[error("this user has no wallet; create it first")]
    NoSuchUser,
    /// The row needs the protection key with this id.
    #[error("protection key {0:?} is missing; add it to the keys of this instance")]
    MissingKey(String),
    /// The service's store has failed.
    #[error("the store of users has failed: {0:#}")]
    Store(StoreError),
    /// The saved state does not open, or the cluster has not served the wallet.
    #[error(transparent)]
    Wallet(#[from] ClientError),
}

impl UsersError {
    /// A stable name for the cause: that of a [`StateProblem`], or as in [`ClientError::code`].
    pub fn code(&self) -> &str {
        match self {
            Self::NoSuchUser => "no_such_user",
            Self::MissingKey(_) => StateProblem::WrongKey.code(),
            Self::Store(_) => "storage_failed",
            Self::Wallet(error) => {
                error.state_problem().map_or(error.code(), |problem| problem.code())
            }
        }
    }

    /// The class of this error, which tells how to react.
    pub fn class(&self) -> Class {
        match self {
            Self::NoSuchUser => Class::Refused,
            Self::MissingKey(_) => Class::Usage,
            Self::Store(_) => Class::Unavailable,
            Self::Wallet(error) => error.class(),
        }
    }
}
