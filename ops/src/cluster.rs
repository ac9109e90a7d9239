//! Runs clusters of node processes on this machine, and writes the files of clusters on real hosts.
//!
//! Used by `holdfast dev`, `demo` and `bench`, the whole-system tests and the chaos harness.
//!
//! Nodes are real `holdfast node` processes. Their ports stay reserved while they are down. Every wait polls a condition
//! instead of sleeping for a fixed time. Dropping a [`Cluster`] kills its processes and removes its directory, unless
//! [`Cluster::keep`] was called.

pub mod admin;
pub mod authority;
mod description;
pub mod files;
mod hosts;
pub mod link;
pub mod nodes;
pub mod plan;
pub mod ports;
pub mod process;
mod replacement;
mod scratch;
mod start;
#[cfg(test)]
mod tests;
mod wait;

pub use description::{Description, NodeDescription};
pub use files::PreparedNode;
pub use hosts::{
    RealHosts, Renewed, add, authority_warnings, extend_root, operator, prepare, renew,
};
pub use plan::NodePlan;
pub use replacement::{Replacement, prepare_replacement};
pub use rustix::process::Signal;
pub use scratch::Scratch;
pub use start::Options;
pub use wait::group_of;

use admin::{ConnectError, OperatorFiles};
use futures::future::join_all;
use node::error::FileError;
use plan::PlanError;
use ports::ReservedPort;
use process::{NodeProcess, ProcessError};
use proto::admin::admin_client::AdminClient;
use rustls::ClientConfig;
use std::{
    path::{Path, PathBuf},
    process::ExitStatus,
    sync::Arc,
    time::Duration,
};
use tonic::transport::Channel;

/// Errors of a cluster, grouped by what the caller does next.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The plan or an argument must be changed first.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// A file must be changed first.
    #[error(transparent)]
    File(#[from] FileError),
    /// A node process could not be started, or ended unexpectedly.
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// A node could not be reached.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// A node refused an operator's request.
    #[error("{node} refused: {message}")]
    Refused {
        /// The node.
        node: String,
        /// The error message.
        message: String,
    },
    /// No port is free, or a condition was not met in time.
    #[error("{0}")]
    Unavailable(String),
}

/// A node of a [`Cluster`], with its process while it runs.
pub struct ClusterNode {
    /// Id in the cluster; 0 until the cluster is formed.
    pub id: u64,
    /// Its name, data centre and host.
    pub plan: NodePlan,
    /// Its directory.
    pub dir: PathBuf,
    /// Its configuration file.
    pub config: PathBuf,
    /// Public endpoint, `https://HOST:PORT`.
    pub endpoint: String,
    /// Peer address, `HOST:PORT`.
    pub peer: String,
    /// Binary for this node, if it differs from the cluster's.
    program: Option<PathBuf>,
    process: Option<NodeProcess>,
    _ports: [ReservedPort; 2],
}

impl ClusterNode {
    /// The process id, while the node runs.
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(NodeProcess::pid)
    }

    /// The process, while the node runs.
    pub fn process(&mut self) -> Option<&mut NodeProcess> {
        self.process.as_mut()
    }

    /// Log file with the output of all runs.
    pub fn log(&self) -> PathBuf {
        self.dir.join("node.log")
    }
}

/// A cluster of node processes on this machine.
pub struct Cluster {
    dir: PathBuf,
    program: PathBuf,
    nodes: Vec<ClusterNode>,
    tls: Arc<ClientConfig>,
    /// Whether the nodes outlive this process.
    detached: bool,
    keep_files: bool,
}

impl Cluster {
    /// The directory with all files of the cluster.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The nodes, in the order of the plan.
    pub fn nodes(&self) -> &[ClusterNode] {
        &self.nodes
    }

    /// Returns a node by index.
    ///
    /// # Errors
    /// No node has this index.
    pub fn node(&mut self, n: usize) -> Result<&mut ClusterNode, ClusterError> {
        Ok(self.nodes.get_mut(n).ok_or_else(|| no_node(n))?)
    }

