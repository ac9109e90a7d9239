//! Copies of a database that share its tables and blob files, and so take little time and space.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use crate::fault::{DiskError, Fault};

/// Only these files never change.
const SHARED: [&str; 3] = [".sst", ".blob", ".spare"];
/// The files of a database, by a part of their names. Each kind is listed after the files that name it.
const KINDS: [&str; 7] = ["CURRENT", "IDENTITY", "MANIFEST-", ".sst", ".blob", ".spare", ".log"];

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

/// The size of the files that a durable copy cannot share.
pub(super) fn unshared_bytes(database: &Path) -> u64 {
    let is_shared = |name: &str| SHARED.iter().any(|kind| name.ends_with(kind));
    listing(database).iter().filter(|(name, _)| !is_shared(name)).map(|(_, bytes)| bytes).sum()
}

/// Replaces `to` with a durable copy of the closed database in `from`.
pub fn link_database(from: &Path, to: &Path) -> Result<(), Fault> {
    let sync = |path: &Path| fs::File::open(path)?.sync_all();
    link(from, to, &SHARED)
        .and_then(|()| fs::read_dir(to)?.try_for_each(|file| sync(&file?.path())))
        .and_then(|()| sync(to))
        .map_err(|cause| fault(to, cause))
}

/// Replaces `to` with a copy that must only be read. The database may be open, but must not delete files meanwhile.
pub(super) fn link_for_reading(from: &Path, to: &Path) -> Result<(), Fault> {
    link(from, to, &[".sst", ".blob", ".spare", ".log"]).map_err(|cause| fault(to, cause))
}

pub(super) fn fault(copy: &Path, cause: io::Error) -> Fault {
    Fault::Open { path: copy.display().to_string(), source: DiskError::new(cause) }
}

fn link(from: &Path, to: &Path, shared: &[&str]) -> io::Result<()> {
    unless_missing(fs::remove_dir_all(to))?;
    fs::create_dir(to)?;
    for kind in KINDS {
        let files: Vec<_> = fs::read_dir(from)?.collect::<io::Result<_>>()?;
        for file in files.iter().filter(|file| file.file_name().to_string_lossy().contains(kind)) {
            let target = to.join(file.file_name());
            // Some file systems have no hard links.
            if !shared.contains(&kind) || fs::hard_link(file.path(), &target).is_err() {
                unless_missing(fs::copy(file.path(), &target).map(drop))?;
            }
        }
    }
    Ok(())
}

pub(super) fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result
        .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
