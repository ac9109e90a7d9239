//! Reader and writer for fixed big-endian layouts.
//!
//! A [`Reader`] never reads past its end and never panics, and [`Reader::finish`] refuses trailing bytes.
//! Errors name the object, the byte and the rule, never the content.

use thiserror::Error;

use crate::suite::Suite;

/// The only format number in use.
pub const FORMAT: u8 = 1;

/// Reason why bytes could not be parsed as an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{what}, byte {offset}: {problem}")]
pub struct FormatError {
    /// Object that was parsed.
    pub what: &'static str,
    /// Offset of the invalid field from the start of the input.
    pub offset: usize,
    /// Rule that the bytes break.
    pub problem: Problem,
}

/// Rule that the bytes break.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Problem {
    #[error("the bytes end before the {field} does; they were cut")]
    Short { field: &'static str },
    #[error("bytes follow the end")]
    Trailing,
    #[error("{expected} bytes are needed, there are {found}")]
    Length { expected: usize, found: usize },
    #[error("the magic is another object's")]
    Magic,
    /// The reader needs an update and must not guess.
    #[error(
        "{field} {found} is newer than this version, which knows up to {known}; update Holdfast"
    )]
    Update { field: &'static str, found: u32, known: u32 },
    #[error("the {field} must not be 0")]
    Zero { field: &'static str },
    #[error("the {field} must be {allowed}")]
    Value { field: &'static str, allowed: &'static str },
    #[error("the {field} are not strictly ascending")]
    Unsorted { field: &'static str },
    #[error("there may be at most {max} {field}")]
    TooMany { field: &'static str, max: usize },
    #[error("it is not written in hex, two digits for each byte")]
    NotHex,
}

impl FormatError {
    /// Creates an error.
    pub const fn new(what: &'static str, offset: usize, problem: Problem) -> Self {
        Self { what, offset, problem }
    }

    /// Error for a value of the wrong length.
    pub const fn length(what: &'static str, expected: usize, found: usize) -> Self {
        Self::new(what, 0, Problem::Length { expected, found })
    }

    /// Whether a newer version of Holdfast could read the object. The client then becomes read-only and
    /// reports it.
    pub const fn is_update(&self) -> bool {
        matches!(self.problem, Problem::Update { .. })
    }
}

/// Reads a layout from start to end.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    what: &'static str,
    rest: &'a [u8],
    offset: usize,
    /// Offset of the last field read, for errors about its value.
    field_at: usize,
}

impl<'a> Reader<'a> {
    /// Creates a reader of `bytes`. Errors call the object `what`.
    pub const fn new(what: &'static str, bytes: &'a [u8]) -> Self {
        Self { what, rest: bytes, offset: 0, field_at: 0 }
    }

    /// Reads `len` bytes. Errors call them `field`.
    pub fn bytes(&mut self, field: &'static str, len: usize) -> Result<&'a [u8], FormatError> {
        self.field_at = self.offset;
        let Some((head, rest)) = self.rest.split_at_checked(len) else {
            return Err(self.error(Problem::Short { field }));
        };
        self.rest = rest;
        self.offset += len;
        Ok(head)
    }

    /// Reads `N` bytes.
    pub fn fixed<const N: usize>(&mut self, field: &'static str) -> Result<[u8; N], FormatError> {
        self.array(field).copied()
    }

    /// Reads `N` bytes without copying them.
    pub fn array<const N: usize>(
        &mut self,
        field: &'static str,
    ) -> Result<&'a [u8; N], FormatError> {
        let bytes = self.bytes(field, N)?;
        bytes.first_chunk().ok_or(self.error(Problem::Short { field }))
    }

    /// Reads bytes after their length, a `u32`.
    pub fn sized(&mut self, field: &'static str) -> Result<&'a [u8], FormatError> {
        let len = self.u32(field)?;
        self.bytes(field, len as usize)
    }

    /// Reads a text after its length in bytes, a `u8`.
    pub fn text(&mut self, field: &'static str) -> Result<String, FormatError> {
        let len = self.u8(field)?;
        let text = str::from_utf8(self.bytes(field, len.into())?);
        text.map(str::to_owned).map_err(|_| self.error(Problem::Value { field, allowed: "UTF-8" }))
    }

    /// Reads a boolean, written as 0 or 1.
    pub fn flag(&mut self, field: &'static str) -> Result<bool, FormatError> {
        let number = self.u8(field)?;
        self.require(number <= 1, field, "0 or 1")?;
        Ok(number == 1)
    }

    /// Reads magic and format.
    pub fn magic(&mut self, magic: &[u8; 4]) -> Result<(), FormatError> {
        if self.fixed::<4>("magic")? != *magic {
            return Err(self.error(Problem::Magic));
        }
        match self.u8("format")? {
            FORMAT => Ok(()),
            other => Err(self.unknown("format", other.into(), FORMAT.into())),
        }
    }

    /// Reads the common start of signed and encrypted objects: magic, format, suite.
    pub fn opening(&mut self, magic: &[u8; 4]) -> Result<Suite, FormatError> {
        self.magic(magic)?;
        self.suite("suite")
    }

    /// Reads a suite.
    pub fn suite(&mut self, field: &'static str) -> Result<Suite, FormatError> {
        let number = self.u16(field)?;
        Suite::new(number)
            .ok_or_else(|| self.unknown(field, number.into(), Suite::LATEST.get().into()))
    }

    /// Error for a number outside `1..=known`. Zero is invalid; a higher number needs an update.
    pub const fn unknown(&self, field: &'static str, found: u32, known: u32) -> FormatError {
        self.error(if found == 0 {
            Problem::Zero { field }
        } else {
            Problem::Update { field, found, known }
        })
    }

    /// Refuses the last field read unless `holds` is true.
    pub fn require(
        &self,
        holds: bool,
        field: &'static str,
        allowed: &'static str,
    ) -> Result<(), FormatError> {
        if holds { Ok(()) } else { Err(self.error(Problem::Value { field, allowed })) }
    }

    /// Returns a reader for the next `len` bytes. Its errors keep the offsets of the whole input.
    pub fn part(&mut self, what: &'static str, len: usize) -> Result<Reader<'a>, FormatError> {
        let offset = self.offset;
        let bytes = self.bytes(what, len)?;
        Ok(Reader { what, rest: bytes, offset, field_at: offset })
    }

    /// Reads all remaining bytes.
    pub fn rest(&mut self) -> &'a [u8] {
        self.field_at = self.offset;
        self.offset += self.rest.len();
        std::mem::take(&mut self.rest)
    }

    /// Number of remaining bytes.
    pub const fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Refuses trailing bytes.
    pub const fn finish(self) -> Result<(), FormatError> {
        if self.rest.is_empty() {
            Ok(())
        } else {
            Err(FormatError::new(self.what, self.offset, Problem::Trailing))
        }
    }

    /// Reads one object that must fill the rest.
    pub(crate) fn exactly<T>(
        mut self,
        read: impl FnOnce(&mut Self) -> Result<T, FormatError>,
    ) -> Result<T, FormatError> {
        let object = read(&mut self)?;
        self.finish().map(|()| object)
    }

    /// Error about the last field read.
    pub const fn error(&self, problem: Problem) -> FormatError {
        FormatError::new(self.what, self.field_at, problem)
    }
}

/// Writes a layout from start to end.
#[derive(Clone, Debug, Default)]
pub struct Writer {
    bytes: Vec<u8>,
}

impl Writer {
    /// Creates a writer with room for `capacity` bytes.
    pub fn with_capacity(capacity: usize) -> Self {
        Self { bytes: Vec::with_capacity(capacity) }
    }

    /// Writes magic and format.
    #[must_use]
    pub fn magic(self, magic: &[u8; 4]) -> Self {
        self.bytes(magic).u8(FORMAT)
    }

    /// Writes magic, format and suite.
    #[must_use]
    pub fn opening(self, magic: &[u8; 4], suite: Suite) -> Self {
        self.magic(magic).u16(suite.get())
    }

    /// Writes bytes unchanged.
    #[must_use]
    pub fn bytes(mut self, bytes: impl AsRef<[u8]>) -> Self {
        self.bytes.extend_from_slice(bytes.as_ref());
        self
    }

    /// Writes bytes after their length, a `u32`. Limits keep them far below 4 GiB.
    #[must_use]
    pub fn sized(self, bytes: impl AsRef<[u8]>) -> Self {
        self.u32(bytes.as_ref().len() as u32).bytes(bytes)
    }

    /// Writes a text after its length in bytes, a `u8`. A longer text is truncated.
    #[must_use]
    pub fn text(self, text: &str) -> Self {
        let text = &text[..text.floor_char_boundary(u8::MAX.into())];
        self.u8(text.len() as u8).bytes(text)
    }

    /// Writes a boolean as 0 or 1.
    #[must_use]
    pub fn flag(self, value: bool) -> Self {
        self.u8(value.into())
    }

    /// Returns the written bytes.
    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }
}

macro_rules! numbers {
    ($($number:ident)*) => {
        /// Big-endian numbers.
        impl Reader<'_> {$(
            #[doc = concat!("Reads a `", stringify!($number), "`.")]
            pub fn $number(&mut self, field: &'static str) -> Result<$number, FormatError> {
                self.fixed(field).map($number::from_be_bytes)
            }
        )*}

        /// Big-endian numbers.
        impl Writer {$(
            #[doc = concat!("Writes a `", stringify!($number), "`.")]
            #[must_use]
            pub fn $number(self, value: $number) -> Self {
                self.bytes(value.to_be_bytes())
            }
        )*}
    };
}
numbers!(u8 u16 u32 u64);

