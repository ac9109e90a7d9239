//! Options of a test cluster.

use crate::TestCluster;
use ops::cluster::{Cluster, NodePlan, Options, Scratch, ports::ReservedPort};
use std::{fs, net::Ipv4Addr, os::unix::fs::PermissionsExt, path::Path};
use toml::Value;

/// Options of a test cluster, which has a temporary directory of its own.
pub struct ClusterPlan {
    /// All options, for tests that need others than the methods below set.
    pub options: Options,
    scratch: Scratch,
    metrics: Vec<ReservedPort>,
}

impl ClusterPlan {
    /// 1 node, 3 nodes in three data centres, or 5 in three (2, 2, 1). One wallet group, so that every wallet is in
    /// [`GROUP`](crate::GROUP).
    pub fn of(nodes: usize) -> Self {
        let scratch = Scratch::new("holdfast-test").unwrap();
        let mut options =
            Options::dev(nodes, testkit::server(), scratch.path().join("cluster")).unwrap();
        options.wallet_groups = 1;
        ClusterPlan { options, scratch, metrics: Vec::new() }
    }

    pub fn in_dcs(dcs: &[&str]) -> Self {
        let mut plan = ClusterPlan::of(3);
        plan.options.nodes.clear();
        dcs.iter().fold(plan, |plan, dc| plan.node(dc))
    }

    pub fn node(mut self, dc: &str) -> Self {
        let name = format!("n{}", self.options.nodes.len() + 1);
        self.options.nodes.push(NodePlan::new(&name, dc, "127.0.0.1").unwrap());
        self
    }

    pub fn wallet_groups(mut self, count: u32) -> Self {
        self.options.wallet_groups = count;
        self
    }

    /// So many wallet groups, however many nodes there are.
    pub fn fixed_groups(self, count: u32) -> Self {
        self.wallet_groups(count).setting("raft.group_mib", 0)
    }

    /// Changes a setting of all nodes, by dotted key.
    pub fn setting(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.options.overrides.insert(key.to_owned(), value.into());
        self
    }

    /// Changes a setting of one node, by dotted key.
    pub fn node_setting(mut self, node: usize, key: &str, value: impl Into<Value>) -> Self {
        self.options.nodes[node].overrides.insert(key.to_owned(), value.into());
        self
    }

    /// Makes every node serve its metrics without TLS, for [`TestCluster::metrics`].
    pub fn with_metrics(mut self) -> Self {
        for node in 0..self.options.nodes.len() {
            let port = free_port();
            self = self.node_setting(node, "listen.metrics", port.address().to_string());
            self.metrics.push(port);
        }
        self
    }

    /// Starts each node by a shell, in which this text stands before the command of the node.
    pub fn shell_prefix(mut self, prefix: &str) -> Self {
        let script = self.scratch.path().join("holdfast");
        write_script(&script, &format!("{prefix} {} \"$@\"", testkit::server().display()));
        self.options.program = script;
        self
    }

    /// Directory for the test's own files, next to that of the cluster.
    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    /// Writes the files of the cluster. No node runs yet.
    pub fn create(self) -> TestCluster {
        let created = Cluster::create(&self.options).unwrap_or_else(|error| panic!("{error}"));
        TestCluster::new(created, self.scratch, self.metrics)
    }

    /// Starts the cluster, and waits until every group has a leader.
    pub async fn start(self) -> TestCluster {
        let started = Cluster::start(&self.options).await;
        let started = started.unwrap_or_else(|error| panic!("start: {error}"));
        TestCluster::new(started, self.scratch, self.metrics)
    }
}

impl TestCluster {
    pub async fn start(nodes: usize) -> TestCluster {
        ClusterPlan::of(nodes).start().await
    }
}

/// A free port of loopback.
pub fn free_port() -> ReservedPort {
    ReservedPort::any(Ipv4Addr::LOCALHOST.into()).unwrap()
}

/// Writes an executable shell script.
pub fn write_script(file: &Path, commands: &str) {
    // Another thread's child would inherit a file that is open here, and keep the script from being run.
    let mut writer = std::process::Command::new("sh");
    writer.args(["-c", r#"printf '#!/bin/sh\n%s\n' "$1" > "$0""#]).arg(file).arg(commands);
    assert!(writer.status().unwrap().success());
    fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
}
