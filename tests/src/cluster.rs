//! A cluster on this machine, and devices that use it.

use crate::{GROUP, PATIENCE, until};
use client::{
    ClientError, CreateOptions, Handle, Keep, Protection, Record, RecoverOptions, Settings,
    Storage, Wallet,
};
use crypto::RecoveryCode;
use ops::cluster::{Cluster, Scratch, Signal, ports::ReservedPort, process::cpu_of};
use proto::admin::{
    BootstrapRequest, Group, JoinReply, JoinRequest, NodeRequest, StatusReply, StatusRequest,
    admin_client::AdminClient,
};
use std::{
    fmt::Display,
    net::SocketAddr,
    ops::{ControlFlow, Deref},
    path::{Path, PathBuf},
    time::Duration,
};
use store::formats::LEVEL;
use tokio::{sync::mpsc::UnboundedReceiver, task::JoinHandle};
use tonic::{Status, transport::Channel};

/// A cluster of node processes. Dropping it ends the nodes and removes their files.
///
/// Its methods panic where those of [`Cluster`] return an error.
pub struct TestCluster {
    // The nodes end before their directory is removed.
    cluster: Cluster,
    /// Length of each node's log at its last start.
    log_starts: Vec<usize>,
    metrics: Vec<ReservedPort>,
    scratch: Scratch,
}

impl Deref for TestCluster {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

#[track_caller]
fn expect<T>(result: Result<T, impl Display>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}

impl TestCluster {
    pub fn new(cluster: Cluster, scratch: Scratch, metrics: Vec<ReservedPort>) -> TestCluster {
        TestCluster { log_starts: vec![0; cluster.nodes().len()], cluster, metrics, scratch }
    }

    /// Starts these nodes, and forms a cluster of them.
    pub async fn form(&mut self, nodes: &[usize], wallet_groups: u32) {
        for node in nodes {
            self.start_node(*node).await;
        }
        let peers = nodes.iter().map(|node| self.nodes()[*node].peer.clone()).collect();
        let allow_single_dc = nodes.len() == 1;
        let request = BootstrapRequest { peers, wallet_groups, allow_single_dc, region: 0 };
        expect(self.admin(nodes[0]).await.bootstrap(request).await);
        self.await_leaders().await;
    }

    /// Directory for the test's own files, next to that of the cluster.
    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    pub fn data(&self, node: usize) -> PathBuf {
        self.nodes()[node].dir.join("data")
    }

    pub fn database(&self, node: usize) -> PathBuf {
        self.data(node).join("db")
    }

    pub fn key_file(&self, node: usize) -> PathBuf {
        self.nodes()[node].dir.join("epoch.key")
    }

    /// Output of a node since its last start.
    pub fn log(&self, node: usize) -> String {
        let mut log = std::fs::read_to_string(self.nodes()[node].log()).unwrap_or_default();
        log.split_off(self.log_starts[node])
    }

    /// Waits until a node has written this text since its last start.
    pub async fn await_log(&self, node: usize, text: &str) {
        until(text, async || self.log(node).contains(text).then_some(())).await;
    }

    /// Address at which a node serves its metrics, with the option [`crate::ClusterPlan::with_metrics`].
    pub fn metrics_address(&self, node: usize) -> SocketAddr {
        self.metrics[node].address()
    }
}

/// Processes.
impl TestCluster {
    pub fn spawn_node(&mut self, node: usize) {
        self.log_starts[node] =
            self.nodes()[node].log().metadata().map_or(0, |log| log.len() as usize);
        expect(self.cluster.start_node(node));
    }

    pub async fn start_node(&mut self, node: usize) {
        self.spawn_node(node);
        self.await_answer(node).await;
    }

    /// Kills a node, and starts it again.
    pub async fn restart_node(&mut self, node: usize) {
        self.kill(node);
        self.start_node(node).await;
    }

    pub async fn await_answer(&mut self, node: usize) {
        expect(self.cluster.wait_answering(node, PATIENCE).await);
    }

    /// Sends SIGTERM to a node, and waits until it has ended with exit code 0.
    pub async fn stop_node(&mut self, node: usize) {
        let status = expect(self.cluster.stop_node(node, PATIENCE).await);
        assert_eq!(status.and_then(|status| status.code()), Some(0), "{}", self.log(node));
    }

    pub async fn stop(&mut self) {
        expect(self.cluster.stop(PATIENCE).await);
    }

    pub fn kill(&mut self, node: usize) {
        expect(self.cluster.kill(node));
    }

