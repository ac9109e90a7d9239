//! Control operations: the commits that revoke, recover and erase, whatever another device has written or keeps writing.
//!
//! Such a commit needs a head and its links, and no records. Its pulls are brief: if the new records are large, or break
//! a rule, it signs on top of the verified head and keeps that head's root. After a lost race it pulls once and sends
//! again at once, while the leader holds the other members back.

use crypto::{MemberKeys, WalletKey};
use sync::draft::{Chain, RecordChanges, commit_links};
use sync::verify::{Received, Tip, verify_tip};
use types::{Commit, Entries, HeadHash, Membership, SignedLink};

use super::Exchange;
use super::policy::Policy;
use super::retry::Proposal;
use super::revoked_ahead::check_extends;
use crate::client::commit::Method;
use crate::clock;
use crate::error::{ClientError, Refusal, Result};
use crate::fetch::{FOR_CONTROL, Held};
use crate::local::Known;
use crate::wallet::records::Records;

/// Appends the links of a control operation, or none if it has taken effect. Gets all links before them. Returns a key
/// if the commit may also carry local changes.
pub(crate) type Build<'a> =
    &'a (dyn Fn(&Exchange, &mut Chain, &[SignedLink]) -> Result<Option<WalletKey>> + Sync);

/// A verified head that the local copy does not have, with all its links.
#[derive(Clone)]
pub(crate) struct Ahead {
    pub(crate) tip: Tip,
    pub(crate) links: Vec<SignedLink>,
}

impl Exchange {
    /// Commits a control operation. If the local copy lacks that commit, returns the members after it.
    pub(crate) async fn control(&mut self, build: Build<'_>) -> Result<Option<Membership>> {
        let deadline = self.client.deadline();
        let operation = async {
            self.send_unconfirmed(Records::unconfirmed_revocation, Policy::Immediate).await?;
            let ahead = match Box::pin(self.pull_after_listing()).await {
                None => self.pull_briefly().await?,
                ahead => ahead,
            };
            self.control_from(ahead, build).await
        };
        deadline.scope(operation).await
    }

    /// Like [`Exchange::control`], without the first pull.
    pub(crate) async fn control_from(
        &mut self,
        ahead: Option<Ahead>,
        build: Build<'_>,
    ) -> Result<Option<Membership>> {
        self.records.check_may_commit()?;
        let _precedence = self.connection.member_changes.subscribe();
        self.propose(&mut Control { build, ahead, has_asked_journal: false }).await
    }

    /// Completes a revocation that was started earlier. Leaves an unconfirmed commit of records alone, because it must
    /// not delay the next revocation.
    pub(super) async fn finish_revocation(&mut self) -> Result<()> {
        self.send_unconfirmed(Records::unconfirmed_revocation, Policy::Merging).await
    }

