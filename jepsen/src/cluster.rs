//! The cluster of a run, with its network, disks and clocks.
//!
//! A node runs unless a step of the plan keeps it down. A node that ends by itself is restarted, as by a service
//! manager, and reported unless a fault explains its exit.

use crate::{
    inject::{
        Skipped,
        clock::Clock,
        disk::{Ballast, LossyDisk},
    },
    net::{Net, relay::Relay},
    operator::Operator,
};
use ops::cluster::{Cluster, ClusterError, NodePlan, Options, Signal};
use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::ExitStatus,
    sync::Arc,
    time::{Duration, Instant},
};

/// Number of wallet groups in the cluster of a run.
pub const WALLET_GROUPS: u32 = 2;
/// Id of the first wallet group.
pub const FIRST_GROUP: u32 = 2;
/// With more nodes than this, each wallet group is on some of them only.
pub const VOTERS_MAX: usize = 5;
/// Time limit for the cluster to form, and to heal.
pub const HEALS_WITHIN: Duration = Duration::from_secs(120);
/// How long a node may take to end after a fatal error.
const ENDS_WITHIN: Duration = Duration::from_secs(10);
/// Size of a node's own disk in MiB: more than a run writes.
const DISK_MIB: u64 = 1_024;

/// Why the harness failed.
#[derive(Debug, thiserror::Error)]
pub enum HarnessError {
    /// The cluster failed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A file cannot be read or written, or a namespace cannot be entered.
    #[error("{what}: {source}")]
    System {
        /// The file or namespace.
        what: String,
        /// The system's error.
        source: io::Error,
    },
    /// A fault cannot be removed.
    #[error("remove a fault: {0}")]
    NotRemoved(#[from] Skipped),
}

impl HarnessError {
    /// Wraps an error of the system about a file.
    pub fn file(file: &Path) -> impl FnOnce(io::Error) -> HarnessError {
        let what = file.display().to_string();
        |source| HarnessError::System { what, source }
    }
}

/// Why a node may end by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitReason {
    /// The system refuses a write, because the disk is full or failing. The node reports this and ends.
    Refused,
    /// The node has too little memory: the kernel kills it, or refuses its writes.
    Memory,
    /// The node learns that it was removed.
    Removed,
    /// The node finds damaged files. It repairs itself when it starts again.
    Damaged,
}

impl ExitReason {
    fn explains(self, status: ExitStatus) -> bool {
        match self {
            ExitReason::Refused => status.code() == Some(3),
            ExitReason::Memory => status.code() == Some(3) || status.signal() == Some(9),
            ExitReason::Removed => status.code().is_some(),
            ExitReason::Damaged => status.code() == Some(4),
        }
    }
}

/// Steps of the plan that affect a node, and its equipment.
struct NodeState {
    disk: Result<LossyDisk, Skipped>,
    clock: Result<Clock, Skipped>,
    /// Steps that keep it down.
    down: BTreeSet<usize>,
    /// Reasons to end, each with its step and the end of that step.
    reasons: Vec<(ExitReason, usize, Option<Instant>)>,
}

/// A running cluster with its environment.
pub struct TestCluster {
    // Dropped first, so that disks are unmounted before the cluster removes its directory.
    states: Vec<NodeState>,
    /// Its nodes.
    pub cluster: Cluster,
    /// Its network.
    pub net: Arc<Net>,
    /// Its operator.
    pub operator: Operator,
    /// The relay of each node, if outside clients use the cluster.
    pub relays: Vec<Relay>,
    /// Exits that no fault explains.
    pub unexpected_exits: Vec<String>,
}

impl TestCluster {
    /// Creates a cluster on this network, and waits until it serves. On request its nodes have disks that can lose
    /// power, and wall clocks of their own.
    ///
    /// # Errors
    /// The cluster cannot be created here.
    pub async fn start(
        net: Arc<Net>,
        mut options: Options,
        disks: bool,
        clocks: bool,
    ) -> Result<TestCluster, HarnessError> {
        for (node, plan) in options.nodes.iter_mut().enumerate() {
            plan.host = net.host(node).to_string();
        }
        options.wallet_groups = WALLET_GROUPS;
        options.overrides.extend(settings());
        let cluster = Cluster::create(&options)?;
        let nodes = cluster.nodes().iter();
        let nodes = nodes.map(|node| (node.plan.name.clone(), node.endpoint.clone()));
        let operator = Operator::new(&cluster.operator(), nodes)?;
        let mut this = TestCluster {
            cluster,
            net,
            operator,
            relays: Vec::new(),
            unexpected_exits: Vec::new(),
            states: Vec::new(),
        };
        let unused = || Skipped("this run does not use it".to_owned());
        for node in 0..this.count() {
            let dir = this.cluster.nodes()[node].dir.clone();
            let disk =
                if disks { LossyDisk::mount(&dir.join("data"), DISK_MIB) } else { Err(unused()) };
            let clock = if clocks { Clock::right(dir.join("clock")) } else { Err(unused()) };
            if let Ok(clock) = &clock {
                let script = clock.wrap(&options.program).map_err(HarnessError::file(&dir))?;
                this.cluster.install(node, script)?;
            }
            let (down, reasons) = (BTreeSet::new(), Vec::new());
            this.states.push(NodeState { disk, clock, down, reasons });
        }
        this.supervise()?;
        for node in 0..this.count() {
            this.cluster.wait_answering(node, HEALS_WITHIN).await?;
        }
        this.cluster.bootstrap(WALLET_GROUPS, 0, false).await?;
        this.cluster.wait_settled(HEALS_WITHIN).await?;
        Ok(this)
    }

