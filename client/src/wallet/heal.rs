//! Healing: returns to a restored cluster the heads, links and records that it has lost.
//!
//! One commit continues this device's head, so every device with that head or an earlier one accepts it. A device
//! keeps no envelopes, and therefore encrypts the missing records again, as their next versions.
//!
//! Healing is [`automatic`] only if the app allows it. The user must learn of a rollback, and the device with the
//! newest head should heal.

use std::collections::BTreeMap;

use crypto::WalletKey;
use sync::draft::{Chain, RecordChanges};
use sync::placeholder::may_be_record;
use sync::verify::Received;
use types::limits::BETWEEN_MAX;
use types::{Commit, FollowRefused, HeadHash, LinkPayload, RecordHeader, SignedLink};

use super::Wallet;
use crate::client::commit::Method;
use crate::error::{ClientError, Refusal, Result, Usage, Violation};
use crate::fetch::FOR_HISTORY;
use crate::wallet::exchange::submit::{Outcome, Policy, Submission};
use crate::wallet::heal::restored::{continue_pull, last_passphrase};

pub(super) mod automatic;
mod merge;
pub(super) mod restored;

const HEADS_MISSING: Usage = Usage::Invalid(
    "this device cannot return all lost heads: heal from the device that wrote them, or heal the wallet with a merge",
);

/// Result of [`Wallet::heal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Healed {
    /// The cluster had lost nothing that this device has.
    Nothing,
    /// The cluster has this device's history again. So many records were sent.
    Returned(usize),
    /// The cluster and this device have the merged history. The next push sends unpushed edits, and reports conflicts.
    Merged,
}

impl Wallet {
    /// Returns lost changes to the cluster. A cluster that has lost the whole wallet may need a registration token.
    ///
    /// If another member has continued an older state, this fails with a fork. With `merges_fork`, it keeps the changes
    /// of both histories instead. That still fails if the two have different changes of the members, or if the other
    /// one lacks a revocation.
    pub async fn heal(&mut self, registration_token: &str, merges_fork: bool) -> Result<Healed> {
        let mut submission = Submission::new(&self.client, Policy::MERGING);
        loop {
            let lost = self.lost_passphrase()?;
            let healed =
                submission.scope(self.try_heal(registration_token, merges_fork, &submission)).await;
            // Such an attempt has returned no link.
            if let Err(ClientError::Refused(_) | ClientError::Usage(_)) = healed {
                self.set_lost_passphrase(lost)?;
            }
            if let Some(healed) = healed? {
                return Ok(healed);
            }
            submission.retry()?;
        }
    }

    /// Returns `None` if the cluster's head has moved, so that the caller starts again.
    async fn try_heal(
        &mut self,
        token: &str,
        merges_fork: bool,
        submission: &Submission,
    ) -> Result<Option<Healed>> {
        self.reload()?;
        let own = self.known()?.head;
        let (stored, is_member) =
            match self.fetch_whole(FOR_HISTORY.with_head(own.head().seq)).await {
                // Backup and journal are older than this device.
                Err(ClientError::Refused(Refusal::NotActive(_))) => (None, false),
                // The backup is older than the wallet.
                Err(error) if error.is_not_found() => (None, true),
                stored => (Some(stored?), true),
            };
        let (mut links, mut is_forked) = (Vec::new(), false);
        if let Some(stored) = &stored {
            if stored.head_at(own.head().seq) == Some(own.hash()) {
                return self.refresh().await.map(|()| Some(Healed::Nothing));
            }
            let seq = stored.head.head().seq;
            // A head whose hash this device lacks may be of another history.
            is_forked =
                seq > own.head().seq || self.local.find_head(seq)? != Some(stored.head.hash());
            links.clone_from(&stored.links);
        }
        let covered = links.len();
        if is_member {
            match self.fetch_links(covered as u32).await {
                // Older nodes serve no links without a head.
                Err(error) if error.is_not_found() => {}
                journal => links.extend(journal?),
            }
        }
        let own_links = self.links()?;
        let lost_links = own_links.get(links.len()..).unwrap_or_default();
        let differ = own_links.iter().zip(&links).any(|(own, theirs)| own.hash() != theirs.hash());
        // A revoked device may have written the other history. Only links that its head covers rule that out.
        let lacks_revocation = own_links.iter().skip(covered).any(locks_out)
            || !self.has_revocations(&links[..covered])?;
        if differ || is_forked && (!merges_fork || lacks_revocation) {
            return Err(Violation::from(FollowRefused::Fork).into());
        }
        // Before the links are sent: afterwards, nothing shows that they were lost.
        if let Some(link) = last_passphrase(lost_links) {
            self.set_lost_passphrase(Some(link))?;
        }
        links.extend_from_slice(lost_links);
        self.prepare_keys(&links).await?;
        if !is_forked {
            match self.draft_healing(stored.as_ref(), &links, is_member) {
                // No device need store all lost records. Then each returns its own.
                Err(ClientError::Usage(_)) if merges_fork => {}
                commit => {
                    let method = Method::Heal { token, is_whole: stored.is_none() };
                    return self.send_healing(commit?, method, is_member, submission).await;
                }
            }
        }
        let uncovered = links.split_off(covered);
        if let (Some(stored), true) = (&stored, uncovered.is_empty()) {
            return Box::pin(self.merge_fork(stored, submission)).await;
        }
        let next = continue_pull(self.id(), stored.as_ref(), uncovered, &self.member)?;
        self.send_continuation(next, token).await.map(|()| None)
    }

