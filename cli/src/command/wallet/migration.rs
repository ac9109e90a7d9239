//! `wallet export-wallet` and `import-wallet`: the whole wallet, or its Migration Object, in one encrypted file.

use super::list::names_text;
use super::records::{waiting_text, write_private};
use crate::{failure::Failure, output::Output, passphrase};
use anyhow::Context;
use client::Wallet;
use serde_json::json;
use std::{fs::File, io::Read, path::PathBuf};

/// No wallet gives a larger file.
const FILE_MAX: u64 = 1 << 30;

/// Arguments of `holdfast wallet export-wallet`.
#[derive(Debug, clap::Args)]
pub(super) struct ExportArgs {
    /// The new file.
    #[arg(required_unless_present = "stop")]
    file: Option<PathBuf>,
    /// Write a Migration Object of the European wallet framework. It has credentials only.
    #[arg(long)]
    migration_object: bool,
    /// Replace the Migration Object whenever the credentials change, with the same password.
    #[arg(long, requires = "migration_object")]
    keep_current: bool,
    /// End an earlier --keep-current.
    #[arg(long, conflicts_with_all = ["file", "migration_object"])]
    stop: bool,
}

/// Arguments of `holdfast wallet import-wallet`.
#[derive(Debug, clap::Args)]
pub(super) struct ImportArgs {
    /// A file of `export-wallet`, or the Migration Object of another wallet app.
    file: PathBuf,
    /// Read its password from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

pub(super) async fn export(
    wallet: &mut Wallet,
    args: &ExportArgs,
    output: &Output,
) -> Result<(), Failure> {
    let Some(file) = &args.file else {
        wallet.keep_migration_file(None)?;
        output.result("no Migration Object is kept current", &json!({ "kept_current": false }));
        return Ok(());
    };
    let (bytes, password) = match args.migration_object {
        true => wallet.migration_object().map(|(object, password)| (object.into(), password))?,
        false => wallet.export().await?,
    };
    write_private(file, &bytes)?;
    if args.keep_current {
        wallet.keep_migration_file(Some((file, &password)))?;
    }
    let password = password.reveal();
    output.result(
        format!("{} is written\npassword: {}\nWrite it down with its dashes, and keep it away from the file. It is not shown again.", file.display(), password.as_str()),
        &json!({ "file": file, "password": password.as_str(), "kept_current": args.keep_current }),
    );
    Ok(())
}

pub(super) fn import(
    wallet: &mut Wallet,
    args: &ImportArgs,
    output: &Output,
) -> Result<(), Failure> {
    let mut bytes = Vec::new();
    let read = File::open(&args.file).and_then(|file| file.take(FILE_MAX).read_to_end(&mut bytes));
    read.with_context(|| format!("{} cannot be read", args.file.display()))
        .map_err(Failure::usage)?;
    let password = passphrase::text(
        args.password_file.as_deref(),
        "Password of the file: ",
        "--password-file",
    )?;
    let imported = wallet.import(&bytes, password.as_str())?;
    let (restored, reissue) = (&imported.restored, &imported.reissue);
    output.result(
        format!(
            "imported: {}\ntheir issuers must issue again: {}\n{}",
            names_text(restored),
            names_text(reissue),
            waiting_text(wallet.summary()?.changes)
        ),
        &json!({ "restored": restored, "reissue": reissue }),
    );
    Ok(())
}

/// Updates the Migration Object, if one is kept current. A failure is only a warning.
pub(super) fn update(wallet: &mut Wallet, output: &Output) {
    if let Err(error) = wallet.update_migration_file() {
        output.warning(&Failure::from(error).message());
    }
}
