//! Frames of a snapshot.
//!
//! ```text
//! frame   = "HFsn" ‖ fmt 01 ‖ kind u8 ‖ number u64 ‖ length u32 ‖ payload ‖ crc32c u32      big-endian
//!
//! kind 1, header, once, first:
//!   group u32 ‖ position ‖ membership ‖ digest 32
//!   position   = 00, or 01 ‖ term u64 ‖ leader u64 ‖ index u64
//!   membership = 00, or 01 ‖ term u64 ‖ leader u64 ‖ index u64 ‖ length u32 ‖ bytes
//! kind 2, rows, any number of times:
//!   (key length u8 ‖ key ‖ value length u32 ‖ value)*    at least one; keys strictly ascending, across frames too
//! kind 3, end, once, last:
//!   rows u64
//! ```
//!
//! `number` counts the frames from 0, so that a lost, repeated or moved frame is detected. The checksum is
//! CRC-32C over everything before it. It finds damage in transit, and the digest finds the rest. Keys have no
//! group and incarnation. The row with the applied position is left out, because the header contains it.
//! Values are stored as in [`crate::rows`].

use types::ids::GroupId;
use types::layout::{FormatError, Reader, Writer};

use super::SnapshotMeta;
use crate::digest::StateDigest;
use crate::entry::Position;
use crate::keys::KEY_MAX;
use crate::rows::MembershipAt;

/// The first bytes of every frame.
pub const MAGIC: &[u8; 4] = b"HFsn";
const WHAT: &str = "snapshot frame";

/// A frame of rows is closed when its payload has reached this many bytes.
pub const FRAME_TARGET: usize = 256 << 10;
/// Maximum length of a frame: its target and one row, with far more room than today's limits need.
pub const FRAME_MAX: usize = FRAME_TARGET + (32 << 20);

/// A key, without its prefix, and its value.
pub type Row<'a> = (&'a [u8], &'a [u8]);

/// A parsed frame. The end has the number of rows.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Frame<'a> {
    Header(SnapshotMeta),
    Rows(Vec<Row<'a>>),
    End(u64),
}

pub(super) fn header(meta: &SnapshotMeta) -> Vec<u8> {
    frame(0, 1, &write_meta(Writer::default(), meta).finish())
}

pub(super) fn rows(number: u64, payload: &[u8]) -> Vec<u8> {
    frame(number, 2, payload)
}

pub(super) fn end(number: u64, rows: u64) -> Vec<u8> {
    frame(number, 3, &rows.to_be_bytes())
}

fn frame(number: u64, kind: u8, payload: &[u8]) -> Vec<u8> {
    let mut bytes = Writer::with_capacity(payload.len() + 32)
        .magic(MAGIC)
        .u8(kind)
        .u64(number)
        .u32(payload.len() as u32)
        .bytes(payload)
        .finish();
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&checksum.to_be_bytes());
    bytes
}

/// Appends a row to the payload of a frame.
pub fn push_row(payload: &mut Vec<u8>, (key, value): Row<'_>) {
    // `KEY_MAX` and the codec bound both lengths.
    payload.push(key.len() as u8);
    payload.extend_from_slice(key);
    payload.extend_from_slice(&(value.len() as u32).to_be_bytes());
    payload.extend_from_slice(value);
}

/// Writes the payload of a header.
pub(crate) fn write_meta(writer: Writer, meta: &SnapshotMeta) -> Writer {
    let position = |writer: Writer, at: Option<&Position>| match at {
        Some(at) => writer.u8(1).u64(at.term).u64(at.leader).u64(at.index),
        None => writer.u8(0),
    };
    let writer = position(writer.u32(meta.group.0), meta.position.as_ref());
    let membership = meta.membership.as_ref();
    let writer = position(writer, membership.map(|at| &at.position));
    let writer = match membership {
        Some(at) => writer.u32(at.bytes.len() as u32).bytes(&at.bytes),
        None => writer,
    };
    writer.bytes(meta.digest.to_bytes())
}

/// Parses a frame, which must have the number `expected`.
pub(super) fn parse(bytes: &[u8], expected: u64) -> Result<Frame<'_>, FormatError> {
    let mut reader = Reader::new(WHAT, bytes);
    reader.require(bytes.len() <= FRAME_MAX, "length", "that of a frame")?;
    reader.magic(MAGIC)?;
    let kind = reader.u8("kind")?;
    if !(1..=3).contains(&kind) {
        return Err(reader.unknown("kind", kind.into(), 3));
    }
    let number = reader.u64("number")?;
    reader.require(number == expected, "number", "the next frame's")?;
    let length = reader.u32("length")?;
    let mut payload = reader.part(WHAT, length as usize)?;
    let checksum = crc32c::crc32c(&bytes[..bytes.len() - reader.remaining()]);
    let found = reader.u32("checksum")?;
    reader.require(found == checksum, "checksum", "that of the frame's bytes")?;
    reader.finish()?;
    let frame = match kind {
        1 => Frame::Header(read_meta(&mut payload)?),
        2 => return read_rows(payload).map(Frame::Rows),
        _ => Frame::End(payload.u64("number of rows")?),
    };
    payload.finish()?;
    Ok(frame)
}

/// Reads the payload of a header and leaves the rest to the caller.
pub(crate) fn read_meta(reader: &mut Reader<'_>) -> Result<SnapshotMeta, FormatError> {
    let group = GroupId(reader.u32("group")?);
    let position = read_position(reader)?;
    let membership = match read_position(reader)? {
        Some(position) => {
            let length = reader.u32("membership length")?;
            let bytes = reader.bytes("membership", length as usize)?.to_vec();
            Some(MembershipAt { position, bytes })
        }
        None => None,
    };
    let digest = StateDigest::from_bytes(reader.fixed("digest")?);
    Ok(SnapshotMeta { group, position, membership, digest })
}

fn read_position(reader: &mut Reader<'_>) -> Result<Option<Position>, FormatError> {
    let flag = reader.u8("position")?;
    reader.require(flag <= 1, "position", "there (1) or not (0)")?;
    if flag == 0 {
        return Ok(None);
    }
    let (term, leader) = (reader.u64("term")?, reader.u64("leader")?);
    Ok(Some(Position { term, leader, index: reader.u64("index")? }))
}

/// Reads rows to the end; there is at least one.
pub fn read_rows(mut reader: Reader<'_>) -> Result<Vec<Row<'_>>, FormatError> {
    let mut rows = Vec::new();
    while rows.is_empty() || reader.remaining() > 0 {
        let length = reader.u8("key length")?;
        reader.require(usize::from(length) <= KEY_MAX, "key length", "that of a key")?;
        let key = reader.bytes("key", length.into())?;
        let length = reader.u32("value length")?;
        rows.push((key, reader.bytes("value", length as usize)?));
    }
    Ok(rows)
}
