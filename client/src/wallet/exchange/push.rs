//! Push: turns local changes into commits and sends them.
//!
//! Small records go first. Commits grow on a fast link, and shrink after a failure.
//!
//! A push sends only present values. A commit is sent, and sent again, only while each of its records is the local
//! change that this device shows. Otherwise it is [settled](super::settle), and a new commit has the present values. A
//! large commit that has failed is settled too, so that it holds back no later change.

use std::time::Duration;

use sync::draft::{COMMIT_BYTES, Chain, SMALL_BYTES};
use types::{Commit, HeadHash};

use super::Exchange;
use super::outcome::{Doubt, Outcome};
use super::policy::Policy;
use super::retry::Proposal;
use super::signing::{Outgoing, PushPart};
use crate::error::{Refusal, Result};
use crate::local::MergeReport;
use crate::progress::Meter;
use crate::runtime::Instant;
use crate::wallet::records::changes::Unsent;

/// After a commit that took less time, the next one may be larger.
const QUICK: Duration = Duration::from_secs(1);

/// Result of a push.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PushReport {
    /// Number of accepted commits.
    pub commits: u32,
    /// Number of written records.
    pub written: usize,
    /// Number of removed records.
    pub removed: usize,
    /// Sequence number of the head after the push.
    pub seq: u64,
    /// Results of merges with changes of other devices.
    pub merged: MergeReport,
}

/// The state of one push. Each accepted commit ends a proposal, which is then repeated for the next one.
pub(crate) struct Push {
    pub(crate) report: PushReport,
    policy: Policy,
    /// Names of the records to send; `None` for all.
    only: Option<Vec<String>>,
    /// Local changes that are not in a commit yet.
    unsent: Vec<Unsent>,
    /// The head and the count of edits for which `unsent` holds.
    listed_at: Option<(HeadHash, u64)>,
    commit_bytes_max: usize,
    /// Whether an unconfirmed commit is one that has failed. Otherwise another process may be sending it.
    follows_failure: bool,
    /// Whether a commit of this push may have taken effect, although it is not in the report.
    has_doubt: bool,
    meter: Option<Meter>,
}

/// Whether a push goes on.
pub(crate) enum Remainder {
    MayHaveChanges,
    Nothing,
}

impl Exchange {
    /// Sends commits until the head contains the local changes. The commits before a failure stay accepted.
    pub(crate) async fn push(&mut self, push: &mut Push) -> Result<()> {
        loop {
            match self.propose(push).await {
                Ok(Remainder::Nothing) => break,
                Ok(Remainder::MayHaveChanges) => {}
                Err(error) if push.has_doubt || push.report.commits > 0 => {
                    return Err(error.after_commit());
                }
                Err(error) => return Err(error),
            }

            if self.records.local.change_count()? > 0 {
                // The cluster gives turns to members, so it cannot put one call of a device before another.
                let ended = self.connection.member_changes.closed();
                let deadline = self.client.deadline();
                deadline.wait("a change of the members is in progress", ended).await?;
            }
        }
        push.report.seq = self.records.seq();
        Ok(())
    }
}

impl Proposal for Push {
    type Done = Remainder;

    async fn attempt(&mut self, exchange: &mut Exchange) -> Result<Option<Remainder>> {
        exchange.prepare_commit().await?;
        let outgoing = match exchange.records.unconfirmed()? {
            None => match self.sign_next(exchange)? {
                Some(outgoing) => outgoing,
                None => return Ok(Some(Remainder::Nothing)),
            },
            Some(unconfirmed) => match self.reopen(exchange, &unconfirmed)? {
                Some(outgoing) => outgoing,
                None => return self.settle(exchange, &unconfirmed).await.map(Some),
            },
        };
        self.follows_failure = false;

        let size = Size::of(&outgoing.draft.commit);
        let is_divisible = outgoing.push.as_ref().is_some_and(|part| part.is_divisible);
        let began = Instant::now();
        match exchange.send(outgoing, self.policy).await? {
            Outcome::Accepted => {
                self.count(&size);
                if began.elapsed() < QUICK {
                    self.commit_bytes_max = self.commit_bytes_max.max(size.bytes * 2);
                }
            }
            Outcome::Outdated => {
                // Unless another commit came first, a record has changed between two attempts.
                self.has_doubt =
                    exchange.records.unconfirmed_records().is_ok_and(|it| it.is_some());
                return Ok(None);
            }
            Outcome::Unknown { .. } if is_divisible && !exchange.client.deadline().has_passed() => {
                self.commit_bytes_max = size.bytes / 2;
                self.follows_failure = true;
                self.has_doubt = true;
            }
            Outcome::Unknown { error, .. } => return Err(error),
        }
        Ok(Some(Remainder::MayHaveChanges))
    }
}

