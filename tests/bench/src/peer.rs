//! etcd or Vault under test: three nodes on loopback with TLS, and a key in place of each record.
//!
//! All clients connect to the leader. A device makes a full TLS handshake for each operation.

mod etcd;
mod node;
mod vault;

use crate::{
    plan::Plan,
    system::{ANSWER_WITHIN, FILL_AT_ONCE, Step, System, until_ok},
    tasks::for_each,
    workload::{Kind, RoundRobin, Spread, Workload, random_bytes},
};
use anyhow::{Context, ensure};
use node::Node;
use ops::cluster::{Scratch, authority::Authority};
use ops::load::{self, Figures, Load};
use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};
use tokio::time::timeout;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Product {
    Etcd,
    Vault,
}

impl Product {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Product::Etcd => "etcd",
            Product::Vault => "Vault",
        }
    }
}

/// The version of a server.
pub(crate) fn version(program: &Path) -> anyhow::Result<String> {
    let output = Command::new(program).arg("--version").output();
    let output = output.with_context(|| format!("run {}", program.display()))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.split_whitespace().find(|word| word.contains('.'));
    let version = version.with_context(|| format!("{} names no version", program.display()))?;
    Ok(version.trim_matches(['v', ',']).to_owned())
}

pub(crate) struct Peer {
    program: PathBuf,
    nodes: Vec<Node>,
    leader: Target,
    order: Arc<RoundRobin>,
    /// Size of a value, in bytes.
    size: usize,
    // Removed after the processes that use it have ended.
    _scratch: Scratch,
}

impl Peer {
    /// Starts a cluster, and writes a key for each record.
    pub(crate) async fn start(
        product: Product,
        program: &Path,
        plan: &Plan,
        spread: Spread,
    ) -> anyhow::Result<Peer> {
        let (scratch, authority) = (Scratch::new("holdfast-bench")?, Authority::new("peer.local")?);
        let nodes = ["n1", "n2", "n3"].map(|name| Node::create(name, scratch.path(), &authority));
        let nodes = nodes.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
        let (ca_pem, size) = (authority.certificate().into(), plan.size as usize);
        let mut peer = Peer {
            program: program.to_owned(),
            leader: Target { product, url: nodes[0].url().into(), ca_pem, secrets: Arc::default() },
            nodes,
            order: RoundRobin::new(spread).into(),
            size,
            _scratch: scratch,
        };
        peer.start_nodes()?;
        if product == Product::Vault {
            peer.leader.secrets = vault::bootstrap(&peer.nodes, &peer.leader.ca_pem).await?.into();
        }
        peer.wait_ready().await?;

        let keys_of = |wallet| (0..spread.records.into()).map(move |record| key(wallet, record));
        let keys: Vec<String> = (0..peer.order.total()).flat_map(keys_of).collect();
        let connection = peer.leader.connect()?;
        let write = |keys: &[String]| {
            let (mut connection, keys) = (connection.clone(), keys.to_vec());
            async move { connection.write(keys, size).await }
        };
        for_each(FILL_AT_ONCE, keys.chunks(16), write).await?;
        Ok(peer)
    }

    fn start_nodes(&mut self) -> anyhow::Result<()> {
        for n in 0..self.nodes.len() {
            let arguments = match self.leader.product {
                Product::Etcd => etcd::arguments(&self.nodes[n], &self.nodes),
                Product::Vault => vault::configure(&self.nodes[n])?,
            };
            self.nodes[n].start(&self.program, &arguments)?;
        }
        Ok(())
    }

    /// Fails unless all nodes answer and one of them leads.
    async fn find_leader(&self) -> anyhow::Result<Target> {
        let mut leader = None;
        for node in &self.nodes {
            let target = Target { url: node.url().into(), ..self.leader.clone() };
            let mut connection = target.connect()?;
            let is_leader = timeout(ANSWER_WITHIN, connection.is_leader()).await?;
            if is_leader.with_context(|| node.last_log_line())? {
                // A deposed leader may not know it yet.
                connection.write(vec![key(0, 0)], self.size).await?;
                leader = Some(target);
            }
        }
        leader.context("no node leads")
    }
}

impl System for Peer {
    fn pids(&self) -> Vec<u32> {
        self.nodes.iter().filter_map(Node::pid).collect()
    }

