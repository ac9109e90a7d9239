//! Validates a commit, and builds the command that adds it to its wallet.
//!
//! The state machine cannot read links and records. So the leader checks signatures, authority, roots and limits
//! here, and adds the outer encryption, before replication. The command names the state that it was validated
//! against; the state machine applies it only to that state.
//!
//! Apart from randomness and the state it reads, this is pure. It may take milliseconds.

use std::sync::Arc;

use audit::activity::Activity;
use crypto::{SignatureRefused, verify_head, verify_link};
use store::command::{Base, Push};
use store::formats::{CONTROL_LEVEL, SUMMARY_LEVEL};
use store::read::StoredWallet;
use store::{AuditLeaf, Command, Reader};
use types::link_quota::{self, DEVICE_BYTES_MAX, Used};
use types::membership::LinkRefused;
use types::{
    Accepted, CheckedCommit, Ciphertext, Commit, CommitRefused, Membership, Rejection,
    accept_checked, accept_restored,
};

use super::contender::Contender;
use super::head_cache::Covered;
use crate::error::{Result, ServiceError};
use crate::keys::cipher::WalletCipher;

/// A commit that follows from the stored state.
pub(super) struct Valid {
    content: [u8; 32],
    base: Option<Base>,
    accepted: Accepted,
    pub(super) contender: Contender,
}

/// Validates a commit against the state in `reader`, in which `stored` is the wallet.
///
/// Returns `None` if the commit is stored already. Fails with the first rule that the commit breaks.
pub(super) fn validate(
    reader: &Reader,
    stored: Option<StoredWallet>,
    commit: &CheckedCommit,
    may_create: bool,
) -> Result<Option<Box<Valid>>> {
    let head = commit.head.head();
    let content = commit.content_hash();
    // Later heads have no hash yet.
    let is_past = stored.as_ref().is_some_and(|stored| head.seq <= stored.row.head.head().seq);
    let is_forgotten = stored.is_none()
        && reader.membership(head.wallet)?.is_some_and(|members| members.is_forgotten());
    if (is_past || is_forgotten)
        && let Some(earlier) = reader.head_hash(head.wallet, head.seq)?
        && earlier.hash == commit.head.hash()
    {
        return match earlier.content {
            Some(earlier) if earlier != content => Err(Rejection::RequestReused.into()),
            _ => Ok(None),
        };
    }
    if is_forgotten {
        return Err(Rejection::Erased.into());
    }
    if stored.is_none() && !may_create {
        return Err(Rejection::NotFound.into());
    }
    if let Some(stored) = stored.as_ref().filter(|_| is_past) {
        check_links_are_new(stored, commit)?;
    }
    let present = stored.as_ref().map(|stored| &stored.membership);
    let members = authenticate(present, commit)?;
    let contender = Contender::of(present, commit);
    let before = stored.as_ref().map(StoredWallet::as_stored);
    let accepted = match stored.is_none() && reader.min_membership(head.wallet)?.is_some() {
        true => accept_restored(commit, members)?,
        false => accept_checked(before.as_ref(), commit, members)?,
    };
    let removals = stored.as_ref().map(|stored| stored.row.tombstones).unwrap_or_default();
    for id in &accepted.created {
        if removals.first < removals.next && reader.was_removed(head.wallet, *id)? {
            return Err(ServiceError::RecordIdReused(*id));
        }
    }
    check_quota(reader, stored.as_ref(), commit, &accepted)?;

    let base = stored.map(|stored| {
        let below = &stored.row.head;
        Base { head: below.hash(), link: below.head().link }
    });
    Ok(Some(Box::new(Valid { content, base, accepted, contender })))
}

impl Valid {
    pub(super) fn erases(&self) -> bool {
        self.accepted.membership.erased()
    }

    /// Whether the commit deletes records, so that the wallet shrinks. It may write one: a transaction lists its deletions.
    pub(super) fn only_deletes(&self, reader: &Reader, commit: &Commit) -> Result<bool> {
        let Accepted { records, created, .. } = &self.accepted;
        if commit.removed.is_empty() || records.len() > 1 {
            return Ok(false);
        }
        let added: u64 = records.iter().map(|record| record.size as u64).sum();
        Ok(created.len() < commit.removed.len()
            || added < freed_bytes(reader, commit, &self.accepted)?)
    }

    /// Builds the command, and returns it with the state that its head then covers. `data_key` is that of a new wallet.
    pub(super) fn encrypt(
        self,
        commit: &CheckedCommit,
        cipher: &WalletCipher,
        data_key: Option<Ciphertext>,
        activity: Option<Activity>,
        time_ms: u64,
        level: u8,
    ) -> (Command, Arc<Covered>) {
        let Valid { content, base, accepted, .. } = self;
        let head = commit.head;
        let Accepted { membership, entries, records, .. } = accepted;
        let envelopes = records.iter().zip(&commit.envelopes);
        let (activity, leaf) = activity
            .map(|activity| cipher.encrypt_activity(&activity, head.head().seq, &head.hash()))
            .unzip();
        let push = Box::new(Push {
            content,
            base,
            head,
            between: commit.between.clone(),
            links: commit.links.iter().map(|link| cipher.encrypt_link(link)).collect(),
            membership: (!commit.links.is_empty()).then(|| membership.clone()),
            records: envelopes
                .map(|(record, envelope)| cipher.encrypt_record(record, envelope))
                .collect(),
            removed: commit.removed.clone(),
            data_key,
            time_ms,
            leaf: leaf
                .unwrap_or_else(|| AuditLeaf { token: cipher.push_token(&commit.request_id()) }),
        });
        let command = match activity {
            Some(activity) if level >= SUMMARY_LEVEL => Command::SummarizedPush(push, activity),
            Some(activity) if level >= CONTROL_LEVEL => Command::AdmittedPush(push, activity),
            Some(activity) => Command::DescribedPush(push, activity),
            None => Command::Push(push),
        };
        (command, Arc::new(Covered { head: head.hash(), membership, entries }))
    }
}

