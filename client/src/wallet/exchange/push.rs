//! Push: turns local changes into commits and sends them.
//!
//! Small records go first. Commits grow on a fast link, and shrink after a failure. A large commit whose outcome is
//! unknown is not uploaded again: an empty commit on the same head settles its fate.

use std::time::Duration;

use crypto::MemberKeys;
use futures::future::BoxFuture;
use sync::draft::{COMMIT_BYTES, Chain, RecordChanges, SMALL_BYTES};
use types::{Commit, HeadHash, RecordId};

use super::commit::Pending;
use super::submit::{Outcome, Policy, Submission};
use crate::client::commit::Method;
use crate::error::{ClientError, Refusal, Result, Unavailable};
use crate::local::Known;
use crate::progress::Meter;
use crate::runtime::Instant;
use crate::wallet::{PAGES, PartialPush, PushReport, Wallet};

/// After a commit that took less time, the next one may be larger.
const QUICK: Duration = Duration::from_secs(1);

/// The state of one push.
struct Push {
    policy: Policy,
    /// Names of the records to send; `None` for all.
    only: Option<Vec<String>>,
    /// Local changes that are not in a commit yet.
    unsent: Vec<RecordId>,
    /// The head on which the next commit is based, and the count of edits. A merge or an edit may change `unsent`.
    since: Option<(HeadHash, u64)>,
    /// Bytes of records in the next commit.
    room: usize,
    /// The size of the last commit, if it is not accepted and could be smaller.
    divisible: Option<usize>,
    /// Whether a stored commit is one that has failed. Otherwise another process is sending it.
    replaces_stored: bool,
    /// The stored commit that an empty one is to replace.
    replaced: Option<Commit>,
    meter: Option<Meter>,
}

