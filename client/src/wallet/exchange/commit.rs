//! Sends one signed commit of this device, and stores it once the cluster has accepted it.
//!
//! The hash of the head is the request id, so the same bytes have one effect however often they are sent.

use std::sync::atomic::{AtomicBool, Ordering};

use rand::RngExt;
use sync::draft::Draft;
use sync::random::rng;
use sync::verify::Verified;
use types::{Commit, HeadHash};

use super::Exchange;
use super::outcome::Outcome;
use super::policy::Policy;
use super::signing::{Outgoing, PushPart};
use crate::client::Retries;
use crate::client::commit::{Delivery, Method};
use crate::deadline::Deadline;
use crate::error::{ClientError, Result, Unavailable};
use crate::local::Known;
use crate::runtime::sleep;

impl Exchange {
    /// Sends a commit that follows the known head, and brings the local copy up to its outcome.
    pub(crate) async fn send(&mut self, outgoing: Outgoing, policy: Policy) -> Result<Outcome> {
        self.send_by(Method::Push, outgoing, policy).await
    }

    /// Like [`Exchange::send`], by another method of the cluster.
    pub(crate) async fn send_by(
        &mut self,
        method: Method<'_>,
        mut outgoing: Outgoing,
        policy: Policy,
    ) -> Result<Outcome> {
        // A transaction counts even if the local copy cannot be written.
        let needs_local_copy = policy != Policy::Transaction;
        if needs_local_copy {
            self.records.local.flush().await?;
        }

        match self.await_outcome(method, &mut outgoing, policy).await {
            Ok(Outcome::Accepted) => {}
            Ok(open) => return Ok(open),
            Err(refusal) => {
                return self.handle_refusal(&outgoing.draft.commit, refusal, policy).await;
            }
        }

        match self.store_accepted(outgoing).await {
            Err(error) if needs_local_copy => return Err(error),
            Err(error) => {
                tracing::warn!(%error, "the local copy lacks a commit until the next pull")
            }
            Ok(()) => {}
        }
        Ok(Outcome::Accepted)
    }

    /// Sends a commit that does not follow the known head, and stores nothing. A conflict is an error.
    pub(crate) async fn send_unstored(
        &mut self,
        commit: &mut Commit,
        method: Method<'_>,
        policy: Policy,
    ) -> Result<()> {
        self.member.add_signatures(commit, self.client.deadline().left()).await?;
        self.transmit(commit, method, policy, None, &|| true).await
    }

    /// Transmits a commit, and turns the answer into an outcome. An error is a refusal, or a failure to send. The
    /// retries of a push stop when one of its records changes.
    async fn await_outcome(
        &mut self,
        method: Method<'_>,
        outgoing: &mut Outgoing,
        policy: Policy,
    ) -> Result<Outcome> {
        self.member
            .add_signatures(&mut outgoing.draft.commit, self.client.deadline().left())
            .await?;

        let view = outgoing.push.as_ref().map(|_| self.view());
        let is_stopped = AtomicBool::new(false);
        let is_wanted = || {
            let is_current = view.as_ref().is_none_or(|view| {
                view.place.take_back().and_then(|()| view.has_changes_of(outgoing)).unwrap_or(false)
            });
            is_stopped.store(!is_current, Ordering::Relaxed);
            is_current
        };
        let commit = &outgoing.draft.commit;
        let sent = self.transmit(commit, method, policy, outgoing.push.as_ref(), &is_wanted).await;

        match sent {
            Ok(()) => Ok(Outcome::Accepted),
            // Another call has pulled the commit, and so ended its local changes.
            Err(_) if is_stopped.load(Ordering::Relaxed) && self.has_stored(commit) => {
                Ok(Outcome::Accepted)
            }
            Err(_) if is_stopped.load(Ordering::Relaxed) => Ok(Outcome::Outdated),
            Err(error @ ClientError::Unavailable(Unavailable::Unknown { .. })) => {
                Ok(Outcome::unknown(commit, error))
            }
            Err(error) => Err(error),
        }
    }

