//! `wallet join` and `wallet approve`: one device adds another.

use super::{ProfileArgs, access::ProtectionArgs, edit::parse_scope};
use crate::{failure::Failure, output::Output, passphrase};
use anyhow::anyhow;
use client::{JoinOptions, Joining, Scope, Wallet};
use qrcode::{QrCode, render::unicode::Dense1x2};
use serde_json::json;
use std::{io, path::PathBuf};

/// Arguments of `holdfast wallet join`.
#[derive(Debug, clap::Args)]
pub(super) struct JoinArgs {
    /// Name of this device. Only your devices can read it.
    #[arg(long, value_name = "NAME", default_value = "further device")]
    name: String,
    #[command(flatten)]
    protection: ProtectionArgs,
    /// Show a short code to type. You then compare six digits on both devices.
    #[arg(long)]
    no_camera: bool,
    /// The records to store: `synced`, `all` with those that are backup only, or those `marked` for this device.
    #[arg(long, default_value = "synced", value_parser = parse_scope)]
    scope: Scope,
}

/// Arguments of `holdfast wallet approve`.
#[derive(Debug, clap::Args)]
pub(super) struct ApproveArgs {
    /// Read the code of the new device from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE")]
    code_file: Option<PathBuf>,
    /// Do not ask. After `join --no-camera`, the command asks anyway.
    #[arg(long)]
    yes: bool,
}

pub(super) async fn join(
    profile: &ProfileArgs,
    args: JoinArgs,
    output: &Output,
) -> Result<(), Failure> {
    let (settings, protection) = (profile.settings(None)?, profile.protection(&args.protection)?);
    let options = JoinOptions {
        device_name: args.name,
        protection,
        scope: args.scope,
        by_digits: args.no_camera,
    };
    let mut joining = Joining::begin(profile.location()?, settings, options)?;
    let (code, fingerprint) = (joining.invitation(), joining.fingerprint());
    if !args.no_camera {
        let picture = QrCode::new(code)
            .map_err(|error| Failure::usage(anyhow!("{error}")))?
            .render::<Dense1x2>()
            .build();
        // Black on white in every colour scheme.
        let (colours, reset) =
            if output.is_terminal() { ("\x1b[30;107m", "\x1b[0m") } else { ("", "") };
        picture.lines().for_each(|line| output.text(format!("{colours}{line}{reset}")));
    }
    output.result(
        format!("code:        {code}\nfingerprint: {fingerprint}\nRun `holdfast wallet approve` on one of your devices, and give it this code. It works once, for ten minutes."),
        &json!({ "code": code, "fingerprint": fingerprint }),
    );
    if let Some(digits) = joining.connect().await? {
        output.result(format!("digits:      {digits}"), &json!({ "digits": digits }));
        if !confirm("Does your other device show the same digits?", output)? {
            return Err(Failure::refused(anyhow!(
                "this device was not added; answer no on the other device too"
            )));
        }
    }
    output.text("waiting for your confirmation on the other device");
    let wallet = joining.finish().await?;
    let records = wallet.records()?.count();
    output.result(
        format!("this device has joined, with {records} records; both devices see the same wallet"),
        &json!({ "wallet": wallet.id().to_string(), "device": wallet.device().to_string(), "records": records }),
    );
    Ok(())
}

pub(super) async fn approve(
    wallet: &mut Wallet,
    args: &ApproveArgs,
    output: &Output,
) -> Result<(), Failure> {
    let code = passphrase::code(args.code_file.as_deref(), "Code of the new device: ")?;
    let request = wallet.approval_request(code.as_str()).await?;
    let (name, fingerprint, digits) = (request.name.clone(), &request.fingerprint, &request.digits);
    output.result(
        format!("device:      {name:?}\nfingerprint: {fingerprint}"),
        &json!({ "name": name, "fingerprint": fingerprint, "digits": digits }),
    );
    digits.iter().for_each(|digits| output.text(format!("digits:      {digits}")));
    let question = "This device will be able to read your whole wallet. Is it in front of you, and does it show the same?";
    if !((args.yes && digits.is_none()) || confirm(question, output)?) {
        request.decline().await?;
        return Err(Failure::refused(anyhow!("{name:?} was not added")));
    }
    let device = wallet.approve(request).await?;
    output.result(
        format!("{name:?} is added"),
        &json!({ "device": device.to_string(), "name": name }),
    );
    Ok(())
}

/// Reads the answer from standard input, so that a program can show the question in its own way.
fn confirm(question: &str, output: &Output) -> io::Result<bool> {
    output.text(format!("{question} [y/N]"));
    let answer = io::stdin().lines().next().transpose()?.unwrap_or_default();
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}
