//! `wallet transactions`: shows the log of presentations. It has the paths of the claims, and no values.

use super::list::{all_names, quote_invisible, time_text};
use crate::{failure::Failure, output::Output};
use client::{Logged, Outcome, Snapshot};
use serde_json::json;

pub(super) fn run(wallet: &Snapshot, output: &Output) -> Result<(), Failure> {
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
            "{time}  {outcome:<8}  on {}, {} verifier {}",
            quote_invisible(device_name.unwrap_or(&id)),
            if entry.is_trusted { "trusted" } else { "UNTRUSTED" },
            quote_invisible(entry.verifier_name.as_ref().unwrap_or(&entry.verifier)),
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
            "credentials": credentials,
        }));
    }
    if output.is_json() {
        output.value(&json!({ "transactions": values }));
    } else if values.is_empty() {
        output.text("no presentations; those of other devices arrive with their `push`");
    }
    Ok(())
}
