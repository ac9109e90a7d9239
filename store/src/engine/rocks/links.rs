//! Copies of a database that share its tables and blob files, and so take little time and space.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::device;
use crate::fault::{DiskError, Fault};

/// Only these files never change.
const SHARED: [&str; 3] = [".sst", ".blob", ".spare"];
/// The files of a database, by a part of their names. RocksDB writes a missing `IDENTITY` again.
const KINDS: [&str; 6] = ["CURRENT", "MANIFEST-", ".sst", ".blob", ".spare", ".log"];

/// The names and lengths of a database's files. Every change by RocksDB shows in them.
pub(super) fn listing(database: &Path) -> BTreeMap<String, u64> {
    let files = fs::read_dir(database).into_iter().flatten().flatten();
    let files = files.filter_map(|file| {
        Some((file.file_name().into_string().ok()?, file.metadata().ok()?.len()))
    });
    files.filter(|(name, _)| KINDS.iter().any(|kind| name.contains(kind))).collect()
}

/// The size of the files that a copy does not share with its original.
pub fn own_bytes(copy: &Path) -> u64 {
    let files = fs::read_dir(copy).into_iter().flatten().flatten().flat_map(|file| file.metadata());
    files.filter(|file| file.nlink() == 1).map(|file| file.len()).sum()
}

/// The paths and lengths of the files that a copy cannot share: the manifest, its name and the write-ahead log.
pub(super) fn changing_files(database: &Path) -> Vec<(PathBuf, u64)> {
    let mut files = listing(database);
    files.retain(|name, _| !is_shared(name));
    files.into_iter().map(|(name, bytes)| (database.join(name), bytes)).collect()
}

fn is_shared(name: &str) -> bool {
    SHARED.iter().any(|kind| name.ends_with(kind))
}

/// Replaces `to` with a durable copy of the closed database in `from`.
pub fn link_database(from: &Path, to: &Path) -> Result<(), Fault> {
    let sync = |path: &Path| fs::File::open(path)?.sync_all();
    link(from, to)
        .and_then(|()| fs::read_dir(to)?.try_for_each(|file| sync(&file?.path())))
        .and_then(|()| sync(to))
        .inspect_err(|_| _ = fs::remove_dir_all(to))
        .map_err(|cause| fault(from, cause))
}

/// Invalid data means that a file is damaged without which the database cannot open.
pub(super) fn fault(path: &Path, cause: io::Error) -> Fault {
    let is_damage = cause.kind() == io::ErrorKind::InvalidData;
    let source =
        if is_damage { DiskError::damage(cause.to_string()) } else { DiskError::new(cause) };
    Fault::Open { path: path.display().to_string(), source }
}

fn link(from: &Path, to: &Path) -> io::Result<()> {
    unless_missing(fs::remove_dir_all(to))?;
    fs::create_dir(to)?;
    for file in fs::read_dir(from)? {
        let source = file?.path();
        let name = source.file_name().unwrap_or_default().to_string_lossy();
        let target = to.join(&*name);
        if is_shared(&name) {
            // Some file systems have no hard links.
            fs::hard_link(&source, &target).or_else(|_| device::copy_readable(&source, &target))?;
        } else if KINDS.iter().any(|kind| name.contains(kind)) {
            device::copy(&source, &target)?;
        }
    }
    Ok(())
}

pub(super) fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result
        .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
