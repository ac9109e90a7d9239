//! The state that the routes of callers and wallets share.

use std::sync::Arc;
use std::time::Instant;

use arc_swap::ArcSwap;
use credentials::dcql::{Query, VpToken};
use credentials::present::Challenge;
use credentials::verify::Verdict;
use tokio_util::sync::CancellationToken;

use crate::callers::Callers;
use crate::certificates::{self, Identity};
use crate::files::SettingsError;
use crate::lists::CurrentLists;
use crate::metrics::Metrics;
use crate::peers::Peers;
use crate::report::TrustItem;
use crate::sessions::Sessions;
use crate::settings::{Limits, Settings};

pub(crate) struct Service {
    /// The URL at which wallets reach any instance, without a slash at its end.
    pub(crate) public_url: String,
    pub(crate) limits: Limits,
    pub(crate) parties: ArcSwap<Parties>,
    pub(crate) peers: Peers,
    pub(crate) sessions: Sessions,
    pub(crate) lists: CurrentLists,
    pub(crate) metrics: Arc<Metrics>,
    /// Cancelled when the instance takes no new verifications.
    pub(crate) draining: CancellationToken,
    pub(crate) shutdown: CancellationToken,
}

/// The verifier's own identity, and its callers.
#[derive(Default)]
pub(crate) struct Parties {
    pub(crate) identity: Option<Identity>,
    pub(crate) callers: Callers,
}

impl Parties {
    /// Reads the successors of these.
    pub(crate) fn load(
        &self,
        settings: &Settings,
        limits: &Limits,
        report: &mut Vec<TrustItem>,
    ) -> Result<Self, SettingsError> {
        let identity = settings.identity.as_ref();
        let identity = identity.map(|files| certificates::identity(files, &settings.base, report));
        Ok(Self { identity: identity.transpose()?, callers: self.callers.load(settings, limits)? })
    }
}

impl Service {
    pub(crate) async fn verify(
        &self,
        token: &VpToken,
        query: &Query,
        challenge: &Challenge<'_>,
    ) -> Verdict {
        let began = Instant::now();
        let verdict = loop {
            let lists = self.lists.read().await.clone();
            let verdict = lists.verify(token, query, challenge).await;
            // A reload ends the fetches for which the verdict has waited, and may withdraw its trust.
            if !lists.has_stopped() || self.shutdown.is_cancelled() {
                break verdict;
            }
        };
        self.metrics.verification.observe(began.elapsed().as_secs_f64());
        verdict
    }
}
