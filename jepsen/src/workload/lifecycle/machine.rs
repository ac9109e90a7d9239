//! Further machines, which join the cluster and leave it as docs/operating/nodes.md describes.
//!
//! `holdfast cluster add` writes their files. They come one after the other, at one address in a data centre of their
//! own. Faults meet their peers and not the machines themselves.

use super::{
    CLUSTER, Lifecycle, Outcome, Patience, require,
    staff::{about, end},
};
use crate::{
    cluster::HarnessError,
    history::OF_THE_CLIENT,
    inject::{Skipped, clock::Clock},
    operator::{Operator, is_undecided},
};
use client::ClientError;
use ops::cluster::{ClusterError, nodes::new_request_id, process::NodeProcess};
use proto::admin::{EpochRequest, JoinRequest, NodeRequest, admin_client::AdminClient};
use serde::Deserialize;
use serde_json::{Value, json};
use std::{fs, path::PathBuf, process::Command};
use tonic::transport::Channel;

/// Longest time for which a machine stays, and between two machines.
const STAYS_MS: u64 = 4_000;
const DATA_CENTRE: &str = "dc4";

/// Lets one machine after the other join and leave.
pub(super) async fn run(lifecycle: Lifecycle) -> Result<(), ClientError> {
    let context = &lifecycle.context;
    let mut random = context.random("machines");
    for number in 1.. {
        context.think(&mut random, STAYS_MS).await;
        if lifecycle.is_done(&["join", "remove"]) {
            break;
        }
        let name = format!("m{number}");
        let visit = async {
            let machine = Machine::start(&lifecycle, &name, false)?;
            if lifecycle.join(&machine).await.is_none() {
                return Ok(None);
            }
            context.think(&mut random, STAYS_MS).await;
            if lifecycle.remove(&name).await.is_none() {
                return Ok(None);
            }
            machine.wipe()?;
            Outcome::Ok(lifecycle.attest_wipe(&name).await)
        };
        match visit.await {
            Ok(Some(())) => {}
            Ok(None) => break,
            Err(error) => {
                context.client().invoke("join", CLUSTER, name).denied(OF_THE_CLIENT, error);
                break;
            }
        }
    }
    Ok(())
}

/// A node in the output of `holdfast cluster add`.
#[derive(Deserialize)]
pub(super) struct Files {
    pub(super) name: String,
    pub(super) dir: PathBuf,
    config: PathBuf,
    endpoint: String,
    peer: String,
}

/// A running machine. Dropping it kills its process.
pub(super) struct Machine {
    pub(super) files: Files,
    pub(super) clock: Result<Clock, Skipped>,
    process: NodeProcess,
}

impl Machine {
    /// Writes the files of a machine, and starts it. On request it has a wall clock of its own.
    pub(super) fn start(lifecycle: &Lifecycle, name: &str, has_clock: bool) -> Outcome<Machine> {
        let (net, place) = (&lifecycle.net, lifecycle.context.access.names.len());
        let mut add = Command::new(&lifecycle.program);
        add.args(["--json", "cluster", "add", "--dir"]).arg(&lifecycle.dir);
        add.arg("--node").arg(format!("{name},{DATA_CENTRE},{}", net.further_host(place)));
        let added = add.output().map_err(HarnessError::file(&lifecycle.program))?;
        require(added.status.success(), String::from_utf8_lossy(&added.stderr))?;
        let files =
            Files::deserialize(&serde_json::from_slice::<Value>(&added.stdout)?["nodes"][0])?;
        let clock = match has_clock {
            true => Clock::right(files.dir.join("clock")),
            false => Err(Skipped("this machine does not use it".to_owned())),
        };
        let program = match &clock {
            Ok(clock) => clock.wrap(&lifecycle.program).map_err(HarnessError::file(&files.dir))?,
            Err(_) => lifecycle.program.clone(),
        };
        let log = files.dir.join("node.log");
        let process = net
            .inside(place, || NodeProcess::start(&program, name, &files.config, &log, false))
            .map_err(HarnessError::file("a network namespace".as_ref()))?;
        let process = process.map_err(|error| HarnessError::from(ClusterError::from(error)))?;
        Ok(Machine { files, clock, process })
    }

    /// Lets an operator ask this machine too.
    pub(super) fn introduce(&self, operator: &mut Operator) {
        operator.add(&self.files.name, &self.files.endpoint);
    }

    /// Kills the process, and deletes its key and settings. Its log and data stay for the checks of the nodes.
    pub(super) fn wipe(mut self) -> Outcome {
        self.process.kill()?;
        for file in [self.files.config, self.files.dir.join("epoch.key")] {
            fs::remove_file(&file).map_err(HarnessError::file(&file))?;
        }
        Ok(())
    }
}

impl Lifecycle {
    pub(super) async fn join(&self, machine: &Machine) -> Option<()> {
        let call = |mut admin: AdminClient<Channel>| async move {
            let peer = machine.files.peer.clone();
            admin.join(JoinRequest { peer, request_id: new_request_id() }).await
        };
        self.change_node("join", &machine.files.name, Some("active"), call).await
    }

    /// Drains a node, and removes it.
    pub(super) async fn remove(&self, name: &str) -> Option<()> {
        let request = || NodeRequest { name: name.to_owned(), request_id: new_request_id() };
        let drain = |mut admin: AdminClient<Channel>| async move { admin.drain(request()).await };
        self.change_node("drain", name, Some("draining"), drain).await?;
        let remove = |mut admin: AdminClient<Channel>| async move { admin.remove(request()).await };
        self.change_node("remove", name, Some("removed"), remove).await
    }

    /// Tells the cluster that a removed machine has no key any more. Until then it destroys no epoch.
    pub(super) async fn attest_wipe(&self, name: &str) -> Option<()> {
        let call = |mut admin: AdminClient<Channel>| async move {
            admin.destroy_epoch(EpochRequest { wiped: name.to_owned(), ..about(0) }).await
        };
        self.change_node("wipe", name, None, call).await
    }

    /// Repeats a request until it succeeds, or until an earlier attempt has brought the node into this state.
    async fn change_node<R, F>(
        &self,
        op: &'static str,
        name: &str,
        state: Option<&str>,
        call: impl Fn(AdminClient<Channel>) -> F,
    ) -> Option<()>
    where
        F: Future<Output = Result<tonic::Response<R>, tonic::Status>>,
    {
        let (mut client, mut patience) = (self.context.client(), Patience::default());
        loop {
            let open = client.invoke(op, CLUSTER, json!({"node": name}));
            let mut answer = self.ask_both(&call).await.map(drop);
            if answer.as_ref().is_err_and(|status| !is_undecided(status))
                && let Ok(status) = self.status().await
                // A machine that was replaced has had several ids.
                && let nodes = status.nodes.iter().filter(|node| node.name == name)
                && nodes.max_by_key(|node| node.id).is_some_and(|node| Some(&*node.state) == state)
            {
                answer = Ok(());
            }
            if end(open, answer.map(|()| json!({"node": name})).map_err(Into::into)) {
                self.note_success(op);
                return Some(());
            }
            patience.wait(&self.context, CLUSTER, op).await?;
        }
    }
}
