//! Commits the merge of a fork. The commits are not stored: after a failure, the device merges again.

use std::sync::Arc;

use sync::draft::{Chain, Draft};
use sync::record::Record;
use types::{RecordId, SignedHead};

use crate::error::{ClientError, Result};
use crate::local::{Change, LocalChange};
use crate::wallet::Wallet;

/// A merge that the cluster does not have yet.
pub(super) struct Merged {
    /// The cluster's history, with the lost one as local changes.
    pub(super) overlay: Wallet,
    /// The changed records, in the order of sending.
    pub(super) ids: Vec<RecordId>,
    pub(super) progress: Option<ProgressChange>,
}

/// The values of the record that tells how much of a lost history is merged.
pub(super) struct ProgressChange {
    pub(super) id: RecordId,
    /// For the first of several commits. It only adds the former ids of the records that return.
    pub(super) begun: Record,
    /// For the last commit.
    pub(super) done: Record,
}

impl Wallet {
    /// Returns the head that has the whole merge, or `None` if another commit came first.
    pub(super) async fn send_merge(&mut self, merged: Merged) -> Result<Option<SignedHead>> {
        let Merged { mut overlay, mut ids, mut progress } = merged;
        let local = overlay.local.clone();
        let mut report = local.take_merged()?;
        let put = |id, record| {
            local.set_change(&id, Some(&LocalChange { base: 0, change: Change::Put(record) }))
        };
        if let Some(ProgressChange { id, done, .. }) = &progress {
            put(*id, done.clone())?;
            ids.push(*id);
        }
        let mut chain = Chain::of(overlay.known()?);
        let key = overlay.current_key(&mut chain)?;
        let mut has_begun = false;
        while !ids.is_empty() {
            let known = Some(overlay.known()?);
            let mut changes = local.encrypt_changes(&ids, known, &key)?;
            if let Some(ProgressChange { id, begun, done }) = progress.take()
                && changes.count() < ids.len()
            {
                put(id, begun)?;
                ids.insert(0, id);
                changes = local.encrypt_changes(&ids[..ids.len() - 1], known, &key)?;
                put(id, done)?;
            }
            ids.drain(..changes.count());
            let Draft { mut commit, mut after, .. } = overlay.sign_commit(chain, changes)?;
            self.sign(&mut commit).await?;
            match self.push_commit(&self.client.clone(), &(&commit).into(), None).await {
                Err(error) if error.is_conflict() || error.is_behind_journal() => return Ok(None),
                Err(error) if error.refusal_code() == Some("quota_full") => {
                    return Err(error.with_advice("delete records, then merge again"));
                }
                Err(error @ ClientError::Refused(_)) => return Err(self.explain_refusal(error)),
                // Also after an unknown outcome, because the next merge may find nothing left to do.
                sent => {
                    self.resume().await?;
                    self.local.note_merged(&std::mem::take(&mut report))?;
                    sent.map_err(|error| if has_begun { error.after_commit() } else { error })?;
                }
            }
            has_begun = true;
            after.head = commit.head;
            chain = Chain::of(&after);
            overlay.known = Some(Arc::new(after));
        }
        Ok(Some(overlay.known()?.head))
    }
}
