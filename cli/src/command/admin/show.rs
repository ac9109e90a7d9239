//! Formats replies of the admin service as text and as JSON.

use crate::output::Output;
use hex::encode as hex;
use ops::backup::{schedule, time_text};
use proto::admin::{BackupNote, BootstrapReply, Group, JoinReply, Node, Promise, StatusReply};
use serde_json::{Value, json};

pub(super) fn bootstrapped(reply: &BootstrapReply, output: &Output) {
    let cluster = hex(&reply.cluster);
    output.result(
        format!("cluster {cluster} is formed\n{}", nodes_text(&reply.nodes)),
        &json!({ "cluster": cluster, "nodes": nodes_json(&reply.nodes) }),
    );
}

pub(super) fn joined(reply: &JoinReply, output: &Output) {
    let Some(node) = &reply.node else {
        return output.result("the node has joined", &json!({ "node": null }));
    };
    output.result(
        format!(
            "{} is node {} and catches up; `admin status` shows how far it is",
            node.name, node.id
        ),
        &json!({ "node": node_json(node) }),
    );
}

pub(super) fn status(reply: &StatusReply, warnings: &[String], output: &Output) {
    let warnings = &[warnings, &reply.warnings].concat();
    let json = json!({
        "cluster": hex(&reply.cluster),
        "node": reply.node,
        "version": reply.version,
        "bootstrapped": reply.bootstrapped,
        "locked": reply.locked,
        "zero_loss": promise_json(reply.zero_loss.as_ref()),
        "self_healing": promise_json(reply.self_healing.as_ref()),
        "recoverable": promise_json(reply.recoverable.as_ref()),
        "journal_reaches_ms": reply.journal_reaches_ms,
        "format_level": reply.format_level,
        "nodes": nodes_json(&reply.nodes),
        "groups": groups_json(&reply.groups),
        "backup_taken": backup_json(reply.backup_taken.as_ref()),
        "backup_verified": backup_json(reply.backup_verified.as_ref()),
        "restore_estimate_s": reply.restore_estimate_s,
        "backup_schedule": reply.backup_schedule.as_ref().map(super::schedule::to_json),
        "backup_requested": reply.backup_requested,
        "archive_problems": reply.archive_problems,
        "backup_task": reply.backup_task.as_ref().map(|task| {
            json!({ "task": task.task, "node": task.node, "error": task.error, "time_ms": task.time_ms })
        }),
        "keys": reply.keys.as_ref().map(super::keys::to_json),
        "repair": reply.repair,
        "disk_low": reply.disk_low,
        "repairs": reply.repairs,
        "warnings": warnings,
        "outage": reply.outage,
        "unavailable_groups": reply.unavailable_groups,
        "stale": reply.stale,
        "repaired": promise_json(reply.repaired.as_ref()),
        "progress": reply.progress,
        "obstacles": reply.obstacles,
        "background_paused": reply.background_paused,
        "format_level_held": reply.format_level_held,
    });
    output.result(status_text(reply, warnings), &json);
}

fn status_text(reply: &StatusReply, warnings: &[String]) -> String {
    let lock = if reply.locked {
        ", LOCKED: run `holdfast admin unlock`, or see `admin keys status`"
    } else {
        ""
    };
    let mut text = match reply.outage.as_str() {
        "" => String::new(),
        outage => format!("OUTAGE        {outage}\n"),
    };
    text += &format!("asked         {} (holdfast {}{lock})", reply.node, reply.version);
    let mut line = |label: &str, value: &str| text += &format!("\n{label:<13} {value}");
    if !reply.repair.is_empty() {
        line("repair", &reply.repair);
    }
    if reply.disk_low {
        line("disk", "BELOW ITS RESERVE: this node does not count for pushes until there is room");
    }
    reply.repairs.iter().for_each(|repair| line("repair", repair));
    reply.obstacles.iter().for_each(|obstacle| line("obstacle", obstacle));
    reply.progress.iter().for_each(|progress| line("progress", progress));
    if reply.background_paused {
        line("background", "PAUSED until `holdfast admin background resume`");
    }
    warnings.iter().for_each(|warning| line("warning", warning));
    if !reply.bootstrapped {
        line("cluster", "none on this node");
        return text;
    }
    line("cluster", &hex(&reply.cluster));
    line("zero_loss", &promise_text(reply.zero_loss.as_ref()));
    line("self_healing", &promise_text(reply.self_healing.as_ref()));
    line("recoverable", &promise_text(reply.recoverable.as_ref()));
    for (label, value) in if reply.stale { last_known(reply) } else { facts(reply) } {
        line(label, &value);
    }
    text + "\n\n" + &nodes_text(&reply.nodes) + "\n\n" + &groups_text(&reply.groups)
}

