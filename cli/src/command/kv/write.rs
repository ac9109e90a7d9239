//! `kv put`, `kv delete` and `kv resolve`.

use super::{EXIT_MISMATCH, EXIT_UNKNOWN, missing, prompt::ask_for_value};
use crate::{command::wallet::files, failure::Failure, output::Output};
use clap::builder::NonEmptyStringValueParser;
use client::{ClientError, Doubt, KeyValue, TransactionError, Version, WriteError};
use serde_json::json;
use std::io::{self, IsTerminal};

/// Arguments of `holdfast kv put`.
#[derive(Debug, clap::Args)]
pub(super) struct PutArgs {
    /// The entry's name.
    name: String,
    /// The value, or - for standard input, which must not be empty. Other users of this machine can see arguments.
    #[arg(default_value = "-", allow_negative_numbers = true)]
    value: String,
    /// Only if the entry has this version.
    #[arg(long, value_name = "VERSION")]
    if_version: Option<Version>,
    /// Only if there is no entry.
    #[arg(long, conflicts_with = "if_version")]
    if_missing: bool,
}

/// Arguments of `holdfast kv delete`.
#[derive(Debug, clap::Args)]
pub(super) struct DeleteArgs {
    /// The entry's name.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// Only if the entry has this version.
    #[arg(long, value_name = "VERSION")]
    if_version: Option<Version>,
    /// Delete all entries whose names begin with NAME, up to 1,000 in each commit.
    #[arg(long, conflicts_with = "if_version")]
    prefix: bool,
}

pub(super) async fn put(store: &KeyValue, args: PutArgs, output: &Output) -> Result<(), Failure> {
    let PutArgs { name, value, if_version, if_missing } = args;
    let value = if value == "-" { read_value()? } else { value.into_bytes() };
    let version = match if_missing || if_version.is_some() {
        true => store.put_if(&name, value, if_version).await,
        false => store.put(&name, value).await,
    };
    let version = version.map_err(explain)?.to_string();
    output.result(&version, &json!({ "name": name, "version": version }));
    Ok(())
}

/// Reads the value from standard input. A terminal does not show it.
fn read_value() -> Result<Vec<u8>, Failure> {
    let value = match io::stdin().is_terminal() {
        true => ask_for_value()?,
        false => files::read("-".as_ref())?,
    };
    // A command that has failed writes nothing, and `echo` of an unset variable writes a line end.
    if matches!(value[..], [] | [b'\n'] | [b'\r', b'\n']) {
        return Err(Failure::usage(
            "the input is empty, so nothing was stored; to store an empty value, give \"\" as the argument",
        ));
    }
    Ok(value)
}

pub(super) async fn delete(
    store: &KeyValue,
    args: DeleteArgs,
    output: &Output,
) -> Result<(), Failure> {
    let count = match args.if_version {
        Some(version) => store.delete_if(&args.name, version).await.map(|()| 1).map_err(explain)?,
        None if args.prefix => delete_prefix(store, &args.name).await?,
        None if store.delete(&args.name).await.map_err(explain)? => 1,
        None => return Err(missing(&args.name)),
    };
    output.result(format!("{count} deleted"), &json!({ "deleted": count }));
    Ok(())
}

async fn delete_prefix(store: &KeyValue, prefix: &str) -> Result<usize, Failure> {
    let mut count = 0;
    loop {
        let deleted = store.wallet().update(|tx| {
            let page = tx.key_value().list(prefix, None, KeyValue::PAGE_MAX)?;
            page.entries.iter().try_for_each(|entry| tx.delete(&entry.name).map(drop))?;
            Ok(page)
        });
        let failure = match deleted.await {
            Ok(page) if page.next.is_none() => return Ok(count + page.entries.len()),
            Ok(page) => {
                count += page.entries.len();
                continue;
            }
            Err(TransactionError::Unknown(doubt)) => in_doubt(doubt),
            Err(error) => ClientError::from(error).into(),
        };
        return Err(
            failure.context(format!("{count} entries are deleted, and the next commit failed"))
        );
    }
}

pub(super) async fn resolve(
    store: &KeyValue,
    doubt: &Doubt,
    output: &Output,
) -> Result<(), Failure> {
    let is_stored = store.wallet().resolve(doubt).await?;
    let text = if is_stored {
        "the write took effect"
    } else {
        "the write had no effect, and will have none"
    };
    output.result(text, &json!({ "stored": is_stored }));
    Ok(())
}

fn explain(error: WriteError) -> Failure {
    match error {
        WriteError::Mismatch { found } => {
            let found =
                found.map_or("is missing".into(), |version| format!("has the version {version}"));
            Failure::refused(format!("the entry {found}; nothing was changed"))
                .with_exit_code(EXIT_MISMATCH)
        }
        WriteError::Unknown(doubt) => in_doubt(doubt),
        error => ClientError::from(error).into(),
    }
}

fn in_doubt(doubt: Doubt) -> Failure {
    Failure::unavailable(format!("the write may have taken effect; run `kv resolve {doubt}`"))
        .with_exit_code(EXIT_UNKNOWN)
}