    /// Number of nodes.
    pub fn count(&self) -> usize {
        self.cluster.nodes().len()
    }

    /// Name of a node.
    pub fn name(&self, node: usize) -> String {
        self.cluster.nodes()[node].plan.name.clone()
    }

    /// Process of a node, while it runs.
    pub fn pid(&self, node: usize) -> Option<u32> {
        self.cluster.nodes()[node].pid()
    }

    /// Data directory of a node.
    pub fn data(&self, node: usize) -> PathBuf {
        self.cluster.nodes()[node].dir.join("data")
    }

    /// The directories of all nodes, also of those that came later, and of the archives.
    pub fn directories(&self) -> Vec<PathBuf> {
        let entries = self.cluster.dir().read_dir().into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
    }

    /// Disk of a node, or why it has none of its own.
    pub fn disk(&self, node: usize) -> Result<&LossyDisk, Skipped> {
        self.states[node].disk.as_ref().map_err(Clone::clone)
    }

    /// Wall clock of a node, or why it has none of its own.
    pub fn clock(&self, node: usize) -> Result<&Clock, Skipped> {
        self.states[node].clock.as_ref().map_err(Clone::clone)
    }

    /// Length of a node's log in bytes.
    pub fn log_length(&self, node: usize) -> u64 {
        self.cluster.nodes()[node].log().metadata().map_or(0, |about| about.len())
    }

    /// The log of a node after this many bytes.
    pub fn log_after(&self, node: usize, length: u64) -> String {
        let mut text = Vec::new();
        // A log that cannot be read shows nothing, and its fault then counts as not felt.
        let _ = File::open(self.cluster.nodes()[node].log()).and_then(|mut log| {
            log.seek(SeekFrom::Start(length))?;
            log.read_to_end(&mut text)
        });
        String::from_utf8_lossy(&text).into_owned()
    }

    /// Sends SIGKILL to nodes at one moment. They stay down until [`TestCluster::release`] for the same step. Returns
    /// how many ran.
    ///
    /// # Errors
    /// The system refuses the signal.
    pub fn take_down(&mut self, nodes: &[usize], step: usize) -> Result<u64, HarnessError> {
        let mut running = 0;
        for node in nodes {
            self.notice_exit(*node)?;
            self.states[*node].down.insert(step);
            if let Some(process) = self.cluster.node(*node)?.process() {
                process.send_kill().map_err(ClusterError::from)?;
                running += 1;
            }
        }
        nodes.iter().try_for_each(|node| self.cluster.kill(*node))?;
        Ok(running)
    }

    /// Ends the effects of a step on these nodes. They start unless another step keeps them down.
    ///
    /// # Errors
    /// A process cannot be started.
    pub fn release(&mut self, nodes: &[usize], step: usize) -> Result<(), HarnessError> {
        for node in nodes {
            self.notice_exit(*node)?;
            let state = &mut self.states[*node];
            state.down.remove(&step);
            let of_step = state.reasons.iter_mut().filter(|(_, of, _)| *of == step);
            of_step.for_each(|(_, _, ended)| *ended = Some(Instant::now()));
        }
        self.supervise()
    }

    /// Permits a node to end for this reason while a step lasts. It then stays down until the step ends.
    pub fn permit_exit(&mut self, node: usize, step: usize, reason: ExitReason) {
        self.states[node].reasons.push((reason, step, None));
    }

    /// Sends a signal to those of the nodes that run.
    ///
    /// # Errors
    /// The system refuses the signal.
    pub fn signal(&mut self, nodes: &[usize], signal: Signal) -> Result<(), HarnessError> {
        for node in nodes {
            if let Some(process) = self.cluster.node(*node)?.process() {
                process.signal(signal).map_err(ClusterError::from)?;
            }
        }
        Ok(())
    }

