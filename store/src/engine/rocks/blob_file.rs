//! Verifies the checksums of a blob file from its start to its end. RocksDB reads only one value at a time.
//!
//! ```text
//! 30 header | records, in the order of their keys | 28 footer, 4 its CRC
//! record: 8 key length | 8 value length | 8 unused | 4 CRC of those | 4 CRC of key and value | key | value
//! ```
//!
//! A damaged record may be garbage. So this module only names the keys that RocksDB should try to read.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use rocksdb::{DB, LiveFile, WriteBatch};

use super::direct_file::{DirectFile, number};
use super::table_file::{self, TableError};
use super::{END, handle, path_of, range_of};
use crate::engine::{Column, KeyRange, KeyRanges, successor};
use crate::fault::Fault;

const HEADER_BYTES: u64 = 30;
const RECORD_HEADER_BYTES: u64 = 32;
const FOOTER_BYTES: u64 = 32;
/// The magic number and the version. The id of the column follows, and then zeros.
const HEADER_START: [u8; 8] = [0x37, 0x8f, 0x24, 0, 1, 0, 0, 0];
/// A batch begins with a header of 12 bytes, and the tag of its first change.
const BATCH_TAG_END: usize = 13;

pub(super) fn path(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:06}.blob"))
}

/// The length of an intact file with so many bytes of records.
pub(super) fn length(record_bytes: u64) -> u64 {
    HEADER_BYTES + record_bytes + FOOTER_BYTES
}

/// The keys of a table with values in files that cannot name them, such as missing ones. The table's whole range if it
/// is unreadable.
pub(super) fn keys_from_table(
    db: &DB,
    table: &LiveFile,
    numbers: &BTreeSet<u64>,
    pause: &mut dyn FnMut(),
) -> Vec<KeyRange> {
    let keys = DirectFile::open(&path_of(db.path(), table), pause)
        .map_err(TableError::Io)
        .and_then(|mut file| table_file::keys_in_blob_files(&mut file, table.size as u64, numbers));
    match keys {
        Ok(keys) => keys.iter().map(|key| key.clone()..successor(key)).collect(),
        Err(_) => vec![range_of(table)],
    }
}

/// The id that the headers must name. They have no checksum, and the crate shows the id only in a batch.
pub(super) fn column_id(db: &DB) -> Result<u64, Fault> {
    let mut batch = WriteBatch::default();
    batch.delete_cf(handle(db, Column::State)?, []);
    let mut after_tag = batch.data().get(BATCH_TAG_END..).unwrap_or_default();
    Ok(table_file::varint(&mut after_tag).unwrap_or(0))
}

/// The ranges with all keys whose values in this file may be unreadable. Fails if the file cannot name them.
pub(super) fn suspect_keys(
    file: &mut DirectFile<'_>,
    record_bytes: u64,
    column_id: u64,
) -> io::Result<KeyRanges> {
    if file.length != length(record_bytes) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it has another length"));
    }
    let end = HEADER_BYTES + record_bytes;
    let has_header = column_of(file.read(0, HEADER_BYTES)?) == Some(column_id);
    let (mut offset, mut suspect, mut intact) = (HEADER_BYTES, Vec::new(), Vec::new());
    let (mut last_key, mut is_after_damage) = (Vec::new(), false);
    while offset < end {
        let Some((key, length)) = read_record(file, offset)? else {
            // The lengths may be damaged too, so only its checksums reveal the next record.
            (offset, is_after_damage) = (offset + 1, true);
            continue;
        };
        intact.push(key.clone());
        let previous = std::mem::replace(&mut last_key, key);
        if std::mem::take(&mut is_after_damage) {
            // With both neighbours, because a file can have several versions of a key.
            suspect.push(previous..successor(&last_key));
        }
        offset += length;
    }
    if is_after_damage {
        suspect.push(last_key..END.to_vec());
    }
    if !has_header || !is_checked(file.read(end, FOOTER_BYTES)?, 28) {
        // RocksDB may refuse the whole file.
        suspect.extend(intact.into_iter().map(|key| key.clone()..successor(&key)));
    }
    Ok(suspect.into_iter().collect())
}

/// The id of the column, unless the rest of the header is damaged.
fn column_of(header: &[u8]) -> Option<u64> {
    (header.starts_with(&HEADER_START) && header.ends_with(&[0; 18])).then(|| number(header, 8..12))
}

/// The key and the length of the intact record at this offset, if there is one.
fn read_record(file: &mut DirectFile<'_>, offset: u64) -> io::Result<Option<(Vec<u8>, u64)>> {
    let header = file.read(offset, RECORD_HEADER_BYTES)?;
    if !is_checked(header, 24) {
        return Ok(None);
    }
    let (key_length, expected) = (number(header, 0..8), number(header, 28..32));
    let length = key_length.saturating_add(number(header, 8..16));
    let pair = file.read(offset + RECORD_HEADER_BYTES, length)?;
    let key = pair.get(..key_length as usize).filter(|_| checksum(pair) == expected);
    Ok(key.map(|key| (key.to_vec(), RECORD_HEADER_BYTES + pair.len() as u64)))
}

/// Whether so many bytes are followed by their checksum.
fn is_checked(bytes: &[u8], length: usize) -> bool {
    bytes.get(..length).is_some_and(|start| checksum(start) == number(bytes, length..length + 4))
}

/// CRC-32C with RocksDB's mask.
fn checksum(bytes: &[u8]) -> u64 {
    crc32c::crc32c(bytes).rotate_right(15).wrapping_add(0xa282_ead8).into()
}
