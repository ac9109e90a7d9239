//! The files of the cache, one for each list, named by the SHA-256 of its key in the cache.
//!
//! A file has three parts: a line with the format and the SHA-256 of the rest, a line of JSON with the [`Stamp`], and
//! the token. The checksum finds damage in the stamp; the token has its signature. A write replaces the file
//! atomically, and returns after the sync.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use atomic_file::{Access, DRAFT_EXTENSION};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use types::hash::sha256;

use super::version::Rank;

const FORMAT: &str = "holdfast-list-1";
/// More than any answer of an origin with its stamp.
const FILE_MAX: u64 = 5 << 20;

#[derive(Serialize, Deserialize)]
pub(super) struct Stamp {
    pub(super) uri: String,
    pub(super) fetched_s: u64,
    /// The age when the file was written.
    pub(super) age_s: u64,
    /// False if only devices have asked for the list.
    pub(super) is_needed: bool,
    /// The highest rank so far.
    #[serde(default)]
    pub(super) rank: Rank,
    #[serde(default)]
    pub(super) is_replaced: bool,
    /// For a CRL, the certificate of its authority in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) authority: Option<String>,
}

pub(super) fn path(directory: &Path, key: &str) -> PathBuf {
    directory.join(hex::encode(sha256([key.as_bytes()]))).with_extension("list")
}

/// Creates the directory, and checks that it can be listed.
pub(super) fn create(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    fs::read_dir(directory).map(drop)
}

/// Removes unfinished files, and returns the others.
pub(super) fn files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for file in fs::read_dir(directory).into_iter().flatten().flatten().map(|file| file.path()) {
        match file.extension().and_then(|extension| extension.to_str()) {
            Some("list") => files.push(file),
            // Earlier versions use the second extension.
            Some(DRAFT_EXTENSION | "unfinished") => drop(fs::remove_file(file)),
            _ => {}
        }
    }
    files
}

pub(super) fn write(file: &Path, stamp: &Stamp, token: &[u8]) -> io::Result<()> {
    let rest = [&serde_json::to_vec(stamp)?, &b"\n"[..], token].concat();
    let content = [first_line(&rest).as_bytes(), b"\n", &rest].concat();
    atomic_file::replace(file, &content, Access::Public)
}

pub(super) fn read(file: &Path) -> io::Result<(Stamp, Bytes)> {
    let mut bytes = Vec::new();
    File::open(file)?.take(FILE_MAX).read_to_end(&mut bytes)?;
    let (first, rest) = split_line(&bytes);
    if first != first_line(rest).as_bytes() {
        return Err(io::Error::other(format!("it is damaged, or not in the format {FORMAT}")));
    }
    let (stamp, token) = split_line(rest);
    Ok((serde_json::from_slice(stamp)?, Bytes::copy_from_slice(token)))
}

fn first_line(rest: &[u8]) -> String {
    format!("{FORMAT} {}", hex::encode(sha256([rest])))
}

fn split_line(bytes: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}
