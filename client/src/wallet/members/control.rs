//! Remedies: the commits that revoke, recover and erase, whatever another device has written or keeps writing.
//!
//! A remedy needs a head and its links, and no records. Its pulls are brief: if the new records are large, or break a
//! rule, it signs on top of the verified head and keeps that head's root. After a lost race it pulls once and sends
//! again at once, while the leader holds the other members back.

use crypto::{MemberKeys, WalletKey};
use sync::draft::{Chain, RecordChanges, commit_links};
use sync::restored::continuation_of_tip;
use sync::verify::{Received, Tip, verify_tip};
use types::{Entries, HeadHash, Membership, SignedLink};

use super::revoked_ahead::check_extends;
use crate::client::commit::Method;
use crate::clock;
use crate::error::{ClientError, Refusal, Result};
use crate::fetch::{FOR_REMEDY, Held};
use crate::local::Known;
use crate::wallet::Wallet;
use crate::wallet::exchange::commit::Pending;
use crate::wallet::exchange::submit::{Policy, Submission};

/// Appends the links of a remedy, or none if it has taken effect. Gets all links before them. Returns a key if
/// the commit may also carry local changes.
pub(in crate::wallet) type Build<'a> =
    &'a (dyn Fn(&Wallet, &mut Chain, &[SignedLink]) -> Result<Option<WalletKey>> + Sync);

/// A verified head that the local copy does not have, with all its links.
#[derive(Clone)]
pub(in crate::wallet) struct Ahead {
    pub(in crate::wallet) tip: Tip,
    pub(in crate::wallet) links: Vec<SignedLink>,
}

impl Wallet {
    /// Lets the next control operation begin at the head of a listing.
    pub(in crate::wallet) fn note_listed(&self, ahead: Option<Ahead>) {
        *self.members.listed.lock() = ahead;
    }

    /// Commits a remedy. If the local copy lacks that commit, returns the members after it.
    pub(in crate::wallet) async fn remedy(
        &mut self,
        build: Build<'_>,
    ) -> Result<Option<Membership>> {
        self.client
            .deadline()
            .scope(async {
                self.send_stored(Self::pending_revocation).await?;
                let ahead = match Box::pin(self.pull_after_listing()).await {
                    None => self.pull_briefly().await?,
                    ahead => ahead,
                };
                self.remedy_from(ahead, build).await
            })
            .await
    }

    /// Like [`Wallet::remedy`], without the first pull.
    pub(in crate::wallet) async fn remedy_from(
        &mut self,
        mut ahead: Option<Ahead>,
        build: Build<'_>,
    ) -> Result<Option<Membership>> {
        let _precedence = self.connection.member_changes.subscribe();
        let (mut submission, mut has_journal) =
            (Submission::new(&self.client, Policy::IMMEDIATE), false);
        loop {
            let base = self.base(ahead.as_ref())?;
            let sent = match &ahead {
                Some(ahead) => Box::pin(self.send_ahead(ahead, build, &submission)).await.map(Some),
                None => Box::pin(self.commit(Policy::IMMEDIATE, |it| it.draft_remedy(build)))
                    .await
                    .map(|_| None),
            };
            let Err(error) = sent else { return sent };
            let next = if self.may_have_lost(&error) {
                self.pull_again(ahead.as_ref()).await?
            } else if !has_journal && matches!(error.code(), "behind_journal" | "member_inactive") {
                // After a restore, only the journal may know the member.
                has_journal = true;
                Box::pin(self.pull_members_briefly(ahead.as_ref())).await?
            } else {
                return Err(submission.explain(error));
            };
            ahead = next;
            if self.base(ahead.as_ref())? == base && !error.is_conflict() {
                return Err(error);
            }
            submission.retry()?;
        }
    }

