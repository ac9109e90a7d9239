//! `wallet put`, `get`, `delete` and `settle`, and functions shared with `import` and `export`.

use super::{
    ProfileArgs,
    files::{read_content, write_private},
    list::{names_text, quote_invisible, waiting_text},
};
use crate::{failure::Failure, output::Output};
use anyhow::anyhow;
use client::{
    Batch, ClientError, Record, Secret, SharedWallet, Snapshot,
    credential::{
        BATCH_KIND, Filing, Format, Prospect, Refiled,
        filing::{FIELD_HOLDER_KEY, FIELD_ISSUER, FIELD_TYPE},
    },
};
use serde_json::json;
use std::{
    io::{self, IsTerminal},
    path::PathBuf,
};

/// Arguments of `holdfast wallet put`.
#[derive(Debug, clap::Args)]
pub(super) struct PutArgs {
    /// The record's name.
    name: String,
    /// The file; `-` for standard input.
    file: PathBuf,
    /// Replace existing content of this name even if there is no other copy.
    #[arg(long)]
    replace: bool,
}

/// Arguments of `holdfast wallet get`.
#[derive(Debug, clap::Args)]
pub(super) struct GetArgs {
    /// The record's name.
    name: String,
    /// Write to a new file that only you can read, not to standard output.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Get the Nth value that was set aside, counted from 1.
    #[arg(long, value_name = "N")]
    conflict: Option<usize>,
    /// For a received credential: write its whole record, with private keys and tokens, not one copy.
    #[arg(long)]
    with_secrets: bool,
}

/// Arguments of `holdfast wallet delete`.
#[derive(Debug, clap::Args)]
pub(super) struct NameArgs {
    /// The record's name.
    name: String,
    /// Do not ask, even if there is no other copy.
    #[arg(long)]
    force: bool,
}

/// Arguments of `holdfast wallet settle`.
#[derive(Debug, clap::Args)]
pub(super) struct SettleArgs {
    /// The record's name.
    name: String,
    /// Replace the value by the Nth one that was set aside, counted from 1.
    #[arg(long, value_name = "N")]
    take: Option<usize>,
}

pub(super) async fn put(
    wallet: &SharedWallet,
    args: &PutArgs,
    output: &Output,
) -> Result<(), Failure> {
    refile(wallet, output).await?;
    // First, because other processes may change the record while this one waits for its input.
    let body = read_content(&args.file)?;
    let present = wallet.get(&args.name);
    let name = present.as_ref().map_or(&args.name, |present| &present.name).clone();
    let mut record = Record::new(Format::Opaque.kind(), &name, body);
    if let Ok(present) = &present
        && present.kind == record.kind
    {
        record.fields = present.fields.clone();
    }
    if present.is_ok_and(|present| (&present.kind, &present.body) == (&record.kind, &record.body)) {
        wallet.put(record).await?;
    } else {
        if !args.replace && wallet.is_only_here(&name)? {
            if !is_attended(output) {
                return Err(Failure::usage(format!(
                    "the present content of {:?} is on this device only and would be lost; save it with \
                     `get NAME --out FILE`, or repeat this with --replace",
                    args.name
                )));
            }
            confirm_loss(&args.name, output)?;
        }
        let replace = |batch: &mut Batch| batch.put_file(Filing { record, kept_here: None });
        change_record(wallet, &args.name, output, replace).await?;
    }
    stored(wallet, &args.name, "stored", output)
}

pub(super) fn get(profile: &ProfileArgs, args: &GetArgs, output: &Output) -> Result<(), Failure> {
    let bytes = profile.read(|wallet| content(wallet, args))??;
    match &args.out {
        None => output.bytes(bytes.expose()),
        Some(file) => {
            write_private(file, bytes.expose())?;
            output.result(
                format!("{} has {} bytes of {}", file.display(), bytes.len(), args.name),
                &json!({ "name": args.name, "file": file, "bytes": bytes.len() }),
            );
        }
    }
    Ok(())
}

/// Returns the content of a record, or of a value that was set aside in it.
fn content(wallet: &Snapshot, args: &GetArgs) -> Result<Secret, Failure> {
    let mut record = wallet.get(&args.name)?;
    if let Some(number) = args.conflict {
        let aside = number.checked_sub(1).and_then(|at| record.conflicts.get(at)?.record());
        record = aside.ok_or_else(|| {
            let found = record.conflicts.len();
            Failure::refused(format!(
                "{:?} has {found} values set aside, not number {number}",
                args.name
            ))
        })?;
    }
    let content = wallet.content(&record)?;
    let content = content.ok_or_else(|| Failure::refused(to_reissue(&record)))?;
    if record.kind != BATCH_KIND || args.with_secrets {
        return Ok(content);
    }
    let copy = wallet.credential(&record)?;
    let copy = copy.and_then(|copy| Some(Secret::new(copy.token()?.into())));
    copy.ok_or_else(|| Failure::refused(format!("{:?} has no copy yet; run `renew`", args.name)))
}

/// Error for a credential that is bound to another device. Names the issuer, who can issue it again.
pub(super) fn to_reissue(record: &Record) -> anyhow::Error {
    let field = |name| quote_invisible(record.fields.get(name).map_or("unknown", String::as_str));
    let advice = if record.kind == BATCH_KIND { "; run `receive --again`" } else { "" };
    anyhow!(
        "{:?} is bound to another device; the issuer has to issue it again for this one (issuer: {}, type: {}){advice}",
        record.name,
        field(FIELD_ISSUER),
        field(FIELD_TYPE)
    )
}