    pub fn kill_all(&mut self) {
        expect(self.cluster.kill_all());
    }

    pub fn signal(&mut self, node: usize, signal: Signal) {
        let process = expect(self.cluster.node(node)).process().expect("a running node");
        expect(process.signal(signal));
    }

    /// Sets the program that a node runs from its next start on.
    pub fn install(&mut self, node: usize, program: PathBuf) {
        expect(self.cluster.install(node, program));
    }

    pub fn cpu(&self, node: usize) -> Duration {
        cpu_of(self.nodes()[node].pid().expect("a running node")).unwrap()
    }

    /// Exit code of a node that has ended by itself.
    pub fn exit_code(&mut self, node: usize) -> Option<i32> {
        let process = expect(self.cluster.node(node)).process().expect("a started node");
        expect(process.exited()).map(|status| status.code().unwrap_or(-1))
    }

    /// Waits until a node has ended by itself. Returns its exit code, and its output since its start.
    pub async fn await_exit(&mut self, node: usize) -> (i32, String) {
        let code = until("the node ends", async || self.exit_code(node)).await;
        self.kill(node);
        (code, self.log(node))
    }

    /// Starts a node that ends by itself. Returns as [`TestCluster::await_exit`].
    pub async fn run_node(&mut self, node: usize) -> (i32, String) {
        self.spawn_node(node);
        self.await_exit(node).await
    }
}

/// Operators.
impl TestCluster {
    pub async fn admin(&self, node: usize) -> AdminClient<Channel> {
        expect(self.cluster.admin(node).await)
    }

    /// Status of the cluster, as a node reports it. `None` if the node does not answer.
    pub async fn status(&self, node: usize) -> Option<StatusReply> {
        let mut admin = self.cluster.admin(node).await.ok()?;
        Some(admin.status(StatusRequest { local: false }).await.ok()?.into_inner())
    }

    /// Starts a node, and adds it to the cluster of the first node.
    pub async fn join(&mut self, node: usize) -> JoinReply {
        self.start_node(node).await;
        let join = JoinRequest { peer: self.nodes()[node].peer.clone(), request_id: request_id() };
        expect(self.admin(0).await.join(join).await).into_inner()
    }

    pub async fn drain(&self, asked: usize, name: &str) -> Result<(), Status> {
        let drain = NodeRequest { name: name.to_owned(), request_id: request_id() };
        self.admin(asked).await.drain(drain).await.map(drop)
    }

    pub async fn remove(&self, name: &str) {
        let remove = NodeRequest { name: name.to_owned(), request_id: request_id() };
        expect(self.admin(0).await.remove(remove).await);
    }

    pub async fn leader(&self) -> usize {
        self.leader_of(GROUP).await
    }

    pub async fn leader_of(&self, group: u32) -> usize {
        let name = expect(self.cluster.wait_leader(group, PATIENCE).await);
        self.find(&name).unwrap()
    }

    pub async fn await_leaders(&self) {
        expect(self.cluster.wait_settled(PATIENCE).await);
    }

    /// Waits until all running nodes have the same state. Returns the digests by group.
    pub async fn await_equal_state(&self) -> Vec<(u32, Vec<u8>)> {
        expect(self.cluster.wait_equal(PATIENCE).await)
    }

    /// Waits until a node reports a status with this property.
    pub async fn await_status(&self, node: usize, what: &str, met: impl Fn(&StatusReply) -> bool) {
        until(what, async || self.status(node).await.filter(&met).map(drop)).await;
    }

    /// Waits for the last changes that a new cluster makes by itself: the newest format level, and the leaf of its
    /// bootstrap.
    pub async fn await_newest_level(&self) {
        let is_newest = |status: &StatusReply| status.format_level == u32::from(LEVEL);
        self.await_status(0, "the newest format level has begun", is_newest).await;
        self.await_event(0, "operator admin: Bootstrap", 1).await;
    }

    /// Waits until the audit log of group 0 has an event exactly so many times.
    pub async fn await_event(&self, node: usize, event: &str, times: usize) {
        until(&format!("the audit log has {times} times {event}"), async || {
            let events = self.events(node, 0).await?;
            (events.iter().filter(|found| *found == event).count() == times).then_some(())
        })
        .await;
    }

