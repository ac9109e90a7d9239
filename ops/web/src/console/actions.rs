//! The commands of the console. Each first shows its effect, its command line and the warnings of that.

use super::{Operator, Refusal};
use crate::layout::{message, page};
use axum::{
    Extension, Form,
    extract::{Path, Query},
    http::StatusCode,
    response::Html,
};
use maud::html;
use ops::cluster::nodes::{in_service, new_request_id, warning_before_leaving};
use proto::admin::{
    JoinRequest, NodeRequest, ScheduleBackupsRequest, TransferRequest,
    schedule_backups_request::Change,
};
use serde::Deserialize;

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Action {
    Drain,
    Transfer,
    Join,
    Backup,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Arguments {
    /// A name, or for a join the peer address.
    node: String,
    group: u32,
}

pub(super) async fn confirm(
    Extension(mut operator): Extension<Operator>,
    Path(action): Path<Action>,
    Query(Arguments { node, group }): Query<Arguments>,
) -> Result<Html<String>, Refusal> {
    let status = operator.status().await?;
    if matches!(action, Action::Drain | Action::Transfer)
        && in_service(&status.nodes).all(|known| known.name != node)
    {
        return Err(Refusal(
            StatusCode::NOT_FOUND,
            format!("The cluster has no node named {node:?}."),
        ));
    }
    let (question, effect, command) = match action {
        Action::Drain => (
            format!("Drain {node}"),
            "All its leaderships and replicas move to other nodes. A drain is final: the machine can only return as a new node.",
            format!("drain {node}"),
        ),
        Action::Transfer => (
            format!("Transfer group {group} to {node}"),
            "Writes of this group wait for a moment.",
            format!("transfer --group {group} --to {node}"),
        ),
        Action::Join => (
            format!("Join {node}"),
            "The new node at this address gets replicas of the cluster's data.",
            format!("join {node}"),
        ),
        Action::Backup => (
            "Back up now".into(),
            "The leader writes a backup into the archive of the schedule.",
            "backup now".into(),
        ),
    };
    let is_drain = action == Action::Drain;
    Ok(page(
        &format!("{question}?"),
        html! {
            p { (effect) }
            @if let Some(warning) = warning_before_leaving(&node, &status.nodes).filter(|_| is_drain) {
                p.card.bad { strong { "Warning: " } (message(&warning)) }
            }
            p.quiet { "The same as " code { "holdfast admin " (command) } ", by operator " (operator.name) "." }
            form method="post" {
                input type="hidden" name="node" value=(node);
                input type="hidden" name="group" value=(group);
                button { (question) }
                a href="/console" { "Cancel" }
            }
        },
    ))
}

pub(super) async fn run(
    Extension(Operator { mut admin, name }): Extension<Operator>,
    Path(action): Path<Action>,
    Form(Arguments { node, group }): Form<Arguments>,
) -> Result<Html<String>, Refusal> {
    let request_id = new_request_id();
    let result = match action {
        Action::Drain => {
            admin.drain(NodeRequest { name: node.clone(), request_id }).await?;
            format!("{node} is drained.")
        }
        Action::Transfer => {
            admin.transfer(TransferRequest { group, to: node.clone() }).await?;
            format!("{node} leads group {group}.")
        }
        Action::Join => {
            let request = JoinRequest { peer: node.trim().to_owned(), request_id };
            let joined = admin.join(request).await?.into_inner().node.unwrap_or_default();
            format!("{} is node {} and catches up.", joined.name, joined.id)
        }
        Action::Backup => {
            let change = Some(Change::Now(true));
            admin.schedule_backups(ScheduleBackupsRequest { request_id, change }).await?;
            "A backup is requested. The console shows its progress.".to_owned()
        }
    };
    tracing::info!(operator = name, result, "console command done");
    Ok(page(
        "Done",
        html! { p.card { (result) } p { a href="/console" { "Back to the console" } } },
    ))
}
