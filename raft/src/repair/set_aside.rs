//! The folders in which a repair keeps a node's old files.

use std::collections::BTreeSet;
use std::os::unix::fs::DirEntryExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Begins the names of damaged databases.
const DAMAGED: &str = "db.damaged";
/// Begins the names of the folders with the files of the machine's earlier nodes.
pub(crate) const FORMER: &str = "former-";
/// A folder with this file may have the only copy of acknowledged writes. Only an operator deletes it.
pub(crate) const DIVERGED: &str = "diverged";

/// The folders with old files in a node's directory.
pub(crate) fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for file in fs::read_dir(directory)? {
        let file = file?;
        if [DAMAGED, FORMER].iter().any(|name| file.file_name().to_string_lossy().starts_with(name))
        {
            found.push(file.path());
        }
    }
    found.sort();
    Ok(found)
}

/// Whether one of these folders shares all tables of a database already.
pub(crate) fn has_tables_of(directory: &Path, database: &Path) -> bool {
    let tables = |folder: &Path| -> BTreeSet<u64> {
        let files = fs::read_dir(folder).into_iter().flatten().flatten();
        let tables = files.filter(|file| file.path().extension().is_some_and(|kind| kind == "sst"));
        tables.map(|table| table.ino()).collect()
    };
    let needed = tables(database);
    list(directory).unwrap_or_default().iter().any(|folder| tables(folder).is_superset(&needed))
}

/// An unused path for a damaged database.
pub(crate) fn next_damaged(directory: &Path) -> PathBuf {
    let mut number = 1;
    loop {
        let path = directory.join(format!("{DAMAGED}-{number}"));
        if !path.exists() {
            return path;
        }
        number += 1;
    }
}

/// The size of the database in a node's directory, or in the folder of a former node.
pub(crate) fn database_bytes(directory: &Path) -> u64 {
    let files = fs::read_dir(directory.join("db")).into_iter().flatten().flatten();
    files.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
}
