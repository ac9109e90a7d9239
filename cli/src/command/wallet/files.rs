//! Reads and writes the files that wallet commands name.

use crate::failure::Failure;
use anyhow::Context;
use atomic_file::{Access, Draft};
use client::credential::status::TrustAnchors;
use node::error::FileError;
use std::{
    fs,
    io::{self, Read},
    path::Path,
};

/// A path without the control characters that a terminal would obey.
pub(super) fn shown(file: &Path) -> String {
    file.to_string_lossy().replace(char::is_control, "\u{fffd}")
}

/// Reads a file, or standard input for `-`.
pub(crate) fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    let limit = client::DATA_MAX as u64 + 1;
    let read = |from: &mut dyn Read| -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        // Read one byte more than the limit, so that larger files are refused and not truncated.
        from.take(limit).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    let bytes = match file.to_str() {
        Some("-") => read(&mut io::stdin().lock()),
        _ => fs::File::open(file).and_then(|mut file| read(&mut file)),
    };
    bytes.with_context(|| format!("{} cannot be read", shown(file))).map_err(Failure::usage)
}

/// As [`read`], for the argument `FILE`, in whose place a user may have typed the content.
pub(super) fn read_content(file: &Path) -> Result<Vec<u8>, Failure> {
    if file != Path::new("-") {
        crate::passphrase::check_path(file, "FILE")?;
    }
    read(file)
}

/// Returns an argument, or the text on standard input for `-`.
pub(super) fn argument_or_input(argument: &str) -> Result<String, Failure> {
    let bytes = if argument == "-" { read(Path::new("-"))? } else { argument.into() };
    let text = String::from_utf8(bytes).map_err(|_| Failure::usage("the input is not UTF-8"))?;
    Ok(text.trim_start_matches('\u{feff}').trim().to_owned())
}

/// Reads certificates of authorities, in PEM.
pub(super) fn read_anchors(file: &Path) -> Result<TrustAnchors, Failure> {
    let anchors = TrustAnchors::parse(&read(file)?);
    Ok(anchors.ok_or_else(|| {
        FileError::new(file, "has something else than certificates in PEM, or a damaged one")
    })?)
}

/// Writes a new file with mode 0600.
pub(super) fn write_private(file: &Path, bytes: &[u8]) -> Result<(), Failure> {
    write_new(file, bytes).map_err(|error| {
        let hint = match error.kind() {
            io::ErrorKind::AlreadyExists => "it is there already; name another file",
            _ => "it cannot be written",
        };
        Failure::usage(format!("{}: {hint} ({error})", file.display()))
    })
}

/// As [`write_private`], with the plain I/O error. The write is atomic and replaces no file.
pub(super) fn write_new(file: &Path, bytes: &[u8]) -> io::Result<()> {
    Draft::with_random_name(file, Access::Private)?.write(bytes)?.commit_new()
}