impl Push {
    pub(crate) fn new(policy: Policy, only: Option<Vec<String>>) -> Self {
        // A caller that wants no merge relies on one commit, as far as the cluster allows.
        let commit_bytes_max = if policy == Policy::Merging { COMMIT_BYTES } else { usize::MAX };
        Self {
            report: PushReport::default(),
            policy,
            only,
            unsent: Vec::new(),
            listed_at: None,
            commit_bytes_max,
            follows_failure: true,
            has_doubt: false,
            meter: None,
        }
    }

    /// Returns `None` if the head contains all local changes.
    fn sign_next(&mut self, exchange: &mut Exchange) -> Result<Option<Outgoing>> {
        let known = exchange.known()?.clone();
        if known.membership.erased() {
            return Err(Refusal::Erased.into());
        }
        if known.membership.active(&exchange.device()).is_none() {
            return Err(Refusal::NotActive(exchange.device()).into());
        }
        if self.unsent.is_empty() || self.listed_at != Some((known.head.hash(), exchange.edits())) {
            self.list_unsent(exchange)?;
        }
        if self.unsent.is_empty() && !known.membership.rotation_due() {
            return Ok(None);
        }

        let mut chain = Chain::of(&known);
        let key = exchange.current_key(&mut chain)?;
        let changes =
            exchange.records.encrypt_changes(&self.unsent, &key, self.commit_bytes_max)?;
        let change_count = changes.count();
        self.unsent.drain(..change_count);
        let outgoing = exchange.sign_and_store(chain, changes)?;

        let commit = &outgoing.draft.commit;
        self.listed_at = Some((commit.head.hash(), exchange.edits()));
        let is_large = Size::of(commit).bytes > SMALL_BYTES;
        let is_divisible = change_count > 1 && is_large && self.policy == Policy::Merging;
        let part = PushPart { meter: self.meter.clone(), is_divisible };
        Ok(Some(Outgoing { push: Some(part), ..outgoing }))
    }

    /// Returns `None` if an unconfirmed commit must not be sent again.
    fn reopen(&self, exchange: &Exchange, unconfirmed: &Commit) -> Result<Option<Outgoing>> {
        let is_large = Size::of(unconfirmed).bytes > SMALL_BYTES;
        let is_stuck = is_large && self.follows_failure && self.policy == Policy::Merging;
        if is_stuck || Some(unconfirmed.head.head().prev) != exchange.records.head_hash() {
            return Ok(None);
        }

        let outgoing = exchange.reopen(unconfirmed.clone())?;
        let part = PushPart { meter: None, is_divisible: false };
        Ok(exchange.has_changes_of(&outgoing)?.then_some(Outgoing { push: Some(part), ..outgoing }))
    }

    async fn settle(&mut self, exchange: &mut Exchange, unconfirmed: &Commit) -> Result<Remainder> {
        let doubt = Doubt::of(unconfirmed);
        let is_accepted = Box::pin(exchange.settle(&doubt, self.policy)).await?;
        exchange.records.forget_unconfirmed(unconfirmed)?;
        self.follows_failure = false;
        self.has_doubt = false;

        let head = exchange.known()?.head.head();
        if is_accepted {
            self.count(&Size::of(unconfirmed));
        } else if head.seq == doubt.seq && head.signer == exchange.device() {
            // The empty commit.
            self.count(&Size::default());
        }
        Ok(Remainder::MayHaveChanges)
    }

    fn list_unsent(&mut self, exchange: &Exchange) -> Result<()> {
        self.unsent = exchange.records.unsent()?;
        if let Some(names) = &self.only {
            let mut named_ids = Vec::new();
            for name in names {
                named_ids.extend(exchange.records.local.named(name)?);
            }
            self.unsent.retain(|change| named_ids.contains(&change.id));
        }

        let sent_bytes = self.meter.take().map_or(0, |meter| meter.earlier);
        let unsent_bytes: usize = self.unsent.iter().map(|change| change.bytes).sum();
        let transfers = exchange.client.transfers();
        let meter =
            self.meter.insert(transfers.upload(exchange.wallet(), sent_bytes + unsent_bytes));
        meter.earlier = sent_bytes;
        meter.set(0);
        Ok(())
    }

    fn count(&mut self, accepted: &Size) {
        self.report.commits += 1;
        self.report.written += accepted.written;
        self.report.removed += accepted.removed;
        if let Some(meter) = &mut self.meter {
            meter.earlier += accepted.bytes;
            meter.set(0);
        }
    }
}

/// The records of a commit.
#[derive(Default)]
struct Size {
    written: usize,
    removed: usize,
    bytes: usize,
}

impl Size {
    fn of(commit: &Commit) -> Self {
        let bytes = commit.envelopes.iter().map(|envelope| envelope.len()).sum();
        Self { written: commit.envelopes.len(), removed: commit.removed.len(), bytes }
    }
}

#[cfg(test)]
mod tests;
