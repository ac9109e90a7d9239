//! `wallet restore`: lists and restores the values in an extract from the operator's backup.

use super::list::{names_text, quote_invisible, time_text, waiting_text};
use crate::{failure::Failure, output::Output};
use client::{ClientError, ExtractListing, Refusal, SharedWallet};
use node::error::FileError;
use serde_json::json;
use std::{fs::File, io::Read, path::PathBuf};

/// Arguments of `holdfast wallet restore`.
#[derive(Debug, clap::Args)]
pub(super) struct RestoreArgs {
    /// The file from `admin backup extract`.
    file: PathBuf,
    /// Restore the records with these names. Without names, the command lists them.
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Restore all records that were deleted or overwritten since the backup.
    #[arg(long, conflicts_with = "names")]
    all: bool,
}

pub(super) async fn run(
    wallet: &SharedWallet,
    args: &RestoreArgs,
    output: &Output,
) -> Result<(), Failure> {
    let (mut file, mut names) = (Vec::new(), args.names.clone());
    File::open(&args.file)
        .and_then(|opened| opened.take(SharedWallet::EXTRACT_MAX as u64 + 1).read_to_end(&mut file))
        .map_err(FileError::unreadable(&args.file))?;
    if names.is_empty() {
        let listing = output.waiting("the cluster", wallet.list_extract(&file)).await?;
        if let count @ 1.. = listing.unreadable {
            output.warning(&format!(
                "records of the backup that this device cannot decrypt: {count}"
            ));
        }
        if !args.all {
            list(&listing, output);
            return Ok(());
        }
        names = [listing.deleted, listing.overwritten].concat();
    }
    let restored = match output.waiting("the cluster", wallet.restore_extract(&file, &names)).await
    {
        Err(ClientError::Refused(Refusal::NoSuchRecord(name))) => {
            return Err(Failure::refused(format!(
                "the extract has no record {name:?} to restore; without names, `restore` lists its records"
            )));
        }
        restored => restored?,
    };
    let waiting = wallet.summary()?.changes;
    let text = match restored.is_empty() {
        true => "nothing was restored: the wallet has these values".to_owned(),
        false => format!("restored: {}; {}", names_text(&restored), waiting_text(waiting)),
    };
    output.result(text, &json!({ "restored": restored, "changes": waiting }));
    Ok(())
}

fn list(listing: &ExtractListing, output: &Output) {
    let ExtractListing { seq, time_s, deleted, overwritten, unreadable, .. } = listing;
    let mut text =
        format!("the backup has head {seq} of {}\n", time_text(*time_s).unwrap_or_default());
    for (change, names) in [("deleted", deleted), ("overwritten", overwritten)] {
        text.extend(names.iter().map(|name| format!("{change:<12} {}\n", quote_invisible(name))));
    }
    text += match deleted.is_empty() && overwritten.is_empty() {
        true => "it has nothing to restore",
        false => "add names or --all to restore them; the present values stay",
    };
    output.result(
        text,
        &json!({
            "seq": seq, "time": time_s, "deleted": deleted, "overwritten": overwritten, "unreadable": unreadable,
        }),
    );
}
