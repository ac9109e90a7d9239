//! Push: turns local changes into commits and sends them.

use crypto::MemberKeys;
use futures::future::BoxFuture;
use sync::draft::{Chain, RecordChanges};
use types::ids::{HeadHash, RecordId};

use super::commit::Pending;
use crate::error::{ClientError, Refusal, Result};
use crate::local::Known;
use crate::wallet::{PAGES, PartialPush, PushReport, Wallet};

/// Local changes that a push has not put into a commit yet.
#[derive(Default)]
struct Unsent {
    ids: Vec<RecordId>,
    /// Names of the records to send; `None` for all.
    only: Option<Vec<String>>,
    /// The head on which the next commit is based, and the count of edits. A merge or an edit may change the list.
    since: Option<(HeadHash, u64)>,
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
            let sent = self.send_changes(&mut report, true, None).await;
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
            let sent = self.send_changes(&mut report, true, None).await;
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
            self.send_changes(&mut report, false, None).await?;
            Ok(report)
        })
    }

    /// Like [`Wallet::push`], for the records with these names only.
    #[cfg(feature = "credentials")]
    pub(crate) fn push_only(&mut self, names: Vec<String>) -> BoxFuture<'_, Result<()>> {
        Box::pin(
            async move { self.send_changes(&mut PushReport::default(), true, Some(names)).await },
        )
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

    /// Sends a commit that has no local changes, and pulls it. Builds it again after a conflict.
    ///
    /// It is not stored before. If its response is lost, the next pull brings it like that of another device.
    pub(in crate::wallet) async fn commit_directly(
        &mut self,
        build: impl Fn(&Known) -> Result<(Chain, RecordChanges)>,
    ) -> Result<()> {
        const ATTEMPTS: u32 = 20;
        let _precedence = self.connection.member_changes.subscribe();
        for _ in 0..ATTEMPTS {
            self.resume().await?;
            let (chain, changes) = build(self.known()?)?;
            let mut commit = self.sign_commit(chain, changes)?.commit;
            self.sign(&mut commit).await?;
            let sent = self.client.push(&self.id(), &(&commit).into(), None).await;
            match sent.map_err(|failed| failed.error) {
                Ok(()) => return self.refresh().await.map_err(ClientError::after_commit),
                Err(error) if error.is_conflict() => self.refresh().await?,
                Err(error) if error.is_behind_journal() && self.commit_journal().await? => {
                    self.refresh().await?
                }
                Err(error) => return Err(self.explain_refusal(error)),
            }
        }
        Err(crate::Unavailable::Contended { attempts: ATTEMPTS }.into())
    }

    /// Sends commits until the head contains every local change, and counts the accepted ones.
    async fn send_changes(
        &mut self,
        report: &mut PushReport,
        merges: bool,
        only: Option<Vec<String>>,
    ) -> Result<()> {
        let mut unsent = Unsent { only, ..Unsent::default() };
        let mut next = |wallet: &mut Self| match wallet.pending()? {
            None => wallet.draft_records(&mut unsent),
            pending => Ok(pending),
        };
        while let Some(commit) = self.commit(merges, &mut next).await? {
            report.commits += 1;
            report.written += commit.envelopes.len();
            report.removed += commit.removed.len();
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
        self.update_kept_file();
        Ok(())
    }

    /// Builds the next commit of local changes. `None` if the head contains them all.
    fn draft_records(&mut self, unsent: &mut Unsent) -> Result<Option<Pending>> {
        let known = self.known()?;
        let since = Some((known.head.hash(), self.edits()));
        let membership = &known.membership;
        if membership.erased() {
            return Err(Refusal::Erased.into());
        }
        if membership.active(&self.member.id()).is_none() {
            return Err(Refusal::NotActive(self.member.id()).into());
        }
        if unsent.ids.is_empty() || unsent.since != since {
            unsent.ids = self.push_order()?;
            if let Some(names) = &unsent.only {
                let named = names
                    .iter()
                    .map(|name| self.local.named(name))
                    .collect::<Result<Vec<_>, _>>()?
                    .concat();
                unsent.ids.retain(|id| named.contains(id));
            }
        }
        let rotates = membership.rotation_due();
        if unsent.ids.is_empty() && !rotates {
            return Ok(None);
        }
        let mut chain = Chain::of(known);
        let key = self.current_key(&mut chain)?;
        let known = self.known.as_deref();
        let changes = self.local.encrypt_changes(&unsent.ids, known, &key)?;
        unsent.ids.drain(..changes.count());
        let pending = self.draft(chain, changes)?;
        unsent.since = Some((pending.commit.head.hash(), self.edits()));
        Ok(Some(pending))
    }
}

#[cfg(test)]
mod tests;
