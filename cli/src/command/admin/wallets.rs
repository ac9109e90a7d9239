//! `admin invite`, `admin limits` and `admin wallet`.

use super::schedule::warn_of_short_time;
use crate::{failure::Failure, output::Output};
use clap::Subcommand;
use ops::{
    backup::time_text,
    cluster::nodes::{Nodes, new_request_id},
    words::duration_text,
};
use proto::admin::{
    InviteRequest, LimitsRequest, SetLimitsRequest, WalletFacts, WalletLimits, WalletRequest,
};
use serde_json::json;
use std::time::Duration;
use types::WalletId;

#[derive(Debug, clap::Args)]
pub(super) struct InviteArgs {
    /// How long the token is valid.
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = humantime::parse_duration)]
    valid: Duration,
}

#[derive(Debug, clap::Args)]
pub(super) struct LimitsArgs {
    /// Total size of the records.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    bytes: Option<u64>,
    /// Number of records.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    records: Option<u32>,
    /// Changes of members and keys.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    links: Option<u32>,
    /// How long plain writes stay in its history, and exported audit leaves on the nodes: such as 90d, or forever.
    #[arg(long, value_name = "TIME", value_parser = parse_retention_s)]
    history: Option<u64>,
}

fn parse_retention_s(text: &str) -> Result<u64, &'static str> {
    match humantime::parse_duration(text).map(|time| time.as_secs()) {
        Ok(seconds @ 1..) => Ok(seconds),
        _ if text == "forever" => Ok(0),
        _ => Err("give a time such as 90d, or forever"),
    }
}

#[derive(Debug, Subcommand)]
pub(super) enum WalletCommand {
    /// Show whether it has an active device.
    Check(WalletArgs),
    /// Show its members, size and times. No one but its devices can read its records.
    Inspect(WalletArgs),
    /// Erase it. Needs two people, and cannot be undone.
    Erase(WalletArgs),
}

#[derive(Debug, clap::Args)]
pub(super) struct WalletArgs {
    /// The wallet's id.
    wallet: WalletId,
    /// Why you ask, such as a ticket number. The audit log and the owner see it.
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

pub(super) async fn invite(
    args: InviteArgs,
    nodes: &Nodes,
    output: &Output,
) -> Result<(), Failure> {
    let request = InviteRequest { valid_s: args.valid.as_secs().max(1) };
    let invitation =
        nodes.ask(request, async |mut node, request| node.invite(request).await).await?;
    output.result(
        &invitation.token,
        &json!({ "token": invitation.token, "expires_s": invitation.expires_s }),
    );
    Ok(())
}

pub(super) async fn limits(
    args: LimitsArgs,
    nodes: &Nodes,
    output: &Output,
) -> Result<(), Failure> {
    warn_of_short_time("--history", args.history, output);
    let new = WalletLimits {
        bytes: args.bytes.unwrap_or(0),
        records: args.records.unwrap_or(0),
        links: args.links.unwrap_or(0),
        history_s: args.history,
    };
    let WalletLimits { bytes, records, links, history_s } = if new == WalletLimits::default() {
        nodes.ask(LimitsRequest {}, async |mut node, request| node.limits(request).await).await?
    } else {
        let request = SetLimitsRequest { limits: Some(new), request_id: new_request_id() };
        nodes.ask(request, async |mut node, request| node.set_limits(request).await).await?
    };
    if args.history.is_some() && history_s.is_none() {
        return Err(Failure::refused("the node has ignored --history; upgrade all nodes first"));
    }
    let history_s = history_s.unwrap_or(0);
    let history = match history_s {
        0 => "never expires".to_owned(),
        _ => format!("expires after {}", duration_text(history_s)),
    };
    output.result(
        format!("each wallet may have {bytes} bytes, {records} records and {links} links; its history {history}"),
        &json!({ "bytes": bytes, "records": records, "links": links, "history_s": history_s }),
    );
    Ok(())
}

pub(super) async fn run(
    command: WalletCommand,
    nodes: &Nodes,
    output: &Output,
) -> Result<(), Failure> {
    let (WalletCommand::Check(args) | WalletCommand::Inspect(args) | WalletCommand::Erase(args)) =
        &command;
    let request = WalletRequest {
        wallet: args.wallet.as_bytes().to_vec(),
        reason: args.reason.clone(),
        request_id: new_request_id(),
    };
    let facts = nodes.ask(request, async |mut node, request| match command {
        WalletCommand::Check(_) => node.check_wallet(request).await,
        WalletCommand::Inspect(_) => node.inspect_wallet(request).await,
        WalletCommand::Erase(_) => node.erase_wallet(request).await,
    });
    let WalletFacts { state, members, records, bytes, seq, created_ms, updated_ms } = facts.await?;
    if members.is_empty() {
        output.result(&state, &json!({ "state": state }));
        return Ok(());
    }
    let mut text = format!(
        "{state}: {records} records, {bytes} bytes, {seq} commits from {} to {}",
        time_text(created_ms),
        time_text(updated_ms)
    );
    for member in &members {
        let revoked = if member.active { "" } else { ", revoked" };
        text += &format!("\n{} {}{revoked}", hex::encode(&member.id), member.kind);
    }
    let members = Vec::from_iter(members.iter().map(|member| json!({ "id": hex::encode(&member.id), "kind": member.kind, "active": member.active })));
    output.result(text, &json!({ "state": state, "members": members, "records": records, "bytes": bytes, "seq": seq, "created_ms": created_ms, "updated_ms": updated_ms }));
    Ok(())
}
