//! Reads the blocks of a table, and verifies their checksums. A scan by RocksDB would also read each body from its
//! blob file.
//!
//! [`super::options`] fixes the format at version 6:
//!
//! ```text
//! data blocks | partitions of the filter and the index | their top levels, properties | metaindex | 53 footer
//! block: contents | 1 compression | 4 checksum
//! contents: entries | 4 for the offset of each entry with a whole key | 4 number of those offsets
//! entry: bytes shared with the previous key | length of its rest | length of the value | rest of the key | value
//! key in a data block: key of the row | 1 type | 7 sequence number
//! value of a body in a blob file: 1 type | number of the file | place in the file
//! footer: 5 markers | 4 checksum | 4 salt of all checksums | 4 length of the metaindex | 36 zeros and markers
//! ```

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;

use twox_hash::XxHash3_64;

use super::direct_file::{DirectFile, number};

const FOOTER_BYTES: u64 = 53;
const TRAILER_BYTES: u64 = 5;
const UNCOMPRESSED: u8 = 0;
const KEY_SUFFIX_BYTES: usize = 8;
/// The type of a key whose value is in a blob file.
const IN_BLOB_FILE: u8 = 0x11;

#[derive(Debug, thiserror::Error)]
pub(super) enum TableError {
    #[error("wrong checksum or length at offset {0}")]
    Damaged(u64),
    /// Tables of the first formats may have compressed blocks.
    #[error("only RocksDB can decode a block")]
    UnknownFormat,
    #[error(transparent)]
    Io(#[from] io::Error),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Block {
    offset: u64,
    length: u64,
}

/// A key, and the place of its value in the contents of the block.
type Entry = (Vec<u8>, Range<usize>);

struct Table<'a, 'b> {
    file: &'a mut DirectFile<'b>,
    salt: u32,
}

/// The places of a table's blocks.
#[derive(Default)]
struct Layout {
    /// In the order of their keys.
    data: Vec<Block>,
    /// The partitions of the filter.
    filters: Vec<Block>,
}

/// Verifies a table that should have this length.
pub(super) fn verify(file: &mut DirectFile<'_>, length: u64) -> Result<(), TableError> {
    if file.length != length {
        return Err(TableError::Damaged(file.length.min(length)));
    }
    let (mut table, layout) = Table::open(file, length)?;
    table.verify(layout.filters)?;
    table.verify(layout.data)
}

/// The keys of a table whose values are in one of these blob files.
pub(super) fn keys_in_blob_files(
    file: &mut DirectFile<'_>,
    length: u64,
    numbers: &BTreeSet<u64>,
) -> Result<Vec<Vec<u8>>, TableError> {
    let ((mut table, layout), mut keys) = (Table::open(file, length)?, Vec::new());
    for block in layout.data {
        let (contents, entries) = table.entries(block)?;
        for (key, value) in entries {
            if let Some((key, [IN_BLOB_FILE, ..])) = key.split_last_chunk::<KEY_SUFFIX_BYTES>()
                && let Some(mut pointer) = contents[value].get(1..)
                && varint(&mut pointer).is_some_and(|number| numbers.contains(&number))
            {
                keys.push(key.to_vec());
            }
        }
    }
    Ok(keys)
}

impl<'a, 'b> Table<'a, 'b> {
    /// Opens a table that should have this length, and verifies all blocks but those of its data and its filter.
    fn open(file: &'a mut DirectFile<'b>, length: u64) -> Result<(Self, Layout), TableError> {
        let offset = length.saturating_sub(FOOTER_BYTES);
        let mut footer = file.read(offset, FOOTER_BYTES)?.to_vec();
        let (expected, salt) = (number(&footer, 5..9), number(&footer, 9..13) as u32);
        footer.get_mut(5..9).ok_or(TableError::Damaged(offset))?.fill(0);
        if checksum(&footer, salt, offset) != Some(expected) {
            return Err(TableError::Damaged(offset));
        }
        let length = number(&footer, 13..17);
        let metaindex = Block { offset: offset.saturating_sub(length + TRAILER_BYTES), length };
        let mut table = Table { file, salt };
        let layout = table.layout(metaindex)?;
        Ok((table, layout))
    }

    /// The verified contents of a block other than an index, and its entries.
    fn entries(&mut self, block: Block) -> Result<(&[u8], Vec<Entry>), TableError> {
        let contents = self.contents(block)?;
        Ok((contents, decode_entries(contents).ok_or(TableError::UnknownFormat)?))
    }

