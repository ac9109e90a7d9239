//! `wallet transactions`: shows the log of presentations, or deletes entries. The log has no values of claims.

use super::access::ProfileArgs;
use super::list::{all_names, quote_invisible, time_text, waiting_text};
use crate::{failure::Failure, output::Output};
use client::{Logged, Outcome, SharedWallet, Snapshot};
use serde_json::json;
use std::time::{Duration, UNIX_EPOCH};

/// Arguments of `holdfast wallet transactions`.
#[derive(Debug, clap::Args)]
#[group(multiple = false)]
pub(super) struct TransactionsArgs {
    /// Delete the entries with these ids. This cannot be undone. `push` deletes them for all devices.
    #[arg(long, value_name = "ID", num_args = 1..)]
    delete: Vec<String>,
    /// Delete the entries that are older than this by the clock of this device, such as 90d or 1y.
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    delete_older_than: Option<Duration>,
    /// Delete all entries that this device has.
    #[arg(long)]
    delete_all: bool,
}

pub(super) async fn run(
    profile: &ProfileArgs,
    args: &TransactionsArgs,
    output: &Output,
) -> Result<(), Failure> {
    if args.delete.is_empty() && args.delete_older_than.is_none() && !args.delete_all {
        return list(&profile.open_to_read()?, output);
    }
    profile.change(delete, args, output).await
}

async fn delete(
    wallet: &SharedWallet,
    args: &TransactionsArgs,
    output: &Output,
) -> Result<(), Failure> {
    let mut entries = wallet.transactions()?;
    if let Some(id) = args.delete.iter().find(|id| entries.iter().all(|entry| entry.id != **id)) {
        return Err(Failure::refused(format!(
            "the log has no entry {id:?}, so nothing was deleted; `transactions` shows the ids"
        )));
    }
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let before_s = args.delete_older_than.map_or(0, |age| now.saturating_sub(age).as_secs());
    entries.retain(|it| args.delete_all || it.time_s < before_s || args.delete.contains(&it.id));
    let ids = Vec::from_iter(entries.into_iter().map(|entry| entry.id));
    let deleted = wallet.delete_transactions(&ids).await?;
    let waiting = wallet.summary()?.changes;
    output.result(
        format!("entries deleted: {deleted}; {}", waiting_text(waiting)),
        &json!({ "deleted": deleted, "changes": waiting }),
    );
    Ok(())
}

fn list(wallet: &Snapshot, output: &Output) -> Result<(), Failure> {
    let (devices, mut values) = (wallet.devices()?, Vec::new());
    for entry in wallet.transactions()? {
        let device = devices.iter().find(|device| device.id == entry.device);
        let device_name = device.and_then(|device| device.name.as_ref());
        let (time, id) = (time_text(entry.time_s).unwrap_or_default(), entry.device.to_string());
        let outcome = match entry.outcome {
            Outcome::Sent => "sent",
            Outcome::Declined => "declined",
            Outcome::Failed => "failed",
            Outcome::Unknown => "unknown",
        };
        output.text(format!(
            "{time}  {outcome:<8}  on {}, {} verifier {}, id {}",
            quote_invisible(device_name.unwrap_or(&id)),
            if entry.is_trusted { "trusted" } else { "UNTRUSTED" },
            quote_invisible(entry.verifier_name.as_ref().unwrap_or(&entry.verifier)),
            entry.id,
        ));
        let mut credentials = Vec::new();
        for Logged { credential_type, issuer, claims, .. } in &entry.credentials {
            let [kind, by] = [credential_type, issuer].map(|text| quote_invisible(text));
            output.text(format!("    {kind}, issued by {by}: {}", all_names(claims)));
            credentials
                .push(json!({ "type": credential_type, "issuer": issuer, "claims": claims }));
        }
        values.push(json!({
            "time": time, "device": id, "device_name": device_name, "verifier": entry.verifier,
            "verifier_name": entry.verifier_name, "trusted": entry.is_trusted, "outcome": outcome,
            "credentials": credentials, "id": entry.id,
        }));
    }
    let deleted = wallet.deleted_transactions()?;
    if output.is_json() {
        output.value(&json!({ "transactions": values, "deleted_transactions": deleted }));
    } else if deleted > 0 {
        output.text(format!("presentations deleted from this log: {deleted}"));
    } else if values.is_empty() {
        output.text("no presentations; those of other devices arrive with their `push`");
    }
    Ok(())
}
