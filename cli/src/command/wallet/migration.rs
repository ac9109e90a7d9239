//! `wallet export-wallet` and `import-wallet`: the whole wallet, or its Migration Object, in one encrypted file.

use super::files::write_private;
use super::list::{names_text, waiting_text};
use crate::{failure::Failure, output::Output, passphrase};
use client::SharedWallet;
use node::error::FileError;
use serde_json::json;
use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
};

/// Arguments of `holdfast wallet export-wallet`.
#[derive(Debug, clap::Args)]
pub(super) struct ExportArgs {
    /// The new file.
    #[arg(required_unless_present = "stop")]
    file: Option<PathBuf>,
    /// Write a Migration Object of the European wallet framework. It has credentials and the transaction log.
    #[arg(long)]
    migration_object: bool,
    /// Replace the Migration Object whenever the credentials change, with the same password. Ends an earlier
    /// --keep-current.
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
    wallet: &SharedWallet,
    args: &ExportArgs,
    output: &Output,
) -> Result<(), Failure> {
    let Some(file) = &args.file else {
        wallet.end_migration_file().await?;
        output.result("no Migration Object is kept current", &json!({ "kept_current": false }));
        return Ok(());
    };
    let (bytes, password, missing) = if args.migration_object {
        let (object, password) = wallet.migration_object()?;
        for missing in wallet.missing_from_migration()? {
            output.warning(&format!("not in the Migration Object: {missing}"));
        }
        (object.into(), password, Vec::new())
    } else {
        let what = "the cluster, which has the records that this device does not store";
        output.waiting(what, wallet.export_available()).await?
    };
    write_private(file, &bytes)?;
    let kept = match args.keep_current {
        true => wallet.keep_migration_file(file, &password).await,
        false => Ok(()),
    };
    let password = password.reveal();
    output.result(
        format!("{} is written\npassword: {}\nWrite it down with its dashes, and keep it away from the file. It is not shown again.", file.display(), password.as_str()),
        &json!({
            "file": file, "password": password.as_str(), "missing": missing,
            "kept_current": args.keep_current && kept.is_ok(),
        }),
    );
    output.text("It has the wallet as this device last pulled it. If other devices have changed or renewed anything since, run `pull` and export again.");
    kept?;
    if args.keep_current {
        output.text("This device now keeps this file current, and no earlier one.");
    }
    incomplete("the file has everything that this device could read, but lacks", &missing)
}

pub(super) async fn import(
    wallet: &SharedWallet,
    args: &ImportArgs,
    output: &Output,
) -> Result<(), Failure> {
    let bytes = read(&args.file)?;
    let file = args.password_file.as_deref();
    let password = passphrase::text(file, "Password of the file: ", "--password-file")?;
    let imported = wallet.import_available(&bytes, password.as_str()).await?;
    let restored = &imported.restored;
    let reissue = &imported.reissue;
    let skipped = &imported.skipped;
    output.result(
        format!(
            "imported: {}\ntheir issuers must issue again: {}\n{}",
            names_text(restored),
            names_text(reissue),
            waiting_text(wallet.summary()?.changes)
        ),
        &json!({ "restored": restored, "reissue": reissue, "skipped": skipped }),
    );
    if wallet.inspect(super::batches::has_any)? {
        output.warning("stop using the exported wallet: if both wallets renew a received credential, its issuer ends the renewals");
    }
    incomplete("these items are not imported", skipped)
}

/// Reads a file to import, if its beginning and its size fit.
fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let file = File::open(path).map_err(FileError::unreadable(path))?;
    let size = file.metadata().map_err(FileError::unreadable(path))?.len();
    let mut bytes = Vec::new();
    // A pipe has no size, so the check is repeated while it is read.
    for step in [SharedWallet::IMPORT_START as u64].into_iter().chain(std::iter::repeat(16 << 20)) {
        let read =
            (&file).take(step).read_to_end(&mut bytes).map_err(FileError::unreadable(path))?;
        SharedWallet::check_import(&bytes, size.max(bytes.len() as u64)).map_err(|error| {
            Failure::from(error).advise("`export-wallet` writes the files that this command reads")
        })?;
        if read == 0 {
            break;
        }
    }
    Ok(bytes)
}

/// Fails if items were left out, and names them.
fn incomplete(what: &str, items: &[String]) -> Result<(), Failure> {
    match items {
        [] => Ok(()),
        _ => Err(Failure::refused(format!("{what}:\n{}", items.join("\n")))),
    }
}

/// Updates the Migration Object, if one is kept current. A failure is only a warning.
pub(super) async fn update(wallet: &SharedWallet, output: &Output) {
    if let Err(error) = wallet.update_migration_file().await {
        output.warning(&Failure::from(error).message());
    }
}
