//! `wallet erase` and `wallet certificate`.

use super::ProfileArgs;
use crate::{failure::Failure, output::Output, passphrase};
use client::{
    ClientError, RecoveryCode, Refusal, Settings, SharedWallet, Snapshot, erasure_certificate,
};
use serde_json::json;
use std::path::PathBuf;
use types::WalletId;

#[derive(Debug, clap::Args)]
pub(super) struct CodeArgs {
    /// Read the recovery code from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE")]
    code_file: Option<PathBuf>,
}

impl CodeArgs {
    pub(super) fn read(&self) -> Result<RecoveryCode, Failure> {
        passphrase::recovery_code(self.code_file.as_deref())
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct EraseArgs {
    #[command(flatten)]
    code: CodeArgs,
    /// Do not ask again.
    #[arg(long)]
    yes: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct CertificateArgs {
    /// The wallet's id. Default: that of the profile.
    wallet: Option<WalletId>,
}

pub(super) fn confirm(wallet: WalletId, is_confirmed: bool) -> Result<(), Failure> {
    if is_confirmed
        || passphrase::confirm(&format!("Erase wallet {wallet} for good?"))
            .map_err(|error| error.context("pass --yes to erase"))?
    {
        return Ok(());
    }
    Err(Failure::refused("nothing was erased"))
}

pub(super) async fn run(
    wallet: &SharedWallet,
    args: &EraseArgs,
    output: &Output,
) -> Result<(), Failure> {
    let id = wallet.id();
    let code = args.code.read()?;
    confirm(id, args.yes)?;
    match wallet.erase(&code).await {
        Err(ClientError::Refused(Refusal::Erased)) => {
            output.warning("nothing changed: the wallet was erased already")
        }
        erased => erased?,
    }
    show_erased(id, output);
    Ok(())
}

pub(super) fn show_erased(wallet: WalletId, output: &Output) {
    let text = format!(
        "wallet {wallet} is erased; devices keep their own copies\nFor its certificate: holdfast wallet certificate {wallet}"
    );
    output.result(text, &json!({ "erased": wallet.to_string() }));
}

/// The cluster of the arguments, or else that of the profile.
pub(super) fn cluster(profile: &ProfileArgs) -> Result<Settings, Failure> {
    match profile.settings(None) {
        Err(_) if profile.dir()?.exists() => {
            profile.settings(Some(&profile.read(|wallet| wallet.settings().clone())?))
        }
        given => given,
    }
}

pub(super) async fn certificate(
    profile: &ProfileArgs,
    args: &CertificateArgs,
    output: &Output,
) -> Result<(), Failure> {
    let wallet = args.wallet.map_or_else(|| profile.read(Snapshot::id), Ok)?;
    let certificate = erasure_certificate(&cluster(profile)?, wallet).await?;
    output.result(certificate.trim_end(), &json!({ "certificate": certificate }));
    Ok(())
}