    async fn send_healing(
        &mut self,
        mut commit: Commit,
        method: Method<'_>,
        is_member: bool,
        submission: &Submission,
    ) -> Result<Option<Healed>> {
        match self.submit(&mut commit, method, submission).await? {
            Outcome::Accepted => {
                self.refresh().await.map_err(ClientError::after_commit)?;
                Ok(Some(Healed::Returned(commit.envelopes.len())))
            }
            Outcome::Overtaken(error) if error.is_conflict() && is_member => Ok(None),
            Outcome::Overtaken(error) if error.is_conflict() => Err(error.with_advice(
                "the servers do not know this device: heal the wallet with a merge on an older \
                 one first, or save this device's records with an export of the wallet",
            )),
            failed => failed.into_result().map(|()| None),
        }
    }

    /// `links` is the whole chain. With the journal's links, it may be longer than that of this device.
    fn draft_healing(
        &self,
        stored: Option<&Received>,
        links: &[SignedLink],
        is_member: bool,
    ) -> Result<Commit> {
        let known = self.known()?;
        let (own_links, later) = links.split_at(known.membership.links() as usize);
        let mut chain = Chain::with_links(Some(known), later.to_vec())?;
        let key = self.key_after(&mut chain, links)?;
        let mut changes = RecordChanges::default();
        let mut entries = BTreeMap::new();
        for envelope in stored.iter().flat_map(|stored| &stored.envelopes) {
            let entry = RecordHeader::parse(envelope).map_err(Violation::from)?.entry();
            entries.insert(entry.id, entry);
        }
        for entry in known.entries.iter().filter(|entry| entries.remove(&entry.id) != Some(**entry))
        {
            let Some((_, data)) = self
                .local
                .data_at_head(&entry.id)?
                .filter(|(_, data)| may_be_record(data.expose()))
            else {
                let problem = "is missing on this device too; heal from a device that stores it, or heal the wallet with a merge";
                return Err(Usage::Record { name: entry.id.to_string(), problem }.into());
            };
            changes.add(&entry.id, Some(data), Some(known), &key)?;
        }
        let commit = self.sign_commit(chain, changes)?.commit;
        let (seq, covered) =
            stored.map_or((0, 0), |stored| (stored.head.head().seq, stored.head.head().links));
        let between = self.heads_after(seq)?;
        // A device that the cluster does not know cannot tell how many heads are lost.
        if is_member && seq + between.len() as u64 != known.head.head().seq {
            return Err(HEADS_MISSING.into());
        }
        Ok(Commit {
            between,
            links: own_links.iter().skip(covered as usize).cloned().chain(commit.links).collect(),
            removed: entries.into_keys().collect(),
            ..commit
        })
    }

    /// The wallet key after all these `links`. Changes it first if that is due, or if it does not open.
    fn key_after(&self, chain: &mut Chain, links: &[SignedLink]) -> Result<WalletKey> {
        self.repeat_revocations(chain)?;
        match self.newest_key(links)? {
            Some(key) if !chain.membership.rotation_due() => Ok(key),
            before => Ok(chain.rotate(&self.member, before.as_ref())?),
        }
    }

    /// The hashes of the heads after `seq`, as far back as this device has them and a commit can carry them.
    fn heads_after(&self, seq: u64) -> Result<Vec<HeadHash>> {
        let newest_first = (seq + 1..=self.known()?.head.head().seq).rev().take(BETWEEN_MAX);
        let hashes = newest_first.map_while(|seq| self.local.find_head(seq).transpose());
        let mut hashes = hashes.collect::<Result<Vec<_>, _>>()?;
        hashes.reverse();
        Ok(hashes)
    }
}

fn locks_out(link: &SignedLink) -> bool {
    matches!(link.link().payload, LinkPayload::Revoke(_) | LinkPayload::Erase)
}
