//! Errors of the SDK, grouped by how the caller reacts: see [`Class`].

use crypto::CryptoError;
use sync::error::SyncError;
use types::FollowRefused;

use crate::store::LocalError;

mod profile;
pub(crate) mod state;

pub use profile::ProfileError;
#[cfg(feature = "directory")]
pub(crate) use profile::lock_holder;
pub use state::StateProblem;
pub use sync::error::{Found, Refusal, Usage, Violation};

const UNAUTHENTICATED: &str = "unauthenticated";

/// How to react to a [`ClientError`]. Each class has a stable exit code for scripts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// 1: the request was refused, and a retry is refused again.
    Refused = 1,
    /// 2: the call, a file or a setting must change first.
    Usage = 2,
    /// 3: try again later. No data is lost, but a write with the code `unknown_outcome` may have taken effect.
    Unavailable = 3,
    /// 4: data from the server or the local disk is not what the wallet's members signed. It was not stored.
    Integrity = 4,
}

impl Class {
    /// Exit code for a process that fails with this class.
    pub fn exit_code(self) -> u8 {
        self as u8
    }
}

pub(crate) type Result<T, E = ClientError> = std::result::Result<T, E>;

/// Error of an SDK operation.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The cluster, or the state of the wallet, refuses the operation.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The call or its arguments are invalid.
    #[error(transparent)]
    Usage(#[from] Usage),
    /// No node gave a usable response within the deadline.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The received data is not what the members of the wallet signed.
    #[error(transparent)]
    Integrity(#[from] Violation),
    /// The profile directory cannot be used.
    #[error(transparent)]
    Profile(#[from] ProfileError),
    /// The local copy of the wallet cannot be used.
    #[error(transparent)]
    Local(#[from] LocalError),
    /// A cryptographic operation with the device's keys failed.
    #[error("use the device's keys: {0}")]
    Keys(#[from] CryptoError),
}

impl ClientError {
    /// The class of this error, which tells how to react.
    pub fn class(&self) -> Class {
        match self {
            ClientError::Refused(_) => Class::Refused,
            ClientError::Usage(_) => Class::Usage,
            ClientError::Unavailable(_) | ClientError::Keys(_) => Class::Unavailable,
            ClientError::Integrity(_) => Class::Integrity,
            ClientError::Profile(error) => match error {
                ProfileError::Open { .. }
                | ProfileError::PassphraseNeeded
                | ProfileError::Empty(_)
                | ProfileError::Taken(_) => Class::Usage,
                ProfileError::Busy(_) | ProfileError::Disk { .. } => Class::Unavailable,
                ProfileError::Damaged { .. } => Class::Integrity,
            },
            ClientError::Local(LocalError::Busy | LocalError::Disk(_)) => Class::Unavailable,
            ClientError::Local(LocalError::Damaged(_)) => Class::Integrity,
        }
    }

    /// The exit code of this error's class.
    pub fn exit_code(&self) -> u8 {
        self.class().exit_code()
    }

    /// The cluster's stable error code if it refused the request, such as `conflict` or `member_inactive`.
    pub fn refusal_code(&self) -> Option<&str> {
        match self {
            ClientError::Refused(Refusal::Cluster { code, .. }) => Some(code),
            _ => None,
        }
    }

    /// A stable name for the cause: the cluster's error code, or one that docs/sdk.md lists.
    pub fn code(&self) -> &str {
        match self {
            Self::Refused(Refusal::Cluster { code, .. }) => code,
            Self::Refused(Refusal::NoSuchRecord(_)) => "no_such_record",
            Self::Refused(Refusal::NoSuchConflict { .. }) => "no_such_conflict",
            Self::Refused(Refusal::WrongPassphrase) => "wrong_passphrase",
            Self::Refused(Refusal::NoWalletForCode) => "no_wallet_for_code",
            Self::Refused(Refusal::NotActive(_)) => "member_inactive",
            Self::Refused(Refusal::Link(_)) => "link_refused",
            Self::Refused(Refusal::Erased) => "erased",
            Self::Usage(_) => "usage",
            Self::Unavailable(Unavailable::NotDone { .. }) => "unavailable",
            Self::Unavailable(Unavailable::Unknown { .. }) => "unknown_outcome",
            Self::Unavailable(Unavailable::Contended { .. }) => "contended",
            Self::Integrity(Violation::Follow(FollowRefused::Rollback { .. })) => "rollback",
            Self::Integrity(Violation::Follow(FollowRefused::Fork)) => "fork",
            Self::Integrity(_) => "integrity",
            Self::Keys(_) => "keys_unavailable",
            Self::Profile(ProfileError::Empty(_)) => "no_wallet",
            Self::Profile(ProfileError::Taken(_)) => "wallet_exists",
            Self::Profile(ProfileError::PassphraseNeeded) => "passphrase_needed",
            Self::Profile(ProfileError::Busy(_)) | Self::Local(LocalError::Busy) => "storage_busy",
            Self::Profile(ProfileError::Damaged { .. }) | Self::Local(LocalError::Damaged(_)) => {
                "storage_damaged"
            }
            Self::Profile(ProfileError::Open { .. } | ProfileError::Disk { .. })
            | Self::Local(LocalError::Disk(_)) => "storage_failed",
        }
    }

    /// A copy for another caller. Errors of disks keep only their text.
    pub(crate) fn duplicate(&self) -> Self {
        match self {
            Self::Refused(error) => error.clone().into(),
            Self::Usage(error) => error.clone().into(),
            Self::Unavailable(error) => error.clone().into(),
            Self::Integrity(error) => error.clone().into(),
            Self::Keys(error) => error.clone().into(),
            Self::Profile(error) => error.duplicate().into(),
            Self::Local(LocalError::Busy) => LocalError::Busy.into(),
            Self::Local(LocalError::Damaged(part)) => LocalError::Damaged(part).into(),
            Self::Local(LocalError::Disk(cause)) => {
                LocalError::Disk(cause.to_string().into()).into()
            }
        }
    }

    /// Blames conflicts for a deadline that passed after so many `attempts` were overtaken.
    pub(crate) fn after_conflicts(self, attempts: u32) -> Self {
        match self {
            Self::Unavailable(Unavailable::NotDone { .. }) if attempts > 1 => {
                Unavailable::Contended { attempts }.into()
            }
            other => other,
        }
    }

    /// Whether another handle holds the directory.
    pub(crate) fn is_busy(&self) -> bool {
        matches!(self, Self::Profile(ProfileError::Busy(_)) | Self::Local(LocalError::Busy))
    }

    /// Whether another device changed the head before the refused commit arrived.
    pub(crate) fn is_conflict(&self) -> bool {
        self.refusal_code() == Some("conflict")
    }

    /// Whether the refused commit lacks links that a restored cluster has from its journal.
    pub(crate) fn is_behind_journal(&self) -> bool {
        self.refusal_code() == Some("behind_journal")
    }

    /// Whether the cluster has no head of the wallet.
    pub(crate) fn is_not_found(&self) -> bool {
        self.refusal_code() == Some("not_found")
    }

    /// Adds the way out to a refusal of the cluster.
    pub(crate) fn with_advice(mut self, advice: &str) -> Self {
        if let ClientError::Refused(Refusal::Cluster { message, .. }) = &mut self
            && !message.ends_with(advice)
        {
            *message = format!("{message}; {advice}");
        }
        self
    }

    /// Keeps the failure of a later step from saying that its call has changed nothing.
    pub(crate) fn after_commit(self) -> Self {
        match self {
            Self::Unavailable(Unavailable::NotDone { seconds, last }) => {
                Unavailable::Unknown { seconds, last }.into()
            }
            error => error,
        }
    }

    /// Keeps the unknown outcome of a preparing step from saying that its call may have taken effect.
    pub(crate) fn without_effect(self) -> Self {
        match self {
            Self::Unavailable(Unavailable::Unknown { seconds, last }) => {
                Unavailable::NotDone { seconds, last }.into()
            }
            error => error,
        }
    }

    /// Whether the node refused the session, challenge or proof. It may accept a new one.
    pub(crate) fn is_unauthenticated(&self) -> bool {
        self.refusal_code() == Some(UNAUTHENTICATED)
    }
}

impl From<SyncError> for ClientError {
    fn from(error: SyncError) -> Self {
        match error {
            SyncError::Refused(error) => error.into(),
            SyncError::Integrity(error) => error.into(),
            SyncError::Keys(error) => error.into(),
        }
    }
}

pub(crate) fn unauthenticated(message: String) -> Refusal {
    Refusal::Cluster { code: UNAUTHENTICATED.to_owned(), message, found: None }
}

/// Error of a pairing, a recovery, a recovery passphrase, or the import of a wallet.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum AccessError {
    #[error(transparent)]
    Client(ClientError),
    #[error("the other device did not answer in time; start again on the new device")]
    NoAnswer,
    #[error("the pairing was cancelled on the other device")]
    Declined,
    #[error("a message was changed between the two devices; start again on the new device")]
    Tampered,
    #[error(
        "this device has tried three pairings without a camera within an hour; use the QR code or its text"
    )]
    TooManyApprovals,
    #[error(
        "the recovery passphrase has about {bits} bits of strength and needs 50; take six random words"
    )]
    WeakPassphrase { bits: u32 },
    #[error(
        "the wallet stays closed: the recovery passphrase or its handle is wrong, or the attempt came too early. From the third failure on, wait 1 minute, 10 minutes, 1 hour, then 1 day each time. After ten failures, use the recovery code or another device"
    )]
    WrongPassphrase,
    #[error("the file cannot be imported: {0}")]
    Import(String),
    #[error("this wallet has records already; import into a new one")]
    NotEmpty,
}

