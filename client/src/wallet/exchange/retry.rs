//! The one loop that builds a commit again after another commit has come first.
//!
//! The cluster accepts one commit for each head. A [`Proposal`] therefore builds its commit on the known head in each
//! attempt. The retries of the same bytes, while no node answers, are below this layer, in [`crate::client`].

use std::time::Duration;

use super::Exchange;
use crate::client::Retries;
use crate::error::{Result, Unavailable};
use crate::retry::{Setbacks, backoff};
use crate::span;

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

/// A change of the wallet that can be built on any head.
pub(crate) trait Proposal {
    type Done;

    /// Builds and sends one commit. Returns `None` if it must be built again.
    async fn attempt(&mut self, exchange: &mut Exchange) -> Result<Option<Self::Done>>;
}

impl Exchange {
    /// Repeats the attempts of a proposal until it is done, all within one deadline. Fails with
    /// [`Unavailable::Contended`] if lost races have used up the time.
    pub(crate) async fn propose<P: Proposal>(&mut self, proposal: &mut P) -> Result<P::Done> {
        let deadline = self.client.deadline();
        let patience = self.client.deadlines.overall;
        let mut losses = Setbacks::default();
        loop {
            let attempt = deadline.scope(proposal.attempt(self)).await;
            if let Some(done) = attempt.map_err(|error| error.after_conflicts(losses.count))? {
                return Ok(done);
            }

            if losses.add(patience) || deadline.has_passed() {
                return Err(Unavailable::Contended { attempts: losses.count }.into());
            }
            span::note_retry();
        }
    }
}
