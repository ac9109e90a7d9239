//! `holdfast admin form`: bootstraps a cluster or adds the missing nodes. It can be repeated, so deployments run it
//! after every change. It never removes a node, and fails if the list lacks a member.

use super::{BootstrapArgs, Client, show};
use crate::{failure::Failure, output::Output};
use ops::cluster::nodes::{Nodes, RequestError, in_service, new_request_id};
use proto::admin::{BootstrapRequest, JoinRequest, StatusReply, StatusRequest};
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
pub(super) struct FormArgs {
    #[command(flatten)]
    cluster: BootstrapArgs,
    /// How long to wait for nodes that do not answer yet, in seconds.
    #[arg(long, value_name = "S", default_value_t = 600)]
    wait: u64,
    /// Change nothing, and only fail if the list lacks a member. Passes with a warning if no node answers in time.
    #[arg(long)]
    check: bool,
}

pub(super) async fn run(args: FormArgs, nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    let (request, began): (BootstrapRequest, _) = (args.cluster.into(), Instant::now());
    let mut is_new = false;
    let status = loop {
        let status = match args.check {
            true => nodes.status().await,
            false => form(&request, &mut is_new, nodes, output).await,
        };
        match status {
            Err(error) if error.is_transient() && began.elapsed().as_secs() < args.wait => {
                output.note(format!("waiting: {}", Failure::from(error).message()));
                tokio::time::sleep(PAUSE).await;
            }
            // The change may be the remedy for this outage.
            Err(error) if error.is_transient() && args.check => {
                let reason = Failure::from(error).message();
                output.warning(&format!("the members were not checked: {reason}"));
                return Ok(());
            }
            status => break status?,
        }
    };
    let members = Vec::from_iter(in_service(&status.nodes).filter(|node| node.state != "fenced"));
    let unlisted = members.iter().filter(|node| !request.peers.contains(&node.peer));
    let unlisted = Vec::from_iter(unlisted.map(|node| node.name.as_str()));
    // A bootstrap accepts other addresses than those that the nodes advertise.
    let has_aliases = !args.check && members.len() == request.peers.len();
    if !unlisted.is_empty() && !has_aliases {
        return Err(Failure::refused(format!(
            "the list lacks these members of the cluster: {}; list and run them, or remove each with \
             `holdfast admin remove NAME` first",
            unlisted.join(", ")
        )));
    }
    show::nodes(&status.nodes, output);
    Ok(())
}

/// One attempt. Sets `is_new` if the first node may have begun a bootstrap, which later attempts must then finish.
async fn form(
    request: &BootstrapRequest,
    is_new: &mut bool,
    nodes: &Nodes,
    output: &Output,
) -> Result<StatusReply, RequestError> {
    let mut members = Vec::new();
    for endpoint in nodes.endpoints() {
        let call = async |mut node: Client, request| node.status(request).await;
        let status = nodes.ask_at(endpoint, StatusRequest { local: true }, call).await;
        members.extend(status.is_ok_and(|status| status.bootstrapped).then(|| endpoint.clone()));
    }
    // Only the node that has begun a bootstrap can finish it. Nodes refuse a second one, so this never replaces a cluster.
    let first = nodes.at(nodes.endpoints().iter().take(1).cloned().collect());
    let error = match first.bootstrap(request.clone()).await {
        Ok(_) => return first.status().await,
        Err(error) if members.is_empty() => {
            *is_new |= matches!(error, RequestError::Status { .. });
            return Err(error);
        }
        Err(error) => error,
    };
    let members = nodes.at(members);
    let status = members.status().await?;
    // An existing cluster that serves all its groups no longer needs the first node.
    if error.is_transient() && (*is_new || status.stale || !status.unavailable_groups.is_empty()) {
        return Err(error);
    }
    let is_missing = |peer: &&String| in_service(&status.nodes).all(|node| node.peer != **peer);
    for peer in request.peers.iter().filter(is_missing) {
        join(peer.clone(), &members, output).await?;
    }
    members.status().await
}

/// Adds the node with this peer address to the cluster.
pub(super) async fn join(peer: String, nodes: &Nodes, output: &Output) -> Result<(), RequestError> {
    let request = JoinRequest { peer, request_id: new_request_id() };
    let reply = nodes.ask(request, async |mut node, request| node.join(request).await).await?;
    show::joined(&reply, output);
    Ok(())
}
