//! `wallet undo`: lists, restores and purges the values that were replaced or deleted on this device.

use super::list::{names_text, quote_invisible, time_text, waiting_text};
use super::records::Incomplete;
use crate::{failure::Failure, output::Output};
use client::{Device, DeviceChanges, MemberId, Replaced, SharedWallet, SyncPolicy};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

/// Maximum number of changes that the report on a lost device lists.
const CHANGES_SHOWN: usize = 20;

/// Arguments of `holdfast wallet undo`.
#[derive(Debug, clap::Args)]
pub(super) struct UndoArgs {
    /// Write the values with these numbers again. Without arguments, the command lists them.
    #[arg(value_name = "NUMBER", group = "action")]
    numbers: Vec<u64>,
    /// Give each record that this device may have changed last its value from before. Takes a name or an id.
    #[arg(long, value_name = "DEVICE", group = "action")]
    device: Option<String>,
    /// Only its changes that the cluster has accepted within this time, such as 2h or 3d.
    #[arg(long, value_name = "DURATION", requires = "device", value_parser = humantime::parse_duration)]
    since: Option<Duration>,
    /// Remove the kept values of these records from this device, or of all. This cannot be undone.
    #[arg(long, value_name = "NAME", num_args = 0.., group = "action")]
    purge: Option<Vec<String>>,
}

pub(super) async fn run(
    wallet: &SharedWallet,
    args: &UndoArgs,
    output: &Output,
) -> Result<(), Failure> {
    if let Some(names) = &args.purge {
        purge(wallet, names, output).await
    } else if let Some(device) = &args.device {
        let device = find(&wallet.devices()?, device)?;
        let since = UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .saturating_sub(args.since.unwrap_or(Duration::MAX));
        let changes =
            output.waiting("the cluster", wallet.changes_by(device, since.as_secs())).await?;
        if !changes.undated.is_empty() {
            return Err(refuse_undated(&changes, &wallet.devices()?));
        }
        let numbers: Vec<u64> = changes.replaced.iter().map(|value| value.number).collect();
        restore(wallet, &numbers, output).await
    } else if args.numbers.is_empty() {
        list(wallet, output)
    } else {
        restore(wallet, &args.numbers, output).await
    }
}

/// Lists the candidates, so that the user can choose by number.
fn refuse_undated(changes: &DeviceChanges, devices: &[Device]) -> Failure {
    let mut lines = vec![
        "nothing was restored, because this device cannot tell whether these changes fall within that time:"
            .to_owned(),
    ];
    lines.extend(changes.undated.iter().map(|value| as_text(value, devices)));
    if !changes.replaced.is_empty() {
        lines.push("these do:".to_owned());
        lines.extend(changes.replaced.iter().map(|value| as_text(value, devices)));
    }
    lines.push("choose with `undo NUMBER`, or restore all without `--since`".to_owned());
    Failure::refused(lines.join("\n"))
}

fn list(wallet: &SharedWallet, output: &Output) -> Result<(), Failure> {
    let (values, devices) = (wallet.replaced()?, wallet.devices()?);
    let mut lines = Vec::from_iter(values.iter().map(|value| as_text(value, &devices)));
    lines.push(match values.is_empty() {
        true => "by its clock, this device has no replaced or deleted value of the last 30 days"
            .to_owned(),
        false => "`undo NUMBER` brings back the value from before that change".to_owned(),
    });
    output.result(
        lines.join("\n"),
        &json!({ "replaced": Vec::from_iter(values.iter().map(as_json)) }),
    );
    Ok(())
}

