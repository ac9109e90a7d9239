//! A verifier that serves requests: its reload, its drain and its end.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use net::metrics::Registry;
use rustls::ServerConfig;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::DropGuard;

use crate::certificates;
use crate::files::SettingsError;
use crate::lists;
use crate::service::Service;
use crate::settings::Settings;

const DRAIN_INTERVAL: Duration = Duration::from_millis(50);

/// A verifier that serves requests. Dropping it closes its connections at once.
pub struct Running {
    pub(crate) url: String,
    pub(crate) metrics_url: Option<String>,
    /// Those of the start, with the present files for TLS.
    pub(crate) settings: Settings,
    pub(crate) tls: Option<Arc<ArcSwap<ServerConfig>>>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) service: Arc<Service>,
    pub(crate) shutdown: DropGuard,
    pub(crate) main_port: JoinSet<()>,
    pub(crate) _background: JoinSet<()>,
}

impl Running {
    /// The URL of the main port, without a slash at its end.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The URL of the port for metrics and probes, if there is one.
    pub fn metrics_url(&self) -> Option<&str> {
        self.metrics_url.as_deref()
    }

    /// All metrics.
    pub fn metrics(&self) -> &Registry {
        &self.registry
    }

    /// Reads the TLS certificate again, for new connections. After an error, the old one stays in use.
    pub fn reload_tls(&self) -> Result<(), SettingsError> {
        if let (Some(tls), Some(files)) = (&self.tls, &self.settings.tls) {
            let mut report = Vec::new();
            tls.store(Arc::new(certificates::tls(files, &self.settings.base, &mut report)?));
            self.service.metrics.publish(&report);
        }
        Ok(())
    }

    /// Applies new identity, trust and tokens. Open verifications and cached lists stay. After an error, all stays.
    ///
    /// [`reload_tls`](Self::reload_tls) then reads the files that the new settings name.
    pub async fn reload(&mut self, new: Settings) -> Result<(), SettingsError> {
        new.check()?;
        let (service, mut report) = (&self.service, Vec::new());
        let parties = service.parties.load().load(&new, &service.limits, &mut report)?;
        lists::reload(&service.lists, new.of_lists(), &mut report, &service.shutdown).await?;
        service.parties.store(Arc::new(parties));
        service.metrics.publish(&report);
        for setting in self.settings.changes_for_restart(&new) {
            tracing::warn!(setting, "this change needs a restart");
        }
        if let (Some(files), Some(new)) = (&mut self.settings.tls, new.tls) {
            *files = new;
        }
        Ok(())
    }

    /// Refuses new verifications, and waits up to `limits.drain_s` until the callers have the results of the open ones.
    pub async fn drain(&self) {
        let Service { draining, sessions, limits, .. } = &*self.service;
        let deadline = Instant::now() + Duration::from_secs(limits.drain_s);
        draining.cancel();
        loop {
            sleep(DRAIN_INTERVAL).await;
            match sessions.count() {
                0 => return,
                open if Instant::now() >= deadline => {
                    return tracing::warn!(
                        open,
                        "limits.drain_s has passed: open verifications are lost"
                    );
                }
                _ => {}
            }
        }
    }

    /// Closes the port, answers waiting calls at once, and lets the other requests finish.
    pub async fn stop(self) {
        drop(self.shutdown);
        self.main_port.join_all().await;
    }
}
