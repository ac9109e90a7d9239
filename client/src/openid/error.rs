//! Errors of issuance and presentation.

use crate::error::{Class, ClientError};

pub(super) type Result<T, E = HolderError> = std::result::Result<T, E>;

/// Error while a credential is received, renewed or presented.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HolderError {
    /// The wallet or its cluster failed.
    #[error(transparent)]
    Wallet(ClientError),
    /// An offer, a request or an answer is malformed, or needs something that is not supported.
    #[error("{0}")]
    Invalid(String),
    /// The other party gave no usable answer. The request may have taken effect.
    #[error("no usable answer from {host}: {reason}; try again later")]
    Unreachable {
        /// The other party.
        host: String,
        /// The failure of the network, or the status of the answer.
        reason: String,
    },
    /// The other party refused the request.
    #[error("{host} refused the request with {code}: {description}")]
    Refused {
        /// The other party.
        host: String,
        /// Its OAuth error, such as `invalid_grant`, or else `http_` and the status.
        code: String,
        /// Its explanation, as one line.
        description: String,
    },
    /// The app's attester failed, or returned something unusable.
    #[error("the app's attester failed: {0}")]
    Attester(String),
    /// The wallet has no usable credential for the call.
    #[error("{0}")]
    NoCredential(String),
    /// This device has no copy of its own left of the credential with this name.
    #[error(
        "this device has no copy of {0:?} left, and the unused ones are meant for other or new devices, so nothing \
         was sent; renew the credential, or allow a borrowed copy"
    )]
    ShareUsed(String),
    /// The call lacks something, such as a transaction code or an attester.
    #[error("{0}")]
    Usage(String),
}

impl<E: Into<ClientError>> From<E> for HolderError {
    fn from(error: E) -> Self {
        Self::Wallet(error.into())
    }
}

impl HolderError {
    /// A stable name for the cause, as in [`ClientError::code`], or the other party's OAuth error.
    pub fn code(&self) -> &str {
        match self {
            Self::Wallet(error) => error.code(),
            Self::Invalid(_) => "invalid_message",
            Self::Unreachable { .. } => "unreachable",
            Self::Refused { code, .. } => code,
            Self::Attester(_) => "attester_failed",
            Self::NoCredential(_) => "no_credential",
            Self::ShareUsed(_) => "share_used",
            Self::Usage(_) => "usage",
        }
    }

    /// The class of this error, which tells how to react.
    pub fn class(&self) -> Class {
        match self {
            Self::Wallet(error) => error.class(),
            Self::Invalid(_)
            | Self::Refused { .. }
            | Self::NoCredential(_)
            | Self::ShareUsed(_) => Class::Refused,
            Self::Unreachable { .. } | Self::Attester(_) => Class::Unavailable,
            Self::Usage(_) => Class::Usage,
        }
    }

    /// Whether the issuer refused a code, a transaction code or a refresh token.
    pub fn is_invalid_grant(&self) -> bool {
        matches!(self, Self::Refused { code, .. } if code == "invalid_grant")
    }

    /// Adds the effect on the user's data to the message.
    pub(crate) fn with_outcome(mut self, outcome: &str) -> Self {
        if let Self::Invalid(text)
        | Self::Attester(text)
        | Self::Usage(text)
        | Self::Unreachable { reason: text, .. }
        | Self::Refused { description: text, .. } = &mut self
        {
            *text = format!("{text}; {outcome}");
        }
        self
    }
}

pub(super) fn invalid(message: impl Into<String>) -> HolderError {
    HolderError::Invalid(message.into())
}
