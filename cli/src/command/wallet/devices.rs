//! `wallet devices` and `wallet revoke`.

use super::{
    ProfileArgs,
    list::{all_names, names_text, quote_invisible, warn_of_unreadable},
    receive, renew,
    sync::aside::Aside,
};
use crate::{failure::Failure, output::Output, passphrase};
use client::{ClientError, Device, Exposure, Keep, Refusal, RevokerCode, SharedWallet, Snapshot};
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
    #[arg(long, conflicts_with = "by_code", visible_alias = "reseal")]
    reencrypt: bool,
    /// Read the revoker code from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE", requires = "by_code")]
    code_file: Option<PathBuf>,
    #[command(flatten)]
    attester: super::attester::AttesterArgs,
}

pub(super) async fn list(profile: &ProfileArgs, output: &Output) -> Result<(), Failure> {
    if profile.secret_file()?.is_some() {
        let wallet = profile.open_device().await?;
        // After a restore, this brings in the members that only the journal knows.
        wallet.present_devices().await?;
        return wallet.inspect(|wallet| show(wallet, output));
    }
    show(&profile.open_to_read()?, output)?;
    output
        .progress("the cluster was not asked: these are the members as this device last saw them");
    Ok(())
}

fn show(wallet: &Snapshot, output: &Output) -> Result<(), Failure> {
    let devices = wallet.devices()?;
    let readers = wallet.readers()?;
    let aside = Aside::all(wallet)?;
    let from = |device: &Device| {
        let id = device.id.to_string();
        aside.iter().filter(move |value| value.device.as_ref() == Some(&id))
    };
    if output.is_json() {
        let with_conflicts = |device: &Device| {
            let mut value = as_json(device);
            value["reader"] = readers.contains(&device.id).into();
            value["conflicts"] = from(device).map(|value| json!(value)).collect();
            value
        };
        let devices: Vec<Value> = devices.iter().map(with_conflicts).collect();
        output.value(&json!({ "wallet": wallet.id().to_string(), "devices": devices }));
        return Ok(());
    }
    for device in &devices {
        output.line(as_text(device, &readers));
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
        let mut revoker = profile.connect()?.revoker(&code).await?;
        let id = find(&revoker.devices(), &args.device)?;
        let changed = revoker.revoke_and_report(id).await?;
        let outcome = match changed {
            true => format!("{id} {REVOKED}"),
            false => format!("nothing changed: {id} is revoked already"),
        };
        output.result(
            format!("{outcome}. It may still read the records that it had, and use its credentials: tell their issuers"),
            &json!({ "revoked": id.to_string(), "changed": changed }),
        );
        return Ok(());
    }
    let wallet = profile.open_device().await?;
    let (id, changed) = find_and_revoke(&wallet, &args.device, output).await?;
    let exposure = wallet.exposure(id)?;
    // The user may have typed only the beginning of an id. The local copy may lack a device that was added lately.
    let known = described(wallet.devices()?.iter().filter(|device| device.id == id)).pop();
    let device = known.unwrap_or_else(|| id.to_string());
    let outcome = match changed {
        true => format!("{device} {REVOKED}, and it cannot read later changes"),
        // This command may have delivered the commit of an interrupted one.
        false if wallet.revoked_by(id)? == Some(wallet.device()) => {
            format!("{device} is revoked by another command of this device")
        }
        false => format!("nothing changed: {device} is revoked already"),
    };
    output.text(format!("{outcome}.\n{}", exposure_text(&exposure)));
    let changes = match wallet.revoked_by(id)? {
        Some(_) => super::undo::report(&wallet, id, output).await.ok(),
        None => None,
    };
    if changes.is_none() {
        output.warning(
            "its changes are not known yet; after `pull`, `undo` lists the earlier values",
        );
    }
    // A tombstone names no author, and the last writer of its page may only have added an entry.
    let deleted_transactions = wallet.deleted_transactions()?;
    if deleted_transactions > 0 {
        output.text(format!(
            "Presentations deleted from the log: {deleted_transactions}. If you did not delete them all, {device} may have hidden its use of your credentials; tell their issuers"
        ));
    }
    if output.is_json() {
        let name = |device: &Device| device.name.clone().unwrap_or(device.id.to_string());
        let paired = Vec::from_iter(exposure.approved.iter().map(name));
        output.value(&json!({
            "revoked": id.to_string(), "could_read": exposure.records, "deleted": exposure.deleted,
            "further_records": exposure.further_records, "bound_elsewhere": exposure.bound_elsewhere,
            "approved": paired, "issuers": exposure.issuers, "changed": changed, "changes": changes,
            "deleted_transactions": deleted_transactions,
        }));
    }
    if wallet.revoked_by(id)?.is_none() {
        output.warning(
            "the latest changes did not arrive, so it may have more records and paired devices; run `pull`",
        );
    }
    for other in
        wallet.devices()?.iter().filter(|other| other.active && other.has_name(&args.device))
    {
        output.warning(&format!(
            "{} is also called {}, and stays active; if it is the lost one, revoke it too",
            other.id,
            quoted(&args.device)
        ));
    }
    warn_of_nameless(&wallet.devices()?, output);
    warn_of_unreadable(&wallet, output);
    renew::after_revocation(&wallet, &args.attester, output).await;
    renew::warn_of_exposures(&wallet, &[], output);
    receive::advise(&wallet, output);
    if args.reencrypt {
        reencrypt(&wallet, output).await.map_err(|failure| {
            failure.context("the device is revoked; run `reencrypt` to finish")
        })?;
    }
    Ok(())
}

