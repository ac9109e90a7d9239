//! Commits of this device: stored before they are sent, retried until their outcome is known, and applied to the
//! local copy once accepted. The request id is the hash of the head, so the same bytes have one effect.
//!
//! A revocation does not wait for a record commit with an unknown outcome, because a cluster with full disks refuses
//! records and still accepts revocations. It is stored next to that commit and sent first. Both follow the same head,
//! so the cluster accepts at most one of them, and the other one is built again on top of it.

use bytes::Bytes;
use prost::Message;
use proto::v1;
use sync::draft::{self, Chain, Draft, RecordChanges};
use sync::keyring::Keyring;
use sync::verify::Verified;
use types::commit::RecordHeader;
use types::ids::RecordId;
use types::{Commit, LinkPayload, MemberKind, SignedLink, accept};

use super::sent::SentRecords;
use super::submit::{Outcome, Policy, Submission};
use crate::client::{Retries, commit::Method};
use crate::clock;
use crate::error::{ClientError, Result};
use crate::local::{Changes, Fresh, Known, LocalError, PENDING, REVOCATION, Update};
use crate::progress::Meter;
use crate::wallet::Wallet;

const DAMAGED: LocalError = LocalError::Damaged("the commit in progress");

/// A commit whose outcome is not known yet.
pub(in crate::wallet) struct Pending {
    pub(in crate::wallet) commit: Commit,
    /// The local state after acceptance. `None` if the commit was loaded from the local copy.
    after: Option<(Known, Vec<Fresh>)>,
    /// [`Wallet::edits`] when the commit was built.
    edits: Option<u64>,
    /// The progress of the push to which it belongs.
    pub(super) meter: Option<Meter>,
    /// Whether its push sends smaller commits instead, once a response is lost.
    pub(super) is_divisible: bool,
}

impl Pending {
    fn parse(bytes: &[u8]) -> Result<Self, LocalError> {
        let message = v1::Commit::decode(bytes).map_err(|_| DAMAGED)?;
        let commit = Commit::try_from(&message).map_err(|_| DAMAGED)?;
        Ok(Self { commit, after: None, edits: None, meter: None, is_divisible: false })
    }

    /// Whether the commit revokes a member and changes no record. Such a commit is sent before record commits.
    fn is_revocation(&self) -> bool {
        let revokes = |link: &SignedLink| matches!(link.link().payload, LinkPayload::Revoke(_));
        !self.has_records() && self.commit.links.iter().any(revokes)
    }

    /// Whether the commit erases the wallet, or gives it a new code or passphrase. Only its own call sends such a commit:
    /// an owner who has given up may have thrown the new code away, or may use the wallet again.
    fn ends_with_its_call(&self) -> bool {
        self.commit.links.iter().any(|link| match &link.link().payload {
            LinkPayload::Add(add) => add.member.kind() != MemberKind::Device,
            payload => matches!(payload, LinkPayload::Erase),
        })
    }

    fn has_records(&self) -> bool {
        !self.commit.envelopes.is_empty() || !self.commit.removed.is_empty()
    }
}

impl Wallet {
    /// Returns the commit in progress. A revocation comes before a record commit.
    pub(in crate::wallet) fn pending(&self) -> Result<Option<Pending>> {
        match self.pending_revocation()? {
            Some(revocation) => Ok(Some(revocation)),
            None => self.pending_records(),
        }
    }

    /// Returns the commit in progress that is not a revocation.
    pub(in crate::wallet) fn pending_records(&self) -> Result<Option<Pending>> {
        let stored = self.local.row(PENDING)?.map(|bytes| Pending::parse(&bytes)).transpose()?;
        // Earlier versions stored every commit.
        Ok(stored.filter(|pending| !pending.ends_with_its_call()))
    }

