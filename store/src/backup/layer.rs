//! A layer of a group's backup: the chunks with the rows that differ from the layers below it.
//!
//! ```text
//! layer = 00 ‖ chunks  |  01 ‖ reference to a list ‖ bytes of its chunks u64                    big-endian
//! list  = "HFbl" ‖ fmt 01 ‖ chunks
//! chunks = u32 × reference;  reference = SHA-256 32 ‖ length u32 ‖ rows u32, or the number of chunks of a list
//! ```
//!
//! The lowest layer, the base, has all rows. In later ones, an empty value deletes its key.

use std::ops::Range;

use types::layout::{FormatError, Reader, Writer};

use super::chunk::{self, Chunk, ChunkRef};
use super::file_hash;

const LIST_MAGIC: &[u8; 4] = b"HFbl";
/// Longer lists get a file of their own, so that a manifest stays small however large its groups are.
const INLINE_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Layer {
    /// The manifest names the chunks, in order.
    Inline(Vec<ChunkRef>),
    /// A file names them. It is stored like a chunk, unless it is `embedded`.
    Listed { list: ChunkRef, bytes: u64, embedded: Option<Embedded> },
}

/// The place of a long list within a manifest. Another manifest may name that list only once it has a file of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Embedded {
    pub file: String,
    pub range: Range<u64>,
}

impl Embedded {
    /// The list's own file, from the bytes in the range.
    pub fn to_list(bytes: &[u8]) -> Vec<u8> {
        Writer::default().magic(LIST_MAGIC).bytes(bytes).finish()
    }
}

impl Layer {
    /// Total length of its chunks.
    pub fn bytes(&self) -> u64 {
        match self {
            Layer::Inline(chunks) => chunks.iter().map(|chunk| u64::from(chunk.length)).sum(),
            Layer::Listed { bytes, .. } => *bytes,
        }
    }

    pub fn chunk_count(&self) -> u64 {
        match self {
            Layer::Inline(chunks) => chunks.len() as u64,
            Layer::Listed { list, .. } => list.rows.into(),
        }
    }

    /// Moves a long list of chunks to a file, which the caller must store.
    pub fn move_long_list(&mut self) -> Option<Chunk> {
        let chunks = match self {
            Layer::Inline(chunks) if chunks.len() > INLINE_MAX => chunks,
            _ => return None,
        };
        let bytes = write_chunks(Writer::default().magic(LIST_MAGIC), chunks).finish();
        let (length, rows) = (bytes.len() as u32, chunks.len() as u32);
        let list = ChunkRef { hash: file_hash(&bytes), length, rows };
        *self = Layer::Listed { list, bytes: self.bytes(), embedded: None };
        Some(Chunk { name: list, bytes })
    }

    /// Frees the memory of a long list that ends at this offset of a file, and notes its place.
    pub fn leave_long_list(&mut self, file: &str, end: u64) {
        if let Some(Chunk { name: list, bytes }) = self.move_long_list() {
            let length = (bytes.len() - Embedded::to_list(&[]).len()) as u64;
            let embedded =
                Embedded { file: file.to_owned(), range: end.saturating_sub(length)..end };
            *self = Layer::Listed { list, bytes: self.bytes(), embedded: Some(embedded) };
        }
    }

    /// Parses the file of a [`Layer::Listed`].
    pub fn parse_list(bytes: &[u8]) -> Result<Vec<ChunkRef>, FormatError> {
        let mut reader = Reader::new("list of chunks", bytes);
        reader.magic(LIST_MAGIC)?;
        let chunks = read_chunks(&mut reader)?;
        reader.finish().map(|()| chunks)
    }

    pub(super) fn write(&self, writer: Writer) -> Writer {
        match self {
            Layer::Inline(chunks) => write_chunks(writer.u8(0), chunks),
            Layer::Listed { list, bytes, .. } => write_reference(writer.u8(1), list).u64(*bytes),
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        match reader.u8("kind of layer")? {
            0 => read_chunks(reader).map(Layer::Inline),
            1 => Ok(Layer::Listed {
                list: read_reference(reader)?,
                bytes: reader.u64("bytes of a layer")?,
                embedded: None,
            }),
            other => Err(reader.unknown("kind of layer", other.into(), 1)),
        }
    }
}

pub(super) fn write_chunks(writer: Writer, chunks: &[ChunkRef]) -> Writer {
    chunks.iter().fold(writer.u32(chunks.len() as u32), write_reference)
}

pub(super) fn read_chunks(reader: &mut Reader<'_>) -> Result<Vec<ChunkRef>, FormatError> {
    let mut chunks = Vec::new();
    for _ in 0..reader.u32("chunks")? {
        let chunk = read_reference(reader)?;
        reader.require(
            chunk.length as usize <= chunk::LONGEST,
            "length of a chunk",
            "a chunk's",
        )?;
        chunks.push(chunk);
    }
    Ok(chunks)
}

fn write_reference(writer: Writer, chunk: &ChunkRef) -> Writer {
    writer.bytes(chunk.hash).u32(chunk.length).u32(chunk.rows)
}

fn read_reference(reader: &mut Reader<'_>) -> Result<ChunkRef, FormatError> {
    Ok(ChunkRef {
        hash: reader.fixed("hash of a chunk")?,
        length: reader.u32("length of a chunk")?,
        rows: reader.u32("rows of a chunk")?,
    })
}
