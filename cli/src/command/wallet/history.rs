//! `wallet compare` and `wallet heal`: find and repair differences between the histories of devices and servers.

use super::{
    ProfileArgs, devices::is_lost_passphrase, list::quote_invisible, registration_token, sync,
};
use crate::{failure::Failure, output::Output};
use client::{ClientError, Comparison, Healed, SharedWallet, Snapshot, Usage, Violation};
use serde_json::json;
use std::path::PathBuf;
use types::FollowRefused;

/// Arguments of `holdfast wallet compare`.
#[derive(Debug, clap::Args)]
pub(super) struct CompareArgs {
    /// The code that this command shows on the other device.
    code: Option<String>,
}

/// Arguments of `holdfast wallet heal`.
#[derive(Debug, clap::Args)]
pub(super) struct HealArgs {
    /// If another device has continued from the old backup, keep the values of both. Deleted records may return.
    #[arg(long)]
    merge: bool,
    /// File with the registration token (mode 0600), if the servers have lost the whole wallet and need one.
    #[arg(long, value_name = "FILE")]
    registration_token_file: Option<PathBuf>,
}

pub(super) async fn compare(
    profile: &ProfileArgs,
    args: &CompareArgs,
    output: &Output,
) -> Result<(), Failure> {
    let Some(code) = &args.code else {
        let code = profile.read(Snapshot::comparison_code)??;
        output.result(
            format!("on your other device, run: holdfast wallet compare {code}"),
            &json!({ "code": code }),
        );
        return Ok(());
    };
    let wallet = profile.open()?;
    if let Comparison::Behind(_) = wallet.compare(code)? {
        wallet.pull().await?;
    }
    let (text, ahead) = match wallet.compare(code)? {
        Comparison::Same => ("both devices see the same wallet".to_owned(), 0),
        Comparison::Ahead(more) => (
            format!(
                "both devices agree so far, and this one has {more} later changes; `pull` on the other one, and compare again"
            ),
            more,
        ),
        Comparison::Behind(more) => {
            return Err(Failure::integrity(format!(
                "the servers lack or withhold {more} changes that the other device has; if it has this wallet, run `heal` there"
            )));
        }
        Comparison::Forked => {
            return Err(Failure::integrity(
                "the devices have different wallets, or the servers show them different versions of one; ask the operator whether a backup was restored, and if so run `heal --merge` on both",
            ));
        }
    };
    output.result(text, &json!({ "same": ahead == 0, "ahead": ahead }));
    Ok(())
}

pub(super) async fn heal(
    wallet: &SharedWallet,
    args: HealArgs,
    output: &Output,
) -> Result<(), Failure> {
    let healed = wallet.heal(&registration_token(args.registration_token_file)?, args.merge).await;
    if let (true, Err(ClientError::Integrity(Violation::Follow(FollowRefused::Fork)))) =
        (args.merge, &healed)
    {
        return Err(Failure::integrity(
            "fork: the servers' version of the wallet lacks a revocation that this device knows, or has other changes of members, so the two cannot be merged. This device keeps its records: save them with `export-wallet`, and import them into a new wallet",
        ));
    }
    let healed = healed.map_err(explain_healing)?;
    if wallet.devices()?.iter().any(is_lost_passphrase) {
        output.warning(
            "the servers may have lost your recovery passphrase, and no device can return it; run `set-passphrase` again, and keep the new handle",
        );
    }
    match healed {
        Healed::Nothing => output.result("the servers have lost nothing that this device has", &json!({ "healed": "nothing" })),
        Healed::Returned(records) => output.result("the servers have again what this device had synced; on your other devices run `pull`, or `heal --merge` if that reports a fork", &json!({ "healed": "returned", "records": records })),
        Healed::Merged => {
            output.result("both versions of the wallet are merged", &json!({ "healed": "merged" }));
            if !wallet.omitted()?.is_empty() {
                output.warning("this device returned only the records in its scope; merge on the other devices too");
            }
            sync::send_changes(wallet, None, output).await?;
        }
    }
    Ok(())
}

/// Names the commands for a device that cannot heal the wallet alone.
fn explain_healing(error: ClientError) -> Failure {
    let advice = match &error {
        ClientError::Usage(Usage::Record { .. }) => "to merge, run `heal --merge`",
        _ if error.refusal_code() == Some("conflict") => {
            "to merge, run `heal --merge`; to export, run `export-wallet`"
        }
        _ => return error.into(),
    };
    Failure::from(error).advise(advice)
}

pub(super) async fn list(wallet: &SharedWallet, output: &Output) -> Result<(), Failure> {
    let actions = wallet.history().await?;
    let devices = wallet.devices()?;
    for client::Action { id, seq, time_ms, actor, action, .. } in &actions {
        let member = actor.strip_prefix("member ");
        let device = devices.iter().find(|device| member == Some(&device.id.to_string()));
        let name =
            device.map(|device| device.name.clone().unwrap_or_else(|| device.kind.to_string()));
        let text = format!(
            "{id:.12} {} {}: {action}",
            ops::backup::time_text(*time_ms),
            quote_invisible(name.as_ref().unwrap_or(actor))
        );
        output.result(text, &json!({ "id": id, "seq": seq, "time_ms": time_ms, "actor": actor, "name": name, "action": action }));
    }
    match actions.iter().find(|action| !action.is_known) {
        Some(action) => Err(Failure::integrity(format!(
            "the cluster has recorded another head {} than this device has verified; keep this profile as evidence",
            action.seq
        ))),
        None => Ok(()),
    }
}