    /// Sends a change of the members once more that an earlier call has stored. A refusal ends it, and the caller can
    /// build a new one.
    pub(crate) async fn send_unconfirmed(
        &mut self,
        find: fn(&Records) -> Result<Option<Commit>>,
        policy: Policy,
    ) -> Result<()> {
        let reopen = |it: &mut Self| find(&it.records)?.map(|commit| it.reopen(commit)).transpose();
        match Box::pin(self.commit(policy, reopen)).await {
            Ok(_) | Err(ClientError::Refused(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Pulls the records that a control operation has left out. `members` is its result.
    pub(crate) async fn pull_after_control(&mut self, members: &Membership) -> Result<()> {
        let held = self.held()?;
        let received = self.fetch(held, false, FOR_CONTROL).await?;
        self.store(received).await?;
        Ok(check_extends(&self.records.links()?, members)?)
    }

    /// Returns `None` if the local copy has the cluster's head afterwards.
    pub(crate) async fn pull_briefly(&mut self) -> Result<Option<Ahead>> {
        let held = self.held()?;
        let known = self.known().ok().cloned();
        let mut links = self.records.links()?;
        let mut received = self.fetch(held, false, FOR_CONTROL.brief()).await?;

        let envelopes = std::mem::take(&mut received.envelopes);
        if !received.lacks_records() {
            match self.store(Received { envelopes, ..received.clone() }).await {
                // If the fault is in a head or a link, the next check finds it again.
                Err(ClientError::Integrity(_) | ClientError::Unavailable(_)) => {}
                stored => return stored.map(|_| None),
            }
        }

        let tip = verify_tip(self.wallet(), known.as_deref(), &received)?;
        links.append(&mut received.links);
        Ok(Some(Ahead { tip, links }))
    }

    /// Makes a brief pull whose head descends from that of the `last` one.
    pub(crate) async fn pull_again(&mut self, last: Option<&Ahead>) -> Result<Option<Ahead>> {
        match last {
            Some(last) => Box::pin(self.pull_after(last)).await.map(Some),
            None => Box::pin(self.pull_briefly()).await,
        }
    }

    /// Like [`Exchange::pull_again`]. After a restore, also commits the journal's links.
    pub(crate) async fn pull_members_briefly(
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
    pub(crate) fn members_at<'a>(&'a self, ahead: Option<&'a Ahead>) -> Result<&'a Membership> {
        Ok(match ahead {
            Some(ahead) => &ahead.tip.membership,
            None => &self.known()?.membership,
        })
    }

    /// Lets the next control operation begin at the head of a listing.
    pub(crate) fn note_listed(&self, ahead: Option<Ahead>) {
        *self.shared.listed.lock() = ahead;
    }

    /// Returns `None` if there was no listing, or if the local copy or a restore has made it useless.
    async fn pull_after_listing(&mut self) -> Option<Ahead> {
        let listed = self.shared.listed.lock().take()?;
        if let Some(known) = self.records.known_if_any()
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
        let received = self.fetch(Held::of(&known), false, FOR_CONTROL.brief()).await?;
        let tip = verify_tip(self.wallet(), Some(&known), &received)?;
        Ok(Ahead { tip, links: [&last.links[..], &received.links].concat() })
    }
}

struct Control<'a> {
    build: Build<'a>,
    /// Set while the local copy lacks the head on which the commit is built.
    ahead: Option<Ahead>,
    has_asked_journal: bool,
}

impl Proposal for Control<'_> {
    type Done = Option<Membership>;

    async fn attempt(&mut self, exchange: &mut Exchange) -> Result<Option<Self::Done>> {
        let base = self.base(exchange);
        let sent = match &self.ahead {
            Some(ahead) => {
                Box::pin(self.send_ahead(exchange, ahead)).await.map(|it| Some(Some(it)))
            }
            None => {
                Box::pin(self.send_on_known(exchange)).await.map(|is_done| is_done.then_some(None))
            }
        };
        let Err(error) = sent else { return sent };

        let last = self.ahead.as_ref();
        let may_be_in_journal = matches!(error.code(), "behind_journal" | "member_inactive");
        self.ahead = if may_have_lost(exchange, &error) {
            exchange.pull_again(last).await?
        } else if may_be_in_journal && !self.has_asked_journal {
            // After a restore, only the journal may know the member.
            self.has_asked_journal = true;
            Box::pin(exchange.pull_members_briefly(last)).await?
        } else {
            return Err(error);
        };

        if self.base(exchange) == base && !error.is_conflict() {
            return Err(error);
        }
        Ok(None)
    }
}

impl Control<'_> {
    fn base(&self, exchange: &Exchange) -> Option<HeadHash> {
        self.ahead.as_ref().map(|ahead| ahead.tip.head.hash()).or(exchange.records.head_hash())
    }

    /// Returns `false` if the commit must be built again.
    async fn send_on_known(&self, exchange: &mut Exchange) -> Result<bool> {
        exchange.prepare_commit().await?;
        let mut chain = Chain::of(exchange.known()?);
        let key = (self.build)(exchange, &mut chain, &exchange.records.links()?)?;
        if chain.is_unchanged() {
            return Ok(true);
        }

        let records = &exchange.records;
        let changes = match key {
            Some(key) => records.encrypt_changes(&records.unsent()?, &key, usize::MAX)?,
            None => RecordChanges::default(),
        };
        let outgoing = exchange.sign_and_store(chain, changes)?;
        exchange.send(outgoing, Policy::Immediate).await?.into_accepted()
    }

    /// The commit is not stored. If its response is lost, the next call finds its effect, or builds another one.
    async fn send_ahead(&self, exchange: &mut Exchange, ahead: &Ahead) -> Result<Membership> {
        let mut chain = Chain::of_tip(&ahead.tip);
        (self.build)(exchange, &mut chain, &ahead.links)?;
        let members = chain.membership.clone();
        if chain.is_unchanged() {
            exchange.note_revocations(ahead.tip.head.head().seq, &members)?;
            return Ok(members);
        }

        let mut commit = commit_links(&ahead.tip, chain, &exchange.member, clock::now_s())?;
        exchange.records.local.flush().await?;
        exchange.send_unstored(&mut commit, Method::Push, Policy::Immediate).await?;

        exchange.note_revocations(commit.head.head().seq, &members)?;
        exchange.records.local.flush().await?;
        Ok(members)
    }
}

/// Whether another commit may have come first. Older nodes then refuse the links, or the device that they add.
fn may_have_lost(exchange: &Exchange, error: &ClientError) -> bool {
    matches!(error.refusal_code(), Some("conflict" | "link_refused"))
        || matches!(error, ClientError::Refused(Refusal::NotActive(id)) if *id == exchange.reader().id())
}
