//! Healing: returns to a restored cluster the heads, links and records that it has lost.
//!
//! One commit continues this device's head, so every device with that head or an earlier one accepts it. A device
//! keeps no envelopes, and therefore encrypts the missing records again, as their next versions.
//!
//! Healing is never automatic. The user must learn of a rollback, and the device with the newest head should heal.

use std::collections::BTreeMap;
use std::time::Duration;

use proto::v1::{HealRequest, PushReply};
use sync::draft::{self, Chain, RecordChanges};
use sync::verify::{Received, verify};
use types::limits::BETWEEN_MAX;
use types::{Commit, FollowRefused, HeadHash, RecordHeader, SignedHead};

use super::Wallet;
use super::records::{is_private, new_id};
use crate::error::{ClientError, Refusal, Result, Usage, Violation};
use crate::local::{Change, LocalChange};
use crate::{RecordInfo, clock};

/// Time for sending a whole wallet: the longest that nodes allow by default.
const SENDING: Duration = Duration::from_secs(60);

/// Result of [`Wallet::heal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Healed {
    /// The cluster had lost nothing that this device has.
    Nothing,
    /// The cluster has this device's history again. So many records were sent.
    Returned(usize),
    /// This device has taken over the cluster's history. Its own values wait for a push.
    Merged,
}

impl Wallet {
    /// Returns lost changes to the cluster. A cluster that has lost the whole wallet may need a registration token.
    ///
    /// If another device has continued an older state, this fails with a fork. With `merges_fork`, it keeps the values
    /// of both histories instead, unless the other history lacks a change of the members.
    pub async fn heal(&mut self, registration_token: &str, merges_fork: bool) -> Result<Healed> {
        let stored = match self.fetch_whole().await {
            // The backup is older than this device, or than the wallet.
            Err(ClientError::Refused(Refusal::NotActive(_))) => None,
            Err(error) if error.refusal_code() == Some("not_found") => None,
            stored => Some(stored?),
        };
        let own = self.known()?.head;
        if let Some(stored) = &stored {
            if continues(&stored.head_hashes, &own) {
                return self.refresh().await.map(|()| Healed::Nothing);
            }
            let seq = stored.head.head().seq;
            if seq > own.head().seq || self.local.head_hash(seq)? != stored.head.hash() {
                return if merges_fork {
                    self.merge_fork(stored)
                } else {
                    Err(Violation::from(FollowRefused::Fork).into())
                };
            }
        }
        let commit = match (self.draft_healing(stored.as_ref()), &stored) {
            // No device need store all lost records. Then each returns its own.
            (Err(ClientError::Usage(_)), Some(stored)) if merges_fork => {
                return self.merge_fork(stored);
            }
            (commit, _) => commit?,
        };
        let request = HealRequest {
            commit: Some((&commit).into()),
            registration_token: registration_token.to_owned(),
            whole: stored.is_none(),
        };
        let mut client = self.client.clone();
        (client.deadlines.attempt, client.deadlines.overall) = (SENDING, 2 * SENDING);
        let sent: Result<PushReply> = client.ask("/holdfast.v1.Healing/Heal", request, None).await;
        sent.map_err(|error| self.explain_refusal(error))?;
        self.refresh().await?;
        Ok(Healed::Returned(commit.envelopes.len()))
    }

    fn draft_healing(&mut self, stored: Option<&Received>) -> Result<Commit> {
        let (mut key, known) = (self.wallet_key()?, self.known()?);
        let (mut chain, mut changes) = (Chain::of(known), RecordChanges::default());
        if known.membership.rotation_due() {
            key = chain.rotate(&self.member, Some(&key))?.into();
        }
        let mut entries = BTreeMap::new();
        for envelope in stored.iter().flat_map(|stored| &stored.envelopes) {
            let entry = RecordHeader::parse(envelope).map_err(Violation::from)?.entry();
            entries.insert(entry.id, entry);
        }
        for entry in known.entries.iter().filter(|entry| entries.remove(&entry.id) != Some(**entry))
        {
            let Some((_, data)) =
                self.local.data_at_head(&entry.id)?.filter(|(_, data)| !data.is_empty())
            else {
                let problem = "is missing on this device too; heal from a device that stores it, or use `heal --merge`";
                return Err(Usage::Record { name: entry.id.to_string(), problem }.into());
            };
            changes.add(&entry.id, Some(data), Some(known), &key)?;
        }
        let commit =
            draft::commit(Some(known), chain, changes, &self.member, clock::now_s())?.commit;
        let last = known.head.head().seq;
        let (seq, links) = stored.map_or((last.saturating_sub(BETWEEN_MAX as u64), 0), |stored| {
            (stored.head.head().seq, stored.head.head().links)
        });
        Ok(Commit {
            between: (seq + 1..=last)
                .map(|seq| self.local.head_hash(seq))
                .collect::<Result<_, _>>()?,
            links: self
                .local
                .links()?
                .into_iter()
                .skip(links as usize)
                .chain(commit.links)
                .collect(),
            removed: entries.into_keys().collect(),
            ..commit
        })
    }

    /// Turns every value that differs into a new record. The merge then joins it with the one of the same name.
    fn merge_fork(&mut self, stored: &Received) -> Result<Healed> {
        let (mut theirs, known) =
            (verify(self.id(), None, &[], &self.member, stored)?, self.known()?);
        // Otherwise a revoked device could be a member again.
        if !theirs.links.iter().any(|link| link.hash() == known.membership.last_link()) {
            return Err(Violation::from(FollowRefused::Links).into());
        }
        let (entries, mut mine) = (&theirs.known.entries, Vec::new());
        for id in self.local.record_ids()? {
            if let Some(RecordInfo { record: Some(record), changed, .. }) =
                self.local.record(&id)?
                && !is_private(&record)
                && (changed || entries.get(&id) != known.entries.get(&id))
            {
                mine.push(LocalChange { base: 0, change: Change::Put(record) });
            }
        }
        theirs.removed = known
            .entries
            .iter()
            .map(|entry| entry.id)
            .filter(|id| entries.get(id).is_none())
            .collect();
        self.batch(|wallet| {
            wallet.discard()?;
            mine.iter().try_for_each(|change| wallet.local.set_change(&new_id(), Some(change)))?;
            wallet.advance(theirs).map(|_| Healed::Merged)
        })?
    }
}

/// Whether a whole history contains a head.
pub(super) fn continues(history: &[HeadHash], head: &SignedHead) -> bool {
    history.get(head.head().seq.saturating_sub(1) as usize) == Some(&head.hash())
}
