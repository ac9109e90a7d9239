//! The result of a commit, and the name of a commit whose outcome is unknown.

use std::fmt;
use std::str::FromStr;

use types::{Commit, HeadHash, WalletId};

use crate::error::{ClientError, Refusal, Result, Usage};

/// The result of a commit. For a transaction, an error instead means that it has no effect. Other commits can also fail
/// afterwards, in the local copy.
#[must_use]
pub(crate) enum Outcome {
    Accepted,
    /// Another commit came first, or the user has changed a record of a push. The caller builds a new commit.
    Outdated,
    /// The commit may have taken effect, or may still do so.
    Unknown {
        doubt: Doubt,
        error: ClientError,
    },
}

impl Outcome {
    pub(super) fn unknown(commit: &Commit, error: ClientError) -> Self {
        Self::Unknown { doubt: Doubt::of(commit), error }
    }

    /// For callers that leave an unknown outcome to the next pull.
    pub(crate) fn into_accepted(self) -> Result<bool> {
        match self {
            Self::Accepted => Ok(true),
            Self::Outdated => Ok(false),
            Self::Unknown { error, .. } => Err(error),
        }
    }
}

/// Names a commit whose outcome is unknown. It is no secret, and any device of the wallet can resolve its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Doubt {
    pub(super) wallet: WalletId,
    pub(super) seq: u64,
    pub(super) head: HeadHash,
}

impl Doubt {
    pub(super) fn of(commit: &Commit) -> Self {
        let head = commit.head.head();
        Self { wallet: head.wallet, seq: head.seq, head: commit.head.hash() }
    }

    /// Whether a conflict says that this commit is the head of the cluster.
    pub(super) fn is_named_by(&self, conflict: &ClientError) -> bool {
        let ClientError::Refused(Refusal::Cluster { found, .. }) = conflict else { return false };
        found.is_some_and(|found| found.head == self.head)
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.wallet, self.seq, self.head)
    }
}

impl FromStr for Doubt {
    type Err = ClientError;

    fn from_str(text: &str) -> Result<Self> {
        let parse = || {
            let (wallet, (seq, head)) = text
                .split_once('-')
                .and_then(|(wallet, rest)| Some((wallet, rest.split_once('-')?)))?;
            let seq = seq.parse().ok().filter(|seq| *seq > 1)?;
            Some(Self { wallet: wallet.parse().ok()?, seq, head: head.parse().ok()? })
        };
        parse().ok_or_else(|| Usage::Invalid("this text names no transaction").into())
    }
}
