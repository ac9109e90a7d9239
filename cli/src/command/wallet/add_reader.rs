//! `wallet add-reader`.

use super::new_secret_file::NewSecretFile;
use crate::{failure::Failure, output::Output, passphrase};
use clap::builder::NonEmptyStringValueParser;
use client::{SecretFile, SharedWallet};
use serde_json::json;
use std::path::PathBuf;

const EARLIER_CLIENTS: &str = "clients before version 0.1.5 cannot open or sync a wallet with a reader, even after its \
                               revocation; update all devices and services of this wallet first";

/// Arguments of `holdfast wallet add-reader`.
#[derive(Debug, clap::Args)]
pub(super) struct AddReaderArgs {
    /// Name of the reader among the wallet's devices, by which you can revoke it.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// The reader's new secret file.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Add the wallet's first reader without asking. Clients before version 0.1.5 can never open that wallet again.
    #[arg(long)]
    yes: bool,
}

pub(super) async fn run(
    wallet: &SharedWallet,
    args: AddReaderArgs,
    output: &Output,
) -> Result<(), Failure> {
    let file = NewSecretFile::new(args.out, "--out")?;
    if wallet.readers()?.is_empty() {
        output.warning(EARLIER_CLIENTS);
        confirm(args.yes)?;
    }

    let state = wallet.add_reader(&args.name).await?;
    let reader = state.device();
    file.write_content(&SecretFile::new(wallet.settings()?, &state)).map_err(|failure| {
        failure.advise(&format!("revoke the reader {reader}, and repeat the command"))
    })?;

    let result = json!({
        "wallet": wallet.id().to_string(),
        "device": reader.to_string(),
        "secret_file": file.path().to_string_lossy(),
    });
    output.result(format!("wallet {}\nreader {reader}", wallet.id()), &result);
    file.announce(wallet, reader, output);
    Ok(())
}

fn confirm(is_confirmed: bool) -> Result<(), Failure> {
    let ask = || {
        passphrase::confirm("Add the reader?")
            .map_err(|error| error.context("pass --yes to add it"))
    };
    if is_confirmed || ask()? { Ok(()) } else { Err(Failure::refused("no reader was added")) }
}
