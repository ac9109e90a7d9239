//! `wallet add-device` and `wallet recover`: add this device with the recovery code. `recover` revokes the
//! other devices by default.

use super::{ProfileArgs, access::ProtectionArgs, create, devices};
use crate::{failure::Failure, output::Output, passphrase};
use anyhow::anyhow;
use client::{
    Codes, Device, Handle, Keep, PassphraseAccess, RecoverOptions, RecoveryCode, RecoveryReport,
    Wallet,
};
use serde_json::json;
use std::{
    io::{self, IsTerminal},
    path::PathBuf,
};
use types::{MemberId, WalletId};

/// Arguments of `holdfast wallet add-device`.
#[derive(Debug, clap::Args)]
pub(super) struct AddDeviceArgs {
    /// Name of this device. Only your devices can read it.
    #[arg(long, value_name = "NAME", default_value = "further device")]
    name: String,
    #[command(flatten)]
    protection: ProtectionArgs,
    /// Read the recovery code from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE")]
    code_file: Option<PathBuf>,
    /// Id of the wallet, if the code opens several.
    #[arg(long, value_name = "ID")]
    wallet: Option<WalletId>,
}

/// Arguments of `holdfast wallet recover`.
#[derive(Debug, clap::Args)]
pub(super) struct RecoverArgs {
    /// Name of this device. Only your devices can read it.
    #[arg(long, value_name = "NAME", default_value = "recovered device")]
    name: String,
    #[command(flatten)]
    protection: ProtectionArgs,
    /// Read the recovery code from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE")]
    code_file: Option<PathBuf>,
    /// Devices that stay members: `none`, `all`, or ids separated by commas. The others are revoked
    /// [default: none].
    #[arg(long, value_name = "DEVICES", value_parser = parse_keep)]
    keep: Option<Keep>,
    /// Revoke them without asking. The command asks only on a terminal.
    #[arg(long)]
    yes: bool,
    /// Id of the wallet, if the code opens several.
    #[arg(long, value_name = "ID")]
    wallet: Option<WalletId>,
    /// Also replace the recovery code, since it was typed in. The old code becomes invalid.
    #[arg(long)]
    new_code: bool,
    /// Recover with the passphrase that has this handle, not with the recovery code.
    #[arg(long, conflicts_with_all = ["code_file", "new_code"])]
    handle: Option<String>,
    /// Read that passphrase from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE", requires = "handle")]
    recovery_passphrase_file: Option<PathBuf>,
}

enum RecoverySecret {
    Code(RecoveryCode),
    Passphrase(Handle, passphrase::Code),
}

pub(super) async fn add_device(
    profile: &ProfileArgs,
    args: AddDeviceArgs,
    output: &Output,
) -> Result<(), Failure> {
    let text = passphrase::code(args.code_file.as_deref(), "Recovery code: ")?;
    let code = RecoveryCode::parse(text.as_str()).map_err(Failure::usage)?;
    let options = RecoverOptions {
        device_name: args.name,
        protection: profile.protection(&args.protection)?,
        keep: Keep::All,
        wallet: args.wallet,
    };
    let settings = profile.settings(None)?;
    let (wallet, report) = Wallet::recover(profile.location()?, settings, &code, options).await?;
    show(&wallet, &report, output)
}

