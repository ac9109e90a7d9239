//! Holdfast in the comparison: a cluster with default settings, and a device for each of its wallets in this process.

mod connections;
mod device;
mod reader;

use crate::{
    delay::Proxy,
    holdfast::Holdfast,
    plan::Plan,
    system::{FILL_AT_ONCE, READY_WITHIN, Step, System, until_ok},
    tasks::for_each,
    workload::{Kind, RoundRobin, Spread, Workload},
};
use anyhow::{Context, ensure};
use client::Client;
use connections::{Connections, ScopedTransport};
use device::Device;
use ops::cluster::{Cluster, Scratch};
use ops::load::{self, Figures, Load};
use reader::Reader;
use std::{
    collections::{BTreeMap, VecDeque},
    fs,
    net::SocketAddr,
    path::Path,
    sync::Arc,
};
use tokio::{
    sync::{Mutex, MutexGuard},
    time::sleep,
};

/// Sessions that are opened before a measurement of pulls, for each of its seconds. Above this rate, wallets repeat.
const SESSIONS_PER_SECOND: usize = 4_000;

pub(crate) struct Fleet {
    pub(crate) system: Holdfast,
    devices: Arc<Devices>,
    /// The first leader of each group.
    leaders: BTreeMap<u32, String>,
    proxies: Vec<Proxy>,
}

struct Devices {
    client: Client,
    all: Vec<Mutex<Device>>,
    order: RoundRobin,
}

impl Devices {
    async fn next(&self, kind: Kind) -> MutexGuard<'_, Device> {
        self.all[self.order.next_wallet(kind)].lock().await
    }
}

/// The wallets that each client pulls in turn.
pub(crate) struct Sessions(Vec<VecDeque<Reader>>);

impl Sessions {
    pub(crate) async fn pull(self, load: &Load) -> anyhow::Result<Figures> {
        let pull = |mut readers: VecDeque<Reader>| async move {
            readers[0].pull().await?;
            readers.rotate_left(1);
            Ok(readers)
        };
        load::run(load, self.0, pull).await
    }
}

impl Fleet {
    /// Starts a cluster, and creates the wallets.
    pub(crate) async fn start(
        program: &Path,
        plan: &Plan,
        spread: Spread,
    ) -> anyhow::Result<Fleet> {
        let scratch = Scratch::new("holdfast-bench")?;
        let cluster = Cluster::start(&plan.cluster(program, &scratch)?).await?;
        let system = Holdfast { program: program.to_owned(), cluster, _scratch: scratch };
        Fleet::fill(system, plan, spread).await
    }

    pub(crate) async fn fill(
        system: Holdfast,
        plan: &Plan,
        spread: Spread,
    ) -> anyhow::Result<Fleet> {
        let cluster = &system.cluster;
        let groups = cluster.status(0).await?.groups;
        let client = Client::builder().endpoints(cluster.endpoints()).ca_file(cluster.ca())?;
        let client = client.transport(Arc::new(ScopedTransport)).build()?;

        // Shared connections fill faster, but a node limits the requests on each.
        let shared = connect(&client, FILL_AT_ONCE / 64).await?;
        let order = RoundRobin::new(spread);
        let create = |n: usize| {
            shared[n % shared.len()].clone().scope(Device::create(
                client.clone(),
                spread.records.into(),
                plan.size as usize,
            ))
        };
        let all = for_each(FILL_AT_ONCE, 0..order.total(), create).await?;
        let all = all.into_iter().map(Mutex::new).collect();
        Ok(Fleet {
            system,
            devices: Arc::new(Devices { client, all, order }),
            leaders: groups.into_iter().map(|group| (group.id, group.leader)).collect(),
            proxies: Vec::new(),
        })
    }