    /// Returns the revocation in progress. One that does not follow the known head is settled and ignored.
    pub(in crate::wallet) fn pending_revocation(&self) -> Result<Option<Pending>> {
        let stored = match self.local.row(REVOCATION)? {
            // Earlier versions stored it like any other commit.
            None => self.local.row(PENDING)?,
            revocation => revocation,
        };
        let (Some(bytes), Some(known)) = (stored, &self.known) else { return Ok(None) };
        let pending = Pending::parse(&bytes)?;
        let follows = pending.commit.head.head().prev == known.head.hash();
        Ok((follows && pending.is_revocation() && !pending.ends_with_its_call()).then_some(pending))
    }

    /// Builds and signs a commit on top of the known head.
    pub(in crate::wallet) fn sign_commit(
        &self,
        chain: Chain,
        mut changes: RecordChanges,
    ) -> Result<Draft> {
        changes.reuse(&mut self.exchange.envelopes.lock());
        Ok(draft::commit(self.known.as_deref(), chain, changes, &self.member, clock::now_s())?)
    }

    /// Asks an outside key for the agreements that open the wallet key: at the known head, after the commit in
    /// progress, and after the `further` links.
    pub(in crate::wallet) async fn prepare_keys(&self, further: &[SignedLink]) -> Result<()> {
        if self.member.is_outside() {
            let pending = self.pending_records()?.map(|pending| pending.commit.links);
            for links in [&self.local.links()?, &pending.unwrap_or_default(), further] {
                self.member.prepare_grant(links, self.client.deadline().left()).await?;
            }
        }
        Ok(())
    }

    /// Builds a commit on top of the known head and stores it. After a restart the same bytes are sent again.
    pub(in crate::wallet) fn draft(
        &mut self,
        chain: Chain,
        changes: RecordChanges,
    ) -> Result<Pending> {
        let Draft { commit, after, fresh } = self.sign_commit(chain, changes)?;
        let pending = Pending {
            commit,
            after: Some((after, fresh)),
            edits: Some(self.edits()),
            meter: None,
            is_divisible: false,
        };
        if pending.ends_with_its_call() {
            return Ok(pending);
        }
        let row = if pending.is_revocation() { REVOCATION } else { PENDING };
        // Later edits depend on the records that a push may have sent. Links need no row: a pull shows their fate.
        if row == PENDING
            && !pending.has_records()
            && self.pending_records()?.is_some_and(|sent| sent.has_records())
        {
            return Ok(pending);
        }
        self.local.set_row(row, Some(&v1::Commit::from(&pending.commit).encode_to_vec()))?;
        // Also within a batch: it is on disk before it is sent.
        self.local.sync()?;
        Ok(pending)
    }

    /// Removes a commit that can no longer be accepted.
    pub(in crate::wallet) fn forget(&self, pending: &Pending) -> Result<()> {
        for row in [REVOCATION, PENDING] {
            // Another call may have stored its own commit meanwhile.
            if let Some(bytes) = self.local.row(row)?
                && Pending::parse(&bytes)?.commit.head.hash() == pending.commit.head.hash()
            {
                self.local.set_row(row, None)?;
            }
        }
        Ok(())
    }

    /// Sends the commits of `next` until the cluster accepts one, and returns it. Returns `None` once `next` does.
    ///
    /// If another device changed the head first, merges its changes and calls `next` again. With [`Policy::IMMEDIATE`],
    /// removes the commit instead and returns the conflict. After an unknown outcome the next call sends the same
    /// bytes.
    pub(in crate::wallet) async fn commit(
        &mut self,
        policy: Policy,
        mut next: impl FnMut(&mut Self) -> Result<Option<Pending>>,
    ) -> Result<Option<Commit>> {
        let (mut submission, mut precedence) = (None, None);
        loop {
            self.prepare_draft().await?;
            let Some(mut pending) = next(self)? else { return Ok(None) };
            if !pending.commit.links.is_empty() {
                precedence.get_or_insert_with(|| self.connection.member_changes.subscribe());
            }
            let submission =
                submission.get_or_insert_with(|| Submission::new(&self.client, policy));
            submission.meter = pending.meter.take();
            submission.policy.retries =
                if pending.is_divisible { Retries::UntilDoubt } else { policy.retries };
            let attempt = submission.scope(self.attempt(&mut pending, submission)).await;
            if attempt.map_err(|error| submission.explain(error))? {
                return Ok(Some(pending.commit));
            }
            submission.retry()?;
        }
    }

