//! Errors for callers. The causes of internal faults go to the log only.

use std::error::Error;
use std::iter::successors;
use std::time::Duration;

use crypto::{CryptoError, KeyringError, SignatureRefused};
use http::HeaderMap;
use kms::{KeyError, ProviderError};
use prost::Message;
use proto::convert::{ConvertError, status_with_encoded_detail};
use proto::v1::{ErrorDetail, QuotaDetail};
use raft::{ClusterError, Node, ProposeError, ReadError};
use tonic::Status;
use types::membership::LinkRefused;
use types::{
    CommitError, CommitRefused, FormatError, GroupId, NodeId, NodeInfo, RecordId, Rejection,
};

mod access;
mod code;
#[cfg(test)]
mod tests;

pub use access::AccessError;
pub use code::{Class, Code};

/// Shortest suggested wait of a rejected client, in milliseconds.
pub(crate) const RETRY_AFTER_MIN_MS: u32 = 200;
/// Suggested wait when a table or the disk is full, in milliseconds.
pub(crate) const RETRY_AFTER_FULL_MS: u32 = 1_000;

/// The error if another node did not answer a request that changes nothing.
pub const NO_ANSWER: ServiceError = ServiceError::Unavailable("the node that could answer did not");

/// The error of a witness for a request that needs wallets.
pub const NOT_A_DATA_NODE: ServiceError =
    ServiceError::Unavailable("a witness serves no wallets: ask a data node");

/// Result of an operation for a caller.
pub type Result<T, E = ServiceError> = std::result::Result<T, E>;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum ServiceError {
    /// The state machine rejects the command.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The commit does not follow from the stored state.
    #[error(transparent)]
    Commit(#[from] CommitRefused),
    #[error("record {0} was removed; its id is never used again")]
    RecordIdReused(RecordId),
    #[error(transparent)]
    Signature(#[from] SignatureRefused),
    #[error("the request is malformed")]
    Message(#[from] ConvertError),
    #[error("the request is malformed")]
    Format(#[from] FormatError),
    #[error("the request is malformed: {0}")]
    Malformed(String),
    #[error("the request is too large: {0}")]
    TooLarge(String),
    #[error("this version has no such method")]
    Unimplemented,
    #[error("no active member of a wallet held here signed this; check wallet, device and cluster")]
    Denied,
    #[error("a reader can change nothing; use a device of the wallet")]
    ReadOnly,
    #[error("the challenge is expired, used, or not of this cluster; ask for a new one")]
    Challenge,
    #[error("{0}; open a new session")]
    Session(&'static str),
    #[error("{0}; make a new proof")]
    Proof(String),
    #[error("the session is for another wallet than the request names")]
    OtherWallet,
    #[error("this needs an operator's certificate of this cluster")]
    Operator,
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error(transparent)]
    Key(KeyError),
    /// Another node has refused a task.
    #[error("{}", .0.message)]
    Remote(Box<ErrorDetail>),
    #[error(
        "creating a wallet needs a valid registration token; ask the operator of this cluster for one"
    )]
    Registration,
    #[error("this cluster keeps no wallets of region {0}")]
    Region(u8),
    #[error("the commit follows a head that if-match or if-none-match excludes")]
    Precondition,
    /// This node does not lead the group; names the leader, if known.
    #[error("this node does not lead the wallet's group")]
    NotLeader(Option<Box<NodeInfo>>),
    /// Another node issued the nonce of this challenge.
    #[error("the challenge was issued by node {0}, which does not answer; ask for a new one")]
    OtherIssuer(NodeId),
    /// There is no quorum, or this node cannot serve the request.
    #[error("{0}")]
    Unavailable(&'static str),
    #[error(
        "this node is locked: ask another one; `holdfast admin status` names the remedy, such as `holdfast admin unlock`"
    )]
    Locked,
    #[error("this node's limit of {limit} {what} at once is reached; try again later")]
    Busy { what: &'static str, limit: usize, wait_ms: u32 },
    /// Only urgent requests are accepted for now.
    #[error("too many commands wait for replication; try again later")]
    Overloaded,
    #[error("{what} come too fast; try again in {wait_ms} ms")]
    TooFast { what: &'static str, wait_ms: u32 },
    #[error(
        "the disks of the cluster are nearly full: pushes wait until there is room, unless they only revoke or delete"
    )]
    DiskFull,
    /// The deadline of a read passed.
    #[error("the deadline passed before there was an answer")]
    Deadline,
    /// The client did not read a stream in time.
    #[error("the client read nothing for too long; pull again")]
    Stalled,
    /// The request may have been applied, or may still be.
    #[error("the outcome is not known; only the same request may be tried again")]
    Unknown,
    #[error("a backup is being restored here; try again when that is done")]
    Restoring,
    /// The cluster's state does not allow an admin operation.
    #[error("{0}")]
    Refused(String),
    /// A node that an admin operation needs did not answer. The operation may be partly done.
    #[error("{0}; repeat the command")]
    Unfinished(String),
    #[error("this node belongs to no cluster yet: bootstrap one, or let it join")]
    NoCluster,
    #[error("there is no node called {}", printable(.0))]
    NoSuchNode(String),
    #[error("there is no group {0}")]
    NoSuchGroup(GroupId),
    #[error("the passphrase does not open this node's epoch key")]
    Passphrase,
    #[error(
        "the code was used before, or is older than ten minutes; start again on the new device"
    )]
    Mailbox,
    #[error("the limit is {limit} {what} per hour; try again later")]
    TooOften { what: &'static str, limit: usize },
    #[error("the status list was not fetched: {0}")]
    StatusList(String),
    /// An internal fault of this node.
    #[error("this node has a fault, which its log names; try another node")]
    Broken,
}

