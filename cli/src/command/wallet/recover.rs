//! `wallet add-device` and `wallet recover`: add this device with the recovery code. `recover` revokes the
//! other devices by default.

use super::devices::{self, KeepArg, described};
use super::new_code::{self, OwnerSecret};
use super::{
    ProfileArgs,
    access::{NewDevice, ProtectionArgs},
};
use crate::{failure::Failure, output::Output, passphrase};
use client::{AccessError, Device, Keep, RecoverOptions, Recovery, RecoveryReport, SharedWallet};
use serde_json::json;
use std::{
    io::{self, IsTerminal},
    path::PathBuf,
};
use types::{MemberKind, WalletId};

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
    #[command(flatten)]
    limits: LimitArgs,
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
    /// Devices that stay members: `none`, `all`, or names, ids or beginnings of ids, separated by commas. The
    /// others are revoked [default: none].
    #[arg(long, value_name = "DEVICES", value_parser = KeepArg::parse)]
    keep: Option<KeepArg>,
    /// Revoke them without asking. The command asks only on a terminal.
    #[arg(long)]
    yes: bool,
    /// Id of the wallet, if the code opens several.
    #[arg(long, value_name = "ID")]
    wallet: Option<WalletId>,
    #[command(flatten)]
    limits: LimitArgs,
    /// Also replace the recovery code, since it was typed in. That ends the old code, the recovery passphrase
    /// and the binding to an account.
    #[arg(long)]
    new_code: bool,
    /// Use the recovery passphrase that has this handle, not the recovery code.
    #[arg(long, conflicts_with = "code_file")]
    handle: Option<String>,
    /// Read the recovery passphrase from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE", requires = "handle")]
    recovery_passphrase_file: Option<PathBuf>,
}

/// The oldest acceptable version of the wallet.
#[derive(Debug, clap::Args)]
struct LimitArgs {
    /// A code that `compare` has shown. Refuse a wallet that is older, or has another history.
    #[arg(long, value_name = "CODE")]
    at_least: Option<String>,
}

impl LimitArgs {
    fn apply_to(&self, recovery: Recovery) -> Result<Recovery, Failure> {
        let Some(code) = &self.at_least else { return Ok(recovery) };
        recovery.at_least(code).map_err(|error| Failure::from(error).context("--at-least"))
    }

    /// The usual advice is for a device that has seen the missing version.
    fn explain(&self, error: AccessError) -> Failure {
        let advice = match error.code() {
            _ if self.at_least.is_none() => return error.into(),
            "rollback" => "If a backup was restored, run `heal` on a device that has that version",
            "fork" => {
                "The code may be of another wallet, or from before a `heal --merge`; `compare` on a device shows a new one"
            }
            _ => return error.into(),
        };
        Failure::integrity(format!(
            "{}: the servers lack the version of --at-least. {advice}",
            error.code()
        ))
    }

    fn freshness_text(&self) -> String {
        match &self.at_least {
            Some(code) => format!("freshness: at least version {code}; later changes are unproven"),
            None => {
                "freshness: unproven (a code alone cannot tell the latest state from an older one; \
                     `compare` checks that with another device)"
                    .to_owned()
            }
        }
    }
}

pub(super) async fn add_device(
    profile: &ProfileArgs,
    args: AddDeviceArgs,
    output: &Output,
) -> Result<(), Failure> {
    let hint = region_hint(profile)?;
    let code = passphrase::recovery_code(args.code_file.as_deref())?;
    let NewDevice { storage, protection, file } = profile.new_device(&args.protection)?;
    let options =
        RecoverOptions { device_name: args.name, protection, keep: Keep::All, wallet: args.wallet };
    let recovery = profile.connect()?.recovery(storage, &code);
    let recovery = args.limits.apply_to(recovery)?;
    let (wallet, report) =
        recovery.open(options).await.map_err(|error| hint(args.limits.explain(error)))?;
    if let Some(file) = &file {
        file.write(&wallet)?;
    }
    warn_if_restored(&wallet, output);
    show(&wallet, &report, &args.limits, |_| true, output)?;
    file.inspect(|file| file.announce(&wallet, wallet.device(), output));
    Ok(())
}