/// The lines about the cluster's own data.
fn facts(reply: &StatusReply) -> Vec<(&'static str, String)> {
    let hold = if reply.format_level_held {
        " (HELD until `holdfast admin format-level release`)"
    } else {
        ""
    };
    let journal = match reply.journal_reaches_ms {
        0 => "none known".to_owned(),
        time_ms => format!("complete up to {}", time_text(time_ms)),
    };
    let mut lines = vec![("format_level", format!("{}{hold}", reply.format_level))];
    lines.extend(reply.keys.iter().flat_map(super::keys::summary).map(|text| ("keys", text)));
    lines.extend([
        ("backup", backup_text(reply.backup_taken.as_ref())),
        ("drill", backup_text(reply.backup_verified.as_ref())),
        ("journal", journal),
        ("schedule", schedule::describe(&reply.backup_schedule.unwrap_or_default())),
    ]);
    if reply.restore_estimate_s > 0 {
        let time = ops::words::duration_text(reply.restore_estimate_s);
        lines.push(("restore", format!("would take about {time}, at the rate of the last drill")));
    }
    lines.extend(reply.archive_problems.iter().map(|problem| ("archive", problem.clone())));
    lines.extend(schedule::describe_task(reply).map(|task| ("task", task)));
    lines
}

/// As [`facts`], from a node that may be behind. It can tell what has happened, but not what has not.
fn last_known(reply: &StatusReply) -> Vec<(&'static str, String)> {
    let time = |note: &Option<BackupNote>| note.as_ref().map(|note| time_text(note.time_ms));
    let epoch = reply.keys.as_ref().and_then(|keys| keys.epochs.last());
    let known = [
        ("format_level", (reply.format_level > 1).then(|| reply.format_level.to_string())),
        ("keys", epoch.map(|epoch| format!("epoch {}", epoch.number))),
        ("backup", time(&reply.backup_taken)),
        ("drill", time(&reply.backup_verified)),
        ("journal", (reply.journal_reaches_ms > 0).then(|| time_text(reply.journal_reaches_ms))),
        (
            "schedule",
            reply.backup_schedule.as_ref().filter(|of| of.every_s > 0).map(schedule::describe),
        ),
    ];
    let describe = |last: Option<String>| {
        last.map_or("unknown".into(), |last| format!("unknown (last known here: {last})"))
    };
    known.map(|(label, last)| (label, describe(last))).into()
}

pub(super) fn nodes(nodes: &[Node], output: &Output) {
    output.result(nodes_text(nodes), &json!({ "nodes": nodes_json(nodes) }));
}

pub(super) fn groups(groups: &[Group], output: &Output) {
    output.result(groups_text(groups), &json!({ "groups": groups_json(groups) }));
}

fn nodes_text(nodes: &[Node]) -> String {
    let mut text = format!(
        "{:>4} {:<12} {:<8} {:<8} {:<9} {:<10} {:<30} PEER",
        "ID", "NODE", "DC", "ROLE", "STATE", "REACHABLE", "ENDPOINT"
    );
    for node in nodes {
        let reachable = if node.reachable { "yes" } else { "NO" };
        text += &format!(
            "\n{:>4} {:<12} {:<8} {:<8} {:<9} {reachable:<10} {:<30} {}",
            node.id, node.name, node.dc, node.role, node.state, node.endpoint, node.peer
        );
    }
    text
}

