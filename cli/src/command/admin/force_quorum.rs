//! `holdfast admin force-quorum`: continues a cluster without its lost data centres.

use super::{schedule::seconds, show, wait};
use crate::{failure::Failure, output::Output};
use ops::cluster::nodes::Nodes;
use proto::admin::{GroupRecovery, Node, RecoverReply, RecoverRequest, StatusReply};
use serde_json::json;

/// Deadline for the surviving nodes to form a working cluster.
const DEADLINE_S: u64 = 120;

#[derive(Debug, clap::Args)]
pub(super) struct ForceQuorumArgs {
    /// The surviving data centres. All others are given up as lost.
    #[arg(long, value_name = "DC", value_delimiter = ',', required = true)]
    surviving: Vec<String>,
    /// Approve the plan of this name. It begins when two operators with different certificates have approved it
    /// within 15 minutes.
    #[arg(long, value_name = "PLAN", value_parser = plan_name)]
    approve: Option<[u8; 32]>,
    /// Ask again for this long while the nodes offer no plan, as in the first seconds after the loss. Exits with 3
    /// if they still offer none.
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    wait: Option<u64>,
}

fn plan_name(text: &str) -> Result<[u8; 32], String> {
    let mut name = [0; 32];
    let parsed = hex::decode_to_slice(text, &mut name);
    parsed
        .map_err(|_| "a plan's name is 64 hexadecimal digits, as `admin force-quorum` shows it")?;
    Ok(name)
}

pub(super) async fn run(
    args: ForceQuorumArgs,
    nodes: &Nodes,
    output: &Output,
) -> Result<(), Failure> {
    let ForceQuorumArgs { surviving, approve, wait } = args;
    let request = |plan| RecoverRequest { surviving: surviving.clone(), plan };
    let call = async |mut node: super::Client, request| node.recover(request).await;
    let plan = async || nodes.ask(request(Vec::new()), &call).await.map_err(Failure::from);
    let offered = async || Ok(plan().await.map_err(|failure| failure.message()));
    let mut reply = match wait {
        Some(deadline_s) => wait::until("a plan", deadline_s, offered).await?,
        None => plan().await?,
    };
    if let Some(plan) = approve {
        if reply.plan != plan {
            show_plan(&reply, &surviving, output);
            let current = hex::encode(&reply.plan);
            return Err(Failure::refused(format!(
                "the plan has changed to {current}: read it again before you approve it"
            )));
        }
        let coordinator = reply.coordinator.clone().unwrap_or_default();
        reply = nodes.ask_at(&coordinator.endpoint, request(plan.to_vec()), &call).await?;
    }
    show_plan(&reply, &surviving, output);
    if reply.begun {
        let lost: Vec<u64> = reply.lost.iter().map(|node| node.id).collect();
        let survivors = reply.survivors.iter().map(|node| node.endpoint.clone());
        await_quorum(&nodes.at(survivors.collect()), &lost).await?;
        output.text("The survivors form the cluster. `holdfast admin status` shows the progress.");
    }
    Ok(())
}

/// Waits until every group has a leader and the lost nodes are fenced.
async fn await_quorum(survivors: &Nodes, lost: &[u64]) -> Result<(), Failure> {
    let has_quorum = |status: &StatusReply| {
        let is_fenced = |id: &u64| {
            let node = status.nodes.iter().find(|node| node.id == *id);
            node.is_none_or(|node| node.state == "fenced" || node.state == "removed")
        };
        let mut replicas = status.groups.iter().flat_map(|group| &group.replicas);
        let is_led = status.groups.iter().all(|group| !group.leader.is_empty());
        is_led
            && !status.groups.is_empty()
            && lost.iter().all(is_fenced)
            && !replicas.any(|replica| lost.contains(&replica.node))
    };
    let check = async || {
        let is_done = survivors.status().await.is_ok_and(|status| has_quorum(&status));
        let advice = "the procedure continues; see `holdfast admin status`, and start survivors that do not run";
        Ok(is_done.then_some(()).ok_or_else(|| advice.to_owned()))
    };
    wait::until("a quorum of the survivors", DEADLINE_S, check).await
}