    /// Finds nodes that ended by themselves, and starts all nodes that no step keeps down.
    ///
    /// # Errors
    /// A process cannot be started.
    pub fn supervise(&mut self) -> Result<(), HarnessError> {
        for node in 0..self.count() {
            self.notice_exit(node)?;
            if self.states[node].down.is_empty() && self.pid(node).is_none() {
                let cluster = &mut self.cluster;
                let started = self.net.inside(node, || cluster.start_node(node));
                started.map_err(|source| {
                    let what = "enter a network namespace".to_owned();
                    HarnessError::System { what, source }
                })??;
            }
        }
        Ok(())
    }

    fn notice_exit(&mut self, node: usize) -> Result<(), HarnessError> {
        let process = self.cluster.node(node)?.process();
        let exited = process.map(|process| process.exited()).transpose();
        let Some(status) = exited.map_err(ClusterError::from)?.flatten() else { return Ok(()) };
        self.cluster.kill(node)?;
        let state = &mut self.states[node];
        let explains = |(reason, _, ended): &&(ExitReason, usize, Option<Instant>)| {
            let is_recent = ended.is_none_or(|ended| ended.elapsed() < ENDS_WITHIN);
            reason.explains(status) && (is_recent || *reason == ExitReason::Damaged)
        };
        match state.reasons.iter().find(explains) {
            Some((ExitReason::Damaged, _, _) | (_, _, Some(_))) => {}
            Some((_, step, None)) => {
                state.down.insert(*step);
            }
            None => {
                let log = self.log_after(node, 0);
                let last: Vec<&str> = log.lines().rev().take(3).collect();
                self.unexpected_exits.push(format!(
                    "{} ended, {status}, and no fault explains it; its last lines, the latest first: {}",
                    self.name(node),
                    last.join(" | ")
                ));
            }
        }
        Ok(())
    }

    /// Waits until every node answers, every group has all its voters, and none is being repaired. Restarts nodes that
    /// end meanwhile. The inner error says what is missing after the time limit.
    ///
    /// # Errors
    /// A process cannot be started.
    pub async fn wait_complete(
        &mut self,
        within: Duration,
    ) -> Result<Result<(), String>, HarnessError> {
        let since = Instant::now();
        loop {
            self.supervise()?;
            match self.missing().await {
                None => return Ok(Ok(())),
                Some(missing) if since.elapsed() > within => return Ok(Err(missing)),
                Some(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    async fn missing(&self) -> Option<String> {
        for node in 0..self.count() {
            let name = self.name(node);
            match self.cluster.status(node).await {
                Err(error) => return Some(format!("{name}: {error}")),
                Ok(status) if !status.repair.is_empty() => {
                    return Some(format!("{name}: {}", status.repair));
                }
                Ok(status) if status.groups.iter().any(|group| group.leader.is_empty()) => {
                    return Some(format!("{name} does not know every leader"));
                }
                Ok(_) => {}
            }
        }
        let groups = self.operator.groups().await;
        let lacks_voters = groups.iter().find(|group| {
            let voters = group.replicas.iter().filter(|replica| replica.kind == "voter");
            match (voters.count(), self.count()) {
                (voters, ..=VOTERS_MAX) => voters != self.count(),
                (voters, _) => voters < if group.id < FIRST_GROUP { VOTERS_MAX } else { 3 },
            }
        });
        lacks_voters.map(|group| format!("group {} lacks voters", group.id))
    }

    /// Restores the power and the free space of disks whose faults were not removed. No process may use them.
    pub fn reset_disks(&self) {
        for disk in self.states.iter().filter_map(|state| state.disk.as_ref().ok()) {
            // If the power stays off, the next read fails.
            let _ = disk.power_up();
            let _ = Ballast::on(disk.path()).free();
        }
    }
}

/// Options of a cluster of 3, 5 or 6 nodes.
pub(crate) fn layout(size: usize, program: PathBuf, dir: PathBuf) -> Result<Options, ClusterError> {
    let mut options = Options::dev(size.min(VOTERS_MAX), program, dir)?;
    if size > VOTERS_MAX {
        options.nodes.push(NodePlan::new("n6", "dc3", "127.0.0.1")?);
    }
    Ok(options)
}

/// Settings for short logs and many snapshots, so that a run of minutes covers what takes days elsewhere.
pub(crate) fn settings() -> ops::cluster::plan::Overrides {
    let numbers = [
        ("raft.snapshot_entries", 100),
        // The checker `service` must know the group of a wallet, so only the workloads move slots.
        ("raft.group_mib", 0),
        ("repair.digest_entries", 1_000),
        ("memory.block_cache_mib", 16),
        ("memory.write_buffer_mib", 8),
        // All clients of a run share one address.
        ("limits.requests_per_address", 1_024),
        ("limits.refusals_per_second", 100_000),
        ("limits.recoveries_per_second", 10_000),
        ("limits.recoveries_per_code", 100_000),
    ];
    numbers.into_iter().map(|(key, value)| (key.to_owned(), i64::from(value).into())).collect()
}
