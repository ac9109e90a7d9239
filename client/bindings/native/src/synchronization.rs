//! Pushes and pulls, and the repair of a cluster that has lost changes.

use crate::error::{Result, SdkError};
use crate::wallet::{SharedWallet, on_runtime};

/// Names of the records that two devices changed at once.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct MergeReport {
    /// The local value lost, and is kept as a conflict.
    pub set_aside: Vec<String>,
    /// Deleted elsewhere, but edited here.
    pub survived: Vec<String>,
    /// Deleted here, but edited elsewhere.
    pub kept: Vec<String>,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct PushReport {
    pub commits: u32,
    pub written: u64,
    pub removed: u64,
    pub seq: u64,
    pub merged: MergeReport,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct PullReport {
    pub seq: u64,
    pub is_unchanged: bool,
    pub changed: Vec<String>,
    pub removed: u64,
    pub merged: MergeReport,
}

/// How far a push came. `code` and `reason` are those of its error, if it had one.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct PushOutcome {
    pub report: PushReport,
    pub unsent: Vec<String>,
    pub over: Option<OverQuota>,
    pub code: Option<String>,
    pub reason: Option<String>,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct OverQuota {
    pub unit: String,
    pub limit: u64,
    pub excess: u64,
}

/// This device's history against that of another.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Comparison {
    pub is_forked: bool,
    /// Commits that only this device has.
    pub ahead: u64,
    /// Commits that only the other device has.
    pub behind: u64,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Healed {
    /// Lost commits that the cluster has again.
    pub returned: u64,
    pub has_merged: bool,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Sends the local changes, merged with those of other devices.
    pub async fn push(&self) -> Result<PushReport, SdkError> {
        on_runtime!(self, |wallet| wallet.push().await?.into())
    }

    /// Like `push`, but a failure tells which changes were not sent.
    pub async fn push_or_explain(&self) -> Result<PushOutcome, SdkError> {
        let (report, unsent, over, error) =
            match on_runtime!(self, |wallet| wallet.push_or_explain().await)? {
                Ok(report) => (report, Vec::new(), None, None),
                Err(partial) => (partial.report, partial.unsent, partial.over, Some(partial.error)),
            };
        let over = over.map(|client::OverQuota { unit, limit, excess }| OverQuota {
            unit: unit.into(),
            limit,
            excess,
        });
        let code = error.as_ref().map(|error| error.code().into());
        let reason = error.map(|error| SdkError::from(error).to_string());
        Ok(PushOutcome { report: report.into(), unsent, over, code, reason })
    }

    /// Like `push`, but fails with the code `conflict` if another device was first.
    pub async fn push_unmerged(&self) -> Result<PushReport, SdkError> {
        on_runtime!(self, |wallet| wallet.push_unmerged().await?.into())
    }

    /// Fetches and verifies the changes of other devices.
    pub async fn pull(&self) -> Result<PullReport, SdkError> {
        on_runtime!(self, |wallet| wallet.pull().await?.into())
    }

    /// Like `pull`, but accepts a state that is up to a second old.
    pub async fn pull_at_least(&self) -> Result<PullReport, SdkError> {
        on_runtime!(self, |wallet| wallet.pull_at_least().await?.into())
    }

    pub fn comparison_code(&self) -> Result<String, SdkError> {
        Ok(self.0.comparison_code()?)
    }

    pub fn compare(&self, code: String) -> Result<Comparison, SdkError> {
        let (is_forked, ahead, behind) = match self.0.compare(&code)? {
            client::Comparison::Same => (false, 0, 0),
            client::Comparison::Ahead(commits) => (false, commits, 0),
            client::Comparison::Behind(commits) => (false, 0, commits),
            client::Comparison::Forked => (true, 0, 0),
        };
        Ok(Comparison { is_forked, ahead, behind })
    }

    /// Lets pulls, pushes, transactions and watches heal a restored cluster where that needs no merge.
    pub fn heal_automatically(&self, registration_token: Option<String>) {
        self.0.heal_automatically(&registration_token.unwrap_or_default());
    }

    /// How often that has happened.
    pub fn healings(&self) -> u64 {
        self.0.healings()
    }

    /// Returns lost changes to the cluster. A cluster that has lost the whole wallet may need a registration token.
    pub async fn heal(
        &self,
        merges_fork: bool,
        registration_token: Option<String>,
    ) -> Result<Healed, SdkError> {
        let token = registration_token.unwrap_or_default();
        Ok(match on_runtime!(self, |wallet| wallet.heal(&token, merges_fork).await?)? {
            client::Healed::Nothing => Healed { returned: 0, has_merged: false },
            client::Healed::Returned(commits) => {
                Healed { returned: commits as u64, has_merged: false }
            }
            client::Healed::Merged => Healed { returned: 0, has_merged: true },
        })
    }
}

impl From<client::MergeReport> for MergeReport {
    fn from(report: client::MergeReport) -> Self {
        Self {
            set_aside: Vec::from_iter(report.set_aside),
            survived: Vec::from_iter(report.survived),
            kept: Vec::from_iter(report.kept),
        }
    }
}

impl From<client::PushReport> for PushReport {
    fn from(report: client::PushReport) -> Self {
        Self {
            commits: report.commits,
            written: report.written as u64,
            removed: report.removed as u64,
            seq: report.seq,
            merged: report.merged.into(),
        }
    }
}

impl From<client::PullReport> for PullReport {
    fn from(report: client::PullReport) -> Self {
        Self {
            seq: report.seq,
            is_unchanged: report.unchanged,
            changed: report.changed,
            removed: report.removed as u64,
            merged: report.merged.into(),
        }
    }
}