    /// Hands a commit to the client, which tries the nodes. Keeps the receipt, and pauses after a lost race.
    async fn transmit(
        &mut self,
        commit: &Commit,
        method: Method<'_>,
        policy: Policy,
        push: Option<&PushPart>,
        is_wanted: &(dyn Fn() -> bool + Sync),
    ) -> Result<()> {
        self.records.check_may_commit()?;
        self.load_route();
        let is_divisible = push.is_some_and(|push| push.is_divisible);
        let retries = if is_divisible { Retries::UntilDoubt } else { policy.retries() };
        let wants_receipt = self.connection.receipts.lock().is_some();
        let meter = push.and_then(|push| push.meter.clone());
        let delivery = Delivery { method, wants_receipt, meter, is_wanted };

        let client = self.client.with_retries(retries);
        match client.send_commit(commit, delivery, &mut self.upload_state).await {
            Ok(receipt) => {
                if let Some(receipts) = &mut *self.connection.receipts.lock() {
                    receipts.extend(receipt);
                }
                self.envelopes = Default::default();
                self.upload_state = Default::default();
                self.lost_races = 0;
                Deadline::note_progress();
                self.note_answer().await;
                Ok(())
            }
            Err(error) if error.is_conflict() || error.is_behind_journal() => {
                self.lost_races = self.lost_races.saturating_add(1);
                if let Some(pause) = policy.pause(self.lost_races) {
                    self.upload_state.call.get_or_insert_with(|| rng().random());
                    sleep(pause.min(client.deadline().left() / 2)).await;
                }
                Err(error)
            }
            Err(error) => Err(self.explain_refusal(error)),
        }
    }

    /// Pulls the commit that came first, if there is one and the policy allows it. Otherwise returns the error.
    async fn handle_refusal(
        &mut self,
        commit: &Commit,
        error: ClientError,
        policy: Policy,
    ) -> Result<Outcome> {
        let is_overtaken = error.is_conflict() || error.is_behind_journal();
        let pulls = is_overtaken && policy != Policy::Immediate;
        if matches!(error, ClientError::Refused(_)) && !pulls {
            self.records.forget_unconfirmed(commit)?;
        }
        if error.is_not_found() && policy != Policy::Immediate {
            self.events.lost_seq = Some(self.records.seq());
        }

        if error.is_behind_journal() {
            // A doubt about the journal's links does not concern this commit.
            if !self.commit_journal().await.map_err(ClientError::without_effect)? {
                return Err(error);
            }
            // Without a pull, the next attempt conflicts with the head that has those links.
            if pulls {
                self.pull().await?;
            }
            return Ok(Outcome::Outdated);
        }
        if !pulls {
            return Err(error);
        }

        // An attempt whose response was lost may have caused the conflict, or another process with the same commit.
        let pulled = self.pull().await;
        match (pulled, self.head_with_number_of(commit)) {
            (Ok(_), Some(found)) if found == commit.head.hash() => Ok(Outcome::Accepted),
            (Ok(_), None) if policy == Policy::Transaction => Ok(Outcome::unknown(commit, error)),
            (Err(error), _) if policy == Policy::Transaction => Ok(Outcome::unknown(commit, error)),
            (pulled, _) => pulled.map(|_| Outcome::Outdated),
        }
    }

    async fn store_accepted(&mut self, outgoing: Outgoing) -> Result<()> {
        if self.records.reload()? {
            // Only this commit can have moved the head, so another call has pulled it.
            self.records.check_stored(&outgoing.draft.commit.head)?;
        } else {
            let has_changes = self.has_changes_of(&outgoing)?;
            let Draft { commit: Commit { head, links, removed, .. }, after, fresh } =
                outgoing.draft;
            // An outside key signs after the commit is built.
            let known = Known { head, ..after };
            let verified =
                Verified { known, links, head_hashes: vec![head.hash()], fresh, removed };
            match has_changes {
                true => self.records.store_own(verified)?,
                false => drop(self.merge(verified)?),
            }
        }

        if self.records.local.is_refused()? {
            // The cluster may have accepted the commit before it refused the device. A new session shows which holds.
            self.connection.set_session(None);
            let _ = self.take_session().await;
        }
        Ok(())
    }

    /// Whether each record of a commit is still the local change that this device shows.
    pub(super) fn has_changes_of(&self, outgoing: &Outgoing) -> Result<bool> {
        let Draft { commit, fresh, .. } = &outgoing.draft;
        Ok(outgoing.edits == Some(self.edits())
            || self.records.has_changes(fresh, &commit.removed)?)
    }

    fn has_stored(&self, commit: &Commit) -> bool {
        self.head_with_number_of(commit) == Some(commit.head.hash())
    }

    fn head_with_number_of(&self, commit: &Commit) -> Option<HeadHash> {
        self.records.local.find_head(commit.head.head().seq).ok().flatten()
    }
}
