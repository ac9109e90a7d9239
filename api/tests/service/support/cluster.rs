//! Test clusters in this process: memory engines, real TLS between peers, and clients that call the routes
//! directly.

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use api::Service;
use axum::Router;
use crypto::EpochKey;
use kms::{KeyFile, Keyring, Protection, Seal};
use net::listener::{self, serve};
use net::metrics::Registry;
use proto::admin::BootstrapRequest;
use raft::{Node, NodeConfig, OperationId, Timing};
use rand::SeedableRng;
use rand::rngs::StdRng;
use services::{Clock, Parts, Policy, Registration, RequestLimits};
use store::command::SystemCommand;
use store::engine::memory::MemoryEngine;
use store::{Caller, Command, Reply};
use tempfile::TempDir;
use testkit::certificates::{CLUSTER, Certificate};
use testkit::wait::within;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use types::Argon2Cost;
use types::{RequestId, Role, Secret, WalletId};

use super::PATIENCE;
use super::authority::as_operator;

/// The passphrase of every locked node.
pub const PASSPHRASE: &[u8] = b"correct horse";
/// Wallet groups of a test cluster.
const GROUPS: u32 = 2;

/// Nodes that form a cluster. Dereferences to the first one.
pub struct Cluster {
    /// The nodes, in the order of their ids.
    pub nodes: Vec<Member>,
}

impl Deref for Cluster {
    type Target = Member;

    fn deref(&self) -> &Member {
        &self.nodes[0]
    }
}

/// A running node and its service.
pub struct Member {
    pub node: Node,
    pub service: Service,
    pub keyring: Arc<Keyring>,
    /// Routes of its public port.
    pub routes: Router,
    ahead_s: Arc<AtomicU64>,
    stop: CancellationToken,
    _directory: TempDir,
}

/// Settings of the nodes.
pub struct Setup {
    /// The operator's settings.
    pub policy: Policy,
    /// Indexes of the nodes that start locked.
    pub locked: Vec<usize>,
    /// Index of the witness.
    pub witness: Option<usize>,
}

impl Default for Setup {
    fn default() -> Self {
        let policy = Policy { registration: Registration::Open, ..Policy::default() };
        Self { policy, locked: Vec::new(), witness: None }
    }
}

/// No node fails in these tests, and their requests are sent once. With the default timeouts, a pause of a busy
/// machine would end a leader's lease, and the next write would get `not_leader`.
fn steady_timing() -> Timing {
    let ms = Duration::from_millis;
    Timing::new(ms(100), ms(5_000), ms(5_100), 10_000).unwrap()
}

/// The epoch key of all nodes in all clusters.
fn epoch_key() -> EpochKey {
    EpochKey::generate(&mut StdRng::seed_from_u64(1), 1)
}

/// A keyring with that key in a file of this directory.
fn keyring(directory: &Path, is_locked: bool) -> Keyring {
    let (file, passphrase) = (directory.join("epoch.key"), Secret::new(PASSPHRASE.to_vec()));
    let (bytes, protection) = match is_locked {
        true => (
            epoch_key().to_encrypted_file(&mut rand::rng(), &passphrase, Argon2Cost::FLOOR),
            Protection::Passphrase,
        ),
        false => (epoch_key().to_file().expose().to_vec(), Protection::Plain),
    };
    std::fs::write(&file, bytes).unwrap();
    Keyring::new(vec![Seal::new("file", KeyFile::open(&file, protection).unwrap())])
}

impl Cluster {
    /// Starts one node with open registration.
    pub async fn single() -> Self {
        Self::start(1, Setup::default()).await
    }

    /// Starts one node with other settings.
    pub async fn single_with(change: impl FnOnce(&mut Policy)) -> Self {
        let mut setup = Setup::default();
        change(&mut setup.policy);
        Self::start(1, setup).await
    }

    /// Starts one node with other limits.
    pub async fn limited(change: impl FnOnce(&mut RequestLimits)) -> Self {
        Self::single_with(|policy| change(&mut policy.limits)).await
    }

    /// Starts `count` nodes, each in its own data centre, and waits until every group has a leader.
    pub async fn start(count: usize, setup: Setup) -> Self {
        let (authority, ahead_s) = (Certificate::authority("test CA"), Arc::new(AtomicU64::new(0)));
        let mut nodes = Vec::new();
        for at in 0..count {
            nodes.push(Member::start(at, &authority, &setup, ahead_s.clone()).await);
        }
        let peers = nodes.iter().map(|member| member.node.config().peer.clone()).collect();
        let (wallet_groups, allow_single_dc) = (GROUPS, count < 3);
        let request = BootstrapRequest { peers, wallet_groups, allow_single_dc, region: 0 };
        let cluster = Self { nodes };
        cluster.admin().bootstrap(as_operator(request)).await.unwrap();
        within(PATIENCE, "every node knows every group's leader", async || {
            cluster.nodes.iter().all(|Member { node, .. }| {
                let groups = node.groups();
                groups.len() == 2 + GROUPS as usize
                    && groups.iter().all(|group| node.leader(*group).is_some())
                    && node.group_of(&WalletId::ZERO).is_some()
            })
        })
        .await;
        for group in cluster.node.groups() {
            cluster.await_quorum(group).await;
        }
        cluster
    }

