//! `holdfast admin status`: shows the state of the cluster, or waits until it meets a condition.

use super::{connection::Connection, schedule::seconds, show, wait, warnings};
use crate::{failure::Failure, output::Output};
use clap::ValueEnum;
use ops::cluster::nodes::{Nodes, RequestError};
use proto::admin::{KeysReply, KeysRequest, Promise, StatusReply};
use serde_json::json;

#[derive(Debug, clap::Args)]
pub(super) struct StatusArgs {
    /// Wait until these conditions hold, and print only that. Exits with 3 if the deadline passes first.
    #[arg(long, value_name = "CONDITION", value_delimiter = ',')]
    wait: Vec<Condition>,
    /// How long to wait, such as 90s or 1h.
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = seconds, requires = "wait")]
    deadline: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Condition {
    /// Every group survives the loss of one node, and every node opens its epoch key without a person.
    #[value(name = "self_healing")]
    SelfHealing,
    /// The loss of a data centre loses no acknowledged write.
    #[value(name = "zero_loss")]
    ZeroLoss,
    /// The newest backup, the journal and the current key restore every wallet.
    Recoverable,
    /// The current key epoch has all configured seals, and wraps all data keys.
    Rewrapped,
    /// A backup has passed a restore drill.
    Drilled,
    /// No node is being repaired or replaced, and no forced quorum is in effect.
    Repaired,
}

impl Condition {
    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    fn is_unknown(self, status: &StatusReply) -> bool {
        let promise = match self {
            Condition::SelfHealing => &status.self_healing,
            Condition::ZeroLoss => &status.zero_loss,
            Condition::Recoverable => &status.recoverable,
            Condition::Repaired => &status.repaired,
            Condition::Rewrapped | Condition::Drilled => &None,
        };
        promise.as_ref().map_or(status.stale, |promise| promise.unknown)
    }

    /// Why the condition does not hold; `None` if it holds.
    fn obstacle(self, status: &StatusReply) -> Option<String> {
        let broken = |promise: &Option<Promise>| match promise {
            Some(promise) => (!promise.held).then(|| promise.reason.clone()),
            None => Some("the node does not know yet".to_owned()),
        };
        match self {
            _ if !status.bootstrapped => Some("the node is in no cluster yet".to_owned()),
            Condition::SelfHealing => broken(&status.self_healing),
            Condition::ZeroLoss => broken(&status.zero_loss),
            Condition::Recoverable => broken(&status.recoverable),
            Condition::Repaired if status.repaired.is_some() => broken(&status.repaired),
            _ if status.stale => Some("no majority confirms the state of the node".to_owned()),
            Condition::Rewrapped => rewrap_obstacle(&status.keys.clone().unwrap_or_default()),
            Condition::Drilled => {
                status.backup_verified.is_none().then(|| "no backup has passed a drill".to_owned())
            }
            // Older programs make no such promise.
            Condition::Repaired => {
                status.repairs.iter().chain([&status.repair]).find(|text| !text.is_empty()).cloned()
            }
        }
    }
}

fn rewrap_obstacle(keys: &KeysReply) -> Option<String> {
    let Some(current) = keys.epochs.last() else {
        return Some("the nodes have not agreed on their key".to_owned());
    };
    if let Some(new) = keys.seals.iter().find(|state| !current.seals.contains(&state.seal)) {
        return Some(format!("epoch {} lacks the seal {}", current.number, new.seal));
    }
    let old = keys.epochs.iter().find(|epoch| epoch.state == "in_use")?;
    let reason = match keys.pending {
        0 => "is in use until all groups confirm their rewrap while no slot moves",
        _ => "still wraps data keys",
    };
    Some(format!("epoch {} {reason}", old.number))
}

pub(super) async fn run(
    args: StatusArgs,
    connection: &Connection,
    output: &Output,
) -> Result<(), Failure> {
    if args.wait.is_empty() {
        return show_once(connection, output).await;
    }
    let names = Vec::from_iter(args.wait.iter().map(|condition| condition.name()));
    let goal = names.join(", ");
    let check = async || {
        let status = match read_status(&connection.nodes, &args.wait).await {
            Err(error) if error.is_transient() => return Ok(Err(Failure::from(error).message())),
            status => status?,
        };
        let obstacle = args.wait.iter().find_map(|condition| {
            let verdict = if condition.is_unknown(&status) { "unknown" } else { "false" };
            Some(format!("{} is {verdict}: {}", condition.name(), condition.obstacle(&status)?))
        });
        Ok(obstacle.map_or(Ok(()), Err))
    };
    wait::until(&goal, args.deadline, check).await?;
    output.result(format!("reached: {goal}"), &json!({ "reached": names }));
    Ok(())
}

async fn read_status(nodes: &Nodes, conditions: &[Condition]) -> Result<StatusReply, RequestError> {
    let mut status = nodes.status().await?;
    if status.bootstrapped && conditions.contains(&Condition::Rewrapped) {
        // The status has the node's own copy of the epochs, which may lack a rotation that has just begun.
        let keys = nodes.ask(KeysRequest {}, async |mut node, request| node.keys(request).await);
        status.keys = Some(keys.await?);
    }
    Ok(status)
}

async fn show_once(connection: &Connection, output: &Output) -> Result<(), Failure> {
    let files = connection.files.as_ref();
    let mut warnings = warnings::of_files(files);
    let status = connection.nodes.status().await;
    // An expired certificate may be the cause of an error: nodes refuse it.
    let status = status.inspect_err(|_| warnings.iter().for_each(|text| output.warning(text)))?;
    warnings.extend(warnings::of_nodes(&status.nodes, files));
    show::status(&status, &warnings, output);
    Ok(())
}

/// The status from the node that knows most. Warns if even that one may be wrong about the others.
pub(super) async fn best_known(nodes: &Nodes, output: &Output) -> Result<StatusReply, Failure> {
    let status = nodes.status().await?;
    if status.bootstrapped && status.stale {
        output.warning(&format!(
            "this is the view of node {}, which reaches no majority; other nodes may still have one",
            status.node
        ));
    }
    Ok(status)
}