fn groups_text(groups: &[Group]) -> String {
    let mut text = format!(
        "{:>5} {:<12} {:>5} {:>10} {:>10} {:<9} {:<16} REPLICAS (data centre, entries behind)",
        "GROUP", "LEADER", "TERM", "COMMITTED", "APPLIED", "ZERO_LOSS", "DIGEST"
    );
    for group in groups {
        let is_led = !group.leader.is_empty();
        let leader = if is_led { &group.leader } else { "none" };
        let digest = hex(&group.digest);
        text += &format!(
            "\n{:>5} {leader:<12} {:>5} {:>10} {:>10} {:<9} {:<16} {}",
            group.id,
            if group.term > 0 { group.term.to_string() } else { "?".into() },
            if is_led { group.committed.to_string() } else { "?".into() },
            if group.applied > 0 { group.applied.to_string() } else { "-".into() },
            if !is_led {
                "?"
            } else if group.zero_loss {
                "yes"
            } else {
                "NO"
            },
            digest.get(..16).unwrap_or(&digest),
            replicas_text(group),
        );
    }
    text
}

fn replicas_text(group: &Group) -> String {
    let each = group.replicas.iter().map(|replica| {
        let lag = replica.lag.map_or_else(|| "?".to_owned(), |lag| lag.to_string());
        let learner = if replica.kind == "voter" { "" } else { " learner" };
        format!("{}{learner} ({}, {lag})", replica.name, replica.dc)
    });
    // Without a leader or a replica of its own, a node knows only the plan.
    let source = if group.leader.is_empty() && group.applied == 0 { "planned: " } else { "" };
    format!("{source}{}", each.collect::<Vec<_>>().join("  "))
}

fn backup_text(note: Option<&BackupNote>) -> String {
    note.map_or_else(|| "never".to_owned(), |note| time_text(note.time_ms))
}

fn backup_json(note: Option<&BackupNote>) -> Value {
    note.map_or(Value::Null, |note| json!({ "hash": hex(&note.backup), "time_ms": note.time_ms }))
}

fn promise_text(promise: Option<&Promise>) -> String {
    match promise {
        None => "unknown".to_owned(),
        Some(Promise { unknown: true, reason, .. }) => format!("unknown ({reason})"),
        Some(Promise { held, reason, .. }) => format!("{held} ({reason})"),
    }
}

fn promise_json(promise: Option<&Promise>) -> Value {
    promise.map_or(Value::Null, |promise| json!({ "held": promise.held, "reason": promise.reason, "unknown": promise.unknown }))
}

pub(super) fn nodes_json(nodes: &[Node]) -> Vec<Value> {
    nodes.iter().map(node_json).collect()
}

fn node_json(node: &Node) -> Value {
    json!({
        "id": node.id, "name": node.name, "dc": node.dc, "role": node.role, "peer": node.peer,
        "endpoint": node.endpoint, "state": node.state, "reachable": node.reachable,
        "certificate_ends_s": node.certificate_ends_s, "authority_ends_s": node.authority_ends_s,
        "cross_certificate_ends_s": node.cross_certificate_ends_s,
        "public_certificate_ends_s": node.public_certificate_ends_s,
        "voters_without": node.voters_without,
    })
}

fn groups_json(groups: &[Group]) -> Vec<Value> {
    let replica = |replica: &proto::admin::Replica| {
        json!({
            "node": replica.node, "name": replica.name, "dc": replica.dc, "kind": replica.kind,
            "lag": replica.lag,
        })
    };
    let group = |group: &Group| {
        json!({
            "id": group.id, "leader": group.leader, "term": group.term,
            "committed": group.committed, "applied": group.applied, "zero_loss": group.zero_loss,
            "digest": hex(&group.digest), "digest_index": group.digest_index,
            "replicas": group.replicas.iter().map(replica).collect::<Vec<_>>(),
        })
    };
    groups.iter().map(group).collect()
}

#[test]
fn a_group_without_a_leader_shows_only_what_the_node_knows() {
    let row = |applied| {
        let text = groups_text(&[Group { id: 5, applied, ..Group::default() }]);
        Vec::from_iter(text.lines().skip(1).flat_map(str::split_whitespace)).join(" ")
    };

    assert_eq!(row(0), "5 none ? ? - ? planned:");
    assert_eq!(row(104), "5 none ? ? 104 ?");
}