    /// Sets the binary that a node runs from its next start on, to simulate an upgrade.
    ///
    /// # Errors
    /// No node has this index.
    pub fn install(&mut self, n: usize, program: PathBuf) -> Result<(), ClusterError> {
        self.node(n)?.program = Some(program);
        Ok(())
    }

    /// Returns the index of the node with this name.
    pub fn find(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.plan.name == name)
    }

    /// Public endpoints of all nodes.
    pub fn endpoints(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.endpoint.clone()).collect()
    }

    /// The CA certificate, which clients need.
    pub fn ca(&self) -> PathBuf {
        self.operator().ca
    }

    /// Certificate and key of the first operator.
    pub fn operator(&self) -> OperatorFiles {
        OperatorFiles::of(&self.dir, "operator")
    }

    /// Connects to a node as operator.
    ///
    /// # Errors
    /// There is no such node, or it does not answer.
    pub async fn admin(&self, n: usize) -> Result<AdminClient<Channel>, ClusterError> {
        let node = self.nodes.get(n).ok_or_else(|| no_node(n))?;
        Ok(admin::connect(&node.endpoint, self.tls.clone()).await?)
    }

    /// Starts a node if it is not running. Returns before the node answers; see [`Cluster::wait_answering`].
    ///
    /// # Errors
    /// There is no such node, or its process cannot be started.
    pub fn start_node(&mut self, n: usize) -> Result<(), ClusterError> {
        let (program, detached) = (self.program.clone(), self.detached);
        let node = self.node(n)?;
        if node.process.is_none() {
            let (name, program) = (&node.plan.name, node.program.as_ref().unwrap_or(&program));
            let process = NodeProcess::start(program, name, &node.config, &node.log(), detached)?;
            node.process = Some(process);
        }
        Ok(())
    }

    /// Kills a node with SIGKILL and waits until its process is gone.
    ///
    /// # Errors
    /// There is no such node, or its process cannot be signalled.
    pub fn kill(&mut self, n: usize) -> Result<(), ClusterError> {
        if let Some(mut process) = self.node(n)?.process.take() {
            process.kill()?;
        }
        Ok(())
    }

    /// Kills all nodes at once with SIGKILL and waits until their processes are gone.
    ///
    /// # Errors
    /// A process cannot be signalled.
    pub fn kill_all(&mut self) -> Result<(), ClusterError> {
        let mut processes = self.take_processes();
        for process in &mut processes {
            process.send_kill()?;
        }
        for process in &mut processes {
            process.kill()?;
        }
        Ok(())
    }

    /// Stops a node with SIGTERM and waits until it has drained and ended.
    ///
    /// # Errors
    /// There is no such node, or it did not end in time and was killed.
    pub async fn stop_node(
        &mut self,
        n: usize,
        within: Duration,
    ) -> Result<Option<ExitStatus>, ClusterError> {
        match self.node(n)?.process.take() {
            Some(mut process) => Ok(Some(process.stop(within).await?)),
            None => Ok(None),
        }
    }

    /// Stops all nodes at once with SIGTERM and waits until they have ended.
    ///
    /// # Errors
    /// A node did not end in time and was killed.
    pub async fn stop(&mut self, within: Duration) -> Result<(), ClusterError> {
        let mut processes = self.take_processes();
        let stopped = join_all(processes.iter_mut().map(|process| process.stop(within))).await;
        Ok(stopped.into_iter().try_for_each(|stopped| stopped.map(drop))?)
    }

    fn take_processes(&mut self) -> Vec<NodeProcess> {
        self.nodes.iter_mut().filter_map(|node| node.process.take()).collect()
    }

    /// Keeps the files, and detached processes. Returns the directory.
    pub fn keep(mut self) -> PathBuf {
        self.keep_files = true;
        self.dir.clone()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Detached processes still use the kept files. All others are killed when their `NodeProcess` is dropped.
        if !self.keep_files {
            // Errors are ignored: the processes may be gone already, and leftover files are temporary.
            let _ = self.kill_all();
            let _ = std::fs::remove_dir_all(&self.dir);
        }
    }
}

fn no_node(n: usize) -> PlanError {
    PlanError(format!("the cluster has no node {n}"))
}
