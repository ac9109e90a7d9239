//! Signs a commit of this device on the known head.

use sync::draft::{self, Chain, Draft, RecordChanges};
use types::{Commit, accept};

use super::Exchange;
use crate::clock;
use crate::error::Result;
use crate::local::Known;
use crate::progress::Meter;
use crate::wallet::records::unconfirmed::DAMAGED;

/// A signed commit, with the local state after its acceptance.
pub(crate) struct Outgoing {
    pub(crate) draft: Draft,
    /// [`Exchange::edits`] at a moment when the records of the commit were exactly their local changes.
    pub(super) edits: Option<u64>,
    /// Set if the commit belongs to a push.
    pub(super) push: Option<PushPart>,
}

/// A push sends its commit only while the records are unchanged.
pub(super) struct PushPart {
    pub(super) meter: Option<Meter>,
    /// Whether the push sends smaller commits instead, once a response is lost.
    pub(super) is_divisible: bool,
}

impl Exchange {
    /// Takes over the head of the local copy, with the keys for a commit that follows it.
    pub(crate) async fn prepare_commit(&mut self) -> Result<()> {
        self.resume().await?;
        while self.member.is_outside() {
            self.prepare_keys(&[]).await?;
            if !self.resume().await? {
                break;
            }
        }
        Ok(())
    }

    /// Signs a commit on top of the known head. If its response is lost, the next pull brings it like that of another
    /// device. A key outside this process adds its signature when the commit is sent.
    pub(crate) fn sign(&mut self, chain: Chain, mut changes: RecordChanges) -> Result<Outgoing> {
        self.reuse_envelopes(&mut changes);
        let known = self.records.known_if_any();
        let draft = draft::commit(known, chain, changes, &self.member, clock::now_s())?;
        Ok(Outgoing { draft, edits: None, push: None })
    }

    /// Takes over the envelopes of an earlier attempt, because a node that has refused them still has their bytes.
    pub(crate) fn reuse_envelopes(&mut self, changes: &mut RecordChanges) {
        changes.reuse(&mut self.envelopes);
    }

    /// Like [`Exchange::sign`], and stores the commit as [unconfirmed](crate::wallet::records::unconfirmed). Its
    /// records must be local changes.
    pub(crate) fn sign_and_store(
        &mut self,
        chain: Chain,
        changes: RecordChanges,
    ) -> Result<Outgoing> {
        let outgoing = self.sign(chain, changes)?;
        self.records.note_unconfirmed(&outgoing.draft.commit)?;
        Ok(Outgoing { edits: Some(self.edits()), ..outgoing })
    }

    /// Prepares an unconfirmed commit that follows the known head for another attempt.
    pub(crate) fn reopen(&self, commit: Commit) -> Result<Outgoing> {
        let stored = self.records.known_if_any().map(Known::stored);
        let accepted = accept(stored.as_ref(), &commit).map_err(|_| DAMAGED)?;
        let after = Known {
            head: commit.head,
            frontier: accepted.history,
            membership: accepted.membership,
            entries: accepted.entries,
        };
        let fresh = self.decrypt(&commit)?;
        Ok(Outgoing { draft: Draft { commit, after, fresh }, edits: None, push: None })
    }
}
