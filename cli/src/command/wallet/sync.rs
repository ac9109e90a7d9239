//! `wallet push`, `pull` and `watch`.

pub(super) mod aside;

use super::{ProfileArgs, batches, list::NewPhone, records::refile, renew};
use crate::{failure::Failure, output::Output};
use aside::Aside;
use client::{Deadlines, MergeReport, PullReport, PushReport, Wallet, credential::BATCH_KIND};
use ops::cluster::files::write_secret;
use serde_json::{Value, json};
use std::{ops::ControlFlow, path::Path, time::Duration};
use tokio::signal;

/// Maximum number of unsent records that are listed by name.
const NAMES_SHOWN: usize = 10;
/// An automatic update holds the profile during each call to the cluster. Other processes wait five seconds for it.
const UPDATE_DEADLINE: Duration = Duration::from_secs(4);

/// Arguments of `holdfast wallet watch`.
#[derive(Debug, clap::Args)]
pub(super) struct WatchArgs {
    #[command(flatten)]
    edge: renew::EdgeArgs,
    /// Longest random wait before work that is not urgent. It hides the time of presentations. Default: 5m.
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    delay: Option<Duration>,
}

pub(super) async fn push(wallet: &mut Wallet, output: &Output) -> Result<(), Failure> {
    refile(wallet, output)?;
    let pushed = wallet.push_or_explain().await;
    super::migration::update(wallet, output);
    let partial = match pushed {
        Ok(report) => return show_pushed(wallet, &report, &[], &Value::Null, output),
        Err(partial) => partial,
    };
    let over = partial
        .over
        .as_ref()
        .map(|over| json!({ "unit": over.unit, "limit": over.limit, "excess": over.excess }));
    let report = &partial.report;
    if over.is_some() || report.commits > 0 || report.merged != MergeReport::default() {
        show_pushed(wallet, report, &partial.unsent, &over.into(), output)?;
    }
    Err(partial.error.into())
}

pub(super) async fn push_with_receipt(
    wallet: &mut Wallet,
    file: &Path,
    output: &Output,
) -> Result<(), Failure> {
    // The receipt comes once, so the file must be writable before the push.
    write_secret(file, b"")?;
    wallet.audit().request_receipts();
    let pushed = push(wallet, output).await;
    match wallet.audit().take_receipts().pop() {
        Some(receipt) => std::fs::write(file, receipt)?,
        None => {
            std::fs::remove_file(file)?;
            output.warning("there is no receipt: nothing was pushed, or the cluster is too old");
        }
    }
    pushed
}

/// Shows the pushed and the unsent records.
fn show_pushed(
    wallet: &Wallet,
    report: &PushReport,
    unsent: &[String],
    over: &Value,
    output: &Output,
) -> Result<(), Failure> {
    let PushReport { commits, written, removed, seq, merged } = report;
    let names = &unsent[..unsent.len().min(NAMES_SHOWN)];
    let mut text = match (commits, unsent.len()) {
        (0, 0) => "nothing to push".to_owned(),
        (0, _) => "nothing was pushed".to_owned(),
        _ => format!("pushed: {written} written, {removed} removed"),
    };
    text.push_str(&format!("; the head is number {seq}"));
    if !unsent.is_empty() {
        let more = if unsent.len() > names.len() { ", …" } else { "" };
        text.push_str(&format!("\nstill to push: {}: {}{more}", unsent.len(), names.join(", ")));
    }
    let aside = Aside::of_changes(wallet, &[], merged)?;
    text.push_str(&merged_text(merged, &aside));
    let new_phone = NewPhone::of(wallet)?;
    output.result(
        text,
        &json!({
            "seq": seq, "commits": commits, "written": written, "removed": removed,
            "merged": merged_json(merged), "conflicts": aside,
            "unsent": { "count": unsent.len(), "names": names }, "over": over,
            "new_phone": new_phone,
        }),
    );
    if *commits == 0 && unsent.is_empty() {
        // Its operator may have restored an older backup since.
        output.text("the cluster was not asked; `pull` checks that it still has this state");
    } else {
        output.text(new_phone);
    }
    Ok(())
}

pub(super) async fn pull(wallet: &mut Wallet, output: &Output) -> Result<(), Failure> {
    refile(wallet, output)?;
    let report = wallet.pull().await?;
    super::migration::update(wallet, output);
    show_pulled(wallet, &report, output)?;
    // The pulled records may contain the key of a credential that is kept here, or may have replaced its
    // record.
    refile(wallet, output)
}

pub(super) async fn watch(
    profile: &ProfileArgs,
    args: WatchArgs,
    output: &Output,
) -> Result<(), Failure> {
    let mut options = args.edge.options();
    options.delay = args.delay.unwrap_or(options.delay);
    let wallet = &mut profile.open()?;
    // The updates use the profile like another process, so the loop below also reports their changes.
    let second = async {
        let mut second = profile.open()?;
        second.set_deadlines(Deadlines { overall: UPDATE_DEADLINE, ..Deadlines::default() })?;
        Ok::<_, Failure>(second.into_shared())
    };
    let shared = wallet.share_during(second).await??;
    let mut holder = Some(shared.holder(options)?);
    output.text(format!("watching wallet {}; Ctrl-C ends it", wallet.id()));
    let follow = async {
        let mut has_received = batches::has_any(wallet)?;
        loop {
            if let Some(holder) = holder.take_if(|_| has_received) {
                tokio::spawn(renew::follow(holder, *output));
            }
            // Return after each change, so that other processes can use the wallet in between.
            let mut change = None;
            let next = wallet.watch(|report| {
                change = Some(report.clone());
                ControlFlow::Break(())
            });
            next.await?;
            if let Some(report) = change {
                show_pulled(wallet, &report, output)?;
                let mut changed = report.changed.iter().filter_map(|name| wallet.get(name).ok());
                has_received = has_received || changed.any(|record| record.kind == BATCH_KIND);
            }
        }
    };
    tokio::select! {
        ended = follow => ended,
        interrupted = signal::ctrl_c() => Ok(interrupted?),
    }
}

fn show_pulled(wallet: &Wallet, report: &PullReport, output: &Output) -> Result<(), Failure> {
    let PullReport { seq, unchanged, changed, removed, merged, .. } = report;
    let aside = Aside::of_changes(wallet, changed, merged)?;
    let text = match unchanged {
        true => format!("nothing new; the head is number {seq}"),
        false => format!(
            "pulled: {} changed, {removed} removed; the head is number {seq}",
            changed.len()
        ),
    };
    output.result(
        text + &merged_text(merged, &aside),
        &json!({
            "seq": seq, "unchanged": unchanged, "changed": changed, "removed": removed,
            "merged": merged_json(merged), "conflicts": aside,
        }),
    );
    Ok(())
}

fn merged_text(report: &MergeReport, aside: &[Aside]) -> String {
    let mut text = String::new();
    for (names, what) in [
        (&report.set_aside, "changed elsewhere too, your value was set aside"),
        (&report.survived, "deleted elsewhere, kept because you changed it"),
        (
            &report.kept,
            "not deleted, because it was changed elsewhere; delete it again if you still want to",
        ),
    ] {
        for name in names {
            text.push_str(&format!("\n{name}: {what}"));
        }
    }
    for value in aside {
        text.push_str(&format!("\n{value}"));
    }
    text
}

fn merged_json(report: &MergeReport) -> Value {
    json!({ "set_aside": report.set_aside, "survived": report.survived, "kept": report.kept })
}
