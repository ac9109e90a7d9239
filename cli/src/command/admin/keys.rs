//! `admin keys` and `admin unlock`.

use super::Client;
use crate::{failure::Failure, output::Output, passphrase};
use clap::{Subcommand, builder::NonEmptyStringValueParser};
use ops::{
    backup::time_text,
    cluster::nodes::{Nodes, RequestError, new_request_id},
};
use proto::admin::{
    DrillReply, DrillRequest, EpochRequest, KeyEpoch, KeysReply, KeysRequest, SealState,
    UnlockRequest, UnlockShareRequest,
};
use serde_json::{Value, json};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub(super) enum KeysCommand {
    /// Show the epochs, the progress of a rotation, and the seals of each node.
    Status,
    /// Begin a new epoch. The data keys are rewrapped in the background.
    Rotate,
    /// Destroy the oldest epoch before its time, which makes older backups unusable. Needs two people.
    Destroy {
        /// Its number.
        #[arg(required_unless_present = "wiped")]
        epoch: Option<u32>,
        /// Attest that the machine of this fenced or removed node has no key file any more.
        #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
        wiped: Option<String>,
    },
    /// Prove that each seal alone opens the cluster.
    Drill {
        /// Data keys to open in each group.
        #[arg(long, value_name = "N", default_value_t = 32)]
        keys: u32,
    },
}

#[derive(Debug, clap::Args)]
#[group(multiple = false)]
pub(super) struct UnlockArgs {
    /// Read the key-file passphrase from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
    /// Send a share, read from the terminal.
    #[arg(long)]
    share: bool,
    /// Send the share in this file (mode 0600).
    #[arg(long, value_name = "FILE")]
    share_file: Option<PathBuf>,
    /// Let the nodes forget the shares that have arrived.
    #[arg(long)]
    discard_shares: bool,
}

/// Each node needs the secret.
pub(super) async fn unlock(
    args: UnlockArgs,
    nodes: &Nodes,
    output: &Output,
) -> Result<(), Failure> {
    let is_share = args.share || args.share_file.is_some();
    let secret = match () {
        () if args.discard_shares => Vec::new(),
        () if is_share => {
            passphrase::text(args.share_file.as_deref(), "Share: ", "--share-file")?.as_str().into()
        }
        () => passphrase::passphrase(args.passphrase_file.as_deref(), "the epoch key")?
            .expose()
            .to_vec(),
    };
    let secret = client::Secret::new(secret);
    if is_share && secret.expose().is_empty() {
        return Err(Failure::usage("the share is empty; it begins with hfshare1-"));
    }
    for endpoint in nodes.endpoints() {
        let secret = secret.expose().to_vec();
        let missing = if is_share || args.discard_shares {
            let call = async |mut node: Client, request| node.unlock_share(request).await;
            let reply = nodes.ask_at(endpoint, UnlockShareRequest { share: secret }, call).await;
            reply.map(|reply| reply.missing)
        } else {
            let call = async |mut node: Client, request| node.unlock(request).await;
            nodes.ask_at(endpoint, UnlockRequest { passphrase: secret }, call).await.map(|_| 0)
        };
        let failed =
            |error: RequestError| Failure::from(error).context(format!("unlocking {endpoint}"));
        match missing.map_err(failed)? {
            _ if args.discard_shares => output.result(
                format!("{endpoint} has discarded the shares"),
                &json!({ "discarded": endpoint }),
            ),
            0 => output.result(format!("{endpoint} is unlocked"), &json!({ "unlocked": endpoint })),
            missing => output.result(
                format!("{endpoint} needs {missing} more"),
                &json!({ "locked": endpoint, "missing": missing }),
            ),
        }
    }
    Ok(())
}

