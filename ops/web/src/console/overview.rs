//! The main page of the console: the status of the cluster, with the most urgent parts first.

use super::{Operator, Refusal, chart};
use crate::layout::{badge, date, message, now_s, page, table, time};
use axum::{Extension, response::Html};
use maud::{Markup, html};
use node::expiry::{self, Holder};
use ops::{backup::schedule, cluster::nodes::in_service};
use proto::admin::{BackupNote, Node, StatusReply};
use std::collections::BTreeMap;

pub(super) async fn show(
    Extension(mut operator): Extension<Operator>,
) -> Result<Html<String>, Refusal> {
    let (status, now_s) = (operator.status().await?, now_s());
    let sections = [
        ("guarantees", "Guarantees", guarantees(&status)),
        ("operations", "Running operations", operations(&status)),
        ("writes", "Writes", chart::writes(&status.minutes, now_s)),
        ("centres", "Data centres", data_centres(&status)),
        ("nodes", "Nodes", nodes(&status)),
        ("groups", "Groups", groups(&status)),
        ("backups", "Backups", backups(&status)),
        ("certificates", "Certificates", certificates(&status)),
    ];
    Ok(page(
        "Holdfast console",
        html! {
            @if !status.outage.is_empty() { p.card.bad role="alert" { (badge(false, "Outage:")) " " (message(&status.outage)) } }
            p.quiet {
                "As node " (status.node) " (version " (status.version) ") sees it at " (time(now_s)) " UTC. Operator: " (operator.name) ". "
                a href="/console" { "Reload" }
            }
            @if status.locked { p.card.bad { "This node is locked. Run " code { "holdfast admin unlock" } "." } }
            @if status.disk_low { p.card.bad { "The disk of this node is below its reserve. It does not count for pushes until there is room." } }
            @for obstacle in &status.obstacles { p.card.bad { (obstacle) } }
            @if status.bootstrapped {
                @if status.stale { p.card.bad { "No majority confirms the state of this node. The page shows only what it knew last." } }
                nav aria-label="Sections" { @for (id, title, _) in &sections { a href={ "#" (id) } { (title) } } }
                @for (id, title, content) in &sections { section id=(id) { h2 { (title) } (content) } }
            } @else {
                p.card.bad { "This node is in no cluster. " (status.repair) }
            }
        },
    ))
}

fn guarantees(status: &StatusReply) -> Markup {
    html! {
        div.cards {
            @for (title, promise) in [("Zero loss", &status.zero_loss), ("Self-healing", &status.self_healing), ("Recoverability", &status.recoverable)] {
                @let promise = promise.clone().unwrap_or_default();
                div.card.bad[!promise.held] {
                    div.row { h3 { (title) } (badge(promise.held, if promise.held { "holds" } else if promise.unknown { "unknown" } else { "does not hold" })) }
                    p { (message(&promise.reason)) }
                }
            }
        }
    }
}

fn operations(status: &StatusReply) -> Markup {
    let of_node = |node: &Node| {
        let name = &node.name;
        let replicas = status.groups.iter().flat_map(|group| &group.replicas);
        let replicas = Vec::from_iter(replicas.filter(|replica| replica.node == node.id));
        let learners = replicas.iter().filter(|replica| replica.kind == "learner");
        let behind: u64 = learners.filter_map(|replica| replica.lag).sum();
        match node.state.as_str() {
            "draining" if replicas.is_empty() => {
                Some(format!("{name} is drained; `holdfast admin remove {name}` removes it"))
            }
            "draining" => Some(format!("{name} is draining; {} replicas are left", replicas.len())),
            _ => (behind > 0).then(|| format!("{name} catches up; {behind} entries are left")),
        }
    };
    let running: Vec<String> =
        in_service(&status.nodes)
            .filter_map(of_node)
            .chain(status.repairs.iter().cloned())
            .chain(Some(status.repair.clone()).filter(|repair| !repair.is_empty()))
            .chain(status.progress.iter().cloned())
            .chain(status.background_paused.then(|| {
                "background work is paused until `holdfast admin background resume`".into()
            }))
            .chain(status.format_level_held.then(|| {
                "the format level is held until `holdfast admin format-level release`".into()
            }))
            .chain(status.slot_move.map(|it| {
                format!("slot {} moves from group {} to group {}", it.slot, it.from, it.to)
            }))
            .chain(schedule::describe_task(status))
            .collect();
    html! { @if running.is_empty() { p { @if status.stale { "Unknown." } @else { "None." } } } @else { ul { @for operation in running { li { (message(&operation)) } } } } }
}

fn led_by(status: &StatusReply, node: &Node) -> usize {
    status.groups.iter().filter(|group| group.leader == node.name).count()
}

