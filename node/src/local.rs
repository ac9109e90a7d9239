//! Access to a running node for the services that share its process: console, status page and scheduled backups.
//!
//! They use the admin API like any operator's tool, through a connection in memory. So their requests pass the same
//! gate and leave the same audit leaves.

use crate::{config::Config, metrics::ProgramMetrics};
use axum::{Extension, Router};
use futures::future::join_all;
use hyper::server::conn::http2;
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    service::TowerToHyperService,
};
use net::{ConnectionIdentity, IdentityKind};
use raft::Node;
pub use services::ReadExport;
use services::error::ServiceError;
use std::{io, sync::Arc, time::Duration};
use store::Reader;
use tokio::runtime::Handle;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tonic::transport::{Channel, Endpoint};
use types::{GroupId, NodeInfo};

/// Bytes that each direction of a connection buffers.
const BUFFER: usize = 256 << 10;
/// The greatest age of a read index that shows a group to be available.
const RECENT: Duration = Duration::from_secs(2);

/// The node of this process. Cheap to clone.
#[derive(Clone)]
pub struct Local {
    /// Its configuration.
    pub config: Arc<Config>,
    /// Gets a notification when a caller waits for the scheduled journal.
    pub journal_wake: services::JournalWake,
    pub(crate) node: Node,
    pub(crate) api: Router,
    pub(crate) service: api::Service,
    pub(crate) tasks: TaskTracker,
    pub(crate) metrics: ProgramMetrics,
    pub(crate) draining: CancellationToken,
}

impl Local {
    /// A connection on which every request is one of this operator. The caller has authenticated them.
    pub fn channel(&self, operator: &str) -> Channel {
        let (cluster, name) = (self.config.identity.cluster.clone(), operator.to_owned());
        let identity =
            ConnectionIdentity { cluster, kind: IdentityKind::Operator, name, dc: String::new() };
        let service = TowerToHyperService::new(self.api.clone().layer(Extension(identity)));
        let connect = tower::service_fn(move |_| {
            let (client, server) = tokio::io::duplex(BUFFER);
            tokio::spawn(
                http2::Builder::new(TokioExecutor::new())
                    .serve_connection(TokioIo::new(server), service.clone()),
            );
            std::future::ready(io::Result::Ok(TokioIo::new(client)))
        });
        Endpoint::from_static("http://local").connect_with_connector_lazy(connect)
    }

    /// The name of the operator that a connection's certificate names.
    ///
    /// # Errors
    /// It names no operator of this cluster, or one whose bar this node knows.
    pub fn operator<'a>(
        &self,
        identity: Option<&'a ConnectionIdentity>,
    ) -> Result<&'a str, ServiceError> {
        let identity = identity.ok_or(ServiceError::Operator)?;
        self.service.check_operator(identity)?;
        Ok(&identity.name)
    }

    /// Runs a task until the node begins to drain. It has a thread of its own, so it may block without delaying Raft.
    pub fn spawn<Task: Future<Output = ()>>(
        &self,
        task: impl FnOnce(Local) -> Task + Send + 'static,
    ) {
        let (local, draining) = (self.clone(), self.draining.clone());
        self.tasks.spawn_blocking(move || {
            Handle::current().block_on(draining.run_until_cancelled(task(local)))
        });
    }

    /// Lets the node read expired audit leaves from the exports in its settings.
    pub fn read_audit_exports(&self, open: impl Fn(&str) -> ReadExport) {
        let (settings, exports) = (&self.config.settings.audit, self.service.audit_exports());
        if !settings.export_to.is_empty() {
            exports.current.get_or_init(|| open(&settings.export_to));
        }
        let earlier = settings.earlier_exports.iter().map(|place| open(place));
        exports.earlier.get_or_init(|| earlier.collect());
    }

    /// Shows in the metrics whether the last export of the audit log has failed.
    pub fn note_audit_export(&self, has_failed: bool) {
        self.metrics.audit_export_failing.set(has_failed.into());
    }

    /// Shows the problems of the schedule's archive in the status, and the number of its damaged backups in the metrics.
    pub fn note_archive(&self, problems: Vec<String>, damaged_backups: usize) {
        self.service.set_archive_problems(problems);
        self.metrics.backups_damaged.set(i64::try_from(damaged_backups).unwrap_or(i64::MAX));
    }

    /// Waits until this node leads group 0, or until it does not.
    pub async fn until_leads(&self, wanted: bool) {
        while self.node.is_leader(GroupId::SYSTEM) != wanted {
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// This node's state of group 0, however old; `None` outside a cluster.
    pub fn cluster_state(&self) -> Option<Reader> {
        self.node.replica(GroupId::SYSTEM).ok()
    }

    /// Whether an operator has paused the background work.
    pub fn is_paused(&self) -> bool {
        self.node.is_paused()
    }

    /// Whether some wallets are without a leader. `None` if this node reaches no majority at all, and cannot tell.
    pub async fn has_outage(&self) -> Option<bool> {
        let owners = self.node.slot_owners();
        let reads = join_all(owners.iter().map(|group| self.node.can_read(*group, RECENT))).await;
        if !reads.is_empty() && !reads.contains(&false) {
            return Some(false);
        }
        let groups = self.node.status().await.groups;
        let (led, lost): (Vec<_>, Vec<_>) = groups.iter().partition(|group| group.leader.is_some());
        (!led.is_empty()).then(|| lost.iter().any(|lost| owners.contains(&lost.group)))
    }

    /// The nodes in service.
    pub fn nodes(&self) -> Vec<NodeInfo> {
        self.node.nodes().into_iter().filter(|node| node.state.counts()).collect()
    }

    /// Whether the schedule has no backup that the cluster can count on: none was recorded, as right after format level 7
    /// began, or wallets were restored since.
    pub fn lacks_scheduled_backup(&self) -> bool {
        let archives = self.cluster_state().and_then(|state| state.archives().ok());
        let is_restored = || self.node.replica(GroupId::PUBLIC).ok()?.restore().ok()?;
        match archives.and_then(|archives| archives.scheduled.newest) {
            None => self.node.level() >= store::formats::RECOVERABLE_LEVEL,
            Some(newest) => {
                services::has_no_wallets(&newest) && is_restored().is_some() && self.has_wallets()
            }
        }
    }

    /// Whether a group on this node has a wallet.
    pub fn has_wallets(&self) -> bool {
        let wallets = |group| Some(self.node.replica(group).ok()?.counters().ok()?.wallets);
        self.node.wallet_groups().into_iter().any(|group| wallets(group) > Some(0))
    }
}