    /// Sends a commit of an earlier call once more. A refusal ends it, and the caller builds a new one.
    pub(in crate::wallet) async fn send_stored(
        &mut self,
        stored: fn(&Self) -> Result<Option<Pending>>,
    ) -> Result<()> {
        match self.commit(Policy::IMMEDIATE, |wallet| stored(wallet)).await {
            Ok(_) | Err(ClientError::Refused(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Pulls the records that a remedy has left out. `members` is its result.
    pub(in crate::wallet) async fn catch_up(&mut self, members: &Membership) -> Result<()> {
        let held = self.held()?;
        let received = self.fetch_with(held, false, FOR_REMEDY).await?;
        self.store(received).await?;
        Ok(check_extends(&self.links()?, members)?)
    }

    /// Whether another commit may have come first. Older nodes then refuse the links, or the device that they add.
    fn may_have_lost(&self, error: &ClientError) -> bool {
        matches!(error.refusal_code(), Some("conflict" | "link_refused"))
            || matches!(error, ClientError::Refused(Refusal::NotActive(id)) if *id == self.reader().id())
    }

    fn base(&self, ahead: Option<&Ahead>) -> Result<HeadHash> {
        Ok(match ahead {
            Some(ahead) => ahead.tip.head.hash(),
            None => self.known()?.head.hash(),
        })
    }

    /// Returns `None` if the local copy has the cluster's head afterwards.
    pub(in crate::wallet) async fn pull_briefly(&mut self) -> Result<Option<Ahead>> {
        let (held, known, mut links) = (self.held()?, self.known.clone(), self.links()?);
        let mut received = self.fetch_with(held, false, FOR_REMEDY.brief()).await?;
        let envelopes = std::mem::take(&mut received.envelopes);
        if !received.lacks_records() {
            match self.store(Received { envelopes, ..received.clone() }).await {
                // If the fault is in a head or a link, the next check finds it again.
                Err(ClientError::Integrity(_) | ClientError::Unavailable(_)) => {}
                stored => return stored.map(|_| None),
            }
        }
        let tip = verify_tip(self.id(), known.as_deref(), &received)?;
        links.append(&mut received.links);
        Ok(Some(Ahead { tip, links }))
    }

    /// Returns `None` if there was no listing, or if the local copy or a restore has made it useless.
    async fn pull_after_listing(&mut self) -> Option<Ahead> {
        let listed = self.members.listed.lock().take()?;
        if let Some(known) = &self.known
            && (known.head.head().seq >= listed.tip.head.head().seq
                || check_extends(&listed.links, &known.membership).is_err())
        {
            return None;
        }
        self.pull_after(&listed).await.ok()
    }

    /// Continues a brief pull, so that a lost race does not cost a second download of its links.
    async fn pull_after(&mut self, last: &Ahead) -> Result<Ahead> {
        let Tip { head, frontier, membership, .. } = last.tip.clone();
        let known = Known { head, frontier, membership, entries: Entries::EMPTY };
        let received = self.fetch_with(Held::of(&known), false, FOR_REMEDY.brief()).await?;
        let tip = verify_tip(self.id(), Some(&known), &received)?;
        Ok(Ahead { tip, links: [&last.links[..], &received.links].concat() })
    }

    /// Makes a brief pull whose head descends from that of the `last` one.
    pub(in crate::wallet) async fn pull_again(
        &mut self,
        last: Option<&Ahead>,
    ) -> Result<Option<Ahead>> {
        match last {
            Some(last) => Box::pin(self.pull_after(last)).await.map(Some),
            None => Box::pin(self.pull_briefly()).await,
        }
    }

    /// Like [`Wallet::pull_again`]. After a restore, also commits the journal's links.
    pub(super) async fn pull_members_briefly(
        &mut self,
        last: Option<&Ahead>,
    ) -> Result<Option<Ahead>> {
        let ahead = self.pull_again(last).await?;
        let has_journal = match &ahead {
            Some(ahead) => self.commit_journal_after(&ahead.tip).await?,
            None => self.commit_journal().await?,
        };
        if has_journal { self.pull_again(ahead.as_ref()).await } else { Ok(ahead) }
    }

    /// The members after a brief pull.
    pub(in crate::wallet) fn members_at<'a>(
        &'a self,
        ahead: Option<&'a Ahead>,
    ) -> Result<&'a Membership> {
        Ok(match ahead {
            Some(ahead) => &ahead.tip.membership,
            None => &self.known()?.membership,
        })
    }

    /// Like [`Wallet::commit_journal`], for a head that the local copy lacks.
    async fn commit_journal_after(&mut self, tip: &Tip) -> Result<bool> {
        let links = self.fetch_links(tip.membership.links()).await?;
        if links.is_empty() {
            return Ok(false);
        }
        let commit = continuation_of_tip(tip, links, self.reader(), clock::now_s())?;
        self.send_continuation(commit, "").await.map(|()| true)
    }

    fn draft_remedy(&mut self, build: Build<'_>) -> Result<Option<Pending>> {
        let mut chain = Chain::of(self.known()?);
        let links = self.links()?;
        let changes = match build(self, &mut chain, &links)? {
            _ if chain.is_unchanged() => return Ok(None),
            Some(key) => self.local.encrypt_changes(
                &self.push_order()?,
                self.known.as_deref(),
                &key,
                usize::MAX,
            )?,
            None => RecordChanges::default(),
        };
        self.draft(chain, changes).map(Some)
    }

    /// The commit is not stored. If its response is lost, the next call finds its effect, or builds another one.
    async fn send_ahead(
        &mut self,
        ahead: &Ahead,
        build: Build<'_>,
        submission: &Submission,
    ) -> Result<Membership> {
        let mut chain = Chain::of_tip(&ahead.tip);
        build(self, &mut chain, &ahead.links)?;
        let members = chain.membership.clone();
        if chain.is_unchanged() {
            self.note_revocations(ahead.tip.head.head().seq, &members)?;
            return Ok(members);
        }
        let mut commit = commit_links(&ahead.tip, chain, &self.member, clock::now_s())?;
        self.local.flush().await?;
        self.submit(&mut commit, Method::Push, submission).await?.into_result()?;
        self.note_revocations(commit.head.head().seq, &members)?;
        self.local.flush().await?;
        Ok(members)
    }
}