/// Returns the device that the user means, and whether this command has revoked it.
async fn find_and_revoke(
    wallet: &SharedWallet,
    text: &str,
    output: &Output,
) -> Result<(MemberId, bool), Failure> {
    let before = wallet.devices()?;
    // A whole id needs no names, so its revocation does not wait for the download of records.
    if let Ok(id) = text.parse::<MemberId>() {
        match wallet.revoke_and_report(id).await {
            Ok(changed) => return Ok((id, changed)),
            Err(ClientError::Refused(Refusal::NotActive(_))) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let mut present = wallet.revocable_devices().await?;
    if !present.iter().any(|device| device.active && is_called(device, text)) {
        present = output.waiting(NAMES, wallet.present_devices()).await?;
    }
    if let Some(id) = revoked_meanwhile(&before, &present, text) {
        return Ok((id, false));
    }
    let id = find(&present, text).inspect_err(|_| warn_of_nameless(&present, output))?;
    match wallet.revoke_and_report(id).await {
        Err(ClientError::Refused(Refusal::NotActive(_))) if wallet.revoked_by(id)?.is_some() => {
            Ok((id, false))
        }
        changed => Ok((id, changed?)),
    }
}

/// The device that the user means, if another member or an earlier call has revoked it since the last pull. A name
/// counts only if no active device can have it.
fn revoked_meanwhile(before: &[Device], present: &[Device], text: &str) -> Option<MemberId> {
    let id = find(before, text).ok()?;
    let could_be_meant = |device: &Device| {
        device.active && is_called(device, text) || is_nameless(device) && !has_prefix(&id, text)
    };
    let is_revoked = present.iter().any(|device| device.id == id && !device.active);
    (is_revoked && !present.iter().any(could_be_meant)).then_some(id)
}

fn is_nameless(device: &Device) -> bool {
    device.active && device.kind == MemberKind::Device && device.name.is_none()
}

fn warn_of_nameless(devices: &[Device], output: &Output) {
    for device in devices.iter().filter(|device| is_nameless(device) && !device.this) {
        output.warning(&format!(
            "{} has no name here, and stays active; a restore may have lost its name, so revoke it by its id if it is not yours",
            device.id
        ));
    }
}

fn exposure_text(exposure: &Exposure) -> String {
    let Exposure { records, deleted, further_records, bound_elsewhere, approved, .. } = exposure;
    let mut readable = records.clone();
    readable.retain(|name| deleted.binary_search(name).is_err());
    let readable = match (readable.is_empty(), further_records) {
        (true, 0) => "none of the wallet's present records".to_owned(),
        (true, _) => format!("{further_records} records of other devices"),
        (false, 0) => names_text(&readable),
        (false, _) => {
            format!("{}, and {further_records} records of other devices", names_text(&readable))
        }
    };
    let mut text = format!("A person who can unlock it may still read: {readable}");
    text += "\nIt may also have earlier values, records deleted within 30 days, its own device-only records, records that it had not pushed or that a restore has lost, and records that were deleted since it last synced";
    // All names: `list` does not show those of deleted records and devices, and the command cannot be repeated.
    if !deleted.is_empty() {
        text += &format!(", such as: {}", all_names(deleted));
    }
    for (what, names) in [
        ("If these were on it, ask their issuers to revoke them", &bound_elsewhere[..]),
        ("If these were credentials, tell their issuers too", &deleted[..]),
    ] {
        if !names.is_empty() {
            text += &format!("\n{what}: {}", all_names(names));
        }
    }
    // With ids, because a thief can give a device the name of one of the owner's.
    if !approved.is_empty() {
        let paired = described(approved).join(", ");
        text +=
            &format!("\nIt has paired these devices; revoke those that are not yours: {paired}");
    }
    issuers_to_tell(exposure).fold(text, |text, line| text + "\n" + &line)
}

pub(super) fn issuers_to_tell(exposure: &Exposure) -> impl Iterator<Item = String> {
    exposure.issuers.iter().map(|(issuer, names)| {
        let (issuer, names) = (super::list::quote_invisible(issuer), all_names(names));
        format!("Tell the issuer {issuer} of the loss, so that it revokes the old copies and tokens of: {names}")
    })
}

pub(super) const NAMES: &str =
    "the records with the names of the devices; whole ids need no download";
const REVOKED: &str = "is revoked: the servers refuse it from now on";

pub(super) async fn reencrypt(wallet: &SharedWallet, output: &Output) -> Result<(), Failure> {
    let records = wallet.reencrypt().await?;
    output.result(format!("{records} records are encrypted again, including internal ones; the keys of revoked devices open none on the servers"), &json!({ "resealed": records }));
    Ok(())
}

/// Finds the only active member with this name, id or id prefix.
pub(super) fn find(devices: &[Device], text: &str) -> Result<MemberId, Failure> {
    // A stolen device may have taken the id of another one as its name.
    if let Some(device) =
        devices.iter().find(|device| device.active && text.parse().ok() == Some(device.id))
    {
        return Ok(device.id);
    }
    let called = || devices.iter().filter(|device| is_called(device, text));
    let found: Vec<&Device> = called().filter(|device| device.active).collect();
    match found.as_slice() {
        [one] => Ok(one.id),
        [] => {
            let former = called().map(|device| format!("; {} is revoked already", device.id));
            Err(Failure::refused(format!(
                "no active device is {}{}; `devices` shows them",
                quoted(text),
                former.collect::<String>()
            )))
        }
        several => {
            let ids: Vec<String> = several.iter().map(|device| device.id.to_string()).collect();
            Err(Failure::usage(format!(
                "{} could be {}; give more of the id",
                quoted(text),
                ids.join(" or ")
            )))
        }
    }
}

fn is_called(device: &Device, text: &str) -> bool {
    device.has_name(text) || has_prefix(&device.id, text)
}

pub(super) fn has_prefix(id: &MemberId, text: &str) -> bool {
    text.len() >= 4 && id.to_string().starts_with(&text.to_ascii_lowercase())
}

/// The value of `--keep`.
#[derive(Clone, Debug)]
pub(super) enum KeepArg {
    None,
    All,
    /// Names, ids or id prefixes, separated by commas.
    Devices(String),
}

impl KeepArg {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        match text {
            "none" => Ok(Self::None),
            "all" => Ok(Self::All),
            _ if text.trim().is_empty() => Err("give `none`, `all`, or devices".to_owned()),
            _ => Ok(Self::Devices(text.to_owned())),
        }
    }

    /// Whether any device is given by less than its whole id. The beginning of an id may be another device's name.
    pub(super) fn needs_names(&self) -> bool {
        let Self::Devices(text) = self else { return false };
        text.split(',').any(|device| device.trim().parse::<MemberId>().is_err())
    }

    /// Resolves the names on the present members. Fails unless each is exactly one active device.
    pub(super) fn resolve(&self, members: &[Device]) -> Result<Keep, Failure> {
        let text = match self {
            Self::None => return Ok(Keep::None),
            Self::All => return Ok(Keep::All),
            Self::Devices(text) => text,
        };
        let mut devices = members.to_vec();
        devices.retain(|device| device.kind == MemberKind::Device);
        // A name may contain a comma.
        let is_one = self.needs_names()
            && devices.iter().any(|device| device.active && device.has_name(text));
        let names = if is_one { vec![&text[..]] } else { text.split(',').map(str::trim).collect() };
        let ids = names.into_iter().map(|name| find(&devices, name)).collect::<Result<_, _>>();
        ids.map(Keep::Devices).map_err(|failure| {
            let active = described(devices.iter().filter(|device| device.active)).join(", ");
            failure.context(format!("--keep: nothing was changed; the active devices are {active}"))
        })
    }
}

/// Names and ids of devices. Names are quoted, because a stolen device may have chosen its own.
pub(super) fn described<'a>(devices: impl IntoIterator<Item = &'a Device>) -> Vec<String> {
    let describe = |device: &Device| match &device.name {
        Some(name) => format!("{} ({})", quoted(name), device.id),
        None => device.id.to_string(),
    };
    devices.into_iter().map(describe).collect()
}

fn quoted(name: &str) -> String {
    let shown = quote_invisible(name);
    if shown == name { format!("\"{name}\"") } else { shown }
}

pub(super) fn is_lost_passphrase(member: &Device) -> bool {
    member.kind == MemberKind::Passphrase && !member.active && member.revoked.is_none()
}

pub(super) fn as_text(device: &Device, readers: &[MemberId]) -> String {
    let state = match (device.active, device.this) {
        (true, true) => "active, this device",
        (true, false) => "active",
        (false, true) => "revoked, this device",
        _ if is_lost_passphrase(device) => "may be lost in a restore; run `set-passphrase`",
        (false, false) => "revoked",
    };
    let name = device.name.as_deref().map(quote_invisible).unwrap_or_default();
    let kind = if readers.contains(&device.id) { "reader" } else { kind(device.kind) };
    format!("{}  {kind:<13} {state:<21} {name}", device.id).trim_end().to_owned()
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