pub(super) async fn run(
    command: KeysCommand,
    nodes: &Nodes,
    output: &Output,
) -> Result<(), Failure> {
    let status = async || {
        nodes.ask(KeysRequest {}, async |mut node, request| node.keys(request).await).await
    };
    let request =
        |epoch| EpochRequest { epoch, request_id: new_request_id(), wiped: String::new() };
    let keys = match command {
        KeysCommand::Status => status().await?,
        KeysCommand::Rotate => {
            // With its number, a retry does not rotate twice.
            let next = status().await?.epochs.last().map_or(0, |current| current.number + 1);
            let call = async |mut node: Client, request| node.rotate_keys(request).await;
            nodes.ask(request(next), call).await?
        }
        KeysCommand::Destroy { epoch, wiped } => {
            let request =
                EpochRequest { wiped: wiped.unwrap_or_default(), ..request(epoch.unwrap_or(0)) };
            nodes.ask(request, async |mut node, request| node.destroy_epoch(request).await).await?
        }
        KeysCommand::Drill { keys } => return drill(keys, nodes, output).await,
    };
    let mut text =
        format!("{:>5} {:<11} {:<21} {:<16} LABEL", "EPOCH", "STATE", "CREATED", "SEALS");
    for KeyEpoch { number, state, label, seals, created_ms, .. } in &keys.epochs {
        text += &format!(
            "\n{number:>5} {state:<11} {:<21} {:<16} {label}",
            time_text(*created_ms),
            seals.join(",")
        );
    }
    if keys.epochs.is_empty() {
        text = "the cluster uses its first key".into();
    }
    let working = keys
        .seals
        .iter()
        .filter(|seal| seal.error.is_empty())
        .map(|seal| format!("seal {} works on {}", seal.seal, seal.node));
    output.result(
        Vec::from_iter([text].into_iter().chain(summary(&keys)).chain(working)).join("\n"),
        &to_json(&keys),
    );
    Ok(())
}

async fn drill(keys: u32, nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    let call = async |mut node: Client, request| node.drill_keys(request).await;
    let DrillReply { seals, nodes, keys, failures } =
        nodes.ask(DrillRequest { keys }, call).await?;
    let json = json!({ "seals": seals, "nodes": nodes, "keys": keys, "failures": failures });
    if !failures.is_empty() {
        output.result(failures.join("\n"), &json);
        let problem = "the drill failed: the loss of one seal may lose wallets";
        return Err(Failure::refused(problem));
    }
    let seals = seals.join(" and ");
    let text = format!("each of {seals} opens all epochs on {nodes} nodes, and {keys} data keys");
    output.result(text, &json);
    Ok(())
}

/// The lines of `admin status`.
pub(super) fn summary(keys: &KeysReply) -> Vec<String> {
    let progress = match keys.pending {
        0 => String::new(),
        pending => format!("; at most {pending} keys wait for their rewrap"),
    };
    let current = match keys.epochs.last() {
        Some(current) => format!("epoch {}{progress}", current.number),
        None => "not committed yet: the data nodes must be up, unlocked and upgraded, and have the same key".into(),
    };
    let time = |seconds| match seconds {
        0 => "0s".to_owned(),
        _ if seconds % 86_400 == 0 => format!("{}d", seconds / 86_400),
        _ => format!("{seconds}s"),
    };
    let schedule = match keys.every_s {
        0 => {
            "no rotation schedule: backups stay usable until two people destroy their epoch".into()
        }
        every_s => format!(
            "rotation every {}: backups stay usable for {} to {}",
            time(every_s),
            time(keys.keep_s),
            time(every_s.saturating_add(keys.keep_s))
        ),
    };
    let waiting = keys
        .epochs
        .iter()
        .filter(|epoch| !epoch.waiting.is_empty())
        .map(|epoch| format!("epoch {} is kept: {}", epoch.number, epoch.waiting));
    let failed = keys
        .seals
        .iter()
        .filter(|seal| !seal.error.is_empty())
        .map(|SealState { node, seal, error }| format!("seal {seal} FAILS on {node}: {error}"));
    [current, schedule].into_iter().chain(waiting).chain(failed).collect()
}

pub(super) fn to_json(keys: &KeysReply) -> Value {
    let epochs = keys.epochs.iter().map(|KeyEpoch { number, state, label, seals, created_ms, destroyed_ms, waiting }| {
        json!({ "epoch": number, "state": state, "label": label, "seals": seals, "created_ms": created_ms, "destroyed_ms": destroyed_ms, "waiting": waiting })
    });
    let seals = keys.seals.iter().map(
        |SealState { node, seal, error }| json!({ "node": node, "seal": seal, "error": error }),
    );
    json!({ "epochs": Vec::from_iter(epochs), "seals": Vec::from_iter(seals), "pending": keys.pending, "every_s": keys.every_s, "keep_s": keys.keep_s })
}
