//! A machine of the simulated cluster: a disk, which persists, and a node, which can crash.
//!
//! The node is the production node, started as `holdfast node` starts it, on a simulated host. A crash
//! ends its process at any moment. From then on its disk handle refuses every call, its connections are
//! closed and its responses reach no client, so its remaining tasks have no effect.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use std::{future, io};

use futures::future::BoxFuture;
use http::Request;
use hyper::body::Incoming as Body;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use net::metrics::Registry;
use net::{ConnectionIdentity, IdentityKind, PeerTls};
use parking_lot::Mutex;
use store::engine::memory::Crash;
use tempfile::TempDir;
use testkit::certificates::{CLUSTER, Certificate};
use tower::Service;
use types::{GroupId, Role};

use super::DCS;
use super::disk::Disk;
use super::event::{Event, Report};
use super::network::{Incoming, Network};
use super::stage::Stage;
use crate::error::with_causes;
use crate::fatal::End;
use crate::log::writer::{Job, Writer};
use crate::node::group::Group;
use crate::raft_types::{LeaderId, Metrics, leader_id, log_id};
use crate::repair::directory::Opened;
use crate::transport::host::{Connected, Host, Purpose};
use crate::{MaintenanceConfig, Node, NodeConfig, Timing, peer_routes};

/// Entries between two snapshots. The number is small, so that nodes that fall behind need a snapshot.
const SNAPSHOT_EVERY: u64 = 100;
/// Bytes that a node's logs may take. They are often cut by size as well.
const LOG_BYTES: u64 = 64 << 10;

/// A machine.
pub(super) struct Machine {
    pub(super) id: u64,
    pub(super) disk: Arc<Disk>,
    /// The role with which the node starts.
    pub(super) role: Mutex<Role>,
    directory: TempDir,
    tls: PeerTls,
    seeds: Vec<String>,
    network: Arc<Network>,
    stage: Arc<Stage>,
    running: Mutex<Running>,
}

#[derive(Default)]
enum Running {
    #[default]
    Down,
    /// A node is being started.
    Starting,
    Up(Node),
}

/// The name of a node.
fn name(node: u64) -> String {
    format!("n{node}")
}

/// The peer address of a node.
pub(super) fn address(node: u64) -> String {
    format!("n{node}:1")
}

impl Machine {
    pub(super) fn new(
        id: u64,
        nodes: u64,
        network: &Arc<Network>,
        stage: &Arc<Stage>,
        ca: &Certificate,
    ) -> Arc<Self> {
        Arc::new(Machine {
            id,
            disk: Disk::new(id, stage.clone()),
            role: Mutex::new(Role::Data),
            directory: super::directory(),
            tls: ca.node(&name(id), DCS[id as usize - 1]),
            seeds: (1..=nodes).map(address).collect(),
            network: network.clone(),
            stage: stage.clone(),
            running: Mutex::default(),
        })
    }

    /// The node, while it runs.
    pub(super) fn node(&self) -> Option<Node> {
        match &*self.running.lock() {
            Running::Up(node) => Some(node.clone()),
            _ => None,
        }
    }

    /// Whether the node runs, and answers for the wallets itself.
    pub(super) fn serves(&self) -> bool {
        self.node().is_some_and(|node| !node.is_remote(super::WALLETS))
    }

    pub(super) fn is_down(&self) -> bool {
        matches!(*self.running.lock(), Running::Down)
    }

    fn config(&self) -> NodeConfig {
        let (name, dc) = (name(self.id), DCS[self.id as usize - 1]);
        NodeConfig {
            role: *self.role.lock(),
            seeds: self.seeds.clone(),
            timing: Timing::default().with_snapshots_every(SNAPSHOT_EVERY),
            maintenance: MaintenanceConfig {
                log_bytes: LOG_BYTES,
                lagging_log_bytes: Some(4 * LOG_BYTES),
                digest_entries: SNAPSHOT_EVERY / 2,
                scrub_every: Duration::ZERO,
                reserve_bytes: 0,
                group_bytes: 0,
                ..MaintenanceConfig::default()
            },
            ..NodeConfig::test(&name, dc, &address(self.id), self.directory.path())
        }
    }