    /// Waits until exactly these nodes vote in every group, and the cluster reports its guarantees as held.
    pub async fn await_voters(&self, names: &[&str]) {
        let what = format!("the voters of every group are {names:?}");
        self.await_status(0, &what, |status| {
            status.groups.iter().all(|group| voters(group) == names) && is_healthy(status)
        })
        .await;
    }
}

/// Whether the cluster reports zero loss and self-healing.
pub fn is_healthy(status: &StatusReply) -> bool {
    [&status.zero_loss, &status.self_healing].iter().all(|one| one.as_ref().unwrap().held)
}

pub fn voters(group: &Group) -> Vec<&str> {
    let voters = group.replicas.iter().filter(|replica| replica.kind == "voter");
    let mut names: Vec<&str> = voters.map(|voter| voter.name.as_str()).collect();
    names.sort_unstable();
    names
}

fn request_id() -> Vec<u8> {
    rand::random::<[u8; 32]>().to_vec()
}

/// Devices.
impl TestCluster {
    pub fn settings(&self) -> Settings {
        self.settings_for(&self.endpoints())
    }

    pub fn settings_for(&self, endpoints: &[String]) -> Settings {
        let ca_pem = std::fs::read_to_string(self.ca()).unwrap();
        Settings { endpoints: endpoints.to_vec(), ca_pem }
    }

    /// Settings of a device that knows only this node.
    pub fn settings_at(&self, node: usize) -> Settings {
        self.settings_for(&self.endpoints()[node..=node])
    }

    pub async fn create_wallet(&self, device: &str) -> (Wallet, RecoveryCode) {
        create_wallet(self.settings(), device).await
    }

    pub async fn add_device(&self, code: &RecoveryCode, name: &str) -> Wallet {
        expect(self.try_add_device(code, name, &self.endpoints()).await)
    }

    pub async fn add_device_at(&self, node: usize, code: &RecoveryCode, name: &str) -> Wallet {
        expect(self.try_add_device(code, name, &[self.nodes()[node].endpoint.clone()]).await)
    }

    /// Adds a device that knows only these endpoints. Fails if the cluster refuses, or no node answers.
    #[allow(deprecated, reason = "covers the calls of released programs")]
    pub async fn try_add_device(
        &self,
        code: &RecoveryCode,
        name: &str,
        endpoints: &[String],
    ) -> Result<Wallet, ClientError> {
        let (settings, options) = (self.settings_for(endpoints), recover_options(name, Keep::All));
        Wallet::recover(Storage::Memory, settings, code, options).await.map(|(wallet, _)| wallet)
    }
}

pub fn recover_options(device: &str, keep: Keep) -> RecoverOptions {
    RecoverOptions {
        device_name: device.into(),
        protection: Protection::FileMode,
        keep,
        wallet: None,
    }
}

#[allow(deprecated, reason = "covers the calls of released programs")]
pub async fn create_wallet(settings: Settings, device: &str) -> (Wallet, RecoveryCode) {
    let mut code = None;
    let options = CreateOptions::new(device, Protection::FileMode);
    let created = Wallet::create(Storage::Memory, settings, options, |codes| {
        let text = codes.recovery.as_ref().unwrap().reveal();
        code = Some(RecoveryCode::parse(text.as_str()).unwrap());
    });
    (expect(created.await), code.expect("codes are announced"))
}

/// Puts a record into a wallet, and pushes it. Returns the number of the new head.
pub async fn push_record(wallet: &mut Wallet, name: &str, body: impl Into<Vec<u8>>) -> u64 {
    expect(wallet.put(Record::new("opaque", name, body.into())));
    expect(wallet.push().await).seq
}

/// Sets a recovery passphrase, and returns its handle.
pub async fn set_passphrase(wallet: &mut Wallet, code: &RecoveryCode, words: &str) -> Handle {
    let mut handle = None;
    let note = |new: &Handle| handle = Handle::parse(new.reveal().as_str()).ok();
    expect(wallet.recovery().set_passphrase(code, words, note).await);
    handle.expect("the handle is announced")
}

/// Watches a wallet. Returns the task, which ends with the watch, and the numbers of the reported heads.
#[allow(deprecated, reason = "covers the calls of released programs")]
pub fn spawn_watch(
    mut wallet: Wallet,
) -> (JoinHandle<Result<(), ClientError>>, UnboundedReceiver<u64>) {
    let (seen, heads) = tokio::sync::mpsc::unbounded_channel();
    let report = move |report: &client::PullReport| {
        let _ = seen.send(report.seq);
        ControlFlow::Continue(())
    };
    (tokio::spawn(async move { wallet.watch(report).await }), heads)
}