pub(super) async fn run(
    profile: &ProfileArgs,
    args: RecoverArgs,
    output: &Output,
) -> Result<(), Failure> {
    // A code that was typed proves a terminal. With a code file, check for one.
    let file = args.code_file.as_deref().or(args.recovery_passphrase_file.as_deref());
    let at_terminal = file.is_none() || (io::stdin().is_terminal() && !output.is_json());
    let secret = match &args.handle {
        Some(handle) => RecoverySecret::Passphrase(
            Handle::parse(handle).map_err(|error| Failure::usage(error).context("--handle"))?,
            passphrase::text(file, "Recovery passphrase: ", super::set_passphrase::FILE_OPTION)?,
        ),
        None => RecoverySecret::Code(
            RecoveryCode::parse(passphrase::code(file, "Recovery code: ")?.as_str())
                .map_err(Failure::usage)?,
        ),
    };
    let by_default = args.keep.is_none();
    let options = RecoverOptions {
        device_name: args.name,
        protection: profile.protection(&args.protection)?,
        keep: args.keep.unwrap_or(Keep::None),
        wallet: args.wallet,
    };
    let (location, settings) = (profile.location()?, profile.settings(None)?);
    let asks = at_terminal && !args.yes && options.keep != Keep::All;
    let (mut wallet, report) = match &secret {
        RecoverySecret::Code(code) => {
            if asks {
                confirm(
                    &Wallet::plan_recovery(location.clone(), settings.clone(), code, &options)
                        .await?,
                )?;
            }
            Wallet::recover(location, settings, code, options).await?
        }
        RecoverySecret::Passphrase(handle, text) => {
            let access = PassphraseAccess::open(settings, handle, text.as_str()).await?;
            if asks {
                confirm(&access.plan(location.clone(), &options).await?)?;
            }
            access.recover(location, options).await?
        }
    };
    if by_default && !at_terminal && !args.yes && !report.revoked.is_empty() {
        warn(&report, output);
    }
    show(&wallet, &report, output)?;
    let RecoverySecret::Code(code) = secret else { return Ok(()) };
    if args.new_code {
        let mut shown = false;
        let announce = |fresh: &RecoveryCode| {
            let recovery = RecoveryCode::parse(fresh.reveal().as_str()).ok();
            create::announce(&Codes { recovery, revoker: None }, output);
            shown = true;
        };
        let replaced = wallet.replace_recovery_code(&code, announce).await;
        replaced.map_err(|error| match shown {
            true => Failure::from(error).context(ONE_IS_VALID),
            false => error.into(),
        })?;
    } else {
        output.text("the recovery code stays as it is; --new-code would have replaced it");
    }
    Ok(())
}

/// Hint for a failure after the new recovery code was shown.
const ONE_IS_VALID: &str =
    "the new recovery code is not confirmed yet: keep the old one too, one of them is valid";

/// Asks the user to confirm the revocations, if there are any.
fn confirm(plan: &RecoveryReport) -> Result<(), Failure> {
    if plan.revoked.is_empty() {
        return Ok(());
    }
    let question = format!(
        "This recovery revokes these devices for good:\n  {}\n\
         To keep them all, answer no and use `wallet add-device`; to keep some, name them with --keep.\n\
         Revoke them?",
        revoked_devices(plan).join("\n  ")
    );
    if passphrase::confirm(&question)? {
        return Ok(());
    }
    Err(Failure::refused(anyhow!("nothing was changed: no device was revoked, and none was added")))
}

/// Warns about the revocations if there was no terminal to ask on.
fn warn(report: &RecoveryReport, output: &Output) {
    let text = format!(
        "the recovery revoked {}, as it does without --keep; `--keep all` or `wallet add-device` revokes none",
        revoked_devices(report).join(", ")
    );
    output.warning(&text);
}

/// Names of the devices that a recovery revokes. They are quoted, because a stolen device may have chosen
/// its own name.
fn revoked_devices(report: &RecoveryReport) -> Vec<String> {
    let devices = report.devices.iter().filter(|device| report.revoked.contains(&device.id));
    let named = |device: &Device| match &device.name {
        Some(name) => format!("{name:?} ({})", device.id),
        None => device.id.to_string(),
    };
    devices.map(named).collect()
}

fn show(wallet: &Wallet, report: &RecoveryReport, output: &Output) -> Result<(), Failure> {
    let records = wallet.list()?.len();
    if output.is_json() {
        output.value(&json!({
            "wallet": report.wallet.to_string(),
            "device": wallet.device().to_string(),
            "changes": report.changes,
            "head_time": report.head_time_s,
            "records": records,
            "devices": report.devices.iter().map(devices::as_json).collect::<Vec<_>>(),
            "revoked": report.revoked.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "freshness": "unproven",
        }));
        return Ok(());
    }
    output.line(format!("wallet {}", report.wallet));
    output.line(format!("{records} records after {} changes, every byte verified", report.changes));
    output.line(
        "freshness: unproven (a code alone cannot tell the latest state from an older one; `compare` \
         checks that with another device)",
    );
    for device in &report.devices {
        output.line(devices::as_text(device));
    }
    if !report.revoked.is_empty() {
        output.line(format!("{} of these are revoked now", report.revoked.len()));
    }
    Ok(())
}

fn parse_keep(text: &str) -> Result<Keep, String> {
    match text {
        "none" => Ok(Keep::None),
        "all" => Ok(Keep::All),
        ids => {
            let id = |id: &str| id.trim().parse::<MemberId>();
            let ids: Result<_, _> = ids.split(',').map(id).collect();
            ids.map(Keep::Devices).map_err(|error| format!("`none`, `all` or ids: {error}"))
        }
    }
}