pub(super) async fn run(
    profile: &ProfileArgs,
    args: RecoverArgs,
    output: &Output,
) -> Result<(), Failure> {
    let location = profile.location()?;
    let hint = region_hint(profile)?;
    // A code that was typed proves a terminal. With a code file, check for one.
    let file = args.code_file.as_deref().or(args.recovery_passphrase_file.as_deref());
    let at_terminal = file.is_none() || (io::stdin().is_terminal() && !output.is_json());
    let typed = new_code::TypedSecret::read(args.handle.as_deref(), file)?;
    let mut options = RecoverOptions {
        device_name: args.name,
        protection: profile.protection(&args.protection)?,
        keep: Keep::None,
        wallet: args.wallet,
    };
    let cluster = profile.connect()?;
    let secret = typed.open(&cluster).await.map_err(&hint)?;
    let recovery = match &secret {
        OwnerSecret::Code(code) => cluster.recovery(location, code),
        OwnerSecret::Passphrase(access) => Recovery::by_passphrase(location, access)?,
    };
    let recovery = args.limits.apply_to(recovery)?;
    let keep = args.keep.as_ref().unwrap_or(&KeepArg::None);
    let asks = at_terminal && !args.yes && !matches!(keep, KeepArg::All);
    if asks || matches!(keep, KeepArg::Devices(_)) {
        let plan = match keep.needs_names() {
            true => output.waiting(devices::NAMES, recovery.plan(&options)).await,
            false => recovery.plan_briefly(&options).await,
        };
        let mut plan = plan.map_err(|error| hint(args.limits.explain(error)))?;
        options.keep = keep.resolve(&plan.devices)?;
        if let Keep::Devices(kept) = &options.keep {
            plan.revoked.retain(|id| !kept.contains(id));
        }
        if asks {
            confirm(&plan)?;
        }
    } else {
        options.keep = keep.resolve(&[])?;
    }
    let (wallet, report) =
        recovery.open(options).await.map_err(|error| hint(args.limits.explain(error)))?;
    if args.keep.is_none() && !at_terminal && !args.yes && !report.revoked.is_empty() {
        warn(&report, output);
    }
    warn_if_restored(&wallet, output);
    if let omitted @ 1.. = wallet.omitted()?.len() {
        output.note(format!(
            "{omitted} backup-only records are not on this device; `scope all` fetches them"
        ));
    }
    if !args.new_code {
        show(&wallet, &report, &args.limits, |_| true, output)?;
        output.text("the recovery code stays as it is; `wallet new-code` replaces it");
        return Ok(());
    }
    // The first line of JSON is the recovery. It omits the members whose state the new code decides.
    if output.is_json() {
        show(&wallet, &report, &args.limits, |member| member.kind == MemberKind::Device, output)?;
    }
    // A device that the old code adds from now on does not stay.
    let kept = wallet.admitted_by_code()?.iter().map(|device| device.id).collect();
    let replaced = new_code::replace(profile, &wallet, &secret, &Keep::Devices(kept), output).await;
    if !output.is_json() {
        show(&wallet, &report, &args.limits, |_| true, output)?;
    }
    replaced.map(drop).map_err(|failure| failure.context("the wallet is recovered"))
}

/// Checks the choice of a region before the user types a secret. The function adds that region to a failure, because
/// the wallet may be in another one.
fn region_hint(profile: &ProfileArgs) -> Result<impl Fn(Failure) -> Failure, Failure> {
    let region = profile.region()?;
    Ok(move |failure: Failure| match &region {
        Some(region) => failure.context(format!("only region {} was asked", region.name)),
        None => failure,
    })
}

/// Asks the user to confirm the revocations, if there are any.
fn confirm(plan: &RecoveryReport) -> Result<(), Failure> {
    if plan.revoked.is_empty() {
        return Ok(());
    }
    let question = format!(
        "This recovery revokes these devices for good:\n  {}\n\
         They can then send no changes that the cluster lacks, such as those that a restore of a backup has lost.\n\
         To keep them all, answer no and use `wallet add-device`; to keep some, name them with --keep.\n\
         Revoke them?",
        revoked_devices(plan).join("\n  ")
    );
    if passphrase::confirm(&question)? {
        return Ok(());
    }
    Err(Failure::refused("nothing was changed: no device was revoked, and none was added"))
}

/// Warns about the revocations if there was no terminal to ask on.
fn warn(report: &RecoveryReport, output: &Output) {
    let text = format!(
        "the recovery revoked {}, as it does without --keep; `--keep all` or `wallet add-device` revokes none",
        revoked_devices(report).join(", ")
    );
    output.warning(&text);
}

fn warn_if_restored(wallet: &SharedWallet, output: &Output) {
    if wallet.was_restored().unwrap_or_default() {
        output.warning(
            "the servers have this wallet from a restore, and may lack its latest records. If you have another device, run `heal --merge` on it, or `export-wallet` if it is revoked",
        );
    }
}

/// Names and ids of the devices that a recovery revokes.
pub(crate) fn revoked_devices(report: &RecoveryReport) -> Vec<String> {
    described(report.devices.iter().filter(|device| report.revoked.contains(&device.id)))
}

/// Shows the members that the recovery has found, in their present state.
fn show(
    wallet: &SharedWallet,
    report: &RecoveryReport,
    limits: &LimitArgs,
    is_shown: fn(&Device) -> bool,
    output: &Output,
) -> Result<(), Failure> {
    let mut members = wallet.devices()?;
    members.retain(|now| is_shown(now) && report.devices.iter().any(|found| found.id == now.id));
    let records = wallet.list()?.len();
    super::list::warn_of_unreadable(wallet, output);
    super::renew::warn_of_exposures(wallet, &[], output);
    super::receive::advise(wallet, output);
    if output.is_json() {
        output.value(&json!({
            "wallet": report.wallet.to_string(),
            "device": wallet.device().to_string(),
            "changes": report.changes,
            "head_time": report.head_time_s,
            "records": records,
            "devices": members.iter().map(devices::as_json).collect::<Vec<_>>(),
            "revoked": report.revoked.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "freshness": "unproven",
            "at_least": limits.at_least,
        }));
        return Ok(());
    }
    output.line(format!("wallet {}", report.wallet));
    output.line(format!("{records} records after {} changes, every byte verified", report.changes));
    output.line(limits.freshness_text());
    let readers = wallet.readers()?;
    for device in &members {
        output.line(devices::as_text(device, &readers));
    }
    if let Some(revoked) = report.revoked.first() {
        output.line(format!("the recovery has revoked {} of these devices", report.revoked.len()));
        if wallet.inspect(super::batches::has_renewable)? {
            output.line("they may have the keys of your credentials; `renew` replaces those");
        }
        wallet
            .exposure(*revoked)
            .iter()
            .flat_map(devices::issuers_to_tell)
            .for_each(|line| output.line(line));
    }
    Ok(())
}
