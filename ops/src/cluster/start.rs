//! Creates and starts a local cluster: plan, files, processes, bootstrap. Restarts one from its directory.

use super::{
    Cluster, ClusterError, ClusterNode, Description, NodeDescription,
    admin::{OperatorFiles, operator_tls},
    authority::Authority,
    files::{self, Shared},
    plan::{self, NodePlan, Overrides, PlanError},
    ports::ReservedPort,
};
use futures::future::{BoxFuture, FutureExt};
use node::{epoch_key, error::FileError};
use proto::admin::BootstrapRequest;
use std::{
    io, iter,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    num::NonZeroU16,
    path::{Path, PathBuf},
    time::Duration,
};

/// Name of every local cluster.
const NAME: &str = "holdfast.local";
/// Deadline for a cluster to elect a leader in every group.
const FORMED_WITHIN: Duration = Duration::from_secs(60);

/// Options of a local cluster.
pub struct Options {
    /// The nodes. All hosts must be addresses of this machine.
    pub nodes: Vec<NodePlan>,
    /// The `holdfast` binary.
    pub program: PathBuf,
    /// A new directory for all files.
    pub dir: PathBuf,
    /// Number of wallet groups; 0 for the server's default.
    pub wallet_groups: u32,
    /// Residency region of the wallets.
    pub region: u8,
    /// Accept that the loss of one data centre can stop the cluster or lose data.
    pub allow_single_dc: bool,
    /// Settings of all nodes that differ from the defaults, by dotted key.
    pub overrides: Overrides,
    /// Further names or addresses in the certificates of all nodes, such as that of a proxy.
    pub aliases: Vec<String>,
    /// Whether the nodes outlive this process.
    pub detached: bool,
    /// The nodes try consecutive ports from this one on: each a public port, then a peer port. Free ports replace those
    /// that are taken, and all of them if this is `None`.
    pub first_port: Option<NonZeroU16>,
}

impl Options {
    /// Options for `holdfast dev`: 1 node, 3 nodes in three data centres, or 5 nodes in three (2, 2, 1). Registration is
    /// open.
    ///
    /// # Errors
    /// The number of nodes is not 1, 3 or 5.
    pub fn dev(nodes: usize, program: PathBuf, dir: PathBuf) -> Result<Options, ClusterError> {
        let dcs: &[&str] = match nodes {
            1 => &["dc1"],
            3 => &["dc1", "dc2", "dc3"],
            5 => &["dc1", "dc1", "dc2", "dc2", "dc3"],
            _ => {
                return Err(PlanError(format!("no layout for {nodes} nodes; use 1, 3 or 5")).into());
            }
        };
        let plan = |(n, dc): (usize, &&str)| NodePlan::new(&format!("n{}", n + 1), dc, "127.0.0.1");
        Ok(Options {
            nodes: dcs.iter().enumerate().map(plan).collect::<Result<_, _>>()?,
            program,
            dir,
            wallet_groups: 0,
            region: 0,
            allow_single_dc: nodes == 1,
            overrides: Overrides::new(),
            aliases: Vec::new(),
            detached: false,
            first_port: None,
        })
    }
}

impl Cluster {
    /// Writes the files of a local cluster and reserves its ports. Starts no process.
    ///
    /// # Errors
    /// The plan is invalid, the directory exists, or no port is free. A new directory is removed again.
    pub fn create(options: &Options) -> Result<Cluster, ClusterError> {
        plan::check(&options.nodes, options.allow_single_dc)?;
        let dir = std::path::absolute(&options.dir).map_err(FileError::unreadable(&options.dir))?;
        files::fill_dir(&dir, || Cluster::create_in(&dir, options))
    }

    fn create_in(dir: &Path, options: &Options) -> Result<Cluster, ClusterError> {
        let authority = Authority::new(NAME)?;
        files::write_authority(dir, &authority, &options.aliases)?;
        let mut wanted = iter::successors(options.first_port, |port| port.checked_add(2));
        let ports = options.nodes.iter().map(|node| reserve(node, wanted.next()));
        let ports = ports.collect::<Result<Vec<_>, _>>()?;
        let peers: Vec<_> = ports.iter().map(|[_, peer]| peer.address().to_string()).collect();
        let shared = Shared {
            dir,
            authority: &authority,
            epoch_key: &epoch_key::generate(None),
            registration_token: None,
            overrides: &options.overrides,
            peers: &peers,
        };
        let mut nodes = Vec::new();
        for (plan, ports) in options.nodes.iter().zip(ports) {
            let [public, peer] = ports.each_ref().map(|port| port.address().port());
            let written = shared.write_node(plan, public, peer)?;
            nodes.push(ClusterNode {
                id: 0,
                plan: plan.clone(),
                dir: written.dir,
                config: written.config,
                endpoint: written.endpoint,
                peer: written.peer,
                program: None,
                process: None,
                _ports: ports,
            });
        }
        Ok(Cluster {
            tls: operator_tls(&OperatorFiles::of(dir, "operator"))?,
            dir: dir.to_path_buf(),
            program: options.program.clone(),
            nodes,
            detached: options.detached,
            keep_files: false,
        })
    }