fn data_centres(status: &StatusReply) -> Markup {
    let mut centres = BTreeMap::<_, Vec<_>>::new();
    in_service(&status.nodes).for_each(|node| centres.entry(&node.dc).or_default().push(node));
    html! {
        div.cards {
            @for (dc, nodes) in centres {
                @let up = nodes.iter().filter(|node| node.reachable).count();
                div.card.bad[up < nodes.len()] {
                    div.row { h3 { (dc) } (badge(up == nodes.len(), &format!("{up} of {} up", nodes.len()))) }
                    p.quiet { "leads " (nodes.iter().map(|node| led_by(status, node)).sum::<usize>()) " of " (status.groups.len()) " groups" }
                }
            }
        }
    }
}

fn nodes(status: &StatusReply) -> Markup {
    html! {
        (table("Table of nodes", &["Node", "Answers", "Data centre", "Role", "State", "Leads", "Peer address", "Command"], html! {
            @for node in in_service(&status.nodes) {
                tr {
                    th scope="row" { a href={ (node.endpoint) "/console" } { (node.name) } }
                    td { (badge(node.reachable, if node.reachable { "yes" } else { "no" })) }
                    td { (node.dc) } td { (node.role) } td { (node.state) } td { (led_by(status, node)) } td { (node.peer) }
                    td { a href={ "/console/drain?node=" (node.name) } { "Drain " (node.name) } }
                }
            }
        }))
        form action="/console/join" {
            label { "Peer address of a new node" input name="node" placeholder="HOST:PORT" required; }
            button { "Join" }
        }
    }
}

fn groups(status: &StatusReply) -> Markup {
    let mut groups: Vec<_> = status.groups.iter().collect();
    groups.sort_by_key(|group| !group.leader.is_empty());
    html! {
        (table("Table of groups", &["Group", "Leader", "Term", "Committed", "Replicas and their lag in entries"], html! {
            @for group in groups {
                tr {
                    th scope="row" { (group.id) }
                    td { @if group.leader.is_empty() { (badge(false, "none")) } @else { (group.leader) } }
                    td { (group.term) } td { (group.committed) }
                    td {
                        @for (at, replica) in group.replicas.iter().enumerate() {
                            @if at > 0 { ", " }
                            (replica.name) @if replica.kind != "voter" { " (learner)" } ": "
                            @if let Some(lag) = replica.lag { (lag) } @else { (badge(false, "unknown")) }
                        }
                    }
                }
            }
        }))
        form action="/console/transfer" {
            label { "Group" select name="group" { @for group in &status.groups { option { (group.id) } } } }
            label { "New leader" select name="node" { @for node in in_service(&status.nodes) { option { (node.name) } } } }
            button { "Transfer" }
        }
    }
}

fn backups(status: &StatusReply) -> Markup {
    let last = |note: &Option<BackupNote>| match note {
        Some(note) => {
            html! { (time(note.time_ms / 1000)) " UTC" @if status.stale { ", or later" } }
        }
        None => badge(false, if status.stale { "unknown" } else { "never" }),
    };
    html! {
        div.cards {
            div.card { h3 { "Last backup" } p { (last(&status.backup_taken)) } }
            div.card { h3 { "Last restore drill" } p { (last(&status.backup_verified)) } }
            div.card { h3 { "Schedule" } p { @if status.stale { (badge(false, "unknown")) } @else { (schedule::describe(&status.backup_schedule.unwrap_or_default())) } } }
        }
        @for problem in &status.archive_problems { p.card.bad { (message(problem)) } }
        form action="/console/backup" { button { "Back up" } }
    }
}

fn certificates(status: &StatusReply) -> Markup {
    let expires = |holder, ends_s: Option<u64>| match ends_s {
        None => html! { "unknown" },
        Some(ends_s) if expiry::warning(holder, ends_s, "").is_some() => {
            badge(false, &format!("{}: renew it", date(ends_s)))
        }
        Some(ends_s) => html! { (date(ends_s)) },
    };
    table(
        "Table of certificates",
        &["Node", "Its certificate expires", "Its authority expires"],
        html! {
            @for node in in_service(&status.nodes) {
                tr {
                    th scope="row" { (node.name) }
                    td {
                        (expires(Holder::Node(&node.name), node.certificate_ends_s))
                        @if node.public_certificate_ends_s.is_some() {
                            br; "public: " (expires(Holder::Public(&node.name), node.public_certificate_ends_s))
                        }
                    }
                    td {
                        (expires(Holder::Authority, node.authority_ends_s))
                        @if node.cross_certificate_ends_s.is_some() {
                            br; "cross-certificate: " (expires(Holder::Cross(None), node.cross_certificate_ends_s))
                        }
                    }
                }
            }
        },
    )
}
