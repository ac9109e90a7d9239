//! Errors that need neither network nor disk. `client` adds the others.

use crypto::CryptoError;
use types::{HeadHash, LinkRefused, MemberId, WalletId};

pub use crate::violation::Violation;

pub(crate) type Result<T, E = SyncError> = std::result::Result<T, E>;

/// Why a commit cannot be built, or a pull not be stored.
#[derive(Debug, thiserror::Error)]
pub enum SyncError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Integrity(#[from] Violation),
    #[error("use the device's keys: {0}")]
    Keys(#[from] CryptoError),
}

/// Why the cluster or the SDK refuses an operation. A retry is refused again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The cluster refused the request.
    #[error("the cluster refused: {message} ({code})")]
    Cluster {
        /// Stable error code, listed in docs/errors.md.
        code: String,
        /// Text for the user, without control characters and truncated to 300 characters.
        message: String,
        /// For `conflict`: the head that the cluster holds.
        found: Option<Found>,
    },
    /// The wallet has no record with this name.
    #[error("no record is named {0:?}; list the records to see their names")]
    NoSuchRecord(String),
    /// The record has no conflicting value with this number.
    #[error("record {name:?} has no conflict number {number}")]
    NoSuchConflict {
        /// The record's name.
        name: String,
        /// The requested number, counted from 1.
        number: usize,
    },
    /// The profile passphrase does not decrypt the device's keys.
    #[error("the profile passphrase does not open the device keys of this profile")]
    WrongPassphrase,
    /// The recovery code belongs to no wallet on this cluster.
    #[error("this recovery code opens no wallet: check it, and the cluster's address")]
    NoWalletForCode,
    /// The member was revoked or never belonged to the wallet.
    #[error("this device or code was revoked, or is unknown to the servers (its id is {0})")]
    NotActive(MemberId),
    /// The wallet's membership rules forbid the change.
    #[error("the wallet's rules forbid this: {0}")]
    Link(#[source] LinkRefused),
    /// The wallet was erased and accepts no more changes.
    #[error("this wallet was erased")]
    Erased,
}

/// The head that the cluster reported with a conflict. Its signature is not verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    /// Sequence number of the head.
    pub seq: u64,
    /// Hash of the head.
    pub head: HeadHash,
}

/// An invalid call, argument or setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Usage {
    /// The string is not a valid node address.
    #[error("{url:?} is not an endpoint: {problem}; write https://HOST:PORT")]
    Endpoint {
        /// The string, truncated to 200 characters.
        url: String,
        /// Why it is invalid.
        problem: &'static str,
    },
    /// No connection can succeed with the current settings.
    #[error("{endpoint} cannot be used: {problem}")]
    Connection {
        /// The node's endpoint.
        endpoint: String,
        /// The cause, and the setting to change.
        problem: String,
    },
    /// No endpoint is configured.
    #[error("no endpoint is configured: give at least one as https://HOST:PORT")]
    NoEndpoint,
    /// The CA certificates are invalid.
    #[error("the CA file {0}: give the cluster's CA certificate in PEM")]
    Authority(&'static str),
    /// The operator's client certificate or key is invalid.
    #[error("the client certificate {0}: give certificate chain and private key in PEM")]
    Identity(&'static str),
    /// The recovery or revoker code contains a typing error.
    #[error("the code is mistyped: {0}")]
    Code(&'static str),
    /// The record is invalid and was not stored.
    #[error("record {name:?} {problem}")]
    Record {
        /// The record's name.
        name: String,
        /// Why it is invalid.
        problem: &'static str,
    },
    /// Names that begin with `holdfast/` are reserved for the SDK.
    #[error("the name {0:?} is reserved: names must not begin with \"holdfast/\"")]
    ReservedName(String),
    /// The code opens several wallets, and the caller selected none.
    #[error("the recovery code opens {} wallets: choose one of {}", .0.len(), list(.0))]
    SeveralWallets(Vec<WalletId>),
    /// The file is not an exported session.
    #[error("this is not a session file: export one from an open wallet")]
    SessionFile,
    /// A device cannot revoke itself.
    #[error("a device cannot revoke itself: do it on another device, or during a recovery")]
    RevokesItself,
    /// The wallet contains data of a newer Holdfast version.
    #[error("this wallet uses {0} of a newer version; update this program to change it")]
    Update(&'static str),
    /// An earlier operation in this profile is incomplete and must finish first.
    #[error("{0} in this profile is incomplete: {advice}", advice = how_to_finish(.0))]
    Unfinished(&'static str),
    /// Another invalid call. The text says what to do.
    #[error("{0}")]
    Invalid(&'static str),
}

fn list(wallets: &[WalletId]) -> String {
    wallets.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

fn how_to_finish(operation: &str) -> &'static str {
    match operation {
        "a pairing" | "a recovery" => {
            "a pull finishes it if the cluster has admitted this device; otherwise repeat it"
        }
        _ => "repeat it first",
    }
}