impl ServiceError {
    /// The error for a request with this problem.
    pub fn malformed(problem: impl Into<String>) -> Self {
        Self::Malformed(problem.into())
    }

    /// A rejection with this code and a message of its own.
    pub(crate) fn rejected(code: Code, message: impl Into<String>) -> Self {
        Rejection::Refused { code: code.name().into(), message: message.into() }.into()
    }

    /// The error for a caller that must wait.
    pub fn too_fast(what: &'static str, wait: Duration) -> Self {
        Self::TooFast { what, wait_ms: u32::try_from(wait.as_millis()).unwrap_or(u32::MAX).max(1) }
    }

    /// Logs a fault with its causes, and hides it from the caller.
    pub fn broken(action: &str, fault: &(dyn Error + 'static)) -> Self {
        tracing::error!(error = %with_causes(fault), "{action}");
        Self::Broken
    }

    /// The error for a failed proposal, with the leader's addresses from the registry of `node`.
    pub(crate) fn proposal(error: ProposeError, node: &Node) -> Self {
        match error {
            ProposeError::NotLeader(leader) => {
                Self::NotLeader(leader.and_then(|leader| node.node(leader)).map(Box::new))
            }
            ProposeError::Unknown => Self::Unknown,
            ProposeError::Overloaded => Self::Overloaded,
            ProposeError::TooLarge(_) => Self::TooLarge(error.to_string()),
            ProposeError::Damaged => DAMAGED,
            ProposeError::Stopped => Self::Unavailable("this node is stopping"),
        }
    }

    /// The stable code, which also determines status and retry class.
    pub fn code(&self) -> Code {
        match self {
            Self::Rejected(rejection) => code_of_rejection(rejection),
            Self::Commit(refused) => code_of_commit(refused),
            Self::RecordIdReused(_) => Code::RecordRefused,
            Self::Signature(refused) => match refused {
                SignatureRefused::NotAMember(_) | SignatureRefused::WrongChallenge => Code::Denied,
                SignatureRefused::Revoked(_) => Code::MemberInactive,
                SignatureRefused::BadSignature(_) => Code::BadSignature,
                SignatureRefused::BadKey(_) => Code::BadKey,
            },
            Self::Message(error) if error.is_update() => Code::Update,
            Self::Format(error) if error.is_update() => Code::Update,
            Self::Message(_) | Self::Format(_) | Self::Malformed(_) => Code::Malformed,
            Self::TooLarge(_) => Code::TooLarge,
            Self::Unimplemented => Code::Unimplemented,
            Self::Denied => Code::Denied,
            Self::ReadOnly => Code::NotAuthorised,
            Self::Challenge | Self::OtherIssuer(_) => Code::Challenge,
            Self::Session(_) => Code::Session,
            Self::Proof(_) => Code::Proof,
            Self::OtherWallet => Code::OtherWallet,
            Self::Operator => Code::Operator,
            Self::Access(error) => error.code(),
            Self::Key(KeyError::Seal { error: ProviderError::Failed(_), .. }) => Code::KeyProvider,
            Self::Key(_) => Code::Refused,
            Self::Remote(detail) => Code::named(&detail.code).unwrap_or(Code::Refused),
            Self::Registration => Code::Registration,
            Self::Region(_) => Code::Region,
            Self::Precondition => Code::Precondition,
            Self::NotLeader(_) => Code::NotLeader,
            Self::Unavailable(_) => Code::Unavailable,
            Self::Locked => Code::Locked,
            Self::Busy { .. } | Self::Overloaded | Self::TooFast { .. } => Code::Busy,
            Self::DiskFull => Code::DiskFull,
            Self::Deadline | Self::Stalled => Code::Deadline,
            Self::Unknown | Self::Unfinished(_) => Code::Unknown,
            Self::Restoring => Code::Restoring,
            Self::Refused(_) => Code::Refused,
            Self::NoCluster => Code::NoCluster,
            Self::NoSuchNode(_) => Code::NoSuchNode,
            Self::NoSuchGroup(_) => Code::NoSuchGroup,
            Self::Passphrase => Code::Passphrase,
            Self::Mailbox => Code::Mailbox,
            Self::TooOften { .. } => Code::TooOften,
            Self::StatusList(_) => Code::StatusList,
            Self::Broken => Code::Internal,
        }
    }

    /// The headers that tell a client with an access token what to do.
    pub fn headers(&self) -> HeaderMap {
        if let Self::Access(error) = self { error.headers() } else { HeaderMap::new() }
    }

    /// The error as clients receive it.
    pub fn detail(&self) -> ErrorDetail {
        let code = self.code();
        let mut detail = ErrorDetail {
            code: code.name().to_owned(),
            message: with_causes(self),
            retry: code.retry().into(),
            ..ErrorDetail::default()
        };
        match self {
            Self::NotLeader(Some(leader)) => detail.leader.clone_from(&leader.endpoint),
            Self::Overloaded => detail.retry_after_ms = RETRY_AFTER_MIN_MS,
            Self::Busy { wait_ms, .. } | Self::TooFast { wait_ms, .. } => {
                detail.retry_after_ms = *wait_ms;
            }
            Self::DiskFull => detail.retry_after_ms = RETRY_AFTER_FULL_MS,
            Self::Rejected(Rejection::Conflict { found, found_seq, .. })
            | Self::Commit(CommitRefused::State(Rejection::Conflict {
                found, found_seq, ..
            })) => {
                detail.found_seq = *found_seq;
                detail.found_head = found.as_bytes().to_vec().into();
            }
            // A newer state machine may use a code that this table lacks.
            Self::Rejected(rejection) => detail.code = rejection.code().to_owned(),
            _ => {}
        }
        detail
    }

    /// The limit that the wallet would exceed, if that is the cause.
    pub fn quota(&self) -> Option<QuotaDetail> {
        let Self::Rejected(Rejection::QuotaFull { what, limit }) = self else { return None };
        Some(QuotaDetail { limit: *limit, unit: what.clone() })
    }

    /// The detail and the quota, as gRPC carries them.
    pub fn encode_detail(&self) -> Vec<u8> {
        [self.detail().encode_to_vec(), self.quota().unwrap_or_default().encode_to_vec()].concat()
    }
}

fn code_of_rejection(rejection: &Rejection) -> Code {
    Code::named(rejection.code()).unwrap_or(Code::Refused)
}

fn code_of_commit(refused: &CommitRefused) -> Code {
    match refused {
        CommitRefused::State(rejection) => code_of_rejection(rejection),
        CommitRefused::Shape(error) if error.is_update() => Code::Update,
        CommitRefused::Shape(CommitError::TooLarge { .. }) => Code::TooLarge,
        CommitRefused::Shape(_) => Code::Malformed,
        CommitRefused::OtherWallet | CommitRefused::RecordWallet { .. } => Code::OtherWallet,
        CommitRefused::Link { why, .. } => match why {
            LinkRefused::Erased => Code::Erased,
            LinkRefused::OtherWallet => Code::OtherWallet,
            LinkRefused::NotAllowed { .. } => Code::NotAuthorised,
            _ => Code::LinkRefused,
        },
        CommitRefused::NoWalletKey => Code::LinkRefused,
        CommitRefused::RecordVersion { .. }
        | CommitRefused::RecordGeneration { .. }
        | CommitRefused::RemovedAbsent { .. } => Code::RecordRefused,
        CommitRefused::Root | CommitRefused::RootNotLeft => Code::Root,
        _ => Code::HeadRefused,
    }
}

impl From<ServiceError> for Status {
    fn from(error: ServiceError) -> Self {
        let mut status = status_with_encoded_detail(
            error.code().status(),
            &with_causes(&error),
            &error.encode_detail(),
        );
        status.metadata_mut().as_mut().extend(error.headers());
        status
    }
}

impl From<ReadError> for ServiceError {
    fn from(error: ReadError) -> Self {
        Self::Unavailable(match error {
            ReadError::Unavailable => {
                "this node did not reach the leader or a majority of a group that the request needs"
            }
            ReadError::NotHere => "this node does not hold the wallet's group",
        })
    }
}

impl From<ClusterError> for ServiceError {
    fn from(error: ClusterError) -> Self {
        match error {
            ClusterError::Refused(reason) => Self::Refused(reason),
            ClusterError::Unavailable(reason) => Self::Unfinished(reason),
        }
    }
}

impl From<KeyringError> for ServiceError {
    fn from(error: KeyringError) -> Self {
        match error {
            KeyringError::Locked => Self::Locked,
            error => Self::broken("use the server's keys", &error),
        }
    }
}

impl From<KeyError> for ServiceError {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Locked | KeyError::Seal { error: ProviderError::Locked, .. } => Self::Locked,
            KeyError::Seal { error: ProviderError::DoesNotOpen, .. } => {
                Self::broken("unwrap a key", &error)
            }
            error => Self::Key(error),
        }
    }
}

const DAMAGED: ServiceError = ServiceError::Unavailable(
    "the request needs data that is damaged on this node; `holdfast admin status` shows the repair",
);

impl From<store::Fault> for ServiceError {
    fn from(fault: store::Fault) -> Self {
        if fault.is_gap() { DAMAGED } else { Self::broken("read the state of a group", &fault) }
    }
}

impl From<CryptoError> for ServiceError {
    fn from(error: CryptoError) -> Self {
        Self::broken("decrypt what this server encrypted", &error)
    }
}

/// Shortens and escapes a name from a request, for messages and logs.
fn printable(name: &str) -> String {
    /// Names of nodes are never longer.
    const CHARS_MAX: usize = 64;
    name.chars().take(CHARS_MAX).flat_map(char::escape_debug).collect()
}

/// An error and its causes, outermost first.
pub fn causes<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    successors(Some(error), |error| (**error).source())
}

fn with_causes(error: &(dyn Error + 'static)) -> String {
    causes(error).map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