impl<E: Into<ClientError>> From<E> for AccessError {
    fn from(error: E) -> Self {
        Self::Client(error.into())
    }
}

impl AccessError {
    /// A stable name for the cause, as in [`ClientError::code`].
    pub fn code(&self) -> &str {
        match self {
            Self::Client(error) => error.code(),
            Self::NoAnswer => "no_answer",
            Self::Declined => "declined",
            Self::Tampered => "tampered",
            Self::TooManyApprovals => "too_many_pairings",
            Self::WeakPassphrase { .. } => "weak_passphrase",
            Self::WrongPassphrase => "wrong_passphrase",
            Self::Import(_) => "import_failed",
            Self::NotEmpty => "not_empty",
        }
    }

    /// The class of this error, which tells how to react.
    pub fn class(&self) -> Class {
        match self {
            Self::Client(error) => error.class(),
            Self::NoAnswer => Class::Unavailable,
            Self::Tampered => Class::Integrity,
            Self::WeakPassphrase { .. } | Self::NotEmpty => Class::Usage,
            Self::Declined | Self::TooManyApprovals | Self::WrongPassphrase | Self::Import(_) => {
                Class::Refused
            }
        }
    }
}

/// No usable response within the deadline.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// The request had no effect.
    #[error("{}", Self::describe_not_done(*.seconds, .last))]
    NotDone {
        /// Overall deadline of the call, in seconds.
        seconds: u64,
        /// Error of the last attempt.
        last: String,
    },
    /// The outcome is unknown. The SDK keeps the request, and the next call finds out its outcome.
    /// A transaction is never sent again: `last` then names its [`Doubt`](crate::Doubt).
    #[error("{}", Self::describe_unknown(*.seconds, .last))]
    Unknown {
        /// Overall deadline of the call, in seconds.
        seconds: u64,
        /// Error of the last attempt.
        last: String,
    },
    /// Other devices kept changing the wallet while this one pushed.
    #[error("other devices changed the wallet {attempts} times; nothing is lost, try again")]
    Contended {
        /// How often this device merged and pushed.
        attempts: u32,
    },
}

