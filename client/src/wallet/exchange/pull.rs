//! Pull: fetches and verifies the state of the cluster, and merges local changes into it.

use std::collections::BTreeMap;

use crypto::MemberKeys;
use futures::{FutureExt, future::BoxFuture};
use proto::v1;
use sync::deletions::Deletions;
use sync::merge::{Heads, merge};
use sync::record::{ConflictOrigin, RESERVED_PREFIX};
use sync::verify::Received;
use sync::verify::{Verified, verify};
use types::ids::{HeadHash, RecordId};
use types::prefer::Prefer;
use types::{Commit, Entries, SignedLink, outline};

use super::sent::SentRecords;
use crate::client::Client;
use crate::clock;
use crate::error::Result;
use crate::fetch::{self, FOR_DEVICE, Held};
use crate::local::{AtHead, Change, Local, MergeReport, Update};
use crate::session::Session;
use crate::wallet::Wallet;

/// Result of a pull.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PullReport {
    /// Sequence number of the current head.
    pub seq: u64,
    /// Whether this device already had the current head.
    pub unchanged: bool,
    /// Names of new or changed records.
    pub changed: Vec<String>,
    /// Number of removed records.
    pub removed: usize,
    /// Results of the merge with local changes.
    pub merged: MergeReport,
    /// Whether an open watch stream delivered the change. False for a pull and for the first response of a stream.
    pub live: bool,
}

