//! `holdfast admin form`: bootstraps a cluster or adds the missing nodes. It can be repeated, so deployments run it
//! after every change. It never removes a node.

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
}

pub(super) async fn run(args: FormArgs, nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    let (request, began) = (args.cluster.into(), Instant::now());
    loop {
        match form(&request, nodes, output).await {
            Err(error) if error.is_transient() && began.elapsed().as_secs() < args.wait => {
                output.note(format!("waiting: {}", Failure::from(error).message()));
                tokio::time::sleep(PAUSE).await;
            }
            status => {
                show::nodes(&status?.nodes, output);
                return Ok(());
            }
        }
    }
}

async fn form(
    request: &BootstrapRequest,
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
    match first.bootstrap(request.clone()).await {
        Ok(_) => return first.status().await,
        Err(error) if members.is_empty() || error.is_transient() => return Err(error),
        Err(_) => {}
    }
    let members = nodes.at(members);
    let status = members.status().await?;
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
