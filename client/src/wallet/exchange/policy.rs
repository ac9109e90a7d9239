//! The differences between the commits of pushes, control operations and transactions.

use std::time::Duration;

use crate::client::Retries;
use crate::retry::backoff;

/// How a commit reacts to other commits and to lost responses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Policy {
    /// Pulls and merges the commit that came first.
    Merging,
    /// Returns the conflict at once. The caller gives up, or sends a control operation while the leader holds the other
    /// members back.
    Immediate,
    /// Pulls the commit that came first, and never takes a possible effect for a failure.
    Transaction,
}

impl Policy {
    pub(super) fn retries(self) -> Retries {
        match self {
            Self::Merging | Self::Immediate => Retries::UntilDeadline,
            Self::Transaction => Retries::KeepingDoubt,
        }
    }

    /// The pause after so many lost races.
    pub(super) fn pause(self, lost_races: u32) -> Option<Duration> {
        match self {
            Self::Merging => Some(backoff(lost_races)),
            Self::Immediate => None,
            // A pause that grew would favour the instance that has just won.
            Self::Transaction => Some(backoff(1) / 2),
        }
    }
}
