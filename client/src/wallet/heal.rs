//! Healing: returns to a restored cluster the heads, links and records that it has lost.
//!
//! One commit continues this device's head, so every device with that head or an earlier one accepts it. A device
//! keeps no envelopes, and therefore encrypts the missing records again, as their next versions. A device with a later
//! head then [merges](merge). A note in the commit lets it end with the same values as if it had healed first.
//!
//! Healing is [`automatic`] only if the app allows it, because the user must learn of a rollback.

use std::collections::BTreeMap;

use crypto::WalletKey;
use sync::draft::{Chain, RecordChanges};
use sync::fork::healing_note;
use sync::placeholder::may_be_record;
use sync::verify::Received;
use types::limits::BETWEEN_MAX;
use types::{Commit, FollowRefused, HeadHash, LinkPayload, MemberKind, RecordHeader, SignedLink};

use super::exchange::Exchange;
use super::exchange::journal::continue_pull;
use super::exchange::policy::Policy;
use super::exchange::retry::Proposal;
use super::members::devices::{lost_passphrase, set_lost_passphrase};
use super::records::Records;
use crate::client::commit::Method;
use crate::error::{ClientError, Refusal, Result, Usage, Violation};
use crate::fetch::FOR_HISTORY;

pub(super) mod automatic;
mod merge;

const HEADS_MISSING: Usage = Usage::Invalid(
    "this device cannot return all lost heads: heal from the device that wrote them, or heal the wallet with a merge",
);

/// Result of [`crate::SharedWallet::heal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Healed {
    /// The cluster had lost nothing that this device has.
    Nothing,
    /// The cluster has this device's history again. So many records were sent.
    Returned(usize),
    /// The cluster and this device have the merged history. The next push sends unpushed edits, and reports conflicts.
    Merged,
}

/// Returns lost changes to the cluster. A cluster that has lost the whole wallet may need a registration token.
///
/// If another member has continued an older state, this fails with a fork. With `merges_fork`, it keeps the changes
/// of both histories instead. That still fails if the two have different changes of the members, or if the other
/// one lacks a revocation.
pub(crate) async fn heal(
    exchange: &mut Exchange,
    token: &str,
    merges_fork: bool,
) -> Result<Healed> {
    exchange
        .propose(&mut Healing { token, merges_fork, has_room_for_note: true, has_sent_note: false })
        .await
}

struct Healing<'a> {
    token: &'a str,
    merges_fork: bool,
    has_room_for_note: bool,
    /// Whether the last attempt has sent a commit with the note.
    has_sent_note: bool,
}

/// The wallet as the restored cluster has it.
struct Restored {
    /// `None` if the backup is older than the wallet, or than this device.
    pull: Option<Received>,
    knows_this_device: bool,
}

impl Proposal for Healing<'_> {
    type Done = Healed;

    async fn attempt(&mut self, exchange: &mut Exchange) -> Result<Option<Healed>> {
        let lost_before = lost_passphrase(&exchange.records)?;
        let healed = self.try_heal(exchange).await;
        // Such an attempt has returned no link.
        if let Err(ClientError::Refused(_) | ClientError::Usage(_)) = healed {
            set_lost_passphrase(&exchange.records, lost_before)?;
        }
        match healed {
            Err(error) if self.has_sent_note && error.refusal_code() == Some("quota_full") => {
                self.has_room_for_note = false;
                Ok(None)
            }
            healed => healed,
        }
    }
}