    /// Creates the cluster, starts and bootstraps its nodes, and waits until all nodes agree on a leader for every group.
    ///
    /// # Errors
    /// As [`Cluster::create`], or a node ends or is not ready in time.
    pub fn start(options: &Options) -> BoxFuture<'_, Result<Cluster, ClusterError>> {
        async move {
            let mut cluster = Cluster::create(options)?;
            cluster.start_all().await?;
            cluster
                .bootstrap(options.wallet_groups, options.region, options.allow_single_dc)
                .await?;
            cluster.settled().await
        }
        .boxed()
    }

    /// Starts the nodes that [`Cluster::start`] created in this directory, on their old ports, and waits until all nodes
    /// agree on a leader for every group.
    ///
    /// # Errors
    /// The directory holds no cluster, a port is in use (perhaps because the cluster still runs), or a node is not ready
    /// in time.
    pub fn reopen(dir: &Path, program: PathBuf) -> BoxFuture<'_, Result<Cluster, ClusterError>> {
        async move {
            let nodes = Description::load(dir)?.nodes;
            let mut cluster = Cluster {
                dir: std::path::absolute(dir).map_err(FileError::unreadable(dir))?,
                program,
                nodes: nodes.iter().map(known_node).collect::<Result<_, _>>()?,
                tls: operator_tls(&OperatorFiles::of(dir, "operator"))?,
                detached: false,
                // The files existed before, so keep them even if this start fails.
                keep_files: true,
            };
            cluster.start_all().await?;
            cluster.settled().await
        }
        .boxed()
    }

    async fn start_all(&mut self) -> Result<(), ClusterError> {
        for n in 0..self.nodes.len() {
            self.start_node(n)?;
        }
        for n in 0..self.nodes.len() {
            self.wait_answering(n, FORMED_WITHIN).await?;
        }
        Ok(())
    }

    async fn settled(self) -> Result<Cluster, ClusterError> {
        self.wait_settled(FORMED_WITHIN).await?;
        self.write_description()?;
        Ok(self)
    }

    /// Bootstraps the cluster with all its nodes, which must answer already, and stores their ids.
    ///
    /// # Errors
    /// The node refuses the request.
    pub async fn bootstrap(
        &mut self,
        wallet_groups: u32,
        region: u8,
        allow_single_dc: bool,
    ) -> Result<(), ClusterError> {
        let request = BootstrapRequest {
            peers: self.nodes.iter().map(|node| node.peer.clone()).collect(),
            wallet_groups,
            allow_single_dc,
            region: region.into(),
        };
        let reply = self.admin(0).await?.bootstrap(request).await;
        for known in reply.map_err(|status| self.refused(0, &status))?.into_inner().nodes {
            if let Some(n) = self.find(&known.name) {
                self.nodes[n].id = known.id;
            }
        }
        Ok(())
    }
}

/// Reserves a public and a peer port on the node's host: the wanted port and the next one, or else free ones.
fn reserve(node: &NodePlan, wanted: Option<NonZeroU16>) -> Result<[ReservedPort; 2], ClusterError> {
    let host = node.host.parse().unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
    let exactly = |offset| {
        let port = wanted?.checked_add(offset)?;
        ReservedPort::exactly(SocketAddr::new(host, port.get())).ok()
    };
    let any = || ReservedPort::any(host).map_err(|error| no_port(&node.host, &error));
    Ok([exactly(0).map_or_else(any, Ok)?, exactly(1).map_or_else(any, Ok)?])
}

fn known_node(node: &NodeDescription) -> Result<ClusterNode, ClusterError> {
    let reserve = |address: &str| {
        let parsed = address.parse::<SocketAddr>().map_err(io::Error::other);
        parsed.and_then(ReservedPort::exactly).map_err(|error| no_port(address, &error))
    };
    let public = node.endpoint.strip_prefix("https://").unwrap_or(&node.endpoint);
    let ports = [reserve(public)?, reserve(&node.peer)?];
    let host = ports[0].address().ip().to_string();
    Ok(ClusterNode {
        id: node.id,
        plan: NodePlan::new(&node.name, &node.dc, &host)?,
        dir: node.dir.clone(),
        config: node.dir.join("config.toml"),
        endpoint: node.endpoint.clone(),
        peer: node.peer.clone(),
        program: None,
        process: None,
        _ports: ports,
    })
}

fn no_port(host: &str, error: &io::Error) -> ClusterError {
    let hint =
        "perhaps this cluster is still running, or another one on its ports; stop that first";
    ClusterError::Unavailable(format!("no port of {host} can be reserved: {error}; {hint}"))
}