impl Wallet {
    /// Sends all local changes, in several commits if necessary. Earlier commits of a failed push stay accepted;
    /// [`Wallet::push_or_explain`] reports them.
    ///
    /// # Errors
    /// [`crate::Unavailable`] if no node answers in time: the next push sends unconfirmed changes again, with one
    /// effect. [`ClientError::Integrity`] if changes of another device are invalid. [`Refusal::NotActive`] if this
    /// device was revoked. [`Refusal::Cluster`] with `quota_full` and the amount to delete if the wallet would exceed
    /// a limit.
    pub fn push(&mut self) -> BoxFuture<'_, Result<PushReport>> {
        Box::pin(async move {
            let mut report = PushReport::default();
            let sent = self.send_changes(&mut report, Policy::MERGING, None).await;
            sent.map_err(|error| self.explain_quota(error).0)?;
            report.merged = self.local.take_merged()?;
            Ok(report)
        })
    }

    /// Like [`Wallet::push`], but a failed push reports which changes were sent and which were not. Fails with
    /// [`PartialPush`] with the error of [`Wallet::push`].
    pub fn push_or_explain(&mut self) -> BoxFuture<'_, Result<PushReport, Box<PartialPush>>> {
        Box::pin(async move {
            let mut report = PushReport::default();
            let sent = self.send_changes(&mut report, Policy::MERGING, None).await;
            let merged = self.local.take_merged().map(|merged| report.merged = merged);
            match sent.and(merged.map_err(ClientError::from)) {
                Ok(()) => Ok(report),
                Err(error) => Err(Box::new(self.partial_push(report, error))),
            }
        })
    }

    /// Sends all local changes like [`Wallet::push`], but only on top of the head that this device knows. Never
    /// merges.
    ///
    /// Fails with [`Refusal::Cluster`] and the code `conflict` if the head has changed. The refused commit has no
    /// effect, now or later. Merge its changes with [`Wallet::push`] or drop them with [`Wallet::discard`].
    pub fn push_unmerged(&mut self) -> BoxFuture<'_, Result<PushReport>> {
        Box::pin(async move {
            let mut report = PushReport::default();
            self.send_changes(&mut report, Policy::IMMEDIATE, None).await?;
            Ok(report)
        })
    }

    /// Like [`Wallet::push`], for the records with these names only.
    #[cfg(feature = "credentials")]
    pub(crate) fn push_only(&mut self, names: Vec<String>) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.send_changes(&mut PushReport::default(), Policy::MERGING, Some(names)).await
        })
    }

    /// Drops all local changes that were not pushed, also received credentials. The transaction log stays, because it
    /// tells which copies are used. A push whose response was lost may still have taken effect; the next pull shows it.
    pub fn discard(&mut self) -> Result<()> {
        let is_log = |id: &RecordId| {
            let record = self.local.record(id).ok().flatten().and_then(|info| info.record);
            record.is_some_and(|record| record.name.starts_with(PAGES))
        };
        Ok(self.local.discard(is_log)?)
    }

    /// Sends a commit that has no local changes. Builds it again after a conflict.
    ///
    /// It is not stored before. If its response is lost, the next pull brings it like that of another device.
    pub(in crate::wallet) async fn commit_directly(
        &mut self,
        build: impl Fn(&Known) -> Result<(Chain, RecordChanges)>,
    ) -> Result<()> {
        let _precedence = self.connection.member_changes.subscribe();
        let mut submission = Submission::new(&self.client, Policy::MERGING);
        loop {
            self.resume().await?;
            let (chain, changes) = build(self.known()?)?;
            let mut draft = self.sign_commit(chain, changes)?;
            match self.submit(&mut draft.commit, Method::Push, &submission).await? {
                Outcome::Accepted => return self.store_accepted(draft),
                Outcome::Overtaken(error) => self.pull_winner(error).await?,
                Outcome::Refused(error) | Outcome::Unknown(error) => return Err(error),
            }
            submission.retry()?;
        }
    }

    /// Sends commits until the head contains every local change, and counts the accepted ones.
    async fn send_changes(
        &mut self,
        report: &mut PushReport,
        policy: Policy,
        only: Option<Vec<String>>,
    ) -> Result<()> {
        let mut push = Push::new(policy, only);
        loop {
            let began = Instant::now();
            let sent = self.commit(policy, |wallet| wallet.next_commit(&mut push)).await;
            let is_accepted = |it: &mut Commit| {
                self.local.head_hash(it.head.head().seq).ok() == Some(it.head.hash())
            };
            if let Some(commit) = push.replaced.take_if(is_accepted) {
                push.count(&commit, report);
            }
            let commit = match sent {
                Ok(Some(commit)) => commit,
                Ok(None) => break,
                Err(ClientError::Unavailable(Unavailable::Unknown { .. }))
                    if push.divisible.is_some() && !self.client.deadline().has_passed() =>
                {
                    (push.replaces_stored, push.room) = (true, push.divisible.unwrap_or(0) / 2);
                    continue;
                }
                Err(error) if push.replaced.is_some() || report.commits > 0 => {
                    return Err(error.after_commit());
                }
                Err(error) => return Err(error),
            };
            (push.divisible, push.replaced) = (None, None);
            push.count(&commit, report);
            if began.elapsed() < QUICK {
                push.room = push.room.max(record_bytes(&commit) * 2);
            }
            if self.local.change_count()? > 0 {
                // The cluster gives turns to members, so it cannot put one call of a device before another.
                let ended = self.connection.member_changes.closed();
                self.client
                    .deadline()
                    .wait("a change of the members is in progress", ended)
                    .await?;
            }
        }
        report.seq = self.known()?.head.head().seq;
        self.finish_sync();
        Ok(())
    }

    /// Returns `None` if the head contains all local changes.
    fn next_commit(&mut self, push: &mut Push) -> Result<Option<Pending>> {
        push.divisible = None;
        let replaces = std::mem::take(&mut push.replaces_stored);
        match self.pending()? {
            Some(stored) if replaces && record_bytes(&stored.commit) > SMALL_BYTES => {
                push.replaced = Some(stored.commit);
                let mut chain = Chain::of(self.known()?);
                self.current_key(&mut chain)?;
                self.draft(chain, RecordChanges::default()).map(Some)
            }
            Some(stored) => Ok(Some(stored)),
            None => self.draft_records(push),
        }
    }

    fn draft_records(&mut self, push: &mut Push) -> Result<Option<Pending>> {
        let known = self.known()?;
        let membership = &known.membership;
        if membership.erased() {
            return Err(Refusal::Erased.into());
        }
        if membership.active(&self.member.id()).is_none() {
            return Err(Refusal::NotActive(self.member.id()).into());
        }
        if push.unsent.is_empty() || push.since != Some((known.head.hash(), self.edits())) {
            self.list_unsent(push)?;
        }
        if push.unsent.is_empty() && !membership.rotation_due() {
            return Ok(None);
        }
        let mut chain = Chain::of(known);
        let key = self.current_key(&mut chain)?;
        let changes =
            self.local.encrypt_changes(&push.unsent, self.known.as_deref(), &key, push.room)?;
        let has_several = push.unsent.drain(..changes.count()).count() > 1;
        let mut pending = self.draft(chain, changes)?;
        let bytes = record_bytes(&pending.commit);
        push.since = Some((pending.commit.head.hash(), self.edits()));
        push.divisible =
            (has_several && bytes > SMALL_BYTES && push.policy.merges()).then_some(bytes);
        (pending.meter, pending.is_divisible) = (push.meter.clone(), push.divisible.is_some());
        Ok(Some(pending))
    }

    fn list_unsent(&self, push: &mut Push) -> Result<()> {
        let mut changes = self.ordered_changes()?;
        if let Some(names) = &push.only {
            let named = names
                .iter()
                .map(|name| self.local.named(name))
                .collect::<Result<Vec<_>, _>>()?
                .concat();
            changes.retain(|(id, _)| named.contains(id));
        }
        push.unsent = changes.iter().map(|(id, _)| *id).collect();
        let sent = push.meter.take().map_or(0, |meter| meter.earlier);
        let total = sent + changes.iter().map(|(_, bytes)| bytes).sum::<usize>();
        let meter = push.meter.insert(self.client.transfers().upload(self.id(), total));
        meter.earlier = sent;
        meter.set(0);
        Ok(())
    }
}

impl Push {
    fn new(policy: Policy, only: Option<Vec<String>>) -> Self {
        // A caller that wants no merge relies on one commit, as far as the cluster allows.
        let room = if policy.merges() { COMMIT_BYTES } else { usize::MAX };
        let (unsent, since, divisible, replaced, meter) = Default::default();
        Self {
            policy,
            only,
            unsent,
            since,
            room,
            divisible,
            replaces_stored: policy.merges(),
            replaced,
            meter,
        }
    }

    fn count(&mut self, commit: &Commit, report: &mut PushReport) {
        report.commits += 1;
        report.written += commit.envelopes.len();
        report.removed += commit.removed.len();
        if let Some(meter) = &mut self.meter {
            meter.earlier += record_bytes(commit);
            meter.set(0);
        }
    }
}

fn record_bytes(commit: &Commit) -> usize {
    commit.envelopes.iter().map(|envelope| envelope.len()).sum()
}

#[cfg(test)]
mod tests;
