//! The reasons for which a saved state does not open.

use super::{ClientError, ProfileError, Refusal, Usage};

/// Stands for a saved state in the errors of key files.
pub(crate) const PATH: &str = "the saved state";

pub(crate) const WRONG_PROTECTION: Usage = Usage::Invalid(
    "the device's keys have another protection: give the key, passphrase or outside keys that were set last",
);
pub(crate) const NO_PASSPHRASE: Usage =
    Usage::Invalid("the saved state has no passphrase: give none");
pub(crate) const ALTERED: Usage = Usage::Invalid(
    "the saved state was altered: take it from a backup of the database, and find out who wrote it",
);
pub(crate) const INVALID: Usage = Usage::Invalid(
    "this is no saved state, or it is damaged or from a newer version: give the bytes that `save` returned",
);
pub(crate) const UNBOUND: Usage =
    Usage::Invalid("the saved state has no context: migrate it with `bind`, if it is genuine");
pub(crate) const BOUND: Usage =
    Usage::Invalid("the saved state is bound to a context: load it with `load_for`");
pub(crate) const OTHER_CONTEXT: Usage = Usage::Invalid(
    "the saved state belongs to another context: check the context, and who wrote it",
);
pub(crate) const OTHER_WALLET: Usage =
    Usage::Invalid("the saved state belongs to another wallet or device: load it");

/// Why a saved state does not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StateProblem {
    /// The protection does not open its keys. A forged state with a valid checksum can look the same.
    WrongKey,
    /// Its bytes have changed.
    Damaged,
    /// It is genuine, and belongs to another user, wallet or device.
    Foreign,
    /// It is bound to no user.
    Unbound,
}

impl StateProblem {
    /// A stable name.
    pub fn code(self) -> &'static str {
        match self {
            Self::WrongKey => "wrong_key",
            Self::Damaged => "damaged_state",
            Self::Foreign => "foreign_state",
            Self::Unbound => "unbound_state",
        }
    }
}

impl ClientError {
    /// Tells apart the failures of a saved state, most of which have the code `usage`.
    pub fn state_problem(&self) -> Option<StateProblem> {
        Some(match self {
            Self::Usage(WRONG_PROTECTION | NO_PASSPHRASE)
            | Self::Refused(Refusal::WrongPassphrase)
            | Self::Profile(ProfileError::PassphraseNeeded) => StateProblem::WrongKey,
            Self::Usage(ALTERED | INVALID) => StateProblem::Damaged,
            Self::Profile(ProfileError::Damaged { path, .. }) if path == PATH => {
                StateProblem::Damaged
            }
            Self::Usage(BOUND | OTHER_CONTEXT | OTHER_WALLET) => StateProblem::Foreign,
            Self::Usage(UNBOUND) => StateProblem::Unbound,
            _ => return None,
        })
    }
}