impl Healing<'_> {
    /// Returns `None` if the cluster's head has moved.
    async fn try_heal(&mut self, exchange: &mut Exchange) -> Result<Option<Healed>> {
        self.has_sent_note = false;
        exchange.records.reload()?;
        let own = exchange.known()?.head;
        let restored = fetch_restored(exchange, own.head().seq).await?;

        let mut links = Vec::new();
        let mut is_forked = false;
        if let Some(stored) = &restored.pull {
            if stored.head_at(own.head().seq) == Some(own.hash()) {
                return exchange.pull().await.map(|_| Some(Healed::Nothing));
            }
            let seq = stored.head.head().seq;
            // A head whose hash this device lacks may be of another history.
            is_forked = seq > own.head().seq
                || exchange.records.local.find_head(seq)? != Some(stored.head.hash());
            links.clone_from(&stored.links);
        }

        let covered = links.len();
        if restored.knows_this_device {
            match exchange.fetch_links(covered as u32).await {
                // Older nodes serve no links without a head.
                Err(error) if error.is_not_found() => {}
                journal => links.extend(journal?),
            }
        }

        let own_links = exchange.records.links()?;
        let differ = own_links.iter().zip(&links).any(|(own, theirs)| own.hash() != theirs.hash());
        // A revoked device may have written the other history. Only links that its head covers rule that out.
        let lacks_revocation = own_links.iter().skip(covered).any(locks_out)
            || !exchange.has_revocations(&links[..covered])?;
        if differ || is_forked && (!self.merges_fork || lacks_revocation) {
            return Err(Violation::from(FollowRefused::Fork).into());
        }

        // Before the links are sent: afterwards, nothing shows that they were lost.
        let lost_links = own_links.get(links.len()..).unwrap_or_default();
        if let Some(link) = last_passphrase(lost_links) {
            set_lost_passphrase(&exchange.records, Some(link))?;
        }
        links.extend_from_slice(lost_links);
        exchange.prepare_keys(&links).await?;

        if !is_forked {
            match self.sign_healing(exchange, &restored, &links) {
                // No device need store all lost records. Then each returns its own.
                Err(ClientError::Usage(_)) if self.merges_fork => {}
                commit => return self.send_healing(exchange, commit?, &restored).await,
            }
        }

        let uncovered = links.split_off(covered);
        if let Some(stored) = restored.pull.as_ref().filter(|_| uncovered.is_empty()) {
            return Box::pin(merge::merge_fork(exchange, stored)).await;
        }
        let next =
            continue_pull(exchange.wallet(), restored.pull.as_ref(), uncovered, &exchange.member)?;
        exchange.send_continuation(next, self.token).await.map(|()| None)
    }

    /// `links` is the whole chain. With the journal's links, it may be longer than that of this device.
    fn sign_healing(
        &self,
        exchange: &mut Exchange,
        restored: &Restored,
        links: &[SignedLink],
    ) -> Result<Commit> {
        let known = exchange.known()?.clone();
        let (own_links, later_links) = links.split_at(known.membership.links() as usize);
        let mut chain = Chain::with_links(Some(&known), later_links.to_vec())?;
        let key = key_after(exchange, &mut chain, links)?;

        let mut stored_entries = BTreeMap::new();
        for envelope in restored.pull.iter().flat_map(|stored| &stored.envelopes) {
            let entry = RecordHeader::parse(envelope).map_err(Violation::from)?.entry();
            stored_entries.insert(entry.id, entry);
        }
        let mut changes = RecordChanges::default();
        for entry in known.entries.iter() {
            if stored_entries.remove(&entry.id) == Some(*entry) {
                continue;
            }
            let at_head = exchange.records.local.data_at_head(&entry.id)?;
            let Some((_, data)) = at_head.filter(|(_, data)| may_be_record(data.expose())) else {
                let problem = "is missing on this device too; heal from a device that stores it, or heal the wallet with a merge";
                return Err(Usage::Record { name: entry.id.to_string(), problem }.into());
            };
            changes.add(&entry.id, Some(data), Some(&known), &key)?;
        }
        // The note lists the envelopes that are sent.
        exchange.reuse_envelopes(&mut changes);
        if self.has_room_for_note {
            healing_note::add(&mut changes, &known, &key)?;
        }

        let stored_head = restored.pull.as_ref().map(|stored| stored.head.head());
        let stored_seq = stored_head.map_or(0, |head| head.seq);
        let between = heads_after(&exchange.records, stored_seq)?;
        // A device that the cluster does not know cannot tell how many heads are lost.
        if restored.knows_this_device && stored_seq + between.len() as u64 != exchange.records.seq()
        {
            return Err(HEADS_MISSING.into());
        }

        let commit = exchange.sign(chain, changes)?.draft.commit;
        let covered = stored_head.map_or(0, |head| head.links as usize);
        Ok(Commit {
            between,
            links: own_links.iter().skip(covered).cloned().chain(commit.links).collect(),
            removed: stored_entries.into_keys().collect(),
            ..commit
        })
    }

    async fn send_healing(
        &mut self,
        exchange: &mut Exchange,
        mut commit: Commit,
        restored: &Restored,
    ) -> Result<Option<Healed>> {
        self.has_sent_note = self.has_room_for_note;
        let method = Method::Heal { token: self.token, is_whole: restored.pull.is_none() };
        match exchange.send_unstored(&mut commit, method, Policy::Merging).await {
            Ok(()) => {
                exchange.pull().await.map_err(ClientError::after_commit)?;
                Ok(Some(Healed::Returned(commit.envelopes.len() - usize::from(self.has_sent_note))))
            }
            Err(error) if error.is_conflict() && restored.knows_this_device => Ok(None),
            Err(error) if error.is_conflict() => Err(error.with_advice(
                "the servers do not know this device: heal the wallet with a merge on an older \
                 one first, or save this device's records with an export of the wallet",
            )),
            Err(error) => Err(error),
        }
    }
}

async fn fetch_restored(exchange: &mut Exchange, own_seq: u64) -> Result<Restored> {
    match exchange.fetch_whole(FOR_HISTORY.with_head(own_seq)).await {
        Err(ClientError::Refused(Refusal::NotActive(_))) => {
            Ok(Restored { pull: None, knows_this_device: false })
        }
        Err(error) if error.is_not_found() => Ok(Restored { pull: None, knows_this_device: true }),
        pull => Ok(Restored { pull: Some(pull?), knows_this_device: true }),
    }
}

/// The wallet key after all these `links`. Changes it first if that is due, or if it does not open.
fn key_after(exchange: &Exchange, chain: &mut Chain, links: &[SignedLink]) -> Result<WalletKey> {
    exchange.repeat_revocations(chain)?;
    match exchange.newest_key(links)? {
        Some(key) if !chain.membership.rotation_due() => Ok(key),
        before => Ok(chain.rotate(&exchange.member, before.as_ref())?),
    }
}

/// The hashes of the heads after `seq`, as far back as this device has them and a commit can carry them.
fn heads_after(records: &Records, seq: u64) -> Result<Vec<HeadHash>> {
    let newest_first = (seq + 1..=records.seq()).rev().take(BETWEEN_MAX);
    let hashes = newest_first.map_while(|seq| records.local.find_head(seq).transpose());
    let mut hashes = hashes.collect::<Result<Vec<_>, _>>()?;
    hashes.reverse();
    Ok(hashes)
}

/// The number of the last of these links that adds a recovery passphrase.
fn last_passphrase(links: &[SignedLink]) -> Option<u32> {
    links.iter().rev().map(SignedLink::link).find_map(|link| match &link.payload {
        LinkPayload::Add(add) if add.member.kind() == MemberKind::Passphrase => Some(link.n),
        _ => None,
    })
}

fn locks_out(link: &SignedLink) -> bool {
    matches!(link.link().payload, LinkPayload::Revoke(_) | LinkPayload::Erase)
}
