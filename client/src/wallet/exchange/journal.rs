//! Commits the links that a restored cluster has from its journal. [`sync::restored`] explains these commits.

use crypto::MemberKeys;
use sync::restored::{continuation, continuation_of_tip};
use sync::verify::{Received, Tip, authenticate, verify_tip};
use types::{Commit, SignedLink, WalletId};

use super::Exchange;
use super::policy::Policy;
use crate::client::commit::Method;
use crate::clock;
use crate::error::Result;

/// The continuation of a whole pull. `stored` is `None` if the cluster has no head.
pub(crate) fn continue_pull(
    wallet: WalletId,
    stored: Option<&Received>,
    links: Vec<SignedLink>,
    signer: &dyn MemberKeys,
) -> Result<Commit> {
    if let Some(brief) = stored.filter(|stored| stored.lacks_records()) {
        let tip = verify_tip(wallet, None, brief)?;
        return Ok(continuation_of_tip(&tip, links, signer, clock::now_s())?);
    }
    let known = stored.map(|stored| authenticate(wallet, stored)).transpose()?;
    Ok(continuation(known.as_ref(), links, signer, clock::now_s())?)
}

impl Exchange {
    /// Pulls the present members, before a change that depends on them. Completes a revocation in progress first.
    pub(crate) async fn pull_members(&mut self) -> Result<()> {
        if self.records.check_may_commit().is_err() {
            return self.pull().await.map(drop);
        }
        self.finish_revocation().await?;
        self.pull().await?;
        if self.commit_journal().await? {
            self.pull().await?;
        }
        Ok(())
    }

    /// Commits the links that the cluster has beyond the known head. Returns whether there are any.
    pub(super) async fn commit_journal(&mut self) -> Result<bool> {
        let links = self.fetch_links(self.known()?.membership.links()).await?;
        if links.is_empty() {
            return Ok(false);
        }
        let commit =
            continuation(self.records.known_if_any(), links, self.reader(), clock::now_s())?;
        self.send_continuation(commit, "").await.map(|()| true)
    }

    /// Like [`Exchange::commit_journal`], for a head that the local copy lacks.
    pub(super) async fn commit_journal_after(&mut self, tip: &Tip) -> Result<bool> {
        let links = self.fetch_links(tip.membership.links()).await?;
        if links.is_empty() {
            return Ok(false);
        }
        let commit = continuation_of_tip(tip, links, self.reader(), clock::now_s())?;
        self.send_continuation(commit, "").await.map(|()| true)
    }

    /// Sends a continuation. Also succeeds if another member has moved the head first, so the caller pulls next.
    pub(crate) async fn send_continuation(
        &mut self,
        mut commit: Commit,
        token: &str,
    ) -> Result<()> {
        let method = Method::Heal { token, is_whole: false };
        let sent = Box::pin(self.send_unstored(&mut commit, method, Policy::Immediate)).await;
        sent.or_else(|error| match error.refusal_code() {
            Some("conflict" | "exists") => Ok(()),
            // No genesis follows the first head of another member.
            Some("link_refused") if commit.head.head().seq == 1 => Ok(()),
            _ => Err(error),
        })
    }
}