    /// Starts the node. Returns when the start has succeeded or failed.
    pub(super) async fn start(self: &Arc<Self>) {
        let boot = self.disk.boot();
        {
            let mut running = self.running.lock();
            if !matches!(*running, Running::Down) {
                return;
            }
            *running = Running::Starting;
        }
        self.stage.note(format_args!("n{} starts", self.id));
        let mut incoming = self.network.up(self.id);
        let host = Arc::new(SimulatedHost {
            node: self.id,
            boot,
            disk: self.disk.clone(),
            network: self.network.clone(),
        });
        let opened = Opened::from(self.disk.handle());
        let mut registry = Registry::default();
        let started =
            Node::start_on(host, self.config(), opened, self.tls.clone(), &mut registry).await;
        let alive = boot == self.disk.boot();
        let node = match started {
            Ok(node) if alive => node,
            Ok(node) => return stop_tasks(node),
            Err(_) if !alive => return,
            Err(error) => {
                let reason = with_causes(&error);
                self.stage.note(format_args!("n{} did not start: {reason}", self.id));
                if !reason.contains(super::DISK_ERROR) {
                    self.stage.violated(format!("node {} did not start: {reason}", self.id));
                }
                self.crash(Crash::Process);
                return;
            }
        };
        if let Some(quarantine) = node.inner.repairs.quarantine.get() {
            let reason = format!("node {} is in quarantine: {}", self.id, quarantine.reason);
            self.stage.violated(reason);
        }
        *self.running.lock() = Running::Up(node.clone());
        self.stage.note(format_args!("n{} is up", self.id));
        let served = node.clone();
        tokio::spawn(async move {
            while let Some(connection) = incoming.recv().await {
                tokio::spawn(serve(served.clone(), connection));
            }
        });
        tokio::spawn(self.clone().observe(node.clone(), boot));
        let (this, ended) = (self.clone(), node.inner.env.fatal.clone());
        tokio::spawn(async move {
            let end = ended.wait().await;
            if boot == this.disk.boot() {
                this.ended(&end);
            }
        });
    }

    /// Handles a node that ended itself, as its process would.
    fn ended(&self, end: &End) {
        let reason = end.reason();
        self.stage.note(format_args!("n{} ends: {reason}", self.id));
        self.stage.count("nodes that ended over their disk", 1);
        if matches!(end, End::Damaged(..)) || !reason.contains(super::DISK_ERROR) {
            self.stage.violated(format!("node {} ended: {reason}", self.id));
        }
        self.crash(Crash::Process);
    }

    /// Crashes the node. Returns whether it was running.
    pub(super) fn crash(&self, crash: Crash) -> bool {
        let before = std::mem::take(&mut *self.running.lock());
        if matches!(before, Running::Down) {
            return false;
        }
        let lost = self.disk.crash(crash);
        self.stage.note(format_args!(
            "n{} dies ({crash:?}), loses {} records of the log and {} of the state",
            self.id, lost.logged, lost.unlogged
        ));
        self.stage.count("crashes", 1);
        self.stage.count("log records lost", lost.logged as u64);
        self.stage.count("state records lost", lost.unlogged as u64);
        self.stage.happened(&Event::Ended { node: self.id });
        self.network.down(self.id, crash == Crash::Power);
        if let Running::Up(node) = before {
            self.count_installs(&node);
            stop_tasks(node);
        }
        true
    }

    /// Counts the snapshots that a process has installed, when it ends.
    pub(super) fn count_installs(&self, node: &Node) {
        let groups = node.inner.groups.all();
        let installs = groups.values().map(|group| group.state.metrics.installs()).sum();
        self.stage.count("snapshots installed", installs);
    }

    /// Reports every change of the node's state to the checker, until the process ends.
    async fn observe(self: Arc<Self>, node: Node, boot: u64) {
        let mut groups = node.inner.groups.running.subscribe();
        drop(node);
        let mut observed = BTreeSet::new();
        loop {
            let running = groups.borrow_and_update().clone();
            for id in observed.extract_if(.., |id| !running.contains_key(id)) {
                self.stage.count("replicas that left", 1);
                self.stage.happened(&Event::Left { node: self.id, group: id });
            }
            for (id, group) in running.iter() {
                if observed.insert(*id) {
                    tokio::spawn(self.clone().observe_group(group.clone(), boot));
                }
            }
            drop(running);
            if groups.changed().await.is_err() || boot != self.disk.boot() {
                return;
            }
        }
    }

