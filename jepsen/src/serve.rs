//! A cluster under faults for outside clients.
//!
//! Clients reach the nodes through [relays](crate::net::relay) on loopback, and the nodes name those as their
//! endpoints. Standard output gets one line, the description of the cluster. Standard error gets the faults, as events
//! of a history. The cluster and its files are removed at the end.

use crate::{
    cluster::{HEALS_WITHIN, HarnessError, TestCluster},
    history::{FaultEvent, Phase, Recorder},
    layout::Layout,
    nemesis::{self, Nemesis, Plan},
    net::{
        Net,
        relay::{ClientFault, Port},
    },
    setup::cluster_options,
    verdict::Verdict,
};
use ops::cluster::{Description, Scratch};
use std::{
    error::Error,
    fs::{self, File},
    io::{self, Write},
    net::Ipv4Addr,
    os::fd::AsFd,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const WALLET_GROUPS: u32 = 2;
/// Length of each plan if the faults never end. The next plan has the next seed.
const ROUND: Duration = Duration::from_secs(3_600);
/// Interval between two checks of the nodes after the faults.
const POLL: Duration = Duration::from_millis(100);

type Result<T, E = Box<dyn Error + Send + Sync>> = std::result::Result<T, E>;

/// Options of a cluster for outside clients.
#[derive(Clone, Debug)]
pub struct Options {
    /// Faults of the nodes, and of the links between them.
    pub nemesis: Nemesis,
    /// Faults of the links between clients and nodes.
    pub client_faults: Vec<ClientFault>,
    /// Time after which the faults end; `None` for never.
    pub length: Option<Duration>,
    /// Seed of the plan.
    pub seed: u64,
    /// Number of nodes: 3, 5 or 6.
    pub nodes: usize,
    /// Their roles and distances.
    pub layout: Layout,
    /// Let all nodes share loopback, even if network namespaces are available.
    pub loopback: bool,
    /// The `holdfast` binary.
    pub program: PathBuf,
}

/// Serves until `stop` is cancelled. The verdict fails if a node ends without a reason, or the cluster does not heal.
/// Do not call it on a thread of an async runtime.
///
/// # Errors
/// The harness failed, or this machine cannot partition the nodes.
pub fn serve(options: &Options, stop: &CancellationToken) -> Result<Verdict> {
    // Bound here, outside the namespaces, so that every process of this machine reaches them.
    let ports = (0..options.nodes).map(|_| Port::bind()).collect::<io::Result<Vec<_>>>()?;
    let net = Arc::new(Net::start(options.nodes, options.loopback));
    if let (Nemesis::Partition | Nemesis::Firewall, Err(reason)) = (options.nemesis, net.can_harm())
    {
        let remedy = "run as root with ip and nft, or choose kill, pause or --client-faults";
        return Err(format!("{reason}; {remedy}").into());
    }
    let scratch = Scratch::new("holdfast-serve")?;
    net.inside_clients(|| {
        let runtime = tokio::runtime::Runtime::new()?;
        runtime.block_on(within(options, net.clone(), ports, scratch.path(), stop))
    })?
}

async fn within(
    options: &Options,
    net: Arc<Net>,
    ports: Vec<Port>,
    dir: &Path,
    stop: &CancellationToken,
) -> Result<Verdict> {
    let mut cluster = tokio::select! {
        cluster = start(options, net, ports, dir) => cluster?,
        () = stop.cancelled() => return Ok(Verdict::Pass),
    };
    let stderr = File::from(io::stderr().as_fd().try_clone_to_owned()?);
    let recorder = Recorder::new(stderr, Path::new("on standard error"));
    let verdict = tokio::select! {
        verdict = harm(options, &mut cluster, &recorder) => verdict,
        () = stop.cancelled() => Ok(Verdict::Pass),
    };
    cluster.cluster.kill_all()?;
    cluster.reset_disks();
    Ok(verdict?.and(Verdict::of(cluster.unexpected_exits.clone())))
}

/// Starts the cluster and its relays, and prints its description.
async fn start(
    options: &Options,
    net: Arc<Net>,
    ports: Vec<Port>,
    dir: &Path,
) -> Result<TestCluster> {
    let mut planned = cluster_options(
        options.nodes,
        WALLET_GROUPS,
        options.program.clone(),
        dir.join("cluster"),
    )?;
    options.layout.apply(&mut planned, &net)?;
    planned.aliases = vec![Ipv4Addr::LOCALHOST.to_string()];
    let mut endpoints = Vec::new();
    for (node, port) in planned.nodes.iter_mut().zip(&ports) {
        let endpoint = format!("https://{}", port.address()?);
        // Clients follow a hint at the leader only if it names one of their endpoints.
        node.overrides.insert("advertise.public".to_owned(), endpoint.as_str().into());
        endpoints.push(endpoint);
    }
    planned.overrides.extend(options.nemesis.settings());
    let mut cluster = TestCluster::start(net, planned, options.nemesis.equipment()).await?;
    let mut description = Description { endpoints, ..cluster.cluster.description() };
    for ((node, port), relay) in description.nodes.iter_mut().zip(ports).zip(&description.endpoints)
    {
        let address = node.endpoint.trim_start_matches("https://").parse()?;
        cluster.relays.push(port.relay_to(address)?);
        node.endpoint.clone_from(relay);
    }
    description.endpoints.truncate(options.layout.data_nodes(options.nodes));
    let line = serde_json::to_string(&description)?;
    // For `holdfast admin --dev` and `jepsen run --against`.
    fs::write(cluster.cluster.dir().join("cluster.json"), &line)?;
    writeln!(io::stdout(), "{line}")?;
    Ok(cluster)
}

/// Injects the faults, lets the cluster heal, and keeps its nodes running. Returns only after a failure.
async fn harm(
    options: &Options,
    cluster: &mut TestCluster,
    recorder: &Recorder,
) -> Result<Verdict, HarnessError> {
    let length = options.length.unwrap_or(ROUND);
    for round in (0..).take_while(|round| *round == 0 || options.length.is_none()) {
        let (seed, began) = (options.seed.wrapping_add(round), Instant::now());
        let plan = Plan::new(options.nemesis, seed, length);
        let plan = plan.with_client_faults(&options.client_faults, seed, length);
        nemesis::drive(cluster, &plan, recorder, began).await?;
        supervise_while(cluster, || began.elapsed() < length).await?;
    }
    recorder.fault("heal", &FaultEvent::new(Phase::Heal));
    if let Err(missing) = cluster.wait_complete(HEALS_WITHIN).await? {
        return Ok(Verdict::fail(format!("the cluster did not heal: {missing}")));
    }
    recorder.fault("heal", &FaultEvent::new(Phase::Healed));
    supervise_while(cluster, || true).await.map(|()| Verdict::Pass)
}

async fn supervise_while(
    cluster: &mut TestCluster,
    holds: impl Fn() -> bool,
) -> Result<(), HarnessError> {
    while holds() {
        cluster.supervise()?;
        sleep(POLL).await;
    }
    Ok(())
}
