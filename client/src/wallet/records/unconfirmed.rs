//! The commits of this device whose outcome is not known yet. They are stored before they are sent, so that a later
//! pull recognises them, also after a restart.
//!
//! There is one place for a revocation, and one for any other commit. A cluster with full disks refuses records and
//! still accepts revocations, so a revocation does not wait for the other one. Both follow the same head, and the
//! cluster accepts at most one of them.

use prost::Message;
use proto::v1;
use types::{Commit, Envelope, LinkPayload, MemberKind, RecordId, SignedLink};

use super::Records;
use crate::error::Result;
use crate::local::{LocalError, PENDING, REVOCATION};

pub(crate) const DAMAGED: LocalError = LocalError::Damaged("the commit in progress");

impl Records {
    /// A revocation comes before a commit of records.
    pub(crate) fn unconfirmed(&self) -> Result<Option<Commit>> {
        match self.unconfirmed_revocation()? {
            Some(revocation) => Ok(Some(revocation)),
            None => self.unconfirmed_records(),
        }
    }

    /// The commit that is not a revocation.
    pub(crate) fn unconfirmed_records(&self) -> Result<Option<Commit>> {
        // Earlier versions stored every commit.
        Ok(self.commit_in(PENDING)?.filter(|commit| !ends_with_its_call(commit)))
    }

    /// Ignores a revocation that does not follow the known head, because that head has settled it.
    pub(crate) fn unconfirmed_revocation(&self) -> Result<Option<Commit>> {
        let stored = match self.commit_in(REVOCATION)? {
            // Earlier versions stored it like any other commit.
            None => self.commit_in(PENDING)?,
            revocation => revocation,
        };
        let follows_head = |commit: &Commit| Some(commit.head.head().prev) == self.head_hash();
        Ok(stored.filter(|it| follows_head(it) && is_revocation(it) && !ends_with_its_call(it)))
    }

    /// Stores a commit before it is sent, if a later call needs it.
    pub(crate) fn note_unconfirmed(&self, commit: &Commit) -> Result<()> {
        if ends_with_its_call(commit) {
            return Ok(());
        }
        let row = if is_revocation(commit) { REVOCATION } else { PENDING };
        // Later edits depend on the records that a push may have sent. Links need no row: a pull shows their fate.
        let would_hide_records = row == PENDING
            && !has_records(commit)
            && self.unconfirmed_records()?.as_ref().is_some_and(has_records);
        if would_hide_records {
            return Ok(());
        }

        self.local.set_row(row, Some(&v1::Commit::from(commit).encode_to_vec()))?;
        // Also within a batch.
        Ok(self.local.sync()?)
    }

    /// Removes a commit that can no longer be accepted.
    pub(crate) fn forget_unconfirmed(&self, commit: &Commit) -> Result<()> {
        for row in [REVOCATION, PENDING] {
            // Another call may have stored its own commit meanwhile.
            if self.commit_in(row)?.is_some_and(|stored| stored.head.hash() == commit.head.hash()) {
                self.local.set_row(row, None)?;
            }
        }
        Ok(())
    }

    fn commit_in(&self, row: &str) -> Result<Option<Commit>> {
        let Some(bytes) = self.local.row(row)? else { return Ok(None) };
        let message = v1::Commit::decode(&bytes[..]).map_err(|_| DAMAGED)?;
        Ok(Some(Commit::try_from(&message).map_err(|_| DAMAGED)?))
    }
}

pub(super) fn writes(commit: &Commit, id: &RecordId) -> bool {
    let mut envelopes = commit.envelopes.iter().filter_map(|bytes| Envelope::parse(bytes).ok());
    envelopes.any(|envelope| envelope.header.id == *id)
}

fn has_records(commit: &Commit) -> bool {
    !commit.envelopes.is_empty() || !commit.removed.is_empty()
}

/// Whether the commit revokes a member and changes no record.
fn is_revocation(commit: &Commit) -> bool {
    let revokes = |link: &SignedLink| matches!(link.link().payload, LinkPayload::Revoke(_));
    !has_records(commit) && commit.links.iter().any(revokes)
}

/// Whether the commit erases the wallet, or gives it a new code or passphrase. Only its own call sends such a commit:
/// an owner who has given up may have thrown the new code away, or may use the wallet again.
fn ends_with_its_call(commit: &Commit) -> bool {
    commit.links.iter().any(|link| match &link.link().payload {
        LinkPayload::Add(add) => add.member.kind() != MemberKind::Device,
        payload => matches!(payload, LinkPayload::Erase),
    })
}
