//! `wallet set-passphrase`: a second way to recover the wallet.

use super::ProfileArgs;
use crate::{failure::Failure, output::Output, passphrase};
use client::{Handle, propose_passphrase};
use serde_json::json;
use std::path::PathBuf;

pub(super) const FILE_OPTION: &str = "--recovery-passphrase-file";
/// Hint for a failure after the handle was shown.
const UNCONFIRMED: &str =
    "the new recovery passphrase is not confirmed: keep an earlier one too, and repeat the command";

/// Arguments of `holdfast wallet set-passphrase`.
#[derive(Debug, clap::Args)]
pub(super) struct SetPassphraseArgs {
    /// Read the recovery code, which permits this, from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE")]
    code_file: Option<PathBuf>,
    /// Type your own recovery passphrase. Default: six random words.
    #[arg(long)]
    own: bool,
    /// Read your own recovery passphrase from this file (mode 0600).
    #[arg(long, value_name = "FILE")]
    recovery_passphrase_file: Option<PathBuf>,
}

pub(super) async fn run(
    profile: &ProfileArgs,
    args: &SetPassphraseArgs,
    output: &Output,
) -> Result<(), Failure> {
    let wallet = profile.open()?;
    let region = profile.label(&wallet.id())?;
    let code = passphrase::recovery_code(args.code_file.as_deref())?;
    let file = args.recovery_passphrase_file.as_deref();
    let proposal = propose_passphrase();
    let ask = |prompt| passphrase::text(file, prompt, FILE_OPTION);
    let own = (args.own || file.is_some()).then(|| ask("New recovery passphrase: ")).transpose()?;
    if let (Some(own), None) = (&own, file)
        && own.as_str() != ask("The same again: ")?.as_str()
    {
        return Err(Failure::usage("the two passphrases differ; nothing was done"));
    }
    let mut is_shown = false;
    let announce = |handle: &Handle| {
        is_shown = true;
        let handle = handle.reveal();
        let proposed = own.is_none().then_some(proposal.as_str());
        output.result(
            format!("passphrase: {}\nhandle:     {}\nregion:     {region}\nRemember the recovery passphrase. Keep handle and region where you find them without this device; they do not open the wallet.", proposed.unwrap_or("your own"), handle.as_str()),
            &json!({ "passphrase": proposed, "handle": handle.as_str(), "region": region.id }),
        );
    };
    let chosen = own.as_ref().map_or(proposal.as_str(), |own| own.as_str());
    let set = wallet.set_passphrase(&code, chosen, announce).await;
    set.map_err(|error| match is_shown {
        true => Failure::from(error).context(UNCONFIRMED),
        false => error.into(),
    })?;
    output.text("the recovery passphrase is set, and an earlier one no longer works");
    Ok(())
}
