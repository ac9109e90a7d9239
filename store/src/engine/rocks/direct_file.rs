//! Reads a file in large pieces, past the page cache.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{OFlags, fcntl_setfl};

const PIECE_BYTES: u64 = 1 << 20;
/// Direct I/O needs addresses, offsets and lengths that are multiples of this.
const ALIGNMENT: u64 = 4 << 10;
/// Above the size of any row or block.
const BYTES_MAX: u64 = 64 << 20;

pub(super) struct DirectFile<'a> {
    file: File,
    pub(super) length: u64,
    buffer: Vec<u8>,
    /// The part of the file that the buffer has.
    piece: Range<u64>,
    /// Called before each piece.
    pause: &'a mut dyn FnMut(),
}

impl<'a> DirectFile<'a> {
    pub(super) fn open(path: &Path, pause: &'a mut dyn FnMut()) -> io::Result<Self> {
        let file = File::open(path)?;
        // Some file systems have no direct I/O.
        let _ = fcntl_setfl(&file, OFlags::DIRECT);
        let length = file.metadata()?.len();
        Ok(DirectFile { file, length, buffer: Vec::new(), piece: 0..0, pause })
    }

    /// Returns no bytes if the file does not have them all.
    pub(super) fn read(&mut self, offset: u64, length: u64) -> io::Result<&[u8]> {
        let end = offset.saturating_add(length);
        if end > self.length || length > BYTES_MAX {
            return Ok(&[]);
        }
        if offset < self.piece.start || end > self.piece.end {
            let start = offset - offset % ALIGNMENT;
            self.load(start..end.max(start + PIECE_BYTES).min(self.length))?;
        }
        let at = self.padding() + (offset - self.piece.start) as usize;
        Ok(&self.buffer[at..][..length as usize])
    }

    /// Reads the whole file, only to see that the device can.
    pub(super) fn read_all(&mut self) -> io::Result<()> {
        let mut offsets = (0..self.length).step_by(PIECE_BYTES as usize);
        offsets.try_for_each(|offset| self.read(offset, 1).map(drop))
    }

    fn padding(&self) -> usize {
        self.buffer.as_ptr().addr().wrapping_neg() % ALIGNMENT as usize
    }

    fn load(&mut self, piece: Range<u64>) -> io::Result<()> {
        (self.pause)();
        self.piece = 0..0;
        let needed = (piece.end - piece.start) as usize;
        let aligned = needed.next_multiple_of(ALIGNMENT as usize);
        if self.buffer.len() < aligned + ALIGNMENT as usize {
            self.buffer = vec![0; aligned + ALIGNMENT as usize];
        }
        let at = self.padding();
        let bytes = &mut self.buffer[at..][..aligned];
        match self.file.read_at(bytes, piece.start) {
            Ok(read) if read >= needed => {}
            Err(error) if error.kind() != io::ErrorKind::InvalidInput => return Err(error),
            // A short read, or a file system with another alignment.
            _ => {
                fcntl_setfl(&self.file, OFlags::empty())?;
                self.file.read_exact_at(&mut bytes[..needed], piece.start)?;
            }
        }
        self.piece = piece;
        Ok(())
    }
}

/// The little-endian number in this part of the bytes; 0 if they are too short.
pub(super) fn number(bytes: &[u8], part: Range<usize>) -> u64 {
    let bytes = bytes.get(part).unwrap_or_default();
    bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