impl Wallet {
    /// Fetches the changes of other devices and verifies them before storing them.
    ///
    /// Fails with [`crate::ClientError::Integrity`] if the data is invalid, [`crate::Unavailable`] if no node answers
    /// in time, or [`crate::Refusal::NotActive`] if this device was revoked.
    pub fn pull(&mut self) -> BoxFuture<'_, Result<PullReport>> {
        Box::pin(self.client.deadline().scope(async move {
            let received = self.fetch(false).await?;
            let before = self.known.clone();
            let report = self.store_pull(received).await?;
            self.retry_after_rotation(before.as_deref()).await;
            self.complete_heads().await;
            Ok(report)
        }))
    }

    /// Fetches the current state of one node: at least the state that this device knows, but perhaps up to a second
    /// behind the cluster. Suitable for display. For that second, a node may still serve a session of a revoked
    /// member. Fails like [`Wallet::pull`].
    pub fn pull_at_least(&mut self) -> BoxFuture<'_, Result<PullReport>> {
        Box::pin(async move {
            let received = self.fetch(true).await?;
            self.store_pull(received).await
        })
    }

    /// Pulls as part of another operation. The caller's next push or pull reports the merge results.
    pub(in crate::wallet) async fn refresh(&mut self) -> Result<()> {
        let received = self.fetch(false).await?;
        self.store(received).await.map(drop)
    }

    pub(in crate::wallet) async fn fetch(&mut self, at_least: bool) -> Result<Received> {
        let mut may_heal = !at_least;
        loop {
            let held = self.held()?;
            let fetched = self.fetch_since(held, at_least).await;
            let is_lost = held.head.is_some_and(|(seq, _)| match &fetched {
                Ok(received) => received.head.head().seq < seq,
                Err(error) => error.is_not_found(),
            });
            if !(is_lost && std::mem::take(&mut may_heal) && self.heal_if_allowed().await?) {
                return fetched;
            }
        }
    }

    /// Takes over the head of the local copy, as the start of a pull.
    pub(in crate::wallet) fn held(&mut self) -> Result<Held> {
        self.reload()?;
        Ok(self.known.as_deref().map(Held::of).unwrap_or_default())
    }

    /// Fetches the whole wallet, unverified.
    pub(in crate::wallet) async fn fetch_whole(&mut self, prefer: Prefer) -> Result<Received> {
        self.fetch_with(Held::default(), false, prefer).await
    }

    pub(in crate::wallet) async fn fetch_since(
        &mut self,
        held: Held,
        at_least: bool,
    ) -> Result<Received> {
        self.fetch_with(held, at_least, FOR_DEVICE).await
    }

    pub(in crate::wallet) async fn fetch_with(
        &mut self,
        held: Held,
        at_least: bool,
        prefer: Prefer,
    ) -> Result<Received> {
        let request = v1::PullRequest { at_least, ..held.request_of(self.id()) };
        let received = match self.open_in_pull(&request, prefer).boxed().await? {
            Some(received) => received,
            None => {
                let received = self.read_in_session(move |client, session| {
                    let request = request.clone();
                    Box::pin(async move { fetch::pull(client, session, &request, prefer).await })
                });
                received.boxed().await?
            }
        };
        self.note_answer().await;
        self.prepare_keys(&received.links).await?;
        self.prepare_old_keys(&received).await?;
        Ok(received)
    }

    /// Fetches the links from number `from` on, unverified.
    pub(in crate::wallet) async fn fetch_links(&mut self, from: u32) -> Result<Vec<SignedLink>> {
        self.read_in_session(move |client, session| {
            Box::pin(fetch::links(client, session, from, FOR_DEVICE))
        })
        .await
    }

    /// As [`Wallet::in_session`], and explains a refusal.
    async fn read_in_session<T>(
        &mut self,
        read: impl for<'a> Fn(&'a Client, &'a Session) -> BoxFuture<'a, Result<T>>,
    ) -> Result<T> {
        self.in_session(read).await.map_err(|error| self.explain_refusal(error))
    }

    pub(super) fn verify_and_store(&mut self, received: &Received) -> Result<PullReport> {
        if let Some(known) = &self.known
            && known.head.hash() == received.head.hash()
        {
            let seq = known.head.head().seq;
            return Ok(PullReport { seq, unchanged: true, ..PullReport::default() });
        }
        let wallet = self.local.wallet();
        let links = self.links()?;
        let verified = verify(wallet, self.known.as_deref(), &links, self.reader(), received);
        let verified = verified.map_err(|error| self.explain_refusal(error.into()))?;
        self.check_revocations(&verified.known)?;
        let report = self.advance_or_skip(verified)?;
        self.healing.note_head(report.seq);
        Ok(report)
    }

    /// Stores a verified pull, merges local changes, and settles the commit in progress. The merge results stay
    /// stored until they are reported.
    pub(in crate::wallet) fn advance(&mut self, verified: Verified) -> Result<PullReport> {
        let Verified { known, links, head_hashes, mut fresh, removed } = verified;
        let pending = self.pending_records()?.map(|pending| pending.commit);
        let seq = known.head.head().seq;
        let accepted = pending.as_ref().and_then(|commit| was_accepted(commit, &head_hashes, seq));
        let mut changes = self.local.changes()?;
        let changed_ids: Vec<_> = changes.keys().copied().collect();
        let sent = match &pending {
            Some(commit) if accepted == Some(true) => {
                self.local.note_deleted(&commit.removed)?;
                let sent = SentRecords::new(commit, &self.decrypt(commit)?);
                changes = sent.settle(changes, |id| known.entries.get(id).is_some());
                Some(sent)
            }
            _ => None,
        };
        self.keep_last_values(&mut fresh)?;
        self.note_gaps(&head_hashes, seq)?;
        self.note_unreadable(&known, &links, &fresh)?;
        let mut pulled = fresh.iter().map(|fresh| (fresh.entry.id, fresh.at_head())).collect();
        let mut deletions = self.deletions(&pulled)?;
        let revived =
            self.set_revived_aside(&mut deletions, &known.entries, &mut fresh, &mut pulled)?;
        // A whole history may have parted from the known one at any head.
        let before =
            self.known.as_ref().filter(|_| links.len() < known.membership.links() as usize);
        let heads = PulledHeads {
            local: &self.local,
            sent,
            fresh: pulled,
            entries: &known.entries,
            deletions,
            seq_before: before.map_or(0, |before| before.head.head().seq),
        };
        let origin = ConflictOrigin { device: self.member.id(), time_s: clock::now_s() };
        let (mut changes, mut merged) = merge(changes, &heads, origin)?;
        if before.is_some() {
            self.retire_survivors(&removed, &mut changes)?;
        }
        merged.set_aside.extend(revived);
        merged.kept.extend(self.revived_records(&heads.fresh)?);
        let scope = self.scope()?;
        let mut changed = Vec::new();
        for fresh in &mut fresh {
            let id = &fresh.entry.id;
            match heads.fresh.get(id).and_then(|at_head| at_head.record.as_ref()) {
                // Its deletion waits for a push, so it takes no name from a record for this device only.
                Some(_) if changes.get(id).is_some_and(|own| own.change == Change::Delete) => {}
                // No policy takes the record from the device that has its bound file.
                Some(record)
                    if scope.covers(&self.device(), record)
                        || changes.contains_key(id)
                        || self.holds_file_of(record)? =>
                {
                    changed.push(record.name.clone())
                }
                Some(_) => fresh.data = types::Secret::new(Vec::new()),
                None => {}
            }
        }
        let name_row = |(id, at_head): (&RecordId, &AtHead)| {
            Some(self.local.name_rows(&at_head.record.as_ref()?.name, id))
        };
        let name_rows: Vec<_> = heads.fresh.iter().filter_map(name_row).flatten().collect();
        changed.retain(|name| !name.starts_with(RESERVED_PREFIX));
        changed.sort_unstable();
        #[cfg(feature = "credentials")]
        let may_revive = self.may_revive_log_entries(&heads.fresh, &changes)?;
        self.note_withdrawals(&known, &fresh, &heads.fresh)?;
        self.rename_private(&changed)?;
        // Store the results before the update. After a kill between the two, the next pull repeats the merge.
        self.local.note_merged(&merged)?;
        let update = Update {
            known: &known,
            links: &links,
            head_hashes: &head_hashes,
            fresh: &fresh,
            name_rows: &name_rows,
            removed: &removed,
            changes: &self.local.replace_changes(changed_ids, changes)?,
            settles_pending: accepted.is_some(),
        };
        #[cfg(feature = "credentials")]
        self.apply_without_deleted_entries(&update, may_revive)?;
        #[cfg(not(feature = "credentials"))]
        self.local.apply(&update)?;
        self.set_known(known);
        Ok(PullReport { seq, changed, removed: removed.len(), ..PullReport::default() })
    }

    /// Names of records that this device deleted, but that another device revived by an edit without knowing of the
    /// deletion.
    fn revived_records(&self, fresh: &BTreeMap<RecordId, AtHead>) -> Result<Vec<String>> {
        let Some(known) = &self.known else { return Ok(Vec::new()) };
        let mut names = Vec::new();
        for (id, at_head) in fresh.iter().filter(|(id, _)| known.entries.get(id).is_none()) {
            if let Some(record) = &at_head.record
                && self.local.outlived_deletion(&record.name, id)?
            {
                names.push(record.name.clone());
            }
        }
        Ok(names)
    }
}

