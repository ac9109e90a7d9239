//! The environment that all components of a node share.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use net::PeerTls;
use store::Engine;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::NodeConfig;
use crate::disk::stall::StallDetector;
use crate::fatal::FatalSignal;
use crate::membership::cluster_view::ClusterView;
use crate::metrics::NodeMetrics;
use crate::room::space::Disks;
use crate::state_machine::apply_threads::ApplyThreads;
use crate::transport::host::Host;

/// Settings, storage, threads, connections and tasks of a node.
pub(crate) struct Env {
    pub(crate) config: NodeConfig,
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) disk: Arc<StallDetector>,
    pub(crate) disks: Disks,
    pub(crate) apply_threads: ApplyThreads,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) tls: PeerTls,
    pub(crate) cluster: ClusterView,
    pub(crate) metrics: NodeMetrics,
    pub(crate) fatal: FatalSignal,
    pub(crate) tasks: Tasks,
}

/// The background tasks of a node.
#[derive(Default)]
pub(crate) struct Tasks {
    /// Set when all tasks must end.
    pub(crate) stopping: CancellationToken,
    pub(crate) tracker: TaskTracker,
}

impl Tasks {
    /// Runs a task until the node stops.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(task.boxed());
    }

    /// Not generic, so that tokio's part of a task is compiled once.
    fn spawn_boxed(&self, task: BoxFuture<'static, ()>) {
        let stopping = self.stopping.clone();
        self.tracker.spawn(async move {
            tokio::select! { () = task => {}, () = stopping.cancelled() => {} }
        });
    }

    /// Runs `work` on `state` at intervals until the node stops.
    pub(crate) fn repeat<S: Send + Sync + 'static, F: Future<Output = ()> + Send>(
        &self,
        period: Duration,
        state: Arc<S>,
        mut work: impl FnMut(Arc<S>) -> F + Send + 'static,
    ) {
        self.spawn(async move {
            let mut ticks = interval(period);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                work(state.clone()).await;
            }
        });
    }
}
