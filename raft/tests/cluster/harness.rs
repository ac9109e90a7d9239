//! Nodes that tests can start, stop and query.

use std::fs::File;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use net::PeerTls;
use net::listener::{self, ConnectionLimits};
use net::metrics::Registry;
use raft::{
    ClusterError, MaintenanceConfig, NewCluster, Node, NodeConfig, OperationId, StartError, Timing,
    peer_routes,
};
use store::command::SystemCommand;
use store::engine::rocks::Memory;
use store::formats::Levels;
use store::{Caller, Command, Policy, Reply};
use tempfile::TempDir;
use testkit::certificates::Certificate;
use testkit::wait::within;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use types::{GroupId, NodeId, RequestId, Role};

/// Time limit for anything that a test waits for.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// The first wallet group.
pub const WALLETS: GroupId = GroupId::FIRST_WALLET;

static NUMBER: AtomicU64 = AtomicU64::new(1);

/// A new id for an admin request.
pub fn operation() -> OperationId {
    let first = OperationId { caller: Caller::named("test"), request: RequestId::ZERO };
    first.step("test", NUMBER.fetch_add(1, Ordering::Relaxed))
}

/// A command that stores a value in a group's policy.
///
/// It counts no earlier requests, so the group would refuse it as too old once a receipt is deleted. A fast machine
/// reaches the default limit of receipts within a test, so this policy keeps them all.
pub fn set_policy(operation: OperationId, value: u32) -> Command {
    let policy = Policy { tombstones: value, receipts: u32::MAX, ..Policy::default() };
    Command::System(operation.admin_request(0), Box::new(SystemCommand::SetPolicy(policy)))
}

/// Reserves a free port while the socket lives. A node can listen on it, but the kernel gives it to no other test.
fn reserve_port() -> (String, TcpSocket) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    (socket.local_addr().unwrap().to_string(), socket)
}

/// A machine with its name, address and directory, and its node while it runs.
pub struct Machine {
    pub name: String,
    pub dc: String,
    pub role: Role,
    pub address: String,
    pub seeds: Vec<String>,
    pub timing: Timing,
    pub maintenance: MaintenanceConfig,
    tls: PeerTls,
    /// Former addresses stay reserved too, since other nodes still call them.
    ports: Vec<TcpSocket>,
    directory: TempDir,
    running: Option<Running>,
}

struct Running {
    node: Node,
    registry: Registry,
    end: CancellationToken,
    serving: JoinHandle<()>,
}

impl Machine {
    pub fn new(ca: &Certificate, name: &str, dc: &str) -> Self {
        Machine::with_tls(ca.node(name, dc), name, dc)
    }

    pub fn with_tls(tls: PeerTls, name: &str, dc: &str) -> Self {
        let (address, port) = reserve_port();
        Machine {
            name: name.to_owned(),
            dc: dc.to_owned(),
            role: Role::Data,
            address,
            seeds: Vec::new(),
            timing: Timing::default(),
            maintenance: MaintenanceConfig::default(),
            tls,
            ports: vec![port],
            directory: tempfile::tempdir().unwrap(),
            running: None,
        }
    }

    fn config(&self) -> NodeConfig {
        NodeConfig {
            name: self.name.clone(),
            dc: self.dc.clone(),
            role: self.role,
            peer: self.address.clone(),
            endpoint: format!("https://{}", self.address),
            directory: self.directory.path().to_owned(),
            seeds: self.seeds.clone(),
            timing: self.timing.clone(),
            proposal_bytes: raft::PROPOSAL_BYTES,
            levels: Levels::OF_THIS_RELEASE,
            maintenance: self.maintenance,
        }
    }

    pub async fn start(&mut self) -> Result<(), StartError> {
        // A start that failed may have left it open.
        self.wait_until_closed().await;
        let memory = Memory { block_cache: 8 << 20, write_buffer: 8 << 20 };
        let opened = raft::open(self.directory.path(), memory, self.maintenance)?;
        let mut registry = Registry::default();
        let node = Node::start(self.config(), opened, self.tls.clone(), &mut registry).await?;
        let listener = TcpListener::bind(&self.address).await.unwrap();
        let (end, routes, tls) = (CancellationToken::new(), peer_routes(&node), self.tls.server());
        let stop = end.clone();
        let serving = tokio::spawn(async move {
            listener::serve(listener, tls, routes, stop, ConnectionLimits::PEER).await;
        });
        self.running = Some(Running { node, registry, end, serving });
        Ok(())
    }

    /// Stops the node. Without time for a hand-over, it stops as if its cable had been pulled. Drop its clones and its
    /// readers first, because this waits until the database is closed.
    pub async fn stop(&mut self, hand_over: Duration) {
        if let Some(running) = self.running.take() {
            running.node.shutdown(hand_over).await;
            running.end.cancel();
            running.serving.await.unwrap();
        }
        self.wait_until_closed().await;
    }

    /// A real process closes its database when it ends. Here the last reader does, on a thread that all nodes share.
    /// If the directory were deleted meanwhile, RocksDB would hold that thread for a second after each failed write.
    async fn wait_until_closed(&self) {
        let Ok(database) = File::open(self.directory.path().join("db")) else { return };
        within(PATIENCE, "the database is closed", async || database.try_lock().is_ok()).await;
    }

    /// Replaces the directory with an empty one.
    pub fn wipe(&mut self) {
        assert!(self.running.is_none(), "a running node's directory");
        self.directory = tempfile::tempdir().unwrap();
    }

    /// Stops the node, and returns a copy of its directory.
    pub async fn copy_when_stopped(&mut self) -> TempDir {
        self.stop(Duration::ZERO).await;
        let copy = tempfile::tempdir().unwrap();
        copy_files(self.directory.path(), copy.path());
        copy
    }

