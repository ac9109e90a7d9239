//! `wallet renew`, and the updates of received credentials that `watch` and `lost` run.

use super::{
    ProfileArgs,
    attester::AttesterArgs,
    batches,
    list::{all_names, quote_invisible},
    migration,
};
use crate::{escape::escape_hidden, failure::Failure, output::Output};
use client::{Holder, HolderOptions, SharedWallet, Update};
use futures::StreamExt;
use serde_json::{Value, json};

/// The sources of status lists and attestations.
#[derive(Debug, clap::Args)]
pub(super) struct HolderArgs {
    /// Get status lists from this edge, and wait there for their changes. Default: ask the issuers.
    #[arg(long, value_name = "URL", env = "HOLDFAST_EDGE", hide_env_values = true)]
    edge: Option<String>,
    #[command(flatten)]
    attester: AttesterArgs,
}

impl HolderArgs {
    pub(super) fn options(&self) -> HolderOptions {
        HolderOptions { edge: self.edge.clone(), ..self.attester.options() }
    }
}

pub(super) async fn run(
    profile: &ProfileArgs,
    name: Option<&str>,
    holder: &HolderArgs,
    output: &Output,
) -> Result<(), Failure> {
    let wallet = profile.open()?;
    let before = wallet.inspect(batches::exposures)?;
    let updates = update(&wallet, name, holder.options(), output).await?;
    warn_of_exposures(&wallet, &before, output);
    let count = |is_counted: fn(&&Update) -> bool| updates.iter().filter(is_counted).count();
    match (
        count(|update| matches!(update, Update::NeedsLogin { .. })),
        count(|update| matches!(update, Update::Busy { .. } | Update::Failed { .. })),
    ) {
        (0, 0) => Ok(()),
        (0, _) => Err(Failure::unavailable(
            "not everything is renewed; try again later, and run `receive --again NAME` if the error lasts",
        )),
        _ => Err(Failure::refused("not everything is renewed; `receive --again` starts a login")),
    }
}

/// Renews what a revoked device could use. A failure is only a warning, because the revocation has worked.
pub(super) async fn after_revocation(
    wallet: &SharedWallet,
    attester: &AttesterArgs,
    output: &Output,
) {
    if wallet.omitted().is_ok_and(|omitted| !omitted.is_empty()) {
        output.warning("this device does not store all records; if those are received credentials, run `renew` on a device that has them");
    }
    if wallet.inspect(batches::has_or_keeps_any).is_ok_and(|has_any| !has_any) {
        return;
    }
    let problem = match update(wallet, None, attester.options(), output).await {
        Ok(updates)
            if !updates
                .iter()
                .any(|update| matches!(update, Update::Failed { .. } | Update::Busy { .. })) =>
        {
            return;
        }
        Ok(_) => String::new(),
        Err(failure) => format!(" ({})", failure.message()),
    };
    output.warning(&format!(
        "the device is revoked, but not all credentials are renewed{problem}; run `renew` to finish"
    ));
}

/// Names the use that revoked devices can still make of received credentials, unless it is `known`.
pub(super) fn warn_of_exposures(
    wallet: &SharedWallet,
    known: &[(String, String)],
    output: &Output,
) {
    let exposures = wallet.inspect(batches::exposures).unwrap_or_default();
    for (name, exposure) in exposures.iter().filter(|exposure| !known.contains(exposure)) {
        output.warning(&format!("{}: {}", quote_invisible(name), escape_hidden(exposure)));
    }
}

/// Renews one credential, or checks all and renews those that are due. Shows the results.
async fn update(
    wallet: &SharedWallet,
    name: Option<&str>,
    options: HolderOptions,
    output: &Output,
) -> Result<Vec<Update>, Failure> {
    let holder = wallet.holder(options)?;
    let updates = async {
        match name {
            Some(name) => holder.renew(name).await.map(|update| vec![update]),
            None => holder.update().await,
        }
    };
    let updates = output.waiting("the issuers and the cluster", updates).await?;
    let (mut lines, values): (Vec<_>, Vec<_>) = updates.iter().filter_map(describe).unzip();
    lines.extend(
        lines.is_empty().then(|| "no status has changed, and no renewal is due".to_owned()),
    );
    output.result(lines.join("\n"), &json!({ "updates": values }));
    migration::update(wallet, output).await;
    Ok(updates)
}

/// Runs and shows the automatic updates. Their errors are warnings.
pub(super) async fn follow(holder: Holder, output: Output) {
    let mut updates = holder.updates();
    while let Some(update) = updates.next().await {
        match update {
            Ok(update) => {
                describe(&update).iter().for_each(|(text, json)| output.result(text, json))
            }
            Err(error) => output.warning(&format!("updates: {}", Failure::from(error).message())),
        }
    }
}

/// An update as a line of text and as JSON.
fn describe(update: &Update) -> Option<(String, Value)> {
    let (name, text, mut value) = match update {
        Update::Status { name, check } => {
            let note = check.note.as_ref().map(|note| format!(" ({})", escape_hidden(note)));
            let text = format!("{}{}", check.status, note.unwrap_or_default());
            (name, text, json!({ "update": "status", "status": check.status, "note": check.note }))
        }
        Update::Renewed { name, changed_claims } => {
            let text = match changed_claims.is_empty() {
                true => "renewed".to_owned(),
                false => format!("renewed; changed: {}", all_names(changed_claims)),
            };
            (name, text, json!({ "update": "renewed", "changed_claims": changed_claims }))
        }
        Update::Deferred { name } => {
            (name, "the issuer has not issued it yet, or only for a later date; the wallet keeps waiting".to_owned(), json!({ "update": "deferred" }))
        }
        Update::Busy { name } => {
            (name, "another device or process is renewing it; an interrupted renewal blocks it for minutes".to_owned(), json!({ "update": "busy" }))
        }
        Update::NeedsLogin { name, reason } => {
            let text = format!("needs a login ({}); run `receive --again`, or ask the issuer for a new offer", escape_hidden(reason));
            (name, text, json!({ "update": "needs_login", "reason": reason }))
        }
        Update::Failed { name, reason } => {
            let text = format!("not updated: {}", escape_hidden(reason));
            (name, text, json!({ "update": "failed", "reason": reason }))
        }
        _ => return None,
    };
    value["name"] = json!(name);
    Some((format!("{}: {text}", quote_invisible(name)), value))
}
