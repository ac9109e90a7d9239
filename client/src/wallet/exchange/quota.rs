//! Explains a failed push: which changes were not sent, and how much the user must delete if they exceed a limit.

use std::fmt;

use super::Exchange;
use super::push::PushReport;
use crate::error::{ClientError, Refusal, Result};
use crate::local::ChangeInfo;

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

impl Exchange {
    pub(crate) fn partial_push(&self, report: PushReport, error: ClientError) -> PartialPush {
        let seq = self.records.seq();
        let (error, over) = self.explain_quota(error);
        let unsent = self.records.unsent_names().unwrap_or_default();
        PartialPush { report: PushReport { seq, ..report }, unsent, over, error }
    }

    /// Adds advice to the error of a push if the wallet would exceed a limit that deletions help with.
    pub(crate) fn explain_quota(&self, error: ClientError) -> (ClientError, Option<OverQuota>) {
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

    /// Calculates by how much the pending changes exceed the limit that the cluster named. `None` if it named no
    /// limit, or one that deletions do not help with.
    fn over_quota(&self) -> Result<Option<OverQuota>> {
        let Some(quota) = &self.upload_state.exceeded_quota else { return Ok(None) };
        let changes = self.records.local.change_infos()?;
        let (unit, total) = match quota.unit.as_str() {
            "bytes" => {
                let growth: i64 = changes.iter().map(|change| change.growth).sum();
                ("bytes", self.records.local.size()? + growth)
            }
            "records" => {
                let held = self.records.known_if_any().map_or(0, |known| known.entries.len());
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
}