    fn directories(&self) -> Vec<&Path> {
        self.nodes.iter().map(|node| node.dir.as_path()).collect()
    }

    fn wait_ready(&mut self) -> Step<'_> {
        Box::pin(async move {
            self.leader = until_ok(async || self.find_leader().await).await?;
            Ok(())
        })
    }

    fn restart_with_delay(&mut self) -> Step<'_> {
        Box::pin(async move {
            for node in &mut self.nodes {
                node.insert_proxy().await?;
            }
            self.start_nodes()?;
            if self.leader.product == Product::Vault {
                for node in &self.nodes {
                    vault::unseal(node, &self.leader.ca_pem, &self.leader.secrets).await?;
                }
            }
            Ok(())
        })
    }

    fn compact(&self) -> Step<'_> {
        Box::pin(async move {
            match self.leader.connect()? {
                Connection::Etcd(mut etcd) => etcd.compact().await,
                Connection::Vault(_) => Ok(()),
            }
        })
    }

    fn run(
        &self,
        Workload { kind, clients, .. }: Workload,
        load: Load,
    ) -> Step<'_, Option<Figures>> {
        Box::pin(async move {
            let records = match (kind, self.leader.product) {
                // Vault has no transactions.
                (Kind::Idle, _) | (Kind::Write(2..), Product::Vault) => return Ok(None),
                (Kind::Write(records), _) => records,
                _ => 1,
            };
            let (leader, order, size) = (self.leader.clone(), self.order.clone(), self.size);
            let operate = move |kept: Option<Connection>| {
                let connection = kept.map_or_else(|| leader.connect(), Ok);
                let wallet = order.next_wallet(kind);
                let chosen = order.random_records(records);
                async move {
                    let mut connection = connection?;
                    if kind.writes() {
                        let keys = chosen.map(|record| key(wallet, record)).collect();
                        connection.write(keys, size).await?;
                    } else {
                        connection.read(key(wallet, chosen.start), size).await?;
                    }
                    anyhow::Ok(matches!(kind, Kind::Read | Kind::Write(_)).then_some(connection))
                }
            };
            // The first operation connects.
            let clients = for_each(clients, 0..clients, |_| operate(None)).await?;
            load::run(&load, clients, operate).await.map(Some)
        })
    }
}

/// Scatters consecutive numbers over the key space, as the ids of wallets are.
fn key(wallet: usize, record: usize) -> String {
    format!("{:016x}-{record}", (wallet as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// A node's address, and the credentials for it.
#[derive(Clone)]
struct Target {
    product: Product,
    url: Arc<str>,
    ca_pem: Arc<str>,
    /// Empty for etcd.
    secrets: Arc<vault::Secrets>,
}

impl Target {
    fn connect(&self) -> anyhow::Result<Connection> {
        let Target { url, ca_pem, secrets, .. } = self;
        Ok(match self.product {
            Product::Etcd => Connection::Etcd(etcd::Connection::new(url, ca_pem)?),
            Product::Vault => {
                Connection::Vault(vault::Connection::new(url, ca_pem, &secrets.token)?)
            }
        })
    }
}

#[derive(Clone)]
enum Connection {
    Etcd(etcd::Connection),
    Vault(vault::Connection),
}

impl Connection {
    async fn is_leader(&mut self) -> anyhow::Result<bool> {
        match self {
            Connection::Etcd(etcd) => etcd.is_leader().await,
            Connection::Vault(vault) => vault.is_leader().await,
        }
    }

    async fn write(&mut self, keys: Vec<String>, size: usize) -> anyhow::Result<()> {
        match self {
            Connection::Etcd(etcd) => {
                let pair = |key: String| (key.into(), random_bytes(size).into());
                etcd.write(keys.into_iter().map(pair).collect()).await?;
            }
            Connection::Vault(vault) => {
                for key in keys {
                    vault.write(&key, size).await?;
                }
            }
        }
        Ok(())
    }

    async fn read(&mut self, key: String, size: usize) -> anyhow::Result<()> {
        let found = match self {
            Connection::Etcd(etcd) => etcd.read(key.into()).await?.len(),
            Connection::Vault(vault) => vault.read(&key).await?,
        };
        ensure!(found == size, "a read returned {found} of {size} bytes");
        Ok(())
    }
}
