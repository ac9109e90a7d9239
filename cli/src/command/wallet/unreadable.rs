//! `wallet unreadable`: records and key grants that a member has signed, and that this device cannot decrypt.

use super::{
    devices::{self, described},
    list::quote_invisible,
    records::stored,
};
use crate::{failure::Failure, output::Output};
use client::{RecordId, SharedWallet, Unreadable};
use serde_json::{Value, json};

/// Arguments of `holdfast wallet unreadable`.
#[derive(Debug, clap::Args)]
pub(super) struct UnreadableArgs {
    /// Delete the unreadable record with this id. `push` sends the deletion.
    #[arg(long, value_name = "ID")]
    delete: Option<RecordId>,
    /// Replace the unreadable record with this id by its last readable value on this device.
    #[arg(long, value_name = "ID", conflicts_with = "delete")]
    revert: Option<RecordId>,
}

pub(super) async fn run(
    wallet: &SharedWallet,
    args: &UnreadableArgs,
    output: &Output,
) -> Result<(), Failure> {
    match (args.delete, args.revert) {
        (Some(id), _) => {
            wallet.delete_unreadable(id).await?;
            stored(wallet, &id.to_string(), "deleted", output)
        }
        (None, Some(id)) => revert(wallet, id, output).await,
        (None, None) => list(wallet, output).await,
    }
}

async fn list(wallet: &SharedWallet, output: &Output) -> Result<(), Failure> {
    let found =
        output.waiting("the cluster", wallet.examine_unreadable()).await.or_else(|error| {
            let reason = Failure::from(error).message();
            output.warning(&format!("this is what the device knows: {reason}"));
            wallet.unreadable()
        })?;
    let mut lines = Vec::from_iter(found.iter().map(as_text));
    lines.push(match found.is_empty() {
        true => "nothing is unreadable".to_owned(),
        false => "`revoke` locks a signer out; --revert ID or --delete ID ends a record".to_owned(),
    });
    let values = Vec::from_iter(found.iter().map(as_json));
    output.result(lines.join("\n"), &json!({ "unreadable": values }));
    Ok(())
}

async fn revert(wallet: &SharedWallet, id: RecordId, output: &Output) -> Result<(), Failure> {
    let found = wallet.unreadable()?.into_iter().find(|found| found.record == Some(id));
    let record = found.and_then(|found| found.last_value).ok_or_else(|| {
        Failure::refused(format!("this device has no earlier value of an unreadable record {id}"))
    })?;
    let name = record.name.clone();
    if wallet.get(&name).is_ok() {
        return Err(Failure::refused(format!("{name:?} has a newer value; delete one of the two")));
    }
    // In this order, an interruption loses nothing.
    wallet.put(record).await?;
    wallet.delete_unreadable(id).await?;
    stored(wallet, &name, "reverted", output)
}

fn as_text(found: &Unreadable) -> String {
    let what = match (found.record, &found.last_value) {
        (Some(id), Some(last)) => format!("record {id}, formerly {}", quote_invisible(&last.name)),
        (Some(id), None) => format!("record {id}"),
        (None, _) => format!("grant of wallet key {}", found.generation),
    };
    let signer = described(&found.signer).pop();
    format!("{what}: signed by {}", signer.as_deref().unwrap_or("an unknown member"))
}

fn as_json(found: &Unreadable) -> Value {
    json!({
        "record": found.record.map(|id| id.to_string()),
        "generation": found.generation,
        "signer": found.signer.as_ref().map(devices::as_json),
        "last_name": found.last_value.as_ref().map(|record| &record.name),
    })
}
