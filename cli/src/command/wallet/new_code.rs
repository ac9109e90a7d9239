//! `wallet new-code`: replaces the recovery code, with the old one or with the recovery passphrase.

use super::devices::{self, KeepArg, described};
use super::{ProfileArgs, create, set_passphrase::FILE_OPTION};
use crate::{failure::Failure, output::Output, passphrase};
use client::{
    Authority, Client, Codes, Device, Handle, Keep, PassphraseAccess, RecoveryCode, SharedWallet,
};
use serde_json::json;
use std::path::{Path, PathBuf};
use types::MemberKind;

/// Hint for a failure after the new recovery code was shown.
const ONE_IS_VALID: &str =
    "the new recovery code is not confirmed yet: keep the old one too, one of them is valid";

/// Arguments of `holdfast wallet new-code`.
#[derive(Debug, clap::Args)]
pub(super) struct NewCodeArgs {
    /// Read the old recovery code from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE")]
    code_file: Option<PathBuf>,
    /// Use the recovery passphrase that has this handle, not the old recovery code.
    #[arg(long, conflicts_with = "code_file")]
    handle: Option<String>,
    /// Read the recovery passphrase from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE", requires = "handle")]
    recovery_passphrase_file: Option<PathBuf>,
    /// Devices that stay although the old code or a recovery passphrase has added them: `none`, `all`, or names, ids or
    /// beginnings of ids, separated by commas. Default: ask before revoking them.
    #[arg(long, value_name = "DEVICES", value_parser = KeepArg::parse)]
    keep: Option<KeepArg>,
}

/// A recovery code or passphrase, as entered.
pub(super) enum TypedSecret {
    Code(RecoveryCode),
    Passphrase(Handle, passphrase::Code),
}

/// A recovery code, or the keys of a right passphrase.
pub(super) enum OwnerSecret {
    Code(RecoveryCode),
    Passphrase(PassphraseAccess),
}

impl TypedSecret {
    /// Reads the passphrase if there is a handle, and otherwise the code.
    pub(super) fn read(handle: Option<&str>, file: Option<&Path>) -> Result<Self, Failure> {
        Ok(match handle {
            Some(handle) => Self::Passphrase(
                Handle::parse(handle).map_err(|error| Failure::usage(error).context("--handle"))?,
                passphrase::text(file, "Recovery passphrase: ", FILE_OPTION)?,
            ),
            None => Self::Code(passphrase::recovery_code(file)?),
        })
    }

    /// A passphrase uses one attempt.
    pub(super) async fn open(self, cluster: &Client) -> Result<OwnerSecret, Failure> {
        Ok(match self {
            Self::Code(code) => OwnerSecret::Code(code),
            Self::Passphrase(handle, text) => {
                OwnerSecret::Passphrase(cluster.passphrase_access(&handle, text.as_str()).await?)
            }
        })
    }
}

pub(super) async fn run(
    profile: &ProfileArgs,
    args: &NewCodeArgs,
    output: &Output,
) -> Result<(), Failure> {
    let wallet = &profile.open()?;
    let file = args.code_file.as_deref().or(args.recovery_passphrase_file.as_deref());
    let typed = TypedSecret::read(args.handle.as_deref(), file)?;
    let present = wallet.present_devices().await?;
    let keep = args.keep.as_ref().unwrap_or(&KeepArg::None).resolve(&present)?;
    if args.keep.is_none() {
        confirm(&wallet.admitted_by_code()?)?;
    }
    let secret = typed.open(&Client::from_settings(&wallet.settings()?)?).await?;
    let ended = replace(profile, wallet, &secret, &keep, output).await?;
    let readers = wallet.readers()?;
    let lines: String =
        ended.iter().map(|member| format!("\n{}", devices::as_text(member, &readers))).collect();
    output.result(
        format!("the recovery code is replaced{lines}"),
        &json!({ "revoked": Vec::from_iter(ended.iter().map(devices::as_json)) }),
    );
    Ok(())
}

fn confirm(admitted: &[Device]) -> Result<(), Failure> {
    let devices = described(admitted).join(", ");
    let question =
        format!("The old code has let in these devices: {devices}\nRevoke them for good?");
    let unasked = |failure: Failure| {
        failure.context(format!("the old code has let in {devices}; choose with --keep"))
    };
    if admitted.is_empty() || passphrase::confirm(&question).map_err(unasked)? {
        return Ok(());
    }
    Err(Failure::refused("nothing was changed; name the devices that stay with --keep"))
}

/// Shows a new code and makes it the wallet's. Returns the members that this has revoked.
pub(super) async fn replace(
    profile: &ProfileArgs,
    wallet: &SharedWallet,
    secret: &OwnerSecret,
    keep: &Keep,
    output: &Output,
) -> Result<Vec<Device>, Failure> {
    let authority = match secret {
        OwnerSecret::Code(code) => Authority::Code(code),
        OwnerSecret::Passphrase(access) => Authority::Passphrase(access),
    };
    let region = profile.label(&wallet.id())?;
    let mut shown = None;
    let announce = |fresh: &RecoveryCode| {
        let recovery = RecoveryCode::parse(fresh.reveal().as_str()).ok();
        create::announce(&Codes { recovery, revoker: None }, &region, output);
        shown = Some(ONE_IS_VALID);
    };
    let admitted = wallet.admitted_by_code()?;
    let replaced = wallet.renew_code(authority, keep, announce).await;
    replaced.map_err(|error| match shown {
        Some(hint) => Failure::from(error).context(hint),
        None if error.code() == "member_inactive" => Failure::from(error)
            .advise("if an earlier `new-code` was interrupted, the code that it showed may be the valid one"),
        None => error.into(),
    })?;

    let members = wallet.devices()?;
    let codes = members.iter().filter(|member| member.kind == MemberKind::RecoveryCode);
    let added = codes.map(|code| code.added).max();
    let (ended, others): (Vec<_>, Vec<_>) =
        members.into_iter().partition(|member| member.revoked > added);
    for (kind, text) in [
        (
            MemberKind::Passphrase,
            "the recovery passphrase has ended with the old code; `set-passphrase` sets a new one",
        ),
        (
            MemberKind::Revoker,
            "the binding to an account has ended with the old code; `account bind` renews it",
        ),
    ] {
        if ended.iter().any(|member| member.kind == kind) {
            output.warning(text);
        }
    }
    let stays = |device: &&Device| device.active && admitted.iter().any(|old| old.id == device.id);
    let kept = described(others.iter().filter(stays));
    if !kept.is_empty() {
        let kept = kept.join(", ");
        output.warning(&format!(
            "the old code has let in {kept}, which you have kept; revoke those that are not yours"
        ));
    }
    Ok(ended)
}