/// Reports a conflict if other links have taken the places of those in an outdated commit. Its member then pulls and
/// tries again, which it would not do after a refused link.
fn check_links_are_new(stored: &StoredWallet, commit: &Commit) -> Result<()> {
    let StoredWallet { row, membership, .. } = stored;
    let taken = 1..membership.links();
    if membership.erased()
        || !commit.links.first().is_some_and(|link| taken.contains(&link.link().n))
    {
        return Ok(());
    }
    Contender::authenticate(membership, commit).map_err(|why| of_signature(membership, why))?;
    let named = commit.head.head().prev;
    Err(Rejection::Conflict { named, found: row.head.hash(), found_seq: row.head.head().seq }
        .into())
}

/// Verifies each signature against the membership at its place in the chain. Returns the membership after the links.
fn authenticate(stored: Option<&Membership>, commit: &Commit) -> Result<Membership> {
    let mut members = stored.cloned();
    for link in &commit.links {
        let admitted = match &mut members {
            Some(members) => members.admit(link),
            None => Membership::genesis(link).map(|first| members = Some(first)),
        };
        if let Err(why) = admitted {
            // Only members learn which rule a link breaks. Strangers get the signature error.
            if let Some(stored) = stored {
                verify_head(stored, &commit.head).map_err(|why| of_signature(stored, why))?;
            }
            return Err(CommitRefused::Link { n: link.link().n, why }.into());
        }
        if let Some(members) = &members {
            verify_link(members, link).map_err(|why| of_signature(members, why))?;
        }
    }
    let members = members.ok_or(CommitRefused::Link { n: 0, why: LinkRefused::NoGenesis })?;
    verify_head(&members, &commit.head).map_err(|why| of_signature(&members, why))?;
    Ok(members)
}

/// Distinguishes a reader, a revoked member and a stranger.
fn of_signature(members: &Membership, refused: SignatureRefused) -> ServiceError {
    match refused {
        SignatureRefused::Revoked(id) if members.active(&id).is_some() => ServiceError::ReadOnly,
        SignatureRefused::Revoked(_) => Rejection::MemberInactive.into(),
        SignatureRefused::NotAMember(_) => ServiceError::Denied,
        other => other.into(),
    }
}

/// Rejects a commit that exceeds a limit of the wallet, unless the wallet does not grow.
///
/// The state machine checks records and bytes again when it applies a push, and its result counts. The check here keeps
/// pushes that must fail out of the log.
fn check_quota(
    reader: &Reader,
    stored: Option<&StoredWallet>,
    commit: &Commit,
    accepted: &Accepted,
) -> Result<()> {
    let exceeded = |what: &str, limit: u64| {
        Err(ServiceError::Rejected(Rejection::QuotaFull { what: what.to_owned(), limit }))
    };
    let policy = reader.policy()?;
    if !commit.links.is_empty() {
        check_link_quota(reader, commit, &accepted.membership, policy.wallet_links)?;
    }
    let (records_before, bytes_before) =
        stored.map_or((0, 0), |stored| (stored.row.records, stored.row.bytes));
    let records = accepted.entries.len();
    if records > policy.wallet_records as usize && records > records_before as usize {
        return exceeded("records", policy.wallet_records.into());
    }
    let added: u64 = accepted.records.iter().map(|record| record.size as u64).sum();
    // Only a push that could exceed the limit is worth the look-ups.
    if bytes_before + added > policy.wallet_bytes {
        let bytes = (bytes_before + added).saturating_sub(freed_bytes(reader, commit, accepted)?);
        if bytes > policy.wallet_bytes && bytes > bytes_before {
            return exceeded("bytes", policy.wallet_bytes);
        }
    }
    Ok(())
}

/// The bytes of the records that a commit replaces or removes.
fn freed_bytes(reader: &Reader, commit: &Commit, accepted: &Accepted) -> Result<u64> {
    let mut bytes = 0;
    for id in accepted.records.iter().map(|record| &record.header.id).chain(&commit.removed) {
        bytes +=
            reader.entry(commit.head.head().wallet, *id)?.map_or(0, |entry| u64::from(entry.size));
    }
    Ok(bytes)
}

/// Applies [`link_quota`] to the new links. Those of a lost cluster's journal have passed it there.
fn check_link_quota(
    reader: &Reader,
    commit: &Commit,
    after: &Membership,
    limit: u32,
) -> Result<()> {
    let wallet = after.wallet();
    let Some(before) = reader.membership(wallet)? else {
        return Ok(link_quota::check(&commit.links, after, Used::default(), limit)?);
    };
    let known = commit.links.partition_point(|link| link.link().n < before.links());
    let (journal, new) = commit.links.split_at(known);
    let mut bytes: usize = journal.iter().map(link_quota::size).sum();
    let mut number = 0;
    while bytes <= DEVICE_BYTES_MAX
        && let Some(row) = reader.link(wallet, number)?
    {
        bytes += row.sealed.as_bytes().len();
        number += 1;
    }
    Ok(link_quota::check(new, after, Used::new(bytes, &before), limit)?)
}