    async fn observe_group(self: Arc<Self>, group: Arc<Group>, boot: u64) {
        let (mut report, mut applied) = (group.report(), group.state.applied());
        while boot == self.disk.boot() && !group.stopped.is_cancelled() {
            drop(report.seen());
            applied.mark_unchanged();
            self.report(&group);
            let more = tokio::select! {
                biased;
                more = report.changed() => more,
                more = applied.changed() => more.is_ok(),
            };
            if !more {
                return;
            }
        }
    }

    /// Reports the node's state in one group to the checker.
    fn report(&self, group: &Group) {
        let report = {
            let report = group.report();
            let seen = report.now();
            if seen.running_state.is_err() {
                return;
            }
            let (applied, digest) = {
                let machine = group.state.machine.lock();
                (machine.applied().position, machine.digest())
            };
            let sets = seen.membership_config.membership().get_joint_config();
            Report {
                leads: leadership(&seen),
                committed: seen.local_committed,
                applied: applied.map(|at| (log_id(&at), digest)),
                voters: sets.clone(),
                voters_at: *seen.membership_config.log_id(),
            }
        };
        let event = Event::Reported { node: self.id, group: group.id, report: &report };
        self.stage.happened(&event);
    }

    /// Whether the node leads a group, by its own report.
    pub(super) fn leads(&self, group: GroupId) -> bool {
        self.leadership(group).is_some()
    }

    /// The leadership that the node holds in a group, by its own report.
    pub(super) fn leadership(&self, group: GroupId) -> Option<LeaderId> {
        let group = self.node()?.inner.groups.get(group)?;
        let report = group.report();
        let seen = report.now();
        leadership(&seen)
    }
}

/// The leadership that a node reports. Not taken from the reported vote, which is the last one on disk: a
/// leader leads before the sync of its committed vote ends.
fn leadership(seen: &Metrics) -> Option<LeaderId> {
    (seen.state == openraft::ServerState::Leader).then(|| leader_id(seen.current_term, seen.id))
}

/// Stops the remaining tasks of a dead node.
fn stop_tasks(node: Node) {
    node.inner.env.tasks.stopping.cancel();
    tokio::spawn(async move {
        let groups = node.inner.groups.all();
        for group in groups.values() {
            let _ = group.raft.shutdown().await;
        }
        let _ = node.inner.groups.queue.push(Job::Stop);
    });
}

/// The server side of one connection, as the listener serves it behind TLS.
async fn serve(node: Node, connection: Incoming) {
    let Incoming { stream, from } = connection;
    let identity = identity(from);
    let router = peer_routes(&node);
    let service = hyper::service::service_fn(move |mut request: Request<Body>| {
        request.extensions_mut().insert(identity.clone());
        router.clone().call(request)
    });
    let mut server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
    // The date header has the real time, but a repeated run must send the same bytes.
    server.timer(TokioTimer::new()).auto_date_header(false);
    let _ = server.serve_connection(TokioIo::new(stream), service).await;
}

fn identity(node: u64) -> ConnectionIdentity {
    ConnectionIdentity {
        cluster: CLUSTER.to_owned(),
        kind: IdentityKind::Node,
        name: name(node),
        dc: DCS[node as usize - 1].to_owned(),
    }
}

/// The host of one process of a node.
struct SimulatedHost {
    node: u64,
    boot: u64,
    disk: Arc<Disk>,
    network: Arc<Network>,
}

impl Host for SimulatedHost {
    fn connect<'a>(
        &'a self,
        address: &'a str,
        _purpose: Purpose,
    ) -> BoxFuture<'a, io::Result<Connected>> {
        Box::pin(async move {
            let to = address.trim_start_matches('n').trim_end_matches(":1").parse::<u64>();
            let to = to.map_err(io::Error::other)?;
            if self.boot != self.disk.boot() {
                return future::pending().await;
            }
            let stream = self.network.connect(self.node, to).await?;
            if self.boot != self.disk.boot() {
                return future::pending().await;
            }
            Ok(Connected { stream: Box::new(stream), identity: identity(to) })
        })
    }

    fn write_log(&self, writer: Writer) -> io::Result<Option<JoinHandle<()>>> {
        let disk = self.disk.clone();
        tokio::spawn(writer.run_paced(move || tokio::time::sleep(disk.sync_time())));
        Ok(None)
    }
}
