//! The cluster of a run, with its network, disks and clocks.
//!
//! A node runs unless a step of the plan keeps it down. A node that ends by itself is restarted, as by a service
//! manager, and reported unless a fault explains its exit.

mod complete;

use crate::{
    inject::{
        Skipped,
        bytes::DamagedTable,
        clock::Clock,
        disk::{Ballast, LossyDisk, SmallDisk},
    },
    net::{Net, relay::Relay},
    operator::Operator,
    setup::{Equipment, write_launcher},
};
use ops::cluster::{Cluster, ClusterError, Options, Signal};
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
use testkit::stall::{NETWORK_DISK, Stall};

/// Id of the first wallet group.
pub const FIRST_GROUP: u32 = 2;
/// Time limit for the cluster to form, and to heal.
pub const HEALS_WITHIN: Duration = Duration::from_secs(120);
/// How long a node may take to end after a fatal error.
const ENDS_WITHIN: Duration = Duration::from_secs(10);
/// Size of a node's own disk in MiB: more than a run writes.
pub(crate) const DISK_MIB: u32 = 1_024;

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
    /// The cluster cannot have the requested layout here.
    #[error("{0}")]
    Layout(String),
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
    /// The disk is full, fails or hangs. The node reports this and ends.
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
    small_disk: Result<SmallDisk, Skipped>,
    clock: Result<Clock, Skipped>,
    stall: Result<Stall, Skipped>,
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
    /// The script that runs `holdfast`, also for machines that come later.
    pub program: PathBuf,
    /// Number of wallet groups at the start.
    pub wallet_groups: u32,
    /// Tables that their nodes must find and replace.
    pub(crate) damaged_tables: Vec<DamagedTable>,
    /// Nodes with a damaged blob file, each with the number of scrubs that it had finished before.
    pub(crate) damaged_blobs: Vec<(usize, usize)>,
    /// Exits that no fault explains.
    pub unexpected_exits: Vec<String>,
}

impl TestCluster {
    /// Creates a cluster on this network, and waits until it serves.
    ///
    /// # Errors
    /// The cluster cannot be created here.
    pub async fn start(
        net: Arc<Net>,
        mut options: Options,
        Equipment { disks, small_disks, clocks, stalls }: Equipment,
    ) -> Result<TestCluster, HarnessError> {
        for (node, plan) in options.nodes.iter_mut().enumerate() {
            plan.host = net.host(node).to_string();
        }
        let program = options.dir.join("holdfast");
        let binary = std::mem::replace(&mut options.program, program.clone());
        let cluster = Cluster::create(&options)?;
        write_launcher(&program, &binary).map_err(HarnessError::file(&program))?;
        let nodes = cluster.nodes().iter();
        let nodes = nodes.map(|node| (node.plan.name.clone(), node.endpoint.clone()));
        let operator = Operator::new(&cluster.operator(), nodes)?;
        let mut this = TestCluster {
            cluster,
            net,
            operator,
            relays: Vec::new(),
            program,
            wallet_groups: options.wallet_groups,
            damaged_tables: Vec::new(),
            damaged_blobs: Vec::new(),
            unexpected_exits: Vec::new(),
            states: Vec::new(),
        };
        let unused = || Skipped("this run does not use it".to_owned());
        for node in 0..this.count() {
            let dir = this.cluster.nodes()[node].dir.clone();
            let disk = if disks {
                LossyDisk::mount(&dir.join("data"), DISK_MIB.into())
            } else {
                Err(unused())
            };
            let small_disk = if small_disks {
                SmallDisk::mount(&dir.join("data"), DISK_MIB)
            } else {
                Err(unused())
            };
            let clock = if clocks { Clock::right(dir.join("clock")) } else { Err(unused()) };
            let stall = match stalls {
                true => Stall::new(&this.program, &this.data(node))
                    .inspect(|disk| disk.set_read_latency(NETWORK_DISK))
                    .map_err(|error| Skipped(error.to_string())),
                false => Err(unused()),
            };
            let mut script = stall.as_ref().map_or(this.program.clone(), Stall::program);
            if let Ok(clock) = &clock {
                script = clock.wrap(&script).map_err(HarnessError::file(&dir))?;
            }
            this.cluster.install(node, script)?;
            let (down, reasons) = (BTreeSet::new(), Vec::new());
            this.states.push(NodeState { disk, small_disk, clock, stall, down, reasons });
        }
        this.supervise()?;
        for node in 0..this.count() {
            this.cluster.wait_answering(node, HEALS_WITHIN).await?;
        }
        this.cluster.bootstrap(this.wallet_groups, 0, false).await?;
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

    /// Resizable disk of a node, or why it has none.
    pub fn small_disk(&self, node: usize) -> Result<&SmallDisk, Skipped> {
        self.states[node].small_disk.as_ref().map_err(Clone::clone)
    }

    /// Wall clock of a node, or why it has none of its own.
    pub fn clock(&self, node: usize) -> Result<&Clock, Skipped> {
        self.states[node].clock.as_ref().map_err(Clone::clone)
    }

    /// The switch that lets the disk of a node hang, or why it has none.
    pub fn stall(&self, node: usize) -> Result<&Stall, Skipped> {
        self.states[node].stall.as_ref().map_err(Clone::clone)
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

    /// Like [`TestCluster::take_down`], but with SIGTERM, so that the nodes write their state to tables.
    ///
    /// # Errors
    /// The system refuses the signal, or a node does not end.
    pub async fn shut_down(&mut self, nodes: &[usize], step: usize) -> Result<(), HarnessError> {
        for node in nodes {
            self.notice_exit(*node)?;
            self.states[*node].down.insert(step);
            self.cluster.stop_node(*node, HEALS_WITHIN).await?;
        }
        Ok(())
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

    /// Restores the power and the free space of disks whose faults were not removed. No process may use them.
    pub fn reset_disks(&self) {
        for disk in self.states.iter().filter_map(|state| state.disk.as_ref().ok()) {
            // If the power stays off, the next read fails.
            let _ = disk.power_up();
            let _ = Ballast::on(disk.path()).free();
        }
    }
}
