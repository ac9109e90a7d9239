//! `wallet push`, `pull` and `watch`.

pub(super) mod aside;

use super::{
    ProfileArgs, batches,
    list::{NewPhone, warn_of_unreadable},
    records::{refile, show_refiled},
    renew,
};
use crate::{failure::Failure, output::Output};
use aside::Aside;
use client::{MergeReport, PullReport, PushReport, SharedWallet, credential::BATCH_KIND};
use futures::{FutureExt, StreamExt};
use ops::cluster::files::write_secret;
use serde_json::{Value, json};
use std::{path::Path, time::Duration};
use tokio::signal;

/// Maximum number of unsent records that are listed by name.
const NAMES_SHOWN: usize = 10;

/// Arguments of `holdfast wallet watch`.
#[derive(Debug, clap::Args)]
pub(super) struct WatchArgs {
    #[command(flatten)]
    holder: renew::HolderArgs,
    /// Longest random wait before work that is not urgent. It hides the time of presentations. Default: 5m.
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    delay: Option<Duration>,
}

pub(super) async fn push(
    wallet: &SharedWallet,
    receipt: Option<&Path>,
    output: &Output,
) -> Result<(), Failure> {
    let report = send_changes(wallet, receipt, output).await?;
    if report.commits == 0 {
        // Its operator may have restored an older backup since.
        output.text(
            "the cluster was not asked by this push; `pull` checks that it still has this state",
        );
    }
    Ok(())
}

/// Pushes, and shows the result. Writes the `receipt` before any result, because a closed pipe ends the program.
pub(super) async fn send_changes(
    wallet: &SharedWallet,
    receipt: Option<&Path>,
    output: &Output,
) -> Result<PushReport, Failure> {
    refile(wallet, output).await?;
    if let Some(file) = receipt {
        // The receipt comes once, so the file must be writable before the push.
        write_secret(file, b"")?;
        wallet.request_receipts()?;
    }
    let pushed = wallet.push_or_explain().await;
    let saved = receipt.map_or(Ok(()), |file| save_receipt(wallet, file, output));
    super::migration::update(wallet, output).await;
    let partial = match pushed {
        Ok(report) => {
            show_pushed(wallet, &report, &[], &Value::Null, output)?;
            return saved.map(|()| report);
        }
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
    saved.and(Err(partial.error.into()))
}

fn save_receipt(wallet: &SharedWallet, file: &Path, output: &Output) -> Result<(), Failure> {
    match wallet.take_receipts()?.pop() {
        Some(receipt) => std::fs::write(file, receipt)?,
        None => {
            std::fs::remove_file(file)?;
            output.warning("there is no receipt: nothing was pushed, or the cluster is too old");
        }
    }
    Ok(())
}

fn show_pushed(
    wallet: &SharedWallet,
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
    let aside = wallet.inspect(|state| Aside::of_changes(state, &[], merged))?;
    text.push_str(&merged_text(merged, &aside));
    let new_phone = wallet.inspect(NewPhone::of)?;
    output.result(
        text,
        &json!({
            "seq": seq, "commits": commits, "written": written, "removed": removed,
            "merged": merged_json(merged), "conflicts": aside,
            "unsent": { "count": unsent.len(), "names": names }, "over": over,
            "new_phone": new_phone,
        }),
    );
    if *commits > 0 || !unsent.is_empty() {
        output.text(new_phone);
    }
    Ok(())
}

pub(super) async fn pull(wallet: &SharedWallet, output: &Output) -> Result<(), Failure> {
    refile(wallet, output).await?;
    let (report, refiled) = wallet.pull_and_refile().await?;
    super::migration::update(wallet, output).await;
    show_pulled(wallet, &report, output)?;
    warn_of_unreadable(wallet, output);
    show_refiled(refiled, output);
    Ok(())
}

pub(super) async fn watch(
    profile: &ProfileArgs,
    args: WatchArgs,
    output: &Output,
) -> Result<(), Failure> {
    let mut options = args.holder.options();
    options.delay = args.delay.unwrap_or(options.delay);
    let wallet = &profile.open()?;
    let mut holder = Some(wallet.holder(options)?);
    let mut reports = Box::pin(wallet.watch_reports().peekable());
    let mut obstacle = String::new();
    output.text(format!("watching wallet {}; Ctrl-C ends it", wallet.id()));
    let follow = async {
        let mut has_received = wallet.inspect(batches::has_any)?;
        loop {
            if let Some(holder) = holder.take_if(|_| has_received) {
                tokio::spawn(renew::follow(holder, *output));
            }
            let report = match reports.next().await {
                Some(Ok(report)) => report,
                // The stream ends at once after an error that lasts.
                Some(Err(error))
                    if matches!(reports.as_mut().peek().now_or_never(), Some(None)) =>
                {
                    return Err(error.into());
                }
                Some(Err(error)) => {
                    let message = Failure::from(error).message();
                    if std::mem::replace(&mut obstacle, message.clone()) != message {
                        output.warning(&format!("{message}; the watch keeps trying"));
                    }
                    continue;
                }
                None => return Ok::<_, Failure>(()),
            };
            obstacle.clear();
            show_pulled(wallet, &report, output)?;
            let mut changed = report.changed.iter().filter_map(|name| wallet.get(name).ok());
            has_received = has_received || changed.any(|record| record.kind == BATCH_KIND);
        }
    };
    tokio::select! {
        ended = follow => ended,
        interrupted = signal::ctrl_c() => Ok(interrupted?),
    }
}

fn show_pulled(wallet: &SharedWallet, report: &PullReport, output: &Output) -> Result<(), Failure> {
    let PullReport { seq, unchanged, changed, removed, merged, .. } = report;
    let aside = wallet.inspect(|state| Aside::of_changes(state, changed, merged))?;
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
        (&report.set_aside, "changed elsewhere too, so one value was set aside"),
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
