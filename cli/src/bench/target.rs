//! The cluster under test: one started for the run, or an existing one.

use super::BenchOptions;
use crate::{
    command::wallet::{recovery_code, registration_token},
    failure::Failure,
    output::Output,
};
use anyhow::Context;
use client::{
    Client, CreateOptions, Endpoint, Protection, RecoveryCode, Settings, SharedWallet, Storage,
};
use ops::cluster::{Cluster, Options, Scratch};
use ops::load::{self, Figures, Load, processes};
use proto::admin::StatusRequest;
use serde::Serialize;
use std::{collections::BTreeMap, fs, net::ToSocketAddrs, time::Duration};
use tokio::task::JoinSet;

/// The cluster under test.
pub(super) struct Target {
    pub(super) access: Access,
    /// Process ids of all nodes; `None` if they are not known.
    nodes: Option<Vec<u32>>,
    /// The benchmark's own cluster; `None` for an existing one.
    cluster: Option<Cluster>,
    _scratch: Option<Scratch>,
}

/// Endpoints, CA and token with which clients use the cluster.
#[derive(Clone)]
pub(super) struct Access {
    pub(super) settings: Settings,
    /// Empty if registration is open.
    registration_token: String,
}

/// Result of a run.
#[derive(Serialize)]
pub(super) struct Measured {
    #[serde(flatten)]
    pub(super) figures: Figures,
    /// Elections in all groups during the run; `None` for a cluster that this benchmark did not start.
    pub(super) elections: Option<u64>,
}

impl Target {
    /// Opens the cluster, and creates the wallets that no client uses.
    pub(super) async fn open(options: &BenchOptions, output: &Output) -> Result<Target, Failure> {
        let target = match (&options.ca, options.endpoints.is_empty()) {
            (Some(ca), false) => {
                let ca_pem = node::files::read_text(ca)?;
                let settings = Settings { endpoints: options.endpoints.clone(), ca_pem };
                let token = registration_token(options.registration_token_file.clone())?;
                let access = Access { settings, registration_token: token };
                let nodes = options.endpoints.iter().map(|url| node_at(url)).collect();
                Target { access, nodes, cluster: None, _scratch: None }
            }
            (None, true) => Target::start(output).await?,
            _ => {
                return Err(Failure::usage(
                    "--endpoints and --ca belong together; give both, or none to have a cluster started",
                ));
            }
        };
        if options.wallets > 0 {
            output.text(format!("creating {} further wallets", options.wallets));
            let Settings { endpoints, ca_pem } = target.access.settings.clone();
            let client = Client::builder().endpoints(endpoints).ca_pem(ca_pem).build()?;
            let create = |n| target.access.clone().create_unused(client.clone(), n);
            prepare(UNUSED_AT_ONCE, options.wallets as usize, create).await?;
        }
        Ok(target)
    }

    async fn start(output: &Output) -> Result<Target, Failure> {
        output.text("starting three nodes in three data centres on this machine");
        let scratch = Scratch::new("holdfast-bench")?;
        let program = std::env::current_exe()?;
        let mut plan = Options::dev(3, program, scratch.path().join("cluster"))?;
        // Raise the limits: the benchmark measures the speed of recovery, not its rate limit.
        for key in ["limits.recoveries_per_second", "limits.recoveries_per_code"] {
            plan.overrides.insert(key.into(), 1_000_000.into());
        }
        let cluster = Cluster::start(&plan).await?;
        let ca_pem = fs::read_to_string(cluster.ca())?;
        let settings = Settings { endpoints: cluster.endpoints(), ca_pem };
        let access = Access { settings, registration_token: String::new() };
        let nodes = cluster.nodes().iter().map(|node| node.pid()).collect();
        Ok(Target { access, nodes, cluster: Some(cluster), _scratch: Some(scratch) })
    }

    /// Repeats `operation` for each client until the time is up.
    pub(super) async fn measure<Client, Running>(
        &self,
        options: &BenchOptions,
        clients: Vec<Client>,
        operation: impl Fn(Client) -> Running + Clone + Send + Sync + 'static,
    ) -> Result<Measured, Failure>
    where
        Client: Send + 'static,
        Running: Future<Output = Result<Client, Failure>> + Send,
    {
        let load = Load {
            duration: Duration::from_secs(options.seconds),
            rate: options.rate,
            nodes: self.nodes.clone(),
        };
        let before = self.terms().await;
        let figures = load::run(&load, clients, operation).await?;
        let after = self.terms().await;
        let elections = after.zip(before).map(|(after, before)| after.saturating_sub(before));
        Ok(Measured { figures, elections })
    }

    /// Sum of the terms of all groups, which grows with each election. `None` for an existing cluster, or
    /// if a node does not answer.
    async fn terms(&self) -> Option<u64> {
        let cluster = self.cluster.as_ref()?;
        let mut terms = BTreeMap::<u32, u64>::new();
        for node in 0..cluster.nodes().len() {
            let mut admin = cluster.admin(node).await.ok()?;
            let status = admin.status(StatusRequest { local: true }).await.ok()?.into_inner();
            for group in status.groups {
                let term = terms.entry(group.id).or_default();
                *term = group.term.max(*term);
            }
        }
        Some(terms.values().sum())
    }
}

impl Access {
    /// Creates a wallet in memory and returns it with its recovery code.
    pub(super) async fn create(self, n: usize) -> Result<(SharedWallet, RecoveryCode), Failure> {
        let options = self.options(format!("bench {n}"));
        let new =
            Client::from_settings(&self.settings)?.new_wallet(Storage::Memory, options).await?;
        let code = recovery_code(&new)?;
        Ok((new.create().await?, code))
    }

    /// Creates a wallet that no client uses. Its only record is the name of its device.
    async fn create_unused(self, client: Client, n: usize) -> Result<(), Failure> {
        let options = CreateOptions { recovery_code: false, ..self.options(format!("unused {n}")) };
        client.new_wallet(Storage::Memory, options).await?.create().await?;
        Ok(())
    }

    fn options(&self, device_name: String) -> CreateOptions {
        let usual = CreateOptions::new(device_name, Protection::FileMode);
        CreateOptions { registration_token: self.registration_token.clone(), ..usual }
    }
}

/// Process id of the node behind an endpoint. `None` if it is not on this machine, or if another program listens there,
/// such as a proxy.
fn node_at(url: &str) -> Option<u32> {
    let endpoint = Endpoint::parse(url).ok()?;
    let mut addresses = (endpoint.host(), endpoint.port()).to_socket_addrs().ok()?;
    let pid = addresses.find_map(processes::listening_at)?;
    let command = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    command.split(|byte| *byte == 0).any(|argument| argument == b"node").then_some(pid)
}

/// Number of clients that are prepared in parallel.
pub(super) const CLIENTS_AT_ONCE: usize = 16;
/// The same for unused wallets, which share connections.
const UNUSED_AT_ONCE: usize = 256;

/// Creates `count` values, several in parallel.
pub(super) async fn prepare<T, Making>(
    parallel: usize,
    count: usize,
    make: impl Fn(usize) -> Making,
) -> Result<Vec<T>, Failure>
where
    T: Send + 'static,
    Making: Future<Output = Result<T, Failure>> + Send + 'static,
{
    let mut made = Vec::with_capacity(count);
    let mut making = JoinSet::new();
    let mut next = 0;
    while made.len() < count {
        while next < count && making.len() < parallel {
            making.spawn(make(next));
            next += 1;
        }
        let Some(one) = making.join_next().await else { break };
        made.push(one.context("a client ended").map_err(Failure::unavailable)??);
    }
    Ok(made)
}
