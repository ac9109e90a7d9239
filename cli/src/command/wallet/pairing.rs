//! `wallet join` and `wallet pair`: one device adds another.

use super::{
    ProfileArgs,
    access::{NewDevice, ProtectionArgs},
    edit::parse_scope,
    records::count,
};
use crate::{failure::Failure, output::Output, passphrase};
use client::{AccessError, JoinOptions, Scope, SharedWallet};
use qrcode::{QrCode, render::unicode::Dense1x2};
use serde_json::json;
use std::{io, path::PathBuf, thread, time::Duration};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::oneshot,
    time::timeout,
};

/// Time to tell the other device that this one gives up.
const CANCEL_WITHIN: Duration = Duration::from_secs(5);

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

/// Arguments of `holdfast wallet pair`.
#[derive(Debug, clap::Args)]
pub(super) struct PairArgs {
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
    let cluster = profile.connect()?;
    let NewDevice { storage, protection, file } = profile.new_device(&args.protection)?;
    let options = JoinOptions {
        device_name: args.name,
        protection,
        scope: args.scope,
        by_digits: args.no_camera,
    };
    let mut joining = cluster.join(storage, options)?;
    let code = joining.invitation();
    let fingerprint = joining.fingerprint();
    if !args.no_camera && !output.is_json() {
        let picture = QrCode::new(code)
            .map_err(|error| Failure::usage(error.to_string()))?
            .render::<Dense1x2>()
            .build();
        // Black on white in every colour scheme.
        let (colours, reset) =
            if output.is_terminal() { ("\x1b[30;107m", "\x1b[0m") } else { ("", "") };
        picture.lines().for_each(|line| output.line(format!("{colours}{line}{reset}")));
    }
    output.result(
        format!("code:        {code}\nfingerprint: {fingerprint}\nRun `holdfast wallet pair` on one of your devices, and give it this code. It works once, for ten minutes."),
        &json!({ "code": code, "fingerprint": fingerprint }),
    );
    let digits = joining.connect().await?;
    let cancellation = joining.cancellation();
    let refusal = joining.cancellation();
    let joined = async {
        if let Some(digits) = digits {
            output.result(format!("digits:      {digits}"), &json!({ "digits": digits }));
            let question = "Does your other device show the same digits?";
            if !confirm(question, joining.closed(), output).await? {
                cancel(refusal, output).await;
                return Err(Failure::refused("this device was not added"));
            }
        }
        output.text("waiting for your confirmation on the other device");
        Ok(output.waiting("the other device, for two minutes at most", joining.open()).await?)
    };
    let hint = match file {
        Some(_) => "if the other device has added this one, revoke it there",
        None => "if the other device has added this one, `pull` here finishes the pairing",
    };
    let wallet = interruptible(joined, cancellation, hint, output).await?;
    if let Some(file) = &file {
        file.write(&wallet)?;
    }
    let records = count(&wallet)?;
    output.result(
        format!("this device has joined, with {records} records; both devices see the same wallet"),
        &json!({ "wallet": wallet.id().to_string(), "device": wallet.device().to_string(), "records": records }),
    );
    file.inspect(|file| file.announce(&wallet, wallet.device(), output));
    Ok(())
}

pub(super) async fn pair(
    wallet: &SharedWallet,
    args: &PairArgs,
    output: &Output,
) -> Result<(), Failure> {
    let code = passphrase::code(args.code_file.as_deref(), "Code of the new device: ")?;
    let request = wallet.pairing_request(code.as_str());
    let request = output.waiting("the new device, on which `join` must run", request).await?;
    let name = request.name.clone();
    let cancellation = request.cancellation();
    let paired = async {
        let fingerprint = &request.fingerprint;
        let digits = &request.digits;
        output.result(
            format!("device:      {name:?}\nfingerprint: {fingerprint}"),
            &json!({ "name": name, "fingerprint": fingerprint, "digits": digits }),
        );
        digits.iter().for_each(|digits| output.text(format!("digits:      {digits}")));
        let question = "This device will be able to read your whole wallet. Is it in front of you, and does it show the same?";
        let answer = confirm(question, request.closed(), output);
        if !((args.yes && digits.is_none()) || answer.await?) {
            cancel(request.decline(), output).await;
            return Err(Failure::refused(format!("{name:?} was not added")));
        }
        let what = "the confirmation of the new device, for two minutes at most";
        Ok(output.waiting(what, wallet.pair(request)).await?)
    };
    let hint = "if `devices` lists the new device after a `pull`, revoke it";
    let device = interruptible(paired, cancellation, hint, output).await?;
    output.result(
        format!("{name:?} is added"),
        &json!({ "device": device.to_string(), "name": name }),
    );
    Ok(())
}

/// Runs the steps that the other device waits for, and tells it if a signal ends them.
async fn interruptible<T>(
    steps: impl Future<Output = Result<T, Failure>>,
    cancellation: impl Future<Output = Result<(), AccessError>>,
    hint: &str,
    output: &Output,
) -> Result<T, Failure> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    tokio::select! {
        result = Box::pin(steps) => return result,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        _ = hangup.recv() => {}
    }
    cancel(cancellation, output).await;
    Err(Failure::refused(format!("the pairing was interrupted; {hint}")))
}

async fn cancel(cancellation: impl Future<Output = Result<(), AccessError>>, output: &Output) {
    let told = timeout(CANCEL_WITHIN, cancellation).await;
    if !matches!(told, Ok(Ok(()) | Err(AccessError::Declined))) {
        output.warning("the other device could not be told; end its command too");
    }
}

/// Reads the answer from standard input, so that a program can show the question in its own way. Fails once the
/// other device has `closed` the pairing.
async fn confirm(
    question: &str,
    closed: impl Future<Output = AccessError>,
    output: &Output,
) -> Result<bool, Failure> {
    output.text(format!("{question} [y/N]"));
    let (answered, mut answer) = oneshot::channel();
    // The runtime would wait for a blocking task at its end. Input that cannot be read is a no.
    thread::spawn(move || answered.send(io::stdin().lines().next().and_then(Result::ok)));
    let answer = tokio::select! {
        answer = &mut answer => answer.ok().flatten().unwrap_or_default(),
        error = closed => {
            // An answer that is under way would go to the shell, or break the pipe of a program.
            let _ = timeout(Duration::from_secs(2), answer).await;
            return Err(error.into());
        }
    };
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}