    /// Takes over the head of the local copy, with the keys for a commit that follows it.
    pub(in crate::wallet) async fn prepare_draft(&mut self) -> Result<()> {
        self.resume().await?;
        while self.member.is_outside() {
            self.prepare_keys(&[]).await?;
            if !self.resume().await? {
                break;
            }
        }
        Ok(())
    }

    /// Returns `false` if the commit must be built again.
    async fn attempt(&mut self, pending: &mut Pending, submission: &Submission) -> Result<bool> {
        let merges = submission.policy.merges();
        match self.send(pending, "", submission).await? {
            Outcome::Accepted => Ok(true),
            Outcome::Refused(error)
                if error.is_not_found() && merges && self.heal_if_allowed().await? =>
            {
                Ok(false)
            }
            Outcome::Refused(error) | Outcome::Unknown(error) => Err(error),
            Outcome::Overtaken(error) if !merges => {
                self.forget(pending)?;
                // The next attempt conflicts with the head that this adds.
                if error.is_behind_journal() && self.commit_journal().await? {
                    Ok(false)
                } else {
                    Err(error)
                }
            }
            Outcome::Overtaken(error) => {
                self.pull_winner(error).await?;
                // Another call may have sent the same commit. The pull has settled its records, but not its links.
                let Commit { head, links, .. } = &pending.commit;
                Ok(!links.is_empty()
                    && self.local.head_hash(head.head().seq).ok() == Some(head.hash()))
            }
        }
    }