    /// Replaces the directory with a copy.
    pub fn put_back(&mut self, copy: TempDir) {
        assert!(self.running.is_none(), "a running node's directory");
        self.directory = copy;
    }

    /// Chooses another address for the next start.
    pub fn move_to_free_port(&mut self) {
        let (address, port) = reserve_port();
        self.address = address;
        self.ports.push(port);
    }

    pub fn runs(&self) -> bool {
        self.running.is_some()
    }

    pub fn node(&self) -> &Node {
        &self.running.as_ref().unwrap().node
    }

    /// The sum of a metric over its labels.
    pub fn metric(&self, name: &str) -> f64 {
        let text = self.running.as_ref().unwrap().registry.open_metrics().unwrap();
        let values = text.lines().filter(|line| {
            line.strip_prefix(name).is_some_and(|rest| rest.starts_with(['{', ' ']))
        });
        values.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
    }
}

fn copy_files(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            std::fs::create_dir(&target).unwrap();
            copy_files(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// The machines of one cluster.
pub struct Cluster {
    pub ca: Certificate,
    pub machines: Vec<Machine>,
}

/// Default settings of the clusters in these tests.
pub fn new_cluster(machines: &[Machine]) -> NewCluster {
    NewCluster {
        peers: machines.iter().map(|machine| machine.address.clone()).collect(),
        wallet_groups: 2,
        regions: vec![0],
        allow_single_dc: false,
        policy: Policy::default(),
    }
}

impl Cluster {
    /// Starts fresh machines, one for each data centre in the list.
    pub async fn fresh(dcs: &[&str], timing: &Timing) -> Self {
        let ca = Certificate::authority("test CA");
        let mut machines = Vec::new();
        for (number, dc) in (1..).zip(dcs) {
            let mut machine = Machine::new(&ca, &format!("node-{number}"), dc);
            machine.timing = timing.clone();
            machine.start().await.unwrap();
            machines.push(machine);
        }
        Cluster { ca, machines }
    }

    /// A bootstrapped cluster with a leader in every group.
    pub async fn begun(dcs: &[&str], timing: &Timing) -> Self {
        let cluster = Cluster::fresh(dcs, timing).await;
        cluster.node(0).bootstrap(operation(), &new_cluster(&cluster.machines)).await.unwrap();
        for group in cluster.node(0).groups() {
            cluster.leader(group).await;
        }
        cluster
    }

    /// Three nodes in three data centres.
    pub async fn three() -> Self {
        Cluster::begun(&["a", "b", "c"], &Timing::default()).await
    }

    pub fn node(&self, at: usize) -> &Node {
        self.machines[at].node()
    }

    fn running(&self) -> impl Iterator<Item = (usize, &Machine)> {
        self.machines.iter().enumerate().filter(|(_, machine)| machine.runs())
    }

    /// The machine that leads a group, once all running nodes agree on it.
    pub async fn leader(&self, group: GroupId) -> usize {
        let mut found = None;
        within(PATIENCE, &format!("a leader of group {group}"), async || {
            let named: Vec<_> =
                self.running().map(|(_, machine)| machine.node().leader(group)).collect();
            let first = named[0].clone();
            found = self.running().map(|(at, _)| at).find(|at| self.node(*at).is_leader(group));
            first.is_some() && named.iter().all(|leader| *leader == first) && found.is_some()
        })
        .await;
        found.unwrap()
    }

    /// Sets a value in a group, with retries on all nodes until one acknowledges it.
    pub async fn set(&self, group: GroupId, value: u32) {
        let operation = operation();
        within(PATIENCE, &format!("group {group} takes {value}"), async || {
            for (_, machine) in self.running() {
                let command = set_policy(operation, value);
                if let Ok(reply) = machine.node().propose(group, &command).await {
                    assert!(matches!(reply, Reply::System(_)), "{reply:?}");
                    return true;
                }
            }
            false
        })
        .await;
    }

    /// The value of a group, from a linearizable read on one machine.
    pub async fn get(&self, at: usize, group: GroupId) -> u32 {
        let mut reader = None;
        within(PATIENCE, &format!("node {at} reads group {group}"), async || {
            reader = self.node(at).read(group).await.ok();
            reader.is_some()
        })
        .await;
        reader.unwrap().policy().unwrap().tombstones
    }

    /// Waits until all running nodes have the same position in every group, and compares their states.
    pub async fn agree(&self) {
        for group in self.running().next().unwrap().1.node().groups() {
            let read_states = || -> Vec<_> {
                let readers =
                    self.running().map(|(_, machine)| machine.node().replica(group).unwrap());
                readers
                    .map(|reader| (reader.position().unwrap(), reader.digest().unwrap()))
                    .collect()
            };
            let mut states = Vec::new();
            within(
                PATIENCE,
                &format!("all replicas of group {group} at one position"),
                async || {
                    states = read_states();
                    states[0].0.is_some() && states.iter().all(|state| state.0 == states[0].0)
                },
            )
            .await;
            assert!(states.iter().all(|state| state.1 == states[0].1), "group {group}: {states:?}");
        }
    }

    pub fn id(&self, at: usize) -> NodeId {
        self.node(at).info().unwrap().id
    }

    /// Starts the stopped nodes again.
    pub async fn start(&mut self) {
        for machine in &mut self.machines {
            machine.start().await.unwrap();
        }
    }

    pub async fn stop(&mut self) {
        for machine in &mut self.machines {
            machine.stop(Duration::ZERO).await;
        }
    }
}

/// The reason of a refusal.
pub fn refusal<T: std::fmt::Debug>(result: Result<T, ClusterError>) -> String {
    match result {
        Err(ClusterError::Refused(reason)) => reason,
        other => panic!("expected a refusal: {other:?}"),
    }
}