fn show_plan(reply: &RecoverReply, surviving: &[String], output: &Output) {
    let plan = hex::encode(&reply.plan);
    let group = |group: &GroupRecovery| {
        let voters: Vec<&[u64]> = group.voters.iter().map(|set| set.nodes.as_slice()).collect();
        json!({
            "group": group.group, "voters": voters, "then": group.then, "furthest": group.furthest,
            "last": group.last,
        })
    };
    let json = json!({
        "plan": plan,
        "survivors": show::nodes_json(&reply.survivors),
        "lost": show::nodes_json(&reply.lost),
        "groups": reply.groups.iter().map(group).collect::<Vec<_>>(),
        "zero_loss": reply.zero_loss,
        "coordinator": reply.coordinator.as_ref().map(|node| node.name.clone()),
        "approved_by": reply.approved_by,
        "begun": reply.begun,
    });
    output.result(plan_text(reply, &plan, surviving), &json);
}

fn plan_text(reply: &RecoverReply, plan: &str, surviving: &[String]) -> String {
    let loss = match reply.zero_loss {
        true => "",
        false => {
            "\
Afterwards    all data is in one data centre. Until nodes of another one have joined, its loss loses the writes
              acknowledged from now on, and `zero_loss` is false.
"
        }
    };
    let approved = match reply.approved_by.as_slice() {
        [] => "none yet".to_owned(),
        names => names.join(", "),
    };
    let next = match reply.begun {
        true => "begun         cannot be cancelled any more".to_owned(),
        false => format!(
            "to approve    holdfast admin force-quorum --surviving {} --approve {plan}\n              by two operators with \
             different certificates, within 15 minutes",
            surviving.join(",")
        ),
    };
    format!(
        "\
plan          {plan}
survivors     {}
lost          {}

Steps: every survivor restarts twice and ignores the lost nodes. In each group without a majority, the survivor with the
most advanced log makes the survivors the voters. The lost nodes are fenced: their machines return under new ids, without
the data that only they had.

No acknowledged write is lost: a write was acknowledged when a majority of its group's voters had it on disk. The lost
nodes are no majority of any voter set below. So every majority contains a survivor, and the survivor with the most
advanced log has every acknowledged write (Raft, section 5.4.1).

{}
{loss}Make sure     that the lost nodes are off and stay off until this command has ended. If their data centre is
              only unreachable and forces a quorum of its own, there will be two clusters.

approved by   {approved}
{next}",
        named(&reply.survivors),
        named(&reply.lost),
        groups_text(reply),
    )
}

fn groups_text(reply: &RecoverReply) -> String {
    let mut text = format!(
        "{:>5}  {:<24} {:>8}  {:<24} {:<16} FURTHEST LOG\n",
        "GROUP", "VOTERS", "MAJORITY", "OF THEM LOST", "THEN"
    );
    for group in &reply.groups {
        for (at, set) in group.voters.iter().enumerate() {
            let is_lost = |id: &&u64| reply.lost.iter().any(|node| node.id == **id);
            let lost: Vec<u64> = set.nodes.iter().filter(is_lost).copied().collect();
            let last =
                group.last.map_or_else(|| "empty".to_owned(), |last| format!("to entry {last}"));
            let (number, then, furthest) = match at {
                0 if group.then.is_empty() => {
                    (group.group.to_string(), "unchanged".to_owned(), String::new())
                }
                0 => {
                    let furthest = format!("node {}, {last}", group.furthest);
                    (group.group.to_string(), list(&group.then), furthest)
                }
                _ => ("and".to_owned(), String::new(), String::new()),
            };
            text += &format!(
                "{number:>5}  {:<24} {:>8}  {:<24} {then:<16} {furthest}\n",
                list(&set.nodes),
                set.nodes.len() / 2 + 1,
                list(&lost),
            );
        }
    }
    text
}

fn named(nodes: &[Node]) -> String {
    let each = nodes.iter().map(|node| format!("{} (node {}, {})", node.name, node.id, node.dc));
    each.collect::<Vec<_>>().join(", ")
}

fn list(ids: &[u64]) -> String {
    ids.iter().map(u64::to_string).collect::<Vec<_>>().join(" ")
}
