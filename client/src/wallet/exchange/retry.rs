//! The one loop that builds a commit again after another commit has come first.
//!
//! The cluster accepts one commit for each head. A [`Proposal`] therefore builds its commit on the known head in each
//! attempt. The retries of the same bytes, while no node answers, are below this layer, in [`crate::client`].

use super::Exchange;
use super::policy::Policy;
use super::signing::Outgoing;
use crate::error::{Result, Unavailable};
use crate::retry::Setbacks;
use crate::span;

/// A change of the wallet that can be built on any head.
pub(crate) trait Proposal {
    type Done;

    /// Builds and sends one commit. Returns `None` if it must be built again.
    async fn attempt(&mut self, exchange: &mut Exchange) -> Result<Option<Self::Done>>;
}

impl Exchange {
    /// Sends the commit of `build`, and calls it again whenever another commit comes first. Returns `false` if `build`
    /// has found nothing to do. The commits of records wait meanwhile.
    pub(crate) async fn commit(
        &mut self,
        policy: Policy,
        build: impl FnMut(&mut Self) -> Result<Option<Outgoing>>,
    ) -> Result<bool> {
        self.records.check_may_commit()?;
        let _precedence = self.connection.member_changes.subscribe();
        self.propose(&mut Built { policy, build }).await
    }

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

/// The proposal of [`Exchange::commit`].
struct Built<F> {
    policy: Policy,
    build: F,
}

impl<F: FnMut(&mut Exchange) -> Result<Option<Outgoing>>> Proposal for Built<F> {
    type Done = bool;

    async fn attempt(&mut self, exchange: &mut Exchange) -> Result<Option<bool>> {
        exchange.prepare_commit().await?;
        let Some(outgoing) = (self.build)(exchange)? else { return Ok(Some(false)) };
        let outcome = exchange.send(outgoing, self.policy).await?;
        Ok(outcome.into_accepted()?.then_some(true))
    }
}
