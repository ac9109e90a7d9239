//! Errors of commands and their exit codes.

use crate::{advice, escape::escape_hidden};
use client::{AccessError, Class, ClientError, HolderError};
use node::error::{FileError, with_causes};
use ops::{
    backup::BackupError,
    cluster::{ClusterError, admin::ConnectError, nodes::RequestError},
    login::LoginError,
};
use std::{error::Error, io};

/// Any error, or a text.
type Cause = Box<dyn Error + Send + Sync>;

/// A command's error with its exit code.
#[derive(Debug)]
pub(crate) struct Failure {
    class: Class,
    exit_code: u8,
    error: anyhow::Error,
    /// Whether the user has been informed already.
    pub(crate) is_reported: bool,
}

impl Failure {
    /// The request was refused; a retry does not help (1).
    pub(crate) fn refused(error: impl Into<Cause>) -> Failure {
        Failure::of(Class::Refused, error)
    }

    /// Arguments, a file or a setting must be changed first (2).
    pub(crate) fn usage(error: impl Into<Cause>) -> Failure {
        Failure::of(Class::Usage, error)
    }

    /// A later retry may succeed (3).
    pub(crate) fn unavailable(error: impl Into<Cause>) -> Failure {
        Failure::of(Class::Unavailable, error)
    }

    /// Data fails verification (4).
    pub(crate) fn integrity(error: impl Into<Cause>) -> Failure {
        Failure::of(Class::Integrity, error)
    }

    fn of(class: Class, error: impl Into<Cause>) -> Failure {
        Failure {
            class,
            exit_code: class.exit_code(),
            error: anyhow::Error::from_boxed(error.into()),
            is_reported: false,
        }
    }

    /// Prefixes the message with the failed operation.
    pub(crate) fn context(self, action: impl std::fmt::Display + Send + Sync + 'static) -> Failure {
        Failure { error: self.error.context(action), ..self }
    }

    /// Adds the next step to the message.
    pub(crate) fn advise(self, advice: &str) -> Failure {
        Failure { error: anyhow::anyhow!("{}; {advice}", self.message()), ..self }
    }

    /// Replaces the exit code of its class by one that only this command has.
    pub(crate) fn with_exit_code(self, exit_code: u8) -> Failure {
        Failure { exit_code, ..self }
    }

    pub(crate) fn exit_code(&self) -> u8 {
        self.exit_code
    }

    /// The error and its causes in one line.
    pub(crate) fn message(&self) -> String {
        with_causes(&*self.error)
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        match advice::with_command(&error) {
            Some(message) => Failure::of(error.class(), message),
            None => Failure::of(error.class(), error),
        }
    }
}

impl From<AccessError> for Failure {
    fn from(error: AccessError) -> Failure {
        match error {
            AccessError::Client(error) => error.into(),
            error => Failure::of(error.class(), error),
        }
    }
}

/// The message can quote an issuer or a verifier.
impl From<HolderError> for Failure {
    fn from(error: HolderError) -> Failure {
        let failure = match error {
            HolderError::Wallet(error) => error.into(),
            error => Failure::of(error.class(), error),
        };
        Failure::of(failure.class, escape_hidden(&failure.message()))
    }
}

impl From<FileError> for Failure {
    fn from(error: FileError) -> Failure {
        Failure::usage(error)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure::unavailable(error)
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Failure {
        match error {
            ConnectError::Usage(error) => error.into(),
            ConnectError::Unreachable { .. } => Failure::unavailable(error),
        }
    }
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Failure {
        match error {
            RequestError::Connect(error) => error.into(),
            RequestError::Status { endpoint, status } => {
                let failure = Failure::from(*status);
                // A refusal comes from the cluster, all other errors from this node.
                if failure.class == Class::Refused { failure } else { failure.context(endpoint) }
            }
        }
    }
}

impl From<ClusterError> for Failure {
    fn from(error: ClusterError) -> Failure {
        match error {
            ClusterError::Connect(error) => error.into(),
            ClusterError::Plan(_) | ClusterError::File(_) => Failure::usage(error),
            ClusterError::Refused { .. } => Failure::refused(error),
            ClusterError::Process(_) | ClusterError::Unavailable(_) => Failure::unavailable(error),
        }
    }
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Failure {
        match error {
            BackupError::Usage(error) => error.into(),
            BackupError::Refused(_) | BackupError::Gap(_) | BackupError::Keys(_) => {
                Failure::refused(error)
            }
            BackupError::Damaged { .. } => Failure::integrity(error),
            BackupError::Archive(_) => Failure::unavailable(error),
            BackupError::Request(error) => error.into(),
            BackupError::Drill(error) => {
                Failure::from(*error).context("running the temporary cluster")
            }
        }
    }
}

impl From<LoginError> for Failure {
    fn from(error: LoginError) -> Failure {
        match error {
            LoginError::Unavailable(_) => Failure::unavailable(error),
            LoginError::Refused(_) => Failure::refused(error),
        }
    }
}

/// A node's gRPC error.
impl From<tonic::Status> for Failure {
    fn from(status: tonic::Status) -> Failure {
        use tonic::Code;
        let message = match (status.message(), status.source()) {
            ("", Some(source)) => source.to_string(),
            ("", None) => format!("the node answered {:?} without a message", status.code()),
            (message, _) => message.to_owned(),
        };
        let class = match status.code() {
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown => {
                Class::Unavailable
            }
            Code::DataLoss => Class::Integrity,
            _ => Class::Refused,
        };
        Failure::of(class, message)
    }
}