impl Unavailable {
    /// Begins the message of a transaction whose outcome is unknown.
    pub(crate) const IN_DOUBT: &str = "the transaction may have taken effect: resolve ";
    /// Begins the message of a recovery that has failed after its first commit.
    pub(crate) const HALF_RECOVERED: &str = "the devices that you do not keep are revoked, but this one lacks the \
        wallet; repeat the recovery. Last answer: ";
    /// Begins the message of a pairing whose download has failed.
    pub(crate) const HALF_PAIRED: &str = "this device is added, but lacks the wallet; open it or pull to finish the download. Last answer: ";
    /// Begins the message of a write that has not left its queue.
    pub(crate) const UNSENT: &str = "the write was not sent: ";

    fn describe_not_done(seconds: u64, last: &str) -> String {
        if last.starts_with(Self::UNSENT) {
            return last.to_owned();
        }
        format!(
            "no node served the request within {seconds} s; nothing was changed. Last answer: {last}"
        )
    }

    /// Repeating a push has one effect, but repeating a transaction may have two.
    fn describe_unknown(seconds: u64, last: &str) -> String {
        let own_messages = [Self::IN_DOUBT, Self::HALF_RECOVERED, Self::HALF_PAIRED];
        if own_messages.iter().any(|start| last.starts_with(start)) {
            return last.to_owned();
        }
        format!(
            "no node confirmed within {seconds} s; it may have taken effect. It is safe to repeat. \
             Last answer: {last}"
        )
    }
}