pub(super) async fn delete(
    wallet: &SharedWallet,
    args: &NameArgs,
    output: &Output,
) -> Result<(), Failure> {
    // Ask only in a terminal session: the user may not know that there is no other copy.
    if !args.force && wallet.is_only_here(&args.name)? && is_attended(output) {
        confirm_loss(&args.name, output)?;
    }
    change_record(wallet, &args.name, output, |batch| batch.delete(&args.name)).await?;
    stored(wallet, &args.name, "deleted", output)
}

/// Changes a record. If it is a holder's key, warns about the credentials that a new phone can no longer use.
pub(super) async fn change_record(
    wallet: &SharedWallet,
    name: &str,
    output: &Output,
    change: impl FnOnce(&mut Batch) -> Result<(), ClientError>,
) -> Result<(), Failure> {
    let key = wallet.get(name).ok().filter(|record| record.kind == Format::HolderKey.kind());
    wallet.batch(change).await?;
    let Some(key) = key else { return Ok(()) };
    wallet.inspect(|state| warn_without_key(state, &key, output))
}

fn warn_without_key(wallet: &Snapshot, key: &Record, output: &Output) -> Result<(), Failure> {
    let mut prospect = wallet.prospects()?;
    let mut names = Vec::new();
    for info in wallet.list()? {
        if matches!(prospect(&info)?, Prospect::WithoutKey | Prospect::Unknown)
            && let Some(record) = info.record
            && record.kind != key.kind
            && record.fields.get(FIELD_HOLDER_KEY) == key.fields.get(FIELD_HOLDER_KEY)
        {
            names.push(record.name);
        }
    }
    if !names.is_empty() {
        output
            .warning(&format!("without this key, a new phone cannot use: {}", names_text(&names)));
    }
    Ok(())
}

/// Whether the user can answer a question.
fn is_attended(output: &Output) -> bool {
    output.is_terminal() && io::stdin().is_terminal()
}

/// Asks before the only copy of a record is lost.
fn confirm_loss(name: &str, output: &Output) -> Result<(), Failure> {
    output.note(format!(
        "the present content of {name:?} is on this device only and would be lost. Go on? [y/N]"
    ));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::refused(format!("{name:?} stays as it was"))),
    }
}

/// Stores device-bound files again if the wallet has changed around them, and reports each.
pub(super) async fn refile(wallet: &SharedWallet, output: &Output) -> Result<(), Failure> {
    match wallet.refile_kept().await {
        // The device has no files yet, and the command may finish its download.
        Err(ClientError::Usage(client::Usage::Unfinished(_))) => {}
        refiled => show_refiled(refiled?, output),
    }
    Ok(())
}

pub(super) fn show_refiled(refiled: Vec<Refiled>, output: &Output) {
    for Refiled { name, before, portable } in refiled {
        let why = match (portable, name == before) {
            (true, _) => "its key is in the wallet now, so it is stored like any other record",
            (false, true) => {
                "deleted by another device; stored again, since only this one has the file"
            }
            (false, false) => {
                "only this device has the file, and another one reused its former name"
            }
        };
        output.text(format!("{}: {why}", quote_invisible(&name)));
    }
}

pub(super) async fn settle(
    wallet: &SharedWallet,
    args: &SettleArgs,
    output: &Output,
) -> Result<(), Failure> {
    wallet.settle(&args.name, args.take).await?;
    // A device-bound file of a dropped value becomes a record of its own.
    refile(wallet, output).await?;
    stored(wallet, &args.name, "settled", output)
}

/// The number of records on this device.
pub(super) fn count(wallet: &SharedWallet) -> Result<usize, ClientError> {
    wallet.inspect(|state| Ok(state.records()?.count()))
}

pub(super) fn stored(
    wallet: &SharedWallet,
    name: &str,
    what: &str,
    output: &Output,
) -> Result<(), Failure> {
    let waiting = wallet.summary()?.changes;
    output.result(
        format!("{name} {what}; {}", waiting_text(waiting)),
        &json!({ "name": name, "done": what, "changes": waiting }),
    );
    Ok(())
}

/// Failures of a command that continues with its other items.
#[derive(Default)]
pub(super) struct Incomplete(Vec<Failure>);

impl Incomplete {
    pub(super) fn add(&mut self, failure: Failure) {
        self.0.push(failure);
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Ends the command with one failure that lists all of them, if there are any.
    pub(super) fn end(mut self, total: usize, done: &str) -> Result<(), Failure> {
        if self.0.len() < 2 && total < 2 {
            return self.0.pop().map_or(Ok(()), Err);
        }
        let messages: Vec<String> = self.0.iter().map(Failure::message).collect();
        let text =
            format!("{} of {total} are not {done}:\n{}", messages.len(), messages.join("\n"));
        match self.0.into_iter().next() {
            None => Ok(()),
            // All items failed: keep the exit code of the first, as for a single item.
            Some(first) if messages.len() == total => Err(first.context(text)),
            Some(_) => Err(Failure::refused(text)),
        }
    }
}
