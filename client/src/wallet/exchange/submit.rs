//! The one way in which a commit reaches the cluster. Callers build commits and store them; they differ only in their
//! [`Policy`].

use std::time::Duration;

use rand::RngExt;
use sync::random::rng;
use types::Commit;

use crate::client::commit::Method;
use crate::client::{Client, Retries};
use crate::deadline::Deadline;
use crate::error::{ClientError, Result, Unavailable};
use crate::progress::Meter;
use crate::retry::{Setbacks, backoff};
use crate::runtime::sleep;
use crate::span;
use crate::wallet::Wallet;

/// How a commit is repeated.
#[derive(Clone, Copy)]
pub(in crate::wallet) struct Policy {
    /// For the same bytes, while no node answers.
    pub(super) retries: Retries,
    /// The pause after another commit came first, by the number of such losses. `None` if the caller gets the conflict.
    pause: Option<fn(u32) -> Duration>,
}

impl Policy {
    pub(in crate::wallet) const MERGING: Self =
        Self { retries: Retries::UntilDeadline, pause: Some(backoff) };
    /// For a commit that is not built again, or at once: the leader holds the others back for a control operation.
    pub(in crate::wallet) const IMMEDIATE: Self = Self { pause: None, ..Self::MERGING };
    /// A pause that grew would favour the instance that has just won.
    pub(in crate::wallet) const TRANSACTION: Self =
        Self { retries: Retries::KeepingDoubt, pause: Some(|_| backoff(1) / 2) };

    pub(super) fn merges(self) -> bool {
        self.pause.is_some()
    }
}

/// The attempts at one change, which is built again whenever another commit comes first.
pub(in crate::wallet) struct Submission {
    pub(super) policy: Policy,
    deadline: Deadline,
    /// Set if the commit is a part of a longer upload.
    pub(super) meter: Option<Meter>,
    patience: Duration,
    losses: Setbacks,
}

impl Submission {
    pub(in crate::wallet) fn new(client: &Client, policy: Policy) -> Self {
        let (deadline, patience) = (client.deadline(), client.deadlines.overall);
        Self { policy, deadline, meter: None, patience, losses: Setbacks::default() }
    }

    /// Runs an attempt within the deadline of all attempts.
    pub(in crate::wallet) fn scope<F: Future>(
        &self,
        attempt: F,
    ) -> impl Future<Output = F::Output> {
        self.deadline.scope(attempt)
    }

    /// Counts a lost race. Fails if no time is left for another attempt.
    pub(in crate::wallet) fn retry(&mut self) -> Result<()> {
        if self.losses.add(self.patience) || self.deadline.has_passed() {
            return Err(Unavailable::Contended { attempts: self.losses.count }.into());
        }
        span::note_retry();
        Ok(())
    }

    /// Blames the lost races if the time has run out.
    pub(in crate::wallet) fn explain(&self, error: ClientError) -> ClientError {
        error.after_conflicts(self.losses.count)
    }
}

/// The answer to a commit.
#[must_use]
pub(in crate::wallet) enum Outcome {
    Accepted,
    /// The cluster has another head, or further links from its journal.
    Overtaken(ClientError),
    /// The commit may have taken effect, or may still do so.
    Unknown(ClientError),
    /// The cluster will never accept it.
    Refused(ClientError),
}

impl Outcome {
    pub(in crate::wallet) fn into_result(self) -> Result<()> {
        match self {
            Self::Accepted => Ok(()),
            Self::Overtaken(error) | Self::Unknown(error) | Self::Refused(error) => Err(error),
        }
    }
}

impl Wallet {
    /// Completes the signatures of a commit, sends it, and keeps its receipt. Fails if it has reached no node.
    pub(in crate::wallet) async fn submit(
        &mut self,
        commit: &mut Commit,
        method: Method<'_>,
        submission: &Submission,
    ) -> Result<Outcome> {
        let Submission { policy, deadline, meter, losses, .. } = submission;
        self.member.complete(commit, deadline.left()).await?;
        self.load_route();
        let client = self.client.with_retries(policy.retries);
        let wants_receipt = self.connection.receipts.lock().is_some();
        let sent = deadline
            .scope(client.send_commit(
                commit,
                method,
                wants_receipt,
                meter.clone(),
                &mut self.exchange.attempts,
            ))
            .await;
        self.exchange.exceeded_quota = sent.as_ref().err().and_then(|failed| failed.quota.clone());
        match sent.map_err(|failed| failed.error) {
            Ok(receipt) => {
                if let Some(receipts) = &mut *self.connection.receipts.lock() {
                    receipts.extend(receipt);
                }
                self.exchange = Default::default();
                Deadline::note_progress();
                self.note_answer().await;
                Ok(Outcome::Accepted)
            }
            Err(error) if error.is_conflict() || error.is_behind_journal() => {
                if let Some(pause) = policy.pause {
                    self.exchange.attempts.call.get_or_insert_with(|| rng().random());
                    sleep(pause(losses.count + 1).min(deadline.left() / 2)).await;
                }
                Ok(Outcome::Overtaken(error))
            }
            Err(error @ ClientError::Refused(_)) => {
                Ok(Outcome::Refused(self.explain_refusal(error)))
            }
            Err(error @ ClientError::Unavailable(Unavailable::Unknown { .. })) => {
                Ok(Outcome::Unknown(error))
            }
            Err(error) => Err(error),
        }
    }

    /// Pulls the head that has overtaken a commit. After a restore, commits the journal's links first.
    pub(in crate::wallet) async fn pull_winner(&mut self, overtaken: ClientError) -> Result<()> {
        if overtaken.is_behind_journal() && !self.commit_journal().await? {
            return Err(overtaken);
        }
        self.refresh().await
    }
}