    /// Completes a revocation that was started earlier. Leaves a record commit in progress alone, because it must not
    /// delay the next revocation.
    pub(in crate::wallet) async fn finish_revocation(&mut self) -> Result<()> {
        match self.commit(Policy::MERGING, |wallet| wallet.pending_revocation()).await {
            // A refused revocation can no longer be accepted, but the next one can.
            Ok(_) | Err(ClientError::Refused(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Sends a stored commit until the cluster accepts or refuses it, and applies an accepted one.
    ///
    /// The commit stays stored after a conflict and after an unknown outcome. Any other refusal removes it.
    pub(in crate::wallet) async fn send(
        &mut self,
        pending: &mut Pending,
        token: &str,
        submission: &Submission,
    ) -> Result<Outcome> {
        let method = if pending.commit.head.head().seq == 1 {
            Method::Create { token }
        } else {
            Method::Push
        };
        self.local.flush().await?;
        match self.submit(&mut pending.commit, method, submission).await? {
            Outcome::Accepted => {}
            refused @ Outcome::Refused(_) => return self.forget(pending).map(|()| refused),
            open => return Ok(open),
        }
        // If the head has moved, another call has stored the commit.
        if self.reload()? {
            self.check_stored(&pending.commit.head)?;
        } else if self.was_discarded(pending)? {
            self.merge_discarded(&pending.commit)?;
        } else {
            self.apply(pending)?;
        }
        if self.local.is_refused()? {
            // The cluster may have accepted the commit before it refused the device. A new session shows the current
            // state.
            self.connection.set_session(None);
            let _ = self.take_session().await;
        }
        Ok(Outcome::Accepted)
    }

    /// Stores an accepted commit like one of another device, so that changes which wait for a push are merged with it.
    pub(in crate::wallet) fn store_accepted(
        &mut self,
        Draft { commit, after, fresh }: Draft,
    ) -> Result<()> {
        let Commit { head, links, removed, .. } = commit;
        // An outside key signs after the commit is built.
        let known = Known { head, ..after };
        self.advance_or_skip(Verified {
            known,
            links,
            head_hashes: vec![head.hash()],
            fresh,
            removed,
        })?;
        self.reload().map(drop)
    }

    /// Whether the user has dropped the changes of a commit since it was built.
    fn was_discarded(&self, pending: &Pending) -> Result<bool> {
        if !pending.has_records() || pending.edits == Some(self.edits()) {
            return Ok(false);
        }
        let stored = self.pending_records()?.map(|stored| stored.commit.head.hash());
        Ok(stored != Some(pending.commit.head.hash()))
    }

    /// Stores an accepted commit like one of another device, because later changes are not based on it.
    fn merge_discarded(&mut self, commit: &Commit) -> Result<()> {
        let verified = Verified {
            known: self.known_after(commit)?,
            links: commit.links.clone(),
            head_hashes: vec![commit.head.hash()],
            fresh: self.decrypt(commit)?,
            removed: commit.removed.clone(),
        };
        self.advance(verified).map(drop)
    }

    /// Applies an accepted commit to the local copy. Any other commit in progress is obsolete, because it follows the
    /// same old head.
    fn apply(&mut self, pending: &mut Pending) -> Result<()> {
        let commit = &pending.commit;
        let (mut known, fresh, changes) = match pending.after.take() {
            // The commit contains the latest changes of its records.
            Some((known, fresh)) if pending.edits == Some(self.edits()) => {
                let changes = record_ids(commit, &fresh).map(|id| (id, None)).collect();
                (known, fresh, changes)
            }
            after => {
                let (known, fresh) = match after {
                    Some(after) => after,
                    None => (self.known_after(commit)?, self.decrypt(commit)?),
                };
                let mut changes = Changes::new();
                for id in record_ids(commit, &fresh) {
                    changes.extend(self.local.change(&id)?.map(|change| (id, change)));
                }
                // If the disk fails, the next read reports it.
                let is_free = |id: &RecordId| {
                    matches!(self.local.change(id), Ok(None) | Err(LocalError::Disk(_)))
                };
                let is_taken = |id: &RecordId| known.entries.get(id).is_some() || !is_free(id);
                let changes = SentRecords::new(commit, &fresh).settle(changes, is_taken);
                let changes = self.local.replace_changes(record_ids(commit, &fresh), changes)?;
                (known, fresh, changes)
            }
        };
        // An outside key signs after the commit is built.
        known.head = commit.head;
        self.local.note_deleted(&commit.removed)?;
        self.local.apply(&Update {
            known: &known,
            links: &commit.links,
            head_hashes: &[commit.head.hash()],
            fresh: &fresh,
            name_rows: &[],
            removed: &commit.removed,
            changes: &changes,
            settles_pending: true,
        })?;
        self.set_known(known);
        Ok(())
    }

    /// Returns the state after a commit of this device, which is based on the current state.
    fn known_after(&self, commit: &Commit) -> Result<Known> {
        let stored = self.known.as_deref().map(Known::stored);
        let accepted = accept(stored.as_ref(), commit).map_err(|_| DAMAGED)?;
        Ok(Known {
            head: commit.head,
            frontier: accepted.history,
            membership: accepted.membership,
            entries: accepted.entries,
        })
    }

    /// Decrypts the records of a commit of this device.
    pub(in crate::wallet) fn decrypt(&self, commit: &Commit) -> Result<Vec<Fresh>> {
        let records = commit.envelopes.iter().map(|envelope| RecordHeader::parse(envelope));
        let records = records.collect::<Result<Vec<_>, _>>().map_err(|_| DAMAGED)?;
        let oldest = records.iter().map(|record| record.header.generation).min();
        let Some(oldest) = oldest else { return Ok(Vec::new()) };
        let links = [self.local.links()?, commit.links.clone()].concat();
        let keyring = Keyring::open(&self.member, self.local.wallet(), &links, oldest)?;
        let decrypt = |(record, envelope): (&RecordHeader, &Bytes)| {
            let key = keyring.get(record.header.generation)?;
            let data = key.open_record(&record.header.id, record.header.version, envelope);
            Some(Fresh { entry: record.entry(), data: data.ok()? })
        };
        let fresh: Option<_> = records.iter().zip(&commit.envelopes).map(decrypt).collect();
        Ok(fresh.ok_or(DAMAGED)?)
    }
}

/// Ids of the records that a commit writes or removes.
fn record_ids(commit: &Commit, fresh: &[Fresh]) -> impl Iterator<Item = RecordId> {
    fresh.iter().map(|fresh| fresh.entry.id).chain(commit.removed.iter().copied())
}
