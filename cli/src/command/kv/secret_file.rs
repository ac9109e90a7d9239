//! `kv create` and `kv recover`.

use crate::command::wallet::{
    ProfileArgs, create::announce, new_secret_file::NewSecretFile, recover::revoked_devices,
    registration_token,
};
use crate::{failure::Failure, output::Output, passphrase};
use client::{CreateOptions, Keep, Protection, RecoverOptions, SharedWallet, Storage};
use serde_json::{Value, json};
use std::path::PathBuf;

const DEVICE_NAME: &str = "service";

/// Arguments of `holdfast kv create`.
#[derive(Debug, clap::Args)]
pub(super) struct CreateArgs {
    /// Name of the file among the wallet's devices, by which you can revoke it.
    #[arg(long, value_name = "NAME", default_value = DEVICE_NAME)]
    name: String,
    /// File with the registration token (mode 0600), if the cluster needs one.
    #[arg(long, value_name = "FILE")]
    registration_token_file: Option<PathBuf>,
}

/// Arguments of `holdfast kv recover`.
#[derive(Debug, clap::Args)]
pub(super) struct RecoverArgs {
    /// Name of the file among the wallet's devices, by which you can revoke it.
    #[arg(long, value_name = "NAME", default_value = DEVICE_NAME)]
    name: String,
    /// Read the recovery code from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE")]
    code_file: Option<PathBuf>,
    /// Revoke nothing, so that running instances keep working.
    #[arg(long)]
    keep_all: bool,
}

pub(super) async fn create(
    profile: &ProfileArgs,
    args: CreateArgs,
    output: &Output,
) -> Result<(), Failure> {
    let file = new_file(profile)?;
    let region = profile.new_region()?;
    let mut options = CreateOptions::new(&args.name, Protection::FileMode);
    options.region = region.id;
    options.registration_token = registration_token(args.registration_token_file)?;

    let new = profile.connect()?.new_wallet(Storage::Memory, options).await?;
    if let Some(codes) = new.codes() {
        announce(codes, &region, output);
    }
    let created = async { write(&file, &new.create().await?, json!({}), output) };
    created.await.map_err(|failure| failure.advise("discard that code, and repeat the command"))
}

pub(super) async fn recover(
    profile: &ProfileArgs,
    args: RecoverArgs,
    output: &Output,
) -> Result<(), Failure> {
    let file = new_file(profile)?;
    let cluster = profile.connect()?;
    let code = passphrase::recovery_code(args.code_file.as_deref())?;
    let keep = if args.keep_all { Keep::All } else { Keep::None };
    let options = RecoverOptions {
        device_name: args.name,
        protection: Protection::FileMode,
        keep,
        wallet: None,
    };

    let recovery = cluster.recovery(Storage::Memory, &code);
    if !args.keep_all {
        // An interrupted command may have revoked them, and its repetition would not name them.
        for device in revoked_devices(&recovery.plan_briefly(&options).await?) {
            output.progress(format!("revoking {device}"));
        }
    }
    let (wallet, report) = recovery.open(options).await?;
    if !report.revoked.is_empty() {
        output.warning(&format!(
            "the recovery revoked {}; `wallet add-device` writes a new file for a service that writes, and `wallet add-reader` for one that only reads",
            revoked_devices(&report).join(", ")
        ));
    }
    let revoked: Vec<String> = report.revoked.iter().map(ToString::to_string).collect();
    write(&file, &wallet, json!({ "revoked": revoked }), output)
}

fn new_file(profile: &ProfileArgs) -> Result<NewSecretFile, Failure> {
    let missing = || Failure::usage("name the new file with --secret-file FILE");
    NewSecretFile::new(profile.secret_file()?.ok_or_else(missing)?, "--secret-file")
}

/// Writes the file, and adds it to the command's `result`.
fn write(
    file: &NewSecretFile,
    wallet: &SharedWallet,
    mut result: Value,
    output: &Output,
) -> Result<(), Failure> {
    file.write(wallet)?;
    result["wallet"] = wallet.id().to_string().into();
    result["device"] = wallet.device().to_string().into();
    result["secret_file"] = file.path().to_string_lossy().into();
    output.result(format!("wallet {}\ndevice {}", wallet.id(), wallet.device()), &result);
    file.announce(wallet, wallet.device(), output);
    Ok(())
}
