//! The part of a wallet's row that saves the usual pull all other reads, except those of its bodies.
//!
//! It repeats facts of other rows, which stay complete. So a reader can always do without it, and a wallet gets it
//! with its next push instead of a migration. Its size is bounded, because each push writes it again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use types::{Ciphertext, HeadHash, MemberId, Membership, RecordId};

use crate::command::Push;

/// Members that a summary names. Pulls of further members read the membership.
const MEMBERS_MAX: usize = 16;
/// Commits that a summary lists.
const COMMITS_MAX: usize = 4;
/// Written and removed records of those commits together.
const RECORDS_MAX: usize = 16;

/// The members, the data key and the latest commits of a wallet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalletSummary {
    /// The first of the active members; empty if the wallet is erased.
    pub(crate) members: Vec<MemberId>,
    /// The value of [`crate::keys::Key::DataKey`].
    pub(crate) data_key: Ciphertext,
    /// The latest commits without a gap, the oldest first. The last one is that of the current head.
    pub(crate) commits: Vec<RecentCommit>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecentCommit {
    pub(crate) head: HeadHash,
    written: Vec<RecordVersion>,
    removed: Vec<RecordId>,
}

/// The version in which a commit has written a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordVersion {
    pub id: RecordId,
    pub version: u64,
}

impl WalletSummary {
    pub(crate) fn new(data_key: Ciphertext) -> Self {
        Self { members: Vec::new(), data_key, commits: Vec::new() }
    }

    /// Adds an accepted push, after which the wallet has this membership.
    pub(crate) fn add(&mut self, push: &Push, membership: &Membership) {
        self.members.clear();
        if !membership.erased() {
            let active = membership.active_members().map(|state| state.id);
            self.members.extend(active.take(MEMBERS_MAX));
        }

        // A healing commit names heads whose changes never arrived here.
        let is_healing = !push.between.is_empty();
        if is_healing || push.records.len() + push.removed.len() > RECORDS_MAX {
            self.commits.clear();
            return;
        }

        let written = push.records.iter();
        let written =
            written.map(|record| RecordVersion { id: record.id, version: record.version });
        self.commits.push(RecentCommit {
            head: push.request(),
            written: written.collect(),
            removed: push.removed.clone(),
        });
        while self.commits.len() > COMMITS_MAX || self.listed_records() > RECORDS_MAX {
            self.commits.remove(0);
        }
    }

    fn listed_records(&self) -> usize {
        self.commits.iter().map(|commit| commit.written.len() + commit.removed.len()).sum()
    }
}

impl RecentCommit {
    /// The records that these commits have written and not removed, by id.
    pub(crate) fn written_by(commits: &[Self]) -> Vec<RecordVersion> {
        let mut latest = BTreeMap::new();
        for commit in commits {
            latest.extend(commit.written.iter().map(|record| (record.id, *record)));
            latest.retain(|id, _| !commit.removed.contains(id));
        }
        latest.into_values().collect()
    }

    /// The records that these commits have removed, the latest first.
    pub(crate) fn removed_by(commits: &[Self]) -> Vec<RecordId> {
        commits.iter().flat_map(|commit| &commit.removed).rev().copied().collect()
    }
}