    /// Waits until all nodes have begun the newest format level.
    pub async fn await_newest_level(&self) {
        let is_newest = |member: &Member| member.node.level() == store::formats::LEVEL;
        within(PATIENCE, "the newest level has begun", async || self.nodes.iter().all(is_newest))
            .await;
    }

    /// Sets the limits of the wallet's group.
    pub async fn limit(&self, wallet: &WalletId, policy: store::Policy) {
        let group = self.node.group_of(wallet).unwrap();
        let after = self.node.read(group).await.unwrap().requests().unwrap();
        let operation =
            OperationId { caller: Caller::named("test"), request: RequestId::from_bytes([42; 32]) };
        let command = Box::new(SystemCommand::SetPolicy(policy));
        let command = Command::System(operation.admin_request(after), command);
        let leader = self.nodes.iter().find(|member| member.node.is_leader(group)).unwrap();
        let reply = leader.node.propose(group, &command).await.unwrap();
        assert!(matches!(reply, Reply::System(_)), "{reply:?}");
    }

    /// The leader of the wallet's group, and a follower.
    pub async fn leader_and_follower(&self, wallet: &WalletId) -> (&Member, &Member) {
        let group = self.node.group_of(wallet).unwrap();
        let leads = |member: &&Member| member.node.is_leader(group);
        within(PATIENCE, "the group has one leader", async || {
            self.nodes.iter().filter(leads).count() == 1
        })
        .await;
        let leader = self.nodes.iter().find(leads).unwrap();
        leader.await_quorum(group).await;
        (leader, self.nodes.iter().find(|member| !leads(member)).unwrap())
    }
}

impl Member {
    /// Starts a node that has the clusters' epoch key, but knows no cluster.
    pub async fn without_cluster() -> Self {
        Self::start(0, &Certificate::authority("test CA"), &Setup::default(), Arc::default()).await
    }

    async fn start(at: usize, ca: &Certificate, setup: &Setup, ahead_s: Arc<AtomicU64>) -> Self {
        let directory = TempDir::new().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (name, dc) = (format!("n{at}"), format!("dc{at}"));
        let tls = ca.node(&name, &dc);
        let config = NodeConfig {
            name,
            dc,
            role: if setup.witness == Some(at) { Role::Witness } else { Role::Data },
            peer: listener.local_addr().unwrap().to_string(),
            endpoint: format!("https://n{at}.test:7600"),
            directory: directory.path().to_owned(),
            seeds: Vec::new(),
            timing: steady_timing(),
            proposal_bytes: raft::PROPOSAL_BYTES,
            levels: store::formats::Levels::OF_THIS_RELEASE,
            maintenance: raft::MaintenanceConfig::default(),
        };
        let mut registry = Registry::default();
        let node = Node::start(config, Arc::new(MemoryEngine::new()), tls.clone(), &mut registry)
            .await
            .unwrap();
        let keyring = Arc::new(keyring(directory.path(), setup.locked.contains(&at)));
        let clock = Arc::clone(&ahead_s);
        let service = Service::new(Parts {
            node: node.clone(),
            keyring: Arc::clone(&keyring),
            trust_domain: CLUSTER.to_owned(),
            policy: setup.policy.clone(),
            clock: Clock::new(move || Duration::from_secs(now_s(&clock))),
            registry,
        });
        let stop = CancellationToken::new();
        let peers = raft::peer_routes(&node).merge(service.peer_routes());
        tokio::spawn(serve(
            listener,
            tls.server(),
            peers,
            stop.clone(),
            listener::ConnectionLimits::PEER,
        ));
        tokio::spawn(service.run_background(stop.clone()));
        let routes = service.public_routes();
        Self { node, service, keyring, routes, ahead_s, stop, _directory: directory }
    }

    /// Waits until a quorum has acknowledged the group's leader. Before that, a new leader refuses writes.
    pub async fn await_quorum(&self, group: types::GroupId) {
        self.node.read(group).await.unwrap();
    }

    /// Sets the clocks of all nodes forward.
    pub fn advance_clock(&self, time: Duration) {
        self.ahead_s.fetch_add(time.as_secs(), Ordering::Relaxed);
    }

    /// Corrects the clocks.
    pub fn reset_clock(&self) {
        self.ahead_s.store(0, Ordering::Relaxed);
    }

    /// The time of the clocks, in Unix seconds.
    pub fn now_s(&self) -> u64 {
        now_s(&self.ahead_s)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

fn now_s(ahead_s: &AtomicU64) -> u64 {
    let system = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    system.as_secs() + ahead_s.load(Ordering::Relaxed)
}
