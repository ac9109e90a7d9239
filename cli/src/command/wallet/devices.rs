//! `wallet devices` and `wallet revoke`.

use super::{
    ProfileArgs,
    list::{names_text, quote_invisible},
    sync::aside::Aside,
};
use crate::{failure::Failure, output::Output, passphrase};
use anyhow::anyhow;
use client::{Device, Revoker, RevokerCode, Wallet};
use serde_json::{Value, json};
use std::path::PathBuf;
use types::{MemberId, MemberKind};

/// Arguments of `holdfast wallet revoke`.
#[derive(Debug, clap::Args)]
pub(super) struct RevokeArgs {
    /// The device: its id as shown by `devices`, the beginning of its id, or its name.
    device: String,
    /// Revoke with the revoker code, without a wallet on this device. The code cannot read names, so give the
    /// id of the device.
    #[arg(long)]
    by_code: bool,
    /// Also encrypt all records with the new wallet key.
    #[arg(long, conflicts_with = "by_code")]
    reseal: bool,
    /// Read the revoker code from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE", requires = "by_code")]
    code_file: Option<PathBuf>,
}

pub(super) fn list(wallet: &Wallet, output: &Output) -> Result<(), Failure> {
    let (devices, aside) = (wallet.devices()?, Aside::all(wallet)?);
    let from = |device: &Device| {
        let id = device.id.to_string();
        aside.iter().filter(move |value| value.device.as_ref() == Some(&id))
    };
    if output.is_json() {
        let with_conflicts = |device: &Device| {
            let mut value = as_json(device);
            value["conflicts"] = from(device).map(|value| json!(value)).collect();
            value
        };
        let devices: Vec<Value> = devices.iter().map(with_conflicts).collect();
        output.value(&json!({ "wallet": wallet.id().to_string(), "devices": devices }));
        return Ok(());
    }
    for device in &devices {
        output.line(as_text(device));
        from(device).for_each(|value| output.line(format!("    {value}")));
    }
    Ok(())
}

pub(super) async fn revoke(
    profile: &ProfileArgs,
    args: RevokeArgs,
    output: &Output,
) -> Result<(), Failure> {
    if args.by_code {
        let text = passphrase::code(args.code_file.as_deref(), "Revoker code: ")?;
        let code = RevokerCode::parse(text.as_str()).map_err(Failure::usage)?;
        let mut revoker = Revoker::open(profile.settings(None)?, &code).await?;
        let id = find(&revoker.devices(), &args.device)?;
        revoker.revoke(id).await?;
        output.result(
            format!("{id} {REVOKED}. It may still read the records that it had"),
            &json!({ "revoked": id.to_string() }),
        );
        return Ok(());
    }
    let mut wallet = profile.open()?;
    // The device may have joined since the last pull.
    if find(&wallet.devices()?, &args.device).is_err() {
        let _ = wallet.pull().await;
    }
    let id = find(&wallet.devices()?, &args.device)?;
    wallet.revoke(id).await?;
    let exposure = wallet.exposure(id)?;
    let approved: Vec<_> = exposure
        .approved
        .iter()
        .map(|device| device.name.clone().unwrap_or(device.id.to_string()))
        .collect();
    let mut readable = exposure.records.clone();
    readable.extend(
        (exposure.further_records > 0)
            .then(|| format!("{} records of other devices", exposure.further_records)),
    );
    let mut text = format!(
        "{:?} {REVOKED}, and it cannot read later changes.\nA person who can unlock it may still read: {}",
        args.device,
        names_text(&readable)
    );
    for (what, names) in [
        ("If these were on it, ask their issuers to revoke them", &exposure.bound_elsewhere),
        ("It has approved these devices; revoke those that are not yours", &approved),
    ] {
        if !names.is_empty() {
            text += &format!("\n{what}: {}", names_text(names));
        }
    }
    output.result(text, &json!({
        "revoked": id.to_string(), "could_read": exposure.records, "further_records": exposure.further_records,
        "bound_elsewhere": exposure.bound_elsewhere, "approved": approved,
    }));
    if args.reseal {
        reseal(&mut wallet, output)
            .await
            .map_err(|failure| failure.context("the device is revoked; run `reseal` to finish"))?;
    }
    Ok(())
}

const REVOKED: &str = "is revoked: the servers refuse it from now on";

pub(super) async fn reseal(wallet: &mut Wallet, output: &Output) -> Result<(), Failure> {
    let records = wallet.reseal().await?;
    output.result(format!("{records} records are encrypted again; the keys of revoked devices open none on the servers"), &json!({ "resealed": records }));
    Ok(())
}

/// Finds the only active member with this name, id or id prefix.
pub(super) fn find(devices: &[Device], text: &str) -> Result<MemberId, Failure> {
    let named = |device: &&Device| {
        let id = device.id.to_string();
        device.name.as_deref() == Some(text) || (text.len() >= 4 && id.starts_with(text))
    };
    let found: Vec<&Device> = devices.iter().filter(|device| device.active).filter(named).collect();
    match found.as_slice() {
        [one] => Ok(one.id),
        [] => Err(Failure::refused(anyhow!("no active device is {text:?}; `devices` shows them"))),
        several => {
            let ids: Vec<String> = several.iter().map(|device| device.id.to_string()).collect();
            Err(Failure::usage(anyhow!(
                "{text:?} could be {}; give more of the id",
                ids.join(" or ")
            )))
        }
    }
}

pub(super) fn as_text(device: &Device) -> String {
    let state = match (device.active, device.this) {
        (true, true) => "active, this device",
        (true, false) => "active",
        (false, true) => "revoked, this device",
        (false, false) => "revoked",
    };
    let name = device.name.as_deref().map(quote_invisible).unwrap_or_default();
    format!("{}  {:<13} {state:<21} {name}", device.id, kind(device.kind)).trim_end().to_owned()
}

pub(super) fn as_json(device: &Device) -> Value {
    json!({
        "id": device.id.to_string(),
        "kind": kind(device.kind),
        "name": device.name,
        "active": device.active,
        "this": device.this,
        "added": device.added,
        "revoked": device.revoked,
    })
}

fn kind(kind: MemberKind) -> &'static str {
    match kind {
        MemberKind::Device => "device",
        MemberKind::RecoveryCode => "recovery code",
        MemberKind::Passphrase => "passphrase",
        MemberKind::Revoker => "revoker",
    }
}