async fn restore(wallet: &SharedWallet, numbers: &[u64], output: &Output) -> Result<(), Failure> {
    let kept = BTreeSet::from_iter(wallet.replaced()?.iter().map(|value| value.number));
    if let Some(number) = numbers.iter().find(|number| !kept.contains(number)) {
        return Err(Failure::refused(format!(
            "this device keeps no value {number}; `undo` lists them"
        )));
    }
    let (mut names, mut incomplete) = (Vec::new(), Incomplete::default());
    for number in numbers {
        match wallet.undo(*number).await {
            Ok(name) => names.push(name),
            Err(error) => incomplete.add(error.into()),
        }
    }
    let waiting = wallet.summary()?.changes;
    let text = match names.is_empty() {
        true => "nothing was restored".to_owned(),
        false => format!("restored: {}; {}", names_text(&names), waiting_text(waiting)),
    };
    output.result(text, &json!({ "restored": names, "changes": waiting }));
    let is_private = |name: &&String| {
        wallet.get(name).is_ok_and(|record| record.sharing.policy == SyncPolicy::DeviceOnly)
    };
    let private: Vec<String> = names.iter().filter(is_private).cloned().collect();
    if !private.is_empty() {
        output.warning(&format!(
            "{}: device-only, as before; after a push only this device has it, unless you change its `policy`",
            names_text(&private)
        ));
    }
    incomplete.end(numbers.len(), "restored")
}

async fn purge(wallet: &SharedWallet, names: &[String], output: &Output) -> Result<(), Failure> {
    let mut reports = Vec::new();
    if names.is_empty() {
        reports.push(wallet.purge_and_report(None).await?);
    }
    for name in names {
        reports.push(wallet.purge_and_report(Some(name)).await?);
    }

    let count: usize = reports.iter().map(|report| report.count).sum();
    let conflicts: BTreeSet<String> =
        reports.into_iter().flat_map(|report| report.conflicts).collect();
    let conflicts: Vec<String> = conflicts.into_iter().collect();
    let mut text = format!("values purged on this device: {count}; other devices keep theirs");
    if !conflicts.is_empty() {
        text += &format!(
            "\na conflict still holds such a value in: {}; `settle` or `delete` it, push, and purge again",
            names_text(&conflicts)
        );
    }
    output.result(text, &json!({ "purged": count, "conflicts": conflicts }));
    Ok(())
}

/// Shows the changes of a revoked device to people, and returns them as JSON.
pub(super) async fn report(
    wallet: &SharedWallet,
    device: MemberId,
    output: &Output,
) -> Result<Value, Failure> {
    let (changes, devices) = (wallet.changes_by(device, 0).await?, wallet.devices()?);
    if !changes.replaced.is_empty() {
        output.text("This device keeps the values from before these changes:");
        for value in changes.replaced.iter().take(CHANGES_SHOWN) {
            output.text(as_text(value, &devices));
        }
        output.text(format!(
            "`undo --device {device}` restores all {}; add `--since 2h` for recent changes only, or use `undo NUMBER`",
            changes.replaced.len()
        ));
    }
    if !changes.written.is_empty() {
        output.text(format!("It wrote the present values of: {}", names_text(&changes.written)));
    }
    let replaced = Vec::from_iter(changes.replaced.iter().map(as_json));
    Ok(json!({ "replaced": replaced, "written": changes.written }))
}

/// Also finds a revoked device.
fn find(devices: &[Device], text: &str) -> Result<MemberId, Failure> {
    let named = Vec::from_iter(devices.iter().filter(|device| device.has_name(text)));
    match (devices.iter().find(|device| text.parse().ok() == Some(device.id)), &named[..]) {
        (Some(device), _) | (None, &[device]) => Ok(device.id),
        _ => Err(Failure::usage(format!(
            "{text:?} does not name one device; give its whole id, which `devices` shows"
        ))),
    }
}

fn as_text(value: &Replaced, devices: &[Device]) -> String {
    let by = match devices.iter().find(|device| Some(device.id) == value.by) {
        Some(device) => {
            device.name.as_deref().map_or_else(|| device.id.to_string(), quote_invisible)
        }
        None => "one of several commits".to_owned(),
    };
    let (time, name) = (time_text(value.time_s).unwrap_or_default(), quote_invisible(&value.name));
    format!(
        "{:>5}  {time}  {name}: {} by {by}",
        value.number,
        if value.is_deleted { "deleted" } else { "replaced" }
    )
}

fn as_json(value: &Replaced) -> Value {
    let Replaced { number, name, is_deleted, time_s, by, .. } = value;
    json!({ "number": number, "name": name, "deleted": is_deleted, "time": time_s, "by": by.map(|id| id.to_string()) })
}
