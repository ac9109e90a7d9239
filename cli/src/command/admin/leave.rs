//! `admin drain` and `admin remove`. They wait until the node is empty, and show the progress.

use super::{Client, schedule::seconds};
use crate::{failure::Failure, output::Output};
use ops::cluster::nodes::{Nodes, in_service, new_request_id, warning_before_leaving};
use proto::admin::{Done, NodeRequest, NodesRequest, StatusReply};
use serde_json::json;
use std::{convert::Infallible, time::Duration};
use tokio::time::sleep;
use tonic::{Request, Response, Status};

/// How long a node waits before it answers that the drain goes on.
const ANSWER_AFTER: Duration = Duration::from_secs(25);
const RETRY: Duration = Duration::from_secs(1);
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
pub(super) struct LeaveArgs {
    /// The node's name.
    name: String,
    /// How long to wait, such as 90s or 1h. Exits with 3 if the node is not empty by then; its replicas go on moving.
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = seconds)]
    deadline: u64,
}

pub(super) async fn drain(args: LeaveArgs, nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    leave(&args, nodes, output, async |mut node, request| node.drain(request).await).await?;
    output.result(format!("{} is drained", args.name), &json!({ "draining": args.name }));
    Ok(())
}

pub(super) async fn remove(args: LeaveArgs, nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    leave(&args, nodes, output, async |mut node, request| node.remove(request).await).await?;
    output.result(format!("{} is removed", args.name), &json!({ "removed": args.name }));
    Ok(())
}

async fn leave(
    LeaveArgs { name, deadline }: &LeaveArgs,
    given: &Nodes,
    output: &Output,
    call: impl AsyncFn(Client, Request<NodeRequest>) -> Result<Response<Done>, Status>,
) -> Result<(), Failure> {
    let members = given.ask(NodesRequest {}, async |mut node, request| node.nodes(request).await);
    let members = members.await?.nodes;
    if let Some(warning) = warning_before_leaving(name, &members) {
        output.warning(&warning);
    }
    // The leaving node is asked last, because it loses sight of the cluster.
    let is_leaving =
        |endpoint: &String| members.iter().any(|it| it.name == *name && it.endpoint == *endpoint);
    let known = in_service(&members).map(|node| node.endpoint.clone());
    let mut endpoints = given.endpoints().to_vec();
    endpoints.extend(known.filter(|endpoint| !given.endpoints().contains(endpoint)));
    endpoints.sort_by_key(is_leaving);
    let nodes = given.at(endpoints);

    let request = NodeRequest { name: name.clone(), request_id: new_request_id() };
    let send = async |node, message| {
        let mut request = Request::new(message);
        request.set_timeout(ANSWER_AFTER);
        call(node, request).await
    };
    let requests = async {
        let mut has_begun = false;
        while let Err(error) = nodes.ask(request.clone(), &send).await {
            has_begun = error.is_transient() && (has_begun || has_left_service(name, &nodes).await);
            if !has_begun {
                return Err(error.into());
            }
            sleep(RETRY).await;
        }
        Ok(())
    };
    tokio::select! {
        done = requests => done,
        never = show_progress(name, &nodes, output) => match never {},
        () = sleep(Duration::from_secs(*deadline).max(RETRY)) => {
            let progress = progress(name, &nodes).await;
            Err(Failure::unavailable(format!("waited {deadline} s in vain: {progress}")))
        }
    }
}

async fn has_left_service(name: &str, nodes: &Nodes) -> bool {
    nodes.status().await.is_ok_and(|status| !is_active(name, &status))
}

fn is_active(name: &str, status: &StatusReply) -> bool {
    status.nodes.iter().any(|node| node.name == name && node.state == "active")
}

/// Prints a line whenever the progress has changed.
async fn show_progress(name: &str, nodes: &Nodes, output: &Output) -> Infallible {
    let mut shown = String::new();
    loop {
        sleep(PROGRESS_EVERY).await;
        let line = progress(name, nodes).await;
        if line != shown {
            output.progress(&line);
            shown = line;
        }
    }
}

async fn progress(name: &str, nodes: &Nodes) -> String {
    let status = match nodes.status().await {
        Ok(status) => status,
        Err(error) => return error.to_string(),
    };
    let held = status.groups.iter().filter(|group| group.replicas.iter().any(|it| it.name == name));
    let left = format!("{name} is still in {} of {} groups", held.count(), status.groups.len());
    let silent = in_service(&status.nodes).filter(|node| !node.reachable && node.name != name);
    let mut parts = vec![left, status.outage.clone()];
    parts.extend(is_active(name, &status).then(|| "its drain has not begun".to_owned()));
    parts.extend(silent.map(|node| format!("node {} does not answer", node.name)));
    parts.extend(status.obstacles.first().or(status.progress.first()).cloned());
    parts.retain(|part| !part.is_empty());
    parts.join("; ")
}
