//! `kv create` and `kv recover`. The file appears last, so one that exists opens its wallet.

use crate::command::wallet::{ProfileArgs, create::announce, registration_token};
use crate::{failure::Failure, output::Output, passphrase};
use atomic_file::{Access, Draft};
use client::{CreateOptions, Keep, Protection, RecoverOptions, SecretFile, SharedWallet, Storage};
use node::error::FileError;
use serde_json::json;
use std::path::{Path, PathBuf};

const DEVICE_NAME: &str = "service";

/// Arguments of `holdfast kv create`.
#[derive(Debug, clap::Args)]
pub(super) struct CreateArgs {
    /// File with the registration token (mode 0600), if the cluster needs one.
    #[arg(long, value_name = "FILE")]
    registration_token_file: Option<PathBuf>,
}

/// Arguments of `holdfast kv recover`.
#[derive(Debug, clap::Args)]
pub(super) struct RecoverArgs {
    /// Read the recovery code from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE")]
    code_file: Option<PathBuf>,
    /// Revoke nothing, so that running instances keep working.
    #[arg(long)]
    keep_all: bool,
}

pub(super) async fn create(
    path: Option<&Path>,
    profile: &ProfileArgs,
    args: CreateArgs,
    output: &Output,
) -> Result<(), Failure> {
    let (path, region) = (check_writable(path)?, profile.new_region()?);
    let mut options = CreateOptions::new(DEVICE_NAME, Protection::FileMode);
    options.region = region.id;
    options.registration_token = registration_token(args.registration_token_file)?;
    let new = profile.connect()?.new_wallet(Storage::Memory, options).await?;
    if let Some(codes) = new.codes() {
        announce(codes, &region, output);
    }
    let created = async { write(path, &new.create().await?, output) };
    created.await.map_err(|failure| failure.advise("discard that code, and repeat the command"))
}

pub(super) async fn recover(
    path: Option<&Path>,
    profile: &ProfileArgs,
    args: RecoverArgs,
    output: &Output,
) -> Result<(), Failure> {
    let (path, cluster) = (check_writable(path)?, profile.connect()?);
    let code = passphrase::recovery_code(args.code_file.as_deref())?;
    let keep = if args.keep_all { Keep::All } else { Keep::None };
    let options = RecoverOptions {
        device_name: DEVICE_NAME.into(),
        protection: Protection::FileMode,
        keep,
        wallet: None,
    };
    let (wallet, _) = cluster.recovery(Storage::Memory, &code).open(options).await?;
    write(path, &wallet, output)
}

/// Tries the file before the cluster changes.
fn check_writable(path: Option<&Path>) -> Result<&Path, Failure> {
    let path = path.ok_or_else(|| Failure::usage("name the new file with --secret-file FILE"))?;
    if path.symlink_metadata().is_ok() {
        return Err(FileError::new(path, "is there already; name another file").into());
    }
    draft(path, &[0; 4096]).map(|_| path)
}

fn draft(path: &Path, bytes: &[u8]) -> Result<Draft, Failure> {
    let draft = Draft::with_random_name(path, Access::Private).and_then(|draft| draft.write(bytes));
    Ok(draft.map_err(|error| FileError::new(path, error))?)
}

fn write(path: &Path, wallet: &SharedWallet, output: &Output) -> Result<(), Failure> {
    let text = SecretFile::new(wallet.settings()?, &wallet.save()?).encode();
    draft(path, text.expose())?.commit_new().map_err(|error| FileError::new(path, error))?;
    let (id, device) = (wallet.id().to_string(), wallet.device().to_string());
    output.result(
        format!("wallet {id}\ndevice {device}\n{} opens it; keep that file secret", path.display()),
        &json!({ "wallet": id, "device": device, "secret_file": path }),
    );
    Ok(())
}