    fn layout(&mut self, metaindex: Block) -> Result<Layout, TableError> {
        let (mut layout, mut others) = (Layout::default(), Vec::new());
        let (contents, entries) = self.entries(metaindex)?;
        let contents = contents.to_vec();
        for (name, value) in entries {
            let block = decode_place(&mut &contents[value]).ok_or(TableError::UnknownFormat)?;
            if name == b"rocksdb.index" {
                layout.data = self.data_blocks(block)?;
            } else if name.starts_with(b"partitionedfilter.") {
                layout.filters = self.listed_in(block)?;
            } else {
                others.push(block);
            }
        }
        self.verify(others)?;
        Ok(layout)
    }

    fn verify(&mut self, mut blocks: Vec<Block>) -> Result<(), TableError> {
        blocks.sort_unstable();
        blocks.into_iter().try_for_each(|block| self.read(block).map(drop))
    }

    fn contents(&mut self, block: Block) -> Result<&[u8], TableError> {
        self.read(block)?.strip_suffix(&[UNCOMPRESSED]).ok_or(TableError::UnknownFormat)
    }

    /// The verified contents of a block, followed by the byte for its compression.
    fn read(&mut self, Block { offset, length }: Block) -> Result<&[u8], TableError> {
        let bytes = self.file.read(offset, length.saturating_add(TRAILER_BYTES))?;
        let (covered, stored) = bytes.split_at(bytes.len().saturating_sub(4));
        if checksum(covered, self.salt, offset) != Some(number(stored, 0..4)) {
            return Err(TableError::Damaged(offset));
        }
        Ok(covered)
    }

    /// The data begins the file. So an index that begins elsewhere lists the partitions of an index.
    fn data_blocks(&mut self, index: Block) -> Result<Vec<Block>, TableError> {
        let listed = self.listed_in(index)?;
        if listed.first().is_none_or(|first| first.offset == 0) {
            return Ok(listed);
        }
        let partitions = listed.into_iter().map(|partition| self.listed_in(partition));
        Ok(partitions.collect::<Result<Vec<_>, _>>()?.concat())
    }

    fn listed_in(&mut self, index: Block) -> Result<Vec<Block>, TableError> {
        decode_index(self.contents(index)?).ok_or(TableError::UnknownFormat)
    }
}

fn decode_entries(contents: &[u8]) -> Option<Vec<Entry>> {
    let all = without_offsets(contents)?;
    let (mut rest, mut key, mut entries) = (all, Vec::new(), Vec::new());
    while !rest.is_empty() {
        key.truncate(varint(&mut rest)? as usize);
        let (key_length, value_length) = (varint(&mut rest)? as usize, varint(&mut rest)? as usize);
        key.extend(rest.split_off(..key_length)?);
        let start = all.len() - rest.len();
        rest.split_off(..value_length)?;
        entries.push((key.clone(), start..start + value_length));
    }
    Some(entries)
}

/// The entries of an index have whole keys, and no lengths of their values.
fn decode_index(contents: &[u8]) -> Option<Vec<Block>> {
    let (mut rest, mut blocks) = (without_offsets(contents)?, Vec::new());
    while !rest.is_empty() {
        varint(&mut rest).filter(|shared| *shared == 0)?;
        let key_length = varint(&mut rest)? as usize;
        rest.split_off(..key_length)?;
        blocks.push(decode_place(&mut rest)?);
    }
    Some(blocks)
}

/// A block without offsets has no entries. Repairs by earlier releases have left such blocks of zeros in tables.
fn without_offsets(contents: &[u8]) -> Option<&[u8]> {
    let (rest, count) = contents.split_last_chunk()?;
    match u32::from_le_bytes(*count) as usize {
        0 => Some(&[]),
        count => rest.get(..rest.len().checked_sub(count.checked_mul(4)?)?),
    }
}

fn decode_place(bytes: &mut &[u8]) -> Option<Block> {
    Some(Block { offset: varint(bytes)?, length: varint(bytes)? })
}

pub(super) fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let last = bytes.iter().position(|byte| *byte < 0x80)?;
    let digits = bytes.split_off(..=last)?.iter().rev();
    Some(digits.fold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)))
}

/// RocksDB hashes the last byte by itself, and mixes in the place of the block.
fn checksum(bytes: &[u8], salt: u32, offset: u64) -> Option<u64> {
    let (last, rest) = bytes.split_last()?;
    let hash = XxHash3_64::oneshot(rest) as u32 ^ u32::from(*last).wrapping_mul(0x6b90_83d9);
    let place = (offset as u32).wrapping_add((offset >> 32) as u32);
    Some(hash.wrapping_add(salt ^ place).into())
}

#[test]
fn a_block_of_zeros_from_an_earlier_repair_has_no_entries() {
    assert_eq!(decode_entries(&[0; 4_000]), Some(Vec::new()));
    assert!(decode_index(&[0; 4_000]).unwrap().is_empty());
}