    /// Undoes the elections after a pause. They can give all groups to one node, and outdate the leader cache.
    async fn restore_leaders(&mut self) -> anyhow::Result<()> {
        self.system.cluster.wait_settled(READY_WITHIN).await?;
        for group in self.system.cluster.status(0).await?.groups {
            let first = self.leaders.entry(group.id).or_insert_with(|| group.leader.clone());
            if *first != group.leader {
                self.system
                    .admin("transfer", &[format!("--group={}", group.id), format!("--to={first}")])
                    .await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn push(
        &self,
        load: &Load,
        clients: usize,
        records: usize,
    ) -> anyhow::Result<Figures> {
        let clients = connect(&self.devices.client, clients).await?;
        let clients = clients.into_iter().map(|own| (own, self.devices.clone())).collect();
        let push = move |(own, devices): (Arc<Connections>, Arc<Devices>)| async move {
            let chosen = devices.order.random_records(records);
            own.clone().scope(devices.next(Kind::Write(records)).await.push(chosen)).await?;
            Ok((own, devices))
        };
        load::run(load, clients, push).await
    }

    /// Opens the sessions of each client, before a measurement of pulls.
    pub(crate) async fn sessions(
        &self,
        load: &Load,
        clients: usize,
        finds_change: bool,
    ) -> anyhow::Result<Sessions> {
        let sessions = SESSIONS_PER_SECOND * load.duration.as_secs() as usize;
        let per_client = sessions.min(self.devices.order.wallets) / clients;
        let open_sessions = |own: Arc<Connections>| {
            let devices = self.devices.clone();
            own.clone().scope(async move {
                let mut readers = VecDeque::new();
                for _ in 0..per_client {
                    let device = devices.next(Kind::Read).await;
                    // Nothing has changed, so this pull opens the session and reads no record.
                    device.pull().await?;
                    let (node, credentials) = own.take_pass().context("a pull earned no pass")?;
                    let since =
                        if finds_change { device.previous_head.clone() } else { device.head()? };
                    readers.push_back(Reader { credentials, since, finds_change, node });
                }
                Ok(readers)
            })
        };
        let connections = connect(&self.devices.client, clients).await?;
        Ok(Sessions(for_each(clients, connections, open_sessions).await?))
    }

    async fn connect_and_sync(
        &self,
        load: &Load,
        clients: usize,
        kind: Kind,
    ) -> anyhow::Result<Figures> {
        let sync = move |devices: Arc<Devices>| async move {
            let settings = devices.client.settings();
            if kind.writes() {
                let chosen = devices.order.random_records(1);
                devices.next(kind).await.connect_and_push(settings, chosen).await?;
            } else {
                devices.next(kind).await.connect_and_pull(settings).await?;
            }
            anyhow::Ok(devices)
        };
        let figures = load::run(load, vec![self.devices.clone(); clients], sync).await?;
        for device in &self.devices.all {
            device.lock().await.reopen(&self.devices.client).await?;
        }
        Ok(figures)
    }
}

impl System for Fleet {
    fn pids(&self) -> Vec<u32> {
        self.system.cluster.nodes().iter().filter_map(|node| node.pid()).collect()
    }

    fn directories(&self) -> Vec<&Path> {
        self.system.cluster.nodes().iter().map(|node| node.dir.as_path()).collect()
    }

    fn wait_ready(&mut self) -> Step<'_> {
        Box::pin(async move { until_ok(async || self.restore_leaders().await).await })
    }

    fn restart_with_delay(&mut self) -> Step<'_> {
        Box::pin(async move {
            let cluster = &mut self.system.cluster;
            cluster.kill_all()?;
            for node in cluster.nodes() {
                let proxy = Proxy::start(node.peer.parse()?).await?;
                let config = fs::read_to_string(&node.config)?;
                fs::write(&node.config, move_listener(&config, &node.peer, proxy.target())?)?;
                self.proxies.push(proxy);
            }
            Ok((0..cluster.nodes().len()).try_for_each(|n| cluster.start_node(n))?)
        })
    }

    fn run(
        &self,
        Workload { kind, clients, .. }: Workload,
        load: Load,
    ) -> Step<'_, Option<Figures>> {
        Box::pin(async move {
            let wait = |duration| async move {
                sleep(duration).await;
                Ok(duration)
            };
            let figures = match kind {
                Kind::Write(records) => self.push(&load, clients, records).await,
                Kind::Read => self.sessions(&load, clients, true).await?.pull(&load).await,
                Kind::DeviceWrite | Kind::DeviceRead => {
                    self.connect_and_sync(&load, clients, kind).await
                }
                Kind::Idle => load::run(&load, vec![load.duration], wait).await,
            };
            figures.map(Some)
        })
    }
}

async fn connect(client: &Client, count: usize) -> anyhow::Result<Vec<Arc<Connections>>> {
    for_each(16, 0..count, |_| Connections::open(client.settings().clone())).await
}

/// Changes a listen address in a node's configuration, and keeps the advertised one.
fn move_listener(config: &str, from: &str, to: SocketAddr) -> anyhow::Result<String> {
    let (before, listen) = config.split_at(config.find("[listen]").context("find [listen]")?);
    ensure!(listen.contains(from), "the node does not listen at {from}");
    Ok(before.to_owned() + &listen.replacen(from, &to.to_string(), 1))
}

#[test]
fn a_node_behind_a_proxy_advertises_its_old_address() {
    let config = |port| format!("[advertise]\npeer = '[::1]:1'\n[listen]\npeer = '[::1]:{port}'\n");
    assert_eq!(
        move_listener(&config(1), "[::1]:1", "[::1]:2".parse().unwrap()).unwrap(),
        config(2)
    );
}
