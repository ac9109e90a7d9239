//! Verifies the checksums of all blocks of a table. A scan by RocksDB would also read each body from its blob file.
//!
//! [`super::options`] fixes the format at version 6:
//!
//! ```text
//! data blocks | partitions of the filter and the index | their top levels, properties | metaindex | 53 footer
//! block: contents | 1 compression | 4 checksum
//! footer: 5 markers | 4 checksum | 4 salt of all checksums | 4 length of the metaindex | 36 zeros and markers
//! ```

use std::io;

use twox_hash::XxHash3_64;

use super::direct_file::{DirectFile, number};

const FOOTER_BYTES: u64 = 53;
const TRAILER_BYTES: u64 = 5;

#[derive(Debug, thiserror::Error)]
pub(super) enum TableError {
    #[error("wrong checksum at offset {0}")]
    Damaged(u64),
    /// Tables of the first formats may have a compressed index.
    #[error("only RocksDB can read the index")]
    UnknownIndex,
    #[error(transparent)]
    Io(#[from] io::Error),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Block {
    offset: u64,
    length: u64,
}

struct Table<'a, 'b> {
    file: &'a mut DirectFile<'b>,
    salt: u32,
}

/// Verifies a table that should have this length.
pub(super) fn verify(file: &mut DirectFile<'_>, length: u64) -> Result<(), TableError> {
    let (mut table, metaindex) = Table::open(file, length)?;
    let mut blocks = Vec::new();
    for (name, block) in table.entries(metaindex, true)? {
        if name == b"rocksdb.index" {
            blocks.extend(table.data_blocks(block)?);
        } else if name.starts_with(b"partitionedfilter.") {
            blocks.extend(table.listed_in(block)?);
        } else {
            blocks.push(block);
        }
    }
    blocks.sort_unstable();
    blocks.into_iter().try_for_each(|block| table.read(block).map(drop))
}

impl<'a, 'b> Table<'a, 'b> {
    /// Also returns the place of the metaindex.
    fn open(file: &'a mut DirectFile<'b>, length: u64) -> Result<(Self, Block), TableError> {
        let offset = length.saturating_sub(FOOTER_BYTES);
        let mut footer = file.read(offset, FOOTER_BYTES)?.to_vec();
        let (expected, salt) = (number(&footer, 5..9), number(&footer, 9..13) as u32);
        footer.get_mut(5..9).ok_or(TableError::Damaged(offset))?.fill(0);
        if checksum(&footer, salt, offset) != Some(expected) {
            return Err(TableError::Damaged(offset));
        }
        let length = number(&footer, 13..17);
        let metaindex = Block { offset: offset.saturating_sub(length + TRAILER_BYTES), length };
        Ok((Table { file, salt }, metaindex))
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
        Ok(self.entries(index, false)?.into_iter().map(|(_, block)| block).collect())
    }

    fn entries(
        &mut self,
        index: Block,
        has_value_lengths: bool,
    ) -> Result<Vec<(Vec<u8>, Block)>, TableError> {
        let uncompressed = self.read(index)?.strip_suffix(&[0]);
        let entries = uncompressed.and_then(|contents| decode_index(contents, has_value_lengths));
        entries.ok_or(TableError::UnknownIndex)
    }
}

/// An index has its entries, the offset of each, and their number. No key shares its start with the one before.
fn decode_index(contents: &[u8], has_value_lengths: bool) -> Option<Vec<(Vec<u8>, Block)>> {
    let (rest, count) = contents.split_last_chunk()?;
    let offset_bytes = (u32::from_le_bytes(*count) as usize).checked_mul(4)?;
    let mut rest = &rest[..rest.len().checked_sub(offset_bytes)?];
    let mut entries = Vec::new();
    while !rest.is_empty() {
        varint(&mut rest).filter(|shared| *shared == 0)?;
        let key_length = varint(&mut rest)? as usize;
        if has_value_lengths {
            varint(&mut rest)?;
        }
        let key = rest.split_off(..key_length)?.to_vec();
        entries.push((key, Block { offset: varint(&mut rest)?, length: varint(&mut rest)? }));
    }
    Some(entries)
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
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
