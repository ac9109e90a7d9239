//! `wallet export`: writes records to files, byte for byte.

use super::files::write_new;
use super::records::{Incomplete, to_reissue};
use crate::{failure::Failure, output::Output};
use anyhow::{Context, anyhow};
use client::{
    ClientError, Record, Refusal, Snapshot,
    credential::{Filing, composed, filing::with_remark},
};
use serde_json::json;
use std::{
    collections::BTreeSet,
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

/// Maximum length of a file name on common file systems, in bytes.
const FILE_NAME_MAX: usize = 255;

/// Arguments of `holdfast wallet export`.
#[derive(Debug, clap::Args)]
pub(super) struct ExportArgs {
    /// Records to write. Default: all.
    names: Vec<String>,
    /// Directory for the files, which only you can read. Nothing is overwritten. Values that were set aside in
    /// a record get their own files.
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
}

/// A value and its file name.
struct Export {
    /// The record's name.
    name: String,
    file_name: String,
    /// `None` if a newer version wrote the record.
    value: Option<Record>,
}

impl Export {
    fn has_name(&self, name: &str) -> bool {
        composed(&self.name) == composed(name)
    }
}

pub(super) fn run(wallet: &Snapshot, args: &ExportArgs, output: &Output) -> Result<(), Failure> {
    let mut failed = Incomplete::default();
    let mut damaged = Vec::new();
    let mut exports = plan(wallet, &mut damaged)?;
    if args.names.is_empty() {
        damaged.into_iter().for_each(|error| failed.add(error.into()));
        if let elsewhere @ 1.. = wallet.omitted()?.len() {
            output.warning(&format!(
                "records that this device does not store are not exported: {elsewhere}; `scope all` fetches them"
            ));
        }
    } else {
        exports.retain(|export| args.names.iter().any(|name| export.has_name(name)));
    }
    for name in &args.names {
        if !exports.iter().any(|export| export.has_name(name)) {
            failed.add(ClientError::from(Refusal::NoSuchRecord(name.clone())).into());
        }
    }
    let total = exports.len() + failed.len();
    if !args.dir.is_dir() {
        let made = DirBuilder::new().mode(0o700).recursive(true).create(&args.dir);
        made.with_context(|| format!("{} cannot be created", args.dir.display()))
            .map_err(Failure::unavailable)?;
    }
    for export in &exports {
        if let Err(error) = write(wallet, export, args, output) {
            failed.add(Failure::refused(error));
        }
    }
    failed.end(total, "exported")
}

fn write(
    wallet: &Snapshot,
    export: &Export,
    args: &ExportArgs,
    output: &Output,
) -> Result<(), anyhow::Error> {
    let Export { name, file_name, value } = export;
    let Some(value) = value else {
        return Err(anyhow!(
            "{name:?} was written by a newer version; update this program, or see `unreadable`"
        ));
    };
    let Some(bytes) = wallet.content(value)? else {
        let note = to_reissue(value);
        if !args.names.is_empty() {
            return Err(note);
        }
        output.result(
            format!("{note}; nothing is written"),
            &json!({ "name": name, "written": false, "note": note.to_string() }),
        );
        return Ok(());
    };
    let file = args.dir.join(file_name);
    let existed = match write_new(&file, bytes.expose()) {
        Ok(()) => false,
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            if !holds(&file, bytes.expose()) {
                return Err(anyhow!(
                    "{}: there is a file with other content; move it, or export to another directory",
                    file.display()
                ));
            }
            true
        }
        Err(error) => return Err(anyhow!("{}: {error}", file.display())),
    };
    let mut text = format!("{}: {} bytes", file.display(), bytes.len());
    if name != file_name {
        text.push_str(&format!(" of {name:?}"));
    }
    if existed {
        text.push_str(", there already");
    }
    output.result(
        text,
        &json!({
            "name": name, "written": true, "file": file, "bytes": bytes.len(), "existed": existed,
        }),
    );
    Ok(())
}

/// Whether the file has exactly this content.
fn holds(file: &Path, bytes: &[u8]) -> bool {
    let as_long =
        fs::metadata(file).is_ok_and(|found| found.is_file() && found.len() == bytes.len() as u64);
    as_long && fs::read(file).is_ok_and(|found| found == bytes)
}

/// Assigns a unique file name to every value of the wallet. Names do not depend on the selected records, so
/// a repeated export finds its files again.
fn plan(wallet: &Snapshot, damaged: &mut Vec<ClientError>) -> Result<Vec<Export>, Failure> {
    let readable =
        wallet.records()?.filter_map(|info| info.map_err(|error| damaged.push(error)).ok());
    let mut records: Vec<_> = readable.collect();
    records.sort_by_cached_key(|info| {
        (info.record.as_ref().map(|record| record.name.clone()), info.id)
    });
    let names = records.iter().filter_map(|info| Some(info.record.as_ref()?.name.as_str()));
    // Records whose name is a valid file name get that name first.
    let mut claimed: BTreeSet<&str> = names.filter(|name| file_name(name) == **name).collect();
    let mut taken: BTreeSet<String> = claimed.iter().map(|name| (*name).to_owned()).collect();
    let mut exports = Vec::new();
    for info in &records {
        let Some(record) = &info.record else {
            let name = info.id.to_string();
            exports.push(Export { file_name: name.clone(), name, value: None });
            continue;
        };
        let name = &record.name;
        let own = match claimed.remove(name.as_str()) {
            true => name.clone(),
            false => free(&mut taken, &file_name(name), None),
        };
        let value = Some(record.clone());
        exports.push(Export { name: name.clone(), file_name: own.clone(), value });
        for (aside, number) in record.conflicts.iter().zip(1_u32..) {
            let remark = format!("set aside {number}");
            let file_name = free(&mut taken, &own, Some(&remark));
            exports.push(Export { name: name.clone(), file_name, value: aside.record() });
        }
    }
    for Filing { record, kept_here } in wallet.stray_files()? {
        let name = record.name.clone();
        let value = Some(kept_here.map_or(record, |file| Record::new("", "", file)));
        exports.push(Export { file_name: free(&mut taken, &file_name(&name), None), name, value });
    }
    Ok(exports)
}

/// Converts a record name to a file name without a path.
fn file_name(name: &str) -> String {
    let is_unfit = |letter: char| letter == '/' || letter.is_control();
    match name {
        "" | "." | ".." => format!("_{name}"),
        _ => cut(&name.replace(is_unfit, "_"), FILE_NAME_MAX),
    }
}

/// Reserves and returns a free file name.
fn free(taken: &mut BTreeSet<String>, wanted: &str, remark: Option<&str>) -> String {
    let with = |remark: &str| with_remark(&cut(wanted, FILE_NAME_MAX - remark.len() - 3), remark);
    let first = remark.map_or_else(|| wanted.to_owned(), with);
    let numbered = (2_u32..).map(|number| match remark {
        Some(remark) => with(&format!("{remark}, {number}")),
        None => with(&number.to_string()),
    });
    let mut names = std::iter::once(first).chain(numbered);
    let free = names.find(|name| taken.insert(name.clone()));
    free.unwrap_or_else(|| wanted.to_owned())
}

/// Shortens a name to `max` bytes and keeps its extension.
fn cut(name: &str, max: usize) -> String {
    if name.len() <= max {
        return name.to_owned();
    }
    let (stem, ending) = match name.rfind('.').filter(|dot| name.len() - dot < 16) {
        Some(dot) => name.split_at(dot),
        None => (name, ""),
    };
    format!("{}{ending}", &stem[..stem.floor_char_boundary(max - ending.len())])
}