/// Whether the commit in progress was accepted. `None` while no other commit has its sequence number.
fn was_accepted(commit: &Commit, head_hashes: &[HeadHash], last: u64) -> Option<bool> {
    Some(outline::head_at(head_hashes, last, commit.head.head().seq)? == commit.head.hash())
}

/// The wallet before and after a pull, as input for the merge.
struct PulledHeads<'a> {
    local: &'a Local,
    sent: Option<SentRecords>,
    fresh: BTreeMap<RecordId, AtHead>,
    entries: &'a Entries,
    deletions: Deletions,
    seq_before: u64,
}

impl Heads<crate::ClientError> for PulledHeads<'_> {
    fn before(&self, id: &RecordId) -> Result<Option<AtHead>> {
        match self.sent.as_ref().and_then(|sent| sent.at_head(id)) {
            Some(sent) => Ok(Some(sent)),
            None => Ok(self.local.at_head(id)?),
        }
    }

    fn after(&self, id: &RecordId) -> Result<Option<AtHead>> {
        match self.fresh.get(id) {
            _ if !self.holds(id) => Ok(None),
            Some(fresh) => Ok(Some(fresh.clone())),
            None => Ok(self.local.at_head(id)?),
        }
    }

    fn holds(&self, id: &RecordId) -> bool {
        self.entries.get(id).is_some()
    }

    fn is_deletion_final(&self, name: &str) -> bool {
        self.deletions.is_final(name, self.seq_before)
    }

    fn named(&self, name: &str) -> Result<Vec<RecordId>> {
        let mut ids = self.local.named(name)?;
        ids.extend(self.fresh.keys());
        ids.sort_unstable();
        ids.dedup();
        let mut named = Vec::new();
        for id in ids {
            let record = self.after(&id)?.and_then(|at_head| at_head.record);
            named.extend(record.filter(|record| record.name == name).map(|_| id));
        }
        Ok(named)
    }
}
