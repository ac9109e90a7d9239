//! An open wallet. Its pull and push are those of the exchange, with the work of the topics that belongs to them: healing
//! before a second attempt, and housekeeping afterwards.
//!
//! Deep futures are `boxed`, because their types would count towards the recursion limit of the caller's crate.

use std::sync::Arc;

use futures::FutureExt;

#[cfg(feature = "credentials")]
use super::credentials::CredentialStore;
use super::exchange::Exchange;
use super::exchange::policy::Policy;
use super::exchange::push::{Push, PushReport};
use super::exchange::quota::PartialPush;
use super::heal::automatic::AutomaticHealing;
use super::records::Records;
use super::records::store::PullReport;
use crate::error::{ClientError, Refusal, Result, Usage};
use crate::keys::KeyFile;

pub(super) mod edit;
pub(super) mod follower;

/// One call's view of an open wallet.
pub(crate) struct Core {
    pub(crate) exchange: Exchange,
    pub(crate) key_file: Arc<KeyFile>,
    pub(crate) healing: Arc<AutomaticHealing>,
    /// Whether the recovery of this process has continued a restored wallet.
    pub(crate) was_restored: bool,
    /// Names the pairing or recovery that was unfinished when the wallet was opened.
    pub(crate) interrupted: Option<&'static str>,
}

impl Core {
    pub(crate) fn new(exchange: Exchange, key_file: KeyFile) -> Self {
        Self {
            exchange,
            key_file: key_file.into(),
            healing: Arc::default(),
            was_restored: false,
            interrupted: None,
        }
    }

    /// Returns another view, at the same head. Copies no data.
    pub(crate) fn view(&self) -> Self {
        Self {
            exchange: self.exchange.view(),
            key_file: self.key_file.clone(),
            healing: self.healing.clone(),
            ..*self
        }
    }

    pub(crate) fn records(&self) -> &Records {
        &self.exchange.records
    }

    #[cfg(feature = "credentials")]
    pub(crate) fn credentials(&self) -> CredentialStore<'_> {
        CredentialStore::of(self.records())
    }

    /// Fails while the device lacks the wallet, because its pairing or recovery was interrupted.
    pub(crate) fn check_finished(&self) -> Result<()> {
        match self.interrupted {
            Some(operation) if !self.records().is_member() => {
                Err(Usage::Unfinished(operation).into())
            }
            _ => Ok(()),
        }
    }

    /// Begins a call of the cluster: takes over the head of the local copy, and finishes an interrupted download.
    pub(crate) async fn resume_online(&mut self) -> Result<()> {
        self.exchange.resume().await?;
        if self.check_finished().is_err() {
            self.pull().boxed().await?;
        }
        Ok(())
    }

    /// See [`Exchange::catch_up`]. Heals if that is allowed.
    pub(crate) async fn catch_up(&mut self) -> Result<Option<PullReport>> {
        let pulled = self.healing.catch_up(&mut self.exchange).await;
        if let Ok(_) | Err(ClientError::Refused(Refusal::NotActive(_))) = pulled {
            // The cluster refuses a device that it has never admitted.
            self.check_finished()?;
        }
        pulled
    }

    /// The exchange for a topic that pulls by itself, after a healing if one is allowed and needed.
    pub(crate) async fn healed(&mut self) -> Result<&mut Exchange> {
        if self.healing.is_allowed() {
            self.catch_up().await?;
        }
        Ok(&mut self.exchange)
    }

    pub(crate) async fn pull(&mut self) -> Result<PullReport> {
        self.exchange.resume().await?;
        let before = self.exchange.known().ok().cloned();
        let own_report = self.catch_up().await?;
        self.exchange.retry_after_rotation(before.as_deref()).boxed().await;
        self.exchange.complete_heads().boxed().await;
        self.exchange.resume().await?;

        let seq = self.records().seq();
        let report = match (own_report, before) {
            (Some(report), _) if report.seq == seq => report,
            // Another call has pulled for this one, or a later step has stored more.
            (_, Some(before)) => self.records().report_since(&before)?,
            (report, None) => PullReport { seq, ..report.unwrap_or_default() },
        };
        self.finish_pull(report)
    }

    pub(crate) async fn pull_at_least(&mut self) -> Result<PullReport> {
        let report = self.exchange.pull_at_least().boxed().await?;
        self.finish_pull(report)
    }

    fn finish_pull(&self, report: PullReport) -> Result<PullReport> {
        finish_sync(&self.exchange);
        Ok(PullReport { merged: self.records().local.take_merged()?, ..report })
    }

    pub(crate) async fn push(&mut self) -> Result<PushReport> {
        let mut push = Push::new(Policy::Merging, None);
        let sent = self.send(&mut push).await;
        sent.map_err(|error| self.exchange.explain_quota(error).0)?;
        Ok(PushReport { merged: self.records().local.take_merged()?, ..push.report })
    }

    pub(crate) async fn push_or_explain(&mut self) -> Result<PushReport, Box<PartialPush>> {
        let mut push = Push::new(Policy::Merging, None);
        let sent = self.send(&mut push).await;

        let mut report = push.report;
        let taken = self.records().local.take_merged().map(|merged| report.merged = merged);
        match sent.and(taken.map_err(ClientError::from)) {
            Ok(()) => Ok(report),
            Err(error) => Err(Box::new(self.exchange.partial_push(report, error))),
        }
    }

    pub(crate) async fn push_unmerged(&mut self) -> Result<PushReport> {
        let mut push = Push::new(Policy::Immediate, None);
        self.send(&mut push).await?;
        Ok(push.report)
    }

    /// Sends the commits of a push. Heals if that is allowed.
    pub(crate) async fn send(&mut self, push: &mut Push) -> Result<()> {
        let mut sent = self.exchange.push(push).boxed().await;
        if self.healing.heal_if_lost(&mut self.exchange).await? {
            sent = self.exchange.push(push).boxed().await;
            self.healing.take_events(&mut self.exchange);
        }
        sent?;
        finish_sync(&self.exchange);
        Ok(())
    }

    /// Gives device-bound files the records that a merge has taken from them.
    pub(crate) fn refile(&self) -> Result<()> {
        #[cfg(feature = "credentials")]
        self.credentials().refile_kept()?;
        Ok(())
    }
}

/// The housekeeping after a pull or a commit. Only logs failures, because the next one repeats it.
pub(crate) fn finish_sync(exchange: &Exchange) {
    if let Err(error) = exchange.records.purge_due(exchange.client.node_time_ms()) {
        tracing::warn!(%error, "replaced values stay until the next pull");
    }
    #[cfg(all(feature = "credentials", feature = "directory"))]
    if let Err(error) = CredentialStore::of(&exchange.records).update_migration_file() {
        tracing::warn!(%error, "the Migration Object is out of date");
    }
}
