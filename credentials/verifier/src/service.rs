//! The state that the routes of callers and wallets share.

use std::sync::Arc;
use std::time::Instant;

use credentials::dcql::{Query, VpToken};
use credentials::present::Challenge;
use credentials::verify::Verdict;
use tokio_util::sync::CancellationToken;

use crate::callers::Callers;
use crate::certificates::Identity;
use crate::lists::Lists;
use crate::metrics::Metrics;
use crate::peers::Peers;
use crate::sessions::Sessions;
use crate::settings::Limits;

pub(crate) struct Service {
    /// The URL at which wallets reach any instance, without a slash at its end.
    pub(crate) public_url: String,
    pub(crate) limits: Limits,
    pub(crate) identity: Option<Identity>,
    pub(crate) callers: Callers,
    pub(crate) peers: Peers,
    pub(crate) sessions: Sessions,
    pub(crate) lists: Lists,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) shutdown: CancellationToken,
}

impl Service {
    pub(crate) async fn verify(
        &self,
        token: &VpToken,
        query: &Query,
        challenge: &Challenge<'_>,
    ) -> Verdict {
        let began = Instant::now();
        let verdict = self.lists.verify(token, query, challenge).await;
        self.metrics.verification.observe(began.elapsed().as_secs_f64());
        verdict
    }
}
