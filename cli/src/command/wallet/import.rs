//! `wallet import`: stores files as new records and replaces none.

use super::{
    files::{read, shown},
    list::{portability_text, quote_invisible, waiting_text},
    records::{Incomplete, refile},
};
use crate::{failure::Failure, output::Output};
use client::{
    Class, SharedWallet, Snapshot,
    credential::{CredentialError, Filed, Item, Thumbprint, composed},
};
use serde_json::json;
use std::path::{Path, PathBuf};

/// Arguments of `holdfast wallet import`.
#[derive(Debug, clap::Args)]
pub(super) struct ImportArgs {
    /// The files. Each is stored under its own name. If the name is taken by other content, "card.txt" becomes
    /// "card (2).txt".
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Store the files as opaque files, even if they are credentials.
    #[arg(long)]
    opaque: bool,
}

pub(super) async fn run(
    wallet: &SharedWallet,
    args: &ImportArgs,
    output: &Output,
) -> Result<(), Failure> {
    refile(wallet, output).await?;
    let mut refused = Incomplete::default();
    let mut files = Vec::new();
    for file in &args.files {
        for item in read_file(file, args.opaque).unwrap_or_else(|failure| vec![Err(failure)]) {
            match item {
                Ok(item) => files.push((file, item)),
                Err(failure) => refused.add(failure),
            }
        }
    }
    let total = files.len() + refused.len();
    // Credentials are portable if their key is in the wallet or part of this import.
    let mut held = wallet.holder_keys()?;
    held.extend(files.iter().filter_map(|(_, item)| Some(item.holder_key()?.to_string())));
    let stored = wallet
        .batch(|batch| {
            let mut stored = Vec::new();
            for (file, item) in &files {
                let holds = |key: &Thumbprint| held.contains(&key.to_string());
                match batch.add_file(item.filing(holds)) {
                    Ok(filed) => stored.push((file.as_path(), item, filed)),
                    Err(error) if matches!(error.class(), Class::Usage | Class::Refused) => {
                        refused.add(Failure::from(error).context(shown(file)));
                    }
                    Err(error) => return Err(error),
                }
            }
            Ok(stored)
        })
        .await?;
    // An imported key makes credentials portable that were stored before it.
    refile(wallet, output).await?;
    wallet.inspect(|state| show(state, stored, args, output))?;
    refused.end(total, "imported")
}

fn show(
    wallet: &Snapshot,
    stored: Vec<(&Path, &Item, Filed)>,
    args: &ImportArgs,
    output: &Output,
) -> Result<(), Failure> {
    let mut prospect = wallet.prospects()?;
    for (file, item, filed) in stored {
        let record = wallet.get(&filed.name)?;
        let info = wallet.info(&filed.name)?;
        let mut text = format!("{}: {}", quote_invisible(&filed.name), record.kind);
        if filed.stored_before {
            text.push_str(", stored already");
        } else if composed(&filed.name) != composed(&item.name) {
            text.push_str(&format!(", beside other content named {}", quote_invisible(&item.name)));
        }
        let mut notes = item.notes().to_vec();
        if !args.opaque
            && item.details().is_none()
            && SharedWallet::check_import(&record.body, 0).is_ok()
        {
            notes.push("a file with a whole wallet needs `import-wallet`".into());
        }
        output.result(
            format!("{text}; {}", portability_text(prospect(&info)?)),
            &json!({
                "name": filed.name, "kind": record.kind, "policy": record.policy,
                "file": file,
                "notes": notes, "stored_before": filed.stored_before,
            }),
        );
        notes.iter().for_each(|note| output.text(format!("    {note}")));
    }
    output.text(waiting_text(wallet.summary()?.changes));
    Ok(())
}

fn read_file(file: &Path, opaque: bool) -> Result<Vec<Result<Item, Failure>>, Failure> {
    let name = file
        .file_name()
        .and_then(|name| name.to_str())
        .ok_or_else(|| Failure::usage(format!("{} has no name that can be stored", shown(file))))?;
    let bytes = read(file)?;
    let refused = |place: String, error: CredentialError| {
        Failure::refused(format!("{place}: {error}; {}", error.advice()))
    };
    let items = match opaque {
        true => Ok(vec![Item::unread(name, &bytes)]),
        false => Item::read_each(name, &bytes),
    };
    let items = items.unwrap_or_else(|error| vec![Err(error)]);
    let count = items.len();
    let place = |number: usize| match count {
        1 => shown(file),
        _ => format!("{}, entry {number}", shown(file)),
    };
    let named = (1..).zip(items).map(|(n, item)| item.map_err(|error| refused(place(n), error)));
    Ok(named.collect())
}