/// Declares an enum whose numbers are part of the format. `$what` names it in errors, and each variant has its
/// own name.
macro_rules! kinds {
    (
        $(#[$doc:meta])*
        $name:ident, $what:literal {
            $($(#[$variant_doc:meta])* $variant:ident = $number:literal, $text:literal;)*
        }
    ) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum $name {$(
            $(#[$variant_doc])*
            $variant = $number,
        )*}

        impl $name {
            /// All kinds, by number.
            pub const ALL: [Self; [$($number),*].len()] = [$(Self::$variant),*];

            pub(crate) fn read(
                reader: &mut $crate::layout::Reader<'_>,
            ) -> Result<Self, $crate::layout::FormatError> {
                match reader.u8($what)? {
                    $($number => Ok(Self::$variant),)*
                    other => Err(reader.unknown($what, other.into(), Self::ALL.len() as u32)),
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(match self {
                    $(Self::$variant => $text,)*
                })
            }
        }
    };
}
pub(crate) use kinds;

/// Refuses a list whose keys are not strictly ascending.
pub fn strictly_ascending<T: Ord>(
    what: &'static str,
    field: &'static str,
    keys: impl IntoIterator<Item = T>,
) -> Result<(), FormatError> {
    let is_ascending = keys.into_iter().is_sorted_by(|one, next| one < next);
    is_ascending.then_some(()).ok_or(FormatError::new(what, 0, Problem::Unsorted { field }))
}

#[cfg(test)]
mod tests;
