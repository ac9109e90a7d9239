//! The results of a push. If it exceeds a limit of the wallet: which changes do not fit, and how much
//! the user must delete.
//!
//! Changes are pushed in this order: deletions, records that shrink, and then the others by size. A push therefore exceeds a limit only
//! if all changes together do, and the amount in [`OverQuota`] is sufficient.

use std::fmt;

use sync::record::RESERVED_PREFIX;
use types::ids::RecordId;

use crate::error::{ClientError, Refusal, Result};
use crate::local::{Change, ChangeInfo, MergeReport};
use crate::wallet::Wallet;

/// Result of a push.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PushReport {
    /// Number of accepted commits.
    pub commits: u32,
    /// Number of written records.
    pub written: usize,
    /// Number of removed records.
    pub removed: usize,
    /// Sequence number of the head after the push.
    pub seq: u64,
    /// Results of merges with changes of other devices.
    pub merged: MergeReport,
}

/// A failed push. The cluster may have accepted a part of it.
#[derive(thiserror::Error)]
#[error("{error}")]
pub struct PartialPush {
    /// The accepted part.
    pub report: PushReport,
    /// Sorted names of records with unconfirmed changes, including deletions.
    pub unsent: Vec<String>,
    /// The limit that the wallet would exceed, if that is the cause. Nodes of earlier versions name it only in the
    /// message of `error`.
    pub over: Option<OverQuota>,
    /// The error of the push.
    pub error: ClientError,
}

/// Shows counts only, because record names are private.
impl fmt::Debug for PartialPush {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { report, unsent, error, .. } = self;
        write!(f, "PartialPush({} commits, {} unsent, {error:?})", report.commits, unsent.len())
    }
}

/// A wallet limit, and by how much the pending changes would exceed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverQuota {
    /// `bytes` or `records`.
    pub unit: &'static str,
    /// The limit.
    pub limit: u64,
    /// How much the user must delete before all changes fit.
    pub excess: u64,
}

impl Wallet {
    pub(in crate::wallet) fn partial_push(
        &self,
        report: PushReport,
        error: ClientError,
    ) -> PartialPush {
        let seq = self.known.as_ref().map_or(0, |known| known.head.head().seq);
        let (error, over) = self.explain_quota(error);
        let unsent = self.unsent().unwrap_or_default();
        PartialPush { report: PushReport { seq, ..report }, unsent, over, error }
    }

    /// Adds advice to the error of a push if the wallet would exceed a limit that deletions help with.
    pub(super) fn explain_quota(&self, error: ClientError) -> (ClientError, Option<OverQuota>) {
        let ClientError::Refused(Refusal::Cluster { code, mut message, found }) = error else {
            return (error, None);
        };
        // An unreadable local copy must not hide the error of the push.
        let over = self.over_quota().ok().flatten().filter(|_| code == "quota_full");
        if let Some(OverQuota { unit, excess, .. }) = &over {
            let what = if *unit == "bytes" { "records with at least" } else { "at least" };
            message += &format!(": delete {what} {excess} {unit}, then push again");
        }
        (Refusal::Cluster { code, message, found }.into(), over)
    }

    fn unsent(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for id in self.local.changed_ids()? {
            let record = match self.local.change(&id)?.map(|change| change.change) {
                Some(Change::Put(record)) => Some(record),
                _ => self.local.at_head(&id)?.and_then(|at_head| at_head.record),
            };
            names.extend(record.map(|record| record.name));
        }
        names.retain(|name| !name.starts_with(RESERVED_PREFIX));
        names.sort_unstable();
        Ok(names)
    }

    /// Calculates by how much the pending changes exceed the limit that the cluster named. `None` if it named no
    /// limit, or one that deletions do not help with.
    fn over_quota(&self) -> Result<Option<OverQuota>> {
        let Some(quota) = &self.exchange.exceeded_quota else { return Ok(None) };
        let changes = self.local.change_infos()?;
        let (unit, total) = match quota.unit.as_str() {
            "bytes" => {
                let growth: i64 = changes.iter().map(|change| change.growth).sum();
                ("bytes", self.local.size()? + growth)
            }
            "records" => {
                let held = self.known.as_ref().map_or(0, |known| known.entries.len());
                let growth = |change: &ChangeInfo| match (change.is_deletion, change.base) {
                    (true, _) => -1,
                    (false, 0) => 1,
                    (false, _) => 0,
                };
                let growth: i64 = changes.iter().map(growth).sum();
                ("records", i64::try_from(held).unwrap_or(i64::MAX).saturating_add(growth))
            }
            _ => return Ok(None),
        };
        let excess = u64::try_from(total).unwrap_or(0).saturating_sub(quota.limit);
        Ok((excess > 0).then_some(OverQuota { unit, limit: quota.limit, excess }))
    }

    /// Returns the ids of all records with a local change, in push order.
    pub(in crate::wallet) fn push_order(&self) -> Result<Vec<RecordId>> {
        Ok(self.ordered_changes()?.into_iter().map(|(id, _)| id).collect())
    }

    /// Like [`Wallet::push_order`], with the size of each envelope.
    pub(super) fn ordered_changes(&self) -> Result<Vec<(RecordId, usize)>> {
        let mut changes = self.local.sized_changes()?;
        // These records were deleted while their first commit was on its way, and the cluster has refused it.
        for (change, _) in
            changes.extract_if(.., |(change, _)| change.is_deletion && change.base == 0)
        {
            self.local.set_change(&change.id, None)?;
        }
        changes.sort_by_key(|(change, bytes)| (!change.is_deletion, change.growth.min(0), *bytes));
        Ok(changes.into_iter().map(|(change, bytes)| (change.id, bytes)).collect())
    }
}
