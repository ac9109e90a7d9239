//! etcd under test: three nodes on loopback with TLS, one connection for each client.
//!
//! Clients connect to the leader, as Holdfast's clients do, and each writes its own keys.

mod api;

use crate::plan::{Kind, Plan, Round, WORKLOADS, Workload};
use anyhow::{Context, bail, ensure};
use api::Connection;
use client::{Endpoint, tls::Trust};
use ops::cluster::{
    Scratch,
    authority::Authority,
    files::{make_dir, write_secret},
    ports::ReservedPort,
};
use ops::load::{self, Figures, Load};
use prost::bytes::Bytes;
use rand::Rng;
use std::{
    fs::{self, File},
    net::{IpAddr, Ipv4Addr},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};

const HOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// Deadline for the election of a leader after the start.
const LEADER_WITHIN: Duration = Duration::from_secs(30);

/// The version of this etcd server.
pub(crate) fn version(program: &Path) -> anyhow::Result<String> {
    let output = Command::new(program).arg("--version").output();
    let output = output.with_context(|| format!("run {}", program.display()))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    Ok(version.context("etcd --version names no version")?.to_owned())
}

/// Runs all workloads once, on a new cluster.
pub(crate) async fn measure(program: &Path, plan: &Plan) -> anyhow::Result<Round> {
    let mut cluster = Cluster::start(program)?;
    let leader = cluster.wait_leader().await?;
    let mut round = Round::new();
    for workload in &WORKLOADS {
        round.insert(workload.name.to_owned(), cluster.run(&leader, workload, plan).await?);
    }
    Ok(round)
}

struct Cluster {
    nodes: Vec<Node>,
    trust: Trust,
    // Removed after the processes that use it have ended.
    _scratch: Scratch,
}

struct Node {
    endpoint: Endpoint,
    log: PathBuf,
    process: Child,
    _ports: [ReservedPort; 2],
}

impl Drop for Node {
    fn drop(&mut self) {
        // Errors are ignored: the process may be gone already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Cluster {
    fn start(program: &Path) -> anyhow::Result<Cluster> {
        let scratch = Scratch::new("holdfast-bench-etcd")?;
        let authority = Authority::new("etcd.local")?;
        let port = || ReservedPort::any(HOST);
        let ports = [[port()?, port()?], [port()?, port()?], [port()?, port()?]];
        let members = (1..).zip(&ports);
        let members = members.map(|(n, [_, peer])| format!("n{n}=https://{}", peer.address()));
        let members = members.collect::<Vec<_>>().join(",");
        let mut nodes = Vec::new();
        for (n, ports) in (1..).zip(ports) {
            let dir = scratch.path().join(format!("n{n}"));
            nodes.push(Node::start(program, &format!("n{n}"), dir, &members, &authority, ports)?);
        }
        let trust = Trust::from_pem(authority.certificate().as_bytes())?;
        Ok(Cluster { nodes, trust, _scratch: scratch })
    }

    fn connect(&self, endpoint: &Endpoint) -> anyhow::Result<Connection> {
        Ok(Connection::new(self.trust.channel(endpoint, ANSWER_WITHIN)?))
    }

    async fn wait_leader(&mut self) -> anyhow::Result<Endpoint> {
        let since = Instant::now();
        while since.elapsed() < LEADER_WITHIN {
            for n in 0..self.nodes.len() {
                let endpoint = self.nodes[n].endpoint.clone();
                if let Some(status) = self.nodes[n].process.try_wait()? {
                    let log = fs::read_to_string(&self.nodes[n].log).unwrap_or_default();
                    bail!("etcd ended ({status}): {}", log.lines().last().unwrap_or_default());
                }
                let mut node = self.connect(&endpoint)?;
                if let Ok(Ok(true)) = timeout(ANSWER_WITHIN, node.is_leader()).await {
                    return Ok(endpoint);
                }
            }
            sleep(Duration::from_millis(50)).await;
        }
        bail!("etcd had no leader within {} s", LEADER_WITHIN.as_secs())
    }

    async fn run(
        &self,
        leader: &Endpoint,
        workload: &Workload,
        plan: &Plan,
    ) -> anyhow::Result<Figures> {
        let mut clients = Vec::new();
        for n in 0..workload.clients {
            let key = |record| format!("{}/{n}/{record}", workload.name).into();
            let keys = (0..workload.records).map(key).collect();
            let connection = self.connect(leader)?;
            let mut client = Client { connection, keys, size: plan.size as usize };
            client.write().await?;
            clients.push(client);
        }
        let load = Load {
            duration: Duration::from_secs(plan.seconds),
            rate: None,
            nodes: Some(self.nodes.iter().map(|node| node.process.id()).collect()),
        };
        let kind = workload.kind;
        let operate = move |mut client: Client| async move {
            match kind {
                Kind::Write => client.write().await?,
                Kind::Read => client.read().await?,
            }
            anyhow::Ok(client)
        };
        load::run(&load, clients, operate).await
    }
}

impl Node {
    fn start(
        program: &Path,
        name: &str,
        dir: PathBuf,
        members: &str,
        authority: &Authority,
        ports: [ReservedPort; 2],
    ) -> anyhow::Result<Node> {
        make_dir(&dir)?;
        let credential = authority.node(name, "dc1", &[HOST.to_string()])?;
        let file = |name: &str, text: &str| -> anyhow::Result<PathBuf> {
            write_secret(&dir.join(name), text.as_bytes())?;
            Ok(dir.join(name))
        };
        let ca = file("ca.pem", authority.certificate())?;
        let cert = file("node.pem", &credential.certificate)?;
        let key = file("node.key", &credential.key)?;
        let [client, peer] = ports.each_ref().map(|port| format!("https://{}", port.address()));
        let log = dir.join("etcd.log");
        let out = File::create(&log)?;
        // The node gets SIGKILL when this program's main thread ends, however it ends.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(program);
        command.args(["--name", name, "--initial-cluster", members]).arg("--data-dir");
        command.arg(dir.join("data")).args(["--logger", "zap", "--log-level", "warn"]);
        command.args(["--quota-backend-bytes", "8589934592"]);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.arg("--cert-file").arg(&cert).arg("--key-file").arg(&key);
        command.arg("--peer-cert-file").arg(&cert).arg("--peer-key-file").arg(&key);
        command.arg("--peer-trusted-ca-file").arg(&ca).arg("--peer-client-cert-auth");
        command.stdin(Stdio::null()).stdout(out.try_clone()?).stderr(out);
        let endpoint = Endpoint::parse(&client)?;
        let process = command.spawn().context("start etcd with setpriv of util-linux")?;
        Ok(Node { endpoint, log, process, _ports: ports })
    }
}

struct Client {
    connection: Connection,
    keys: Vec<Bytes>,
    /// Size of a value, in bytes.
    size: usize,
}

impl Client {
    /// Writes new values under all keys of this client.
    async fn write(&mut self) -> anyhow::Result<()> {
        let pair = |key: &Bytes| {
            let mut value = vec![0; self.size];
            rand::rng().fill_bytes(&mut value);
            (key.clone(), value.into())
        };
        let pairs = self.keys.iter().map(pair).collect();
        self.connection.write(pairs).await
    }

    async fn read(&mut self) -> anyhow::Result<()> {
        let key = self.keys.first().context("a client has no key")?.clone();
        let found = self.connection.read(key).await?.len();
        ensure!(found == self.size, "etcd returned {found} of {} bytes", self.size);
        Ok(())
    }
}
