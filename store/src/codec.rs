//! Encoding of values and commands: a version byte, then bincode.
//!
//! A value has exactly one encoding. Decoding never panics, takes no more memory than the input justifies,
//! and refuses trailing bytes.
//!
//! Version 1 is bincode 2 in its standard configuration (little-endian, variable-length integers). bincode is
//! unmaintained, so only this file may use it. `tests/store/formats/independent.rs` reads every frozen value
//! with code of its own. A successor therefore replaces this file and not the data.
//!
//! New fields need a new version: see [`crate::formats`].

use bincode::config::{Configuration, Limit, LittleEndian, Varint};
use serde::Serialize;
use serde::de::DeserializeOwned;

#[cfg(test)]
mod tests;

/// The version of every value that has only one. [`crate::formats`] lists the others.
pub(crate) const VERSION: u8 = 1;

/// Maximum length of a value or command in bytes: the largest healing commit that [`types::commit`] admits,
/// with room for its head hashes, wrapping and framing.
pub(crate) const MAX_BYTES: usize = 2 * types::limits::WALLET_BYTES as usize + (32 << 20);

const CONFIG: Configuration<LittleEndian, Varint, Limit<MAX_BYTES>> =
    bincode::config::standard().with_limit::<MAX_BYTES>();

/// Why bytes are not a valid key, value or command.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("there are no bytes")]
    Empty,
    /// A newer release wrote it; `known` is the newest version that this one reads.
    #[error("version {found} is newer than this release, which reads up to {known}")]
    Version { found: u8, known: u8 },
    #[error("{0} bytes follow the value")]
    Trailing(usize),
    /// The bytes are truncated, or contain something that the value cannot have.
    #[error("the bytes are truncated or damaged: {0}")]
    Malformed(String),
}

/// A value that can be stored. A type with several versions implements this instead of [`Serialize`].
pub(crate) trait Encode {
    fn encode(&self) -> Vec<u8>;
}

/// A value that can be read from any of its stored versions.
pub trait Decode: Sized {
    fn decode(bytes: &[u8]) -> Result<Self, DecodeError>;
}

impl<T: Serialize> Encode for T {
    fn encode(&self) -> Vec<u8> {
        encode_with_bodies(self, 0)
    }
}

impl<T: DeserializeOwned> Decode for T {
    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        decode_version(VERSION, bytes)
    }
}

/// Capacity in which most rows fit, so that encoding one allocates once.
const ROW_BYTES: usize = 1024;

pub(crate) fn encode<T: Encode>(value: &T) -> Vec<u8> {
    value.encode()
}

/// As [`encode`], for a value with so many bytes of bodies. A buffer that had to grow would copy them again.
pub(crate) fn encode_with_bodies<T: Serialize>(value: &T, body_bytes: usize) -> Vec<u8> {
    write(VERSION, value, ROW_BYTES + body_bytes)
}

/// As [`encode`], for the fields of a later version.
pub(crate) fn encode_version<T: Serialize>(version: u8, value: &T) -> Vec<u8> {
    write(version, value, ROW_BYTES)
}

fn write<T: Serialize>(version: u8, value: &T, capacity: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(capacity);
    bytes.push(version);
    let written = bincode::serde::encode_into_std_write(value, &mut bytes, CONFIG);
    // Writing to memory cannot fail, and every type encoded here knows its length in advance.
    debug_assert!(written.is_ok(), "a value that bincode cannot write");
    bytes
}

/// Decodes a value from all of `bytes`.
pub(crate) fn decode<T: Decode>(bytes: &[u8]) -> Result<T, DecodeError> {
    T::decode(bytes)
}

/// As [`decode`], for the fields of the version `known`.
pub(crate) fn decode_version<T: DeserializeOwned>(
    known: u8,
    bytes: &[u8],
) -> Result<T, DecodeError> {
    let (version, rest) = bytes.split_first().ok_or(DecodeError::Empty)?;
    if *version != known {
        return Err(DecodeError::Version { found: *version, known });
    }
    let (value, read) =
        bincode::serde::borrow_decode_from_slice(rest, CONFIG).map_err(malformed)?;
    match rest.len() - read {
        0 => Ok(value),
        left => Err(DecodeError::Trailing(left)),
    }
}

/// Reports only the kind of damage: the library's message may quote the data.
fn malformed(error: bincode::error::DecodeError) -> DecodeError {
    use bincode::error::DecodeError as Cause;
    DecodeError::Malformed(match error {
        Cause::UnexpectedEnd { .. } => "unexpected end".into(),
        Cause::LimitExceeded => "a length above every limit".into(),
        Cause::UnexpectedVariant { .. } | Cause::InvalidBooleanValue(_) => "unknown variant".into(),
        Cause::OtherString(reason) => reason,
        _ => "another value than expected".into(),
    })
}

/// Bounds on stored numbers that later code increments or adds.
pub(crate) mod count {
    use serde::de::{Deserialize, Deserializer, Error};
    use types::SignedHead;
    use types::ids::Slot;

    /// Maximum of every stored counter. Counters up to it can be incremented and added without overflow.
    pub(crate) const MAX: u64 = 1 << 62;

    fn require<T, E: Error>(holds: bool, value: T) -> Result<T, E> {
        if holds { Ok(value) } else { Err(E::custom("a count above every limit")) }
    }

    pub(crate) fn any<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        let count = u64::deserialize(deserializer)?;
        require(count <= MAX, count)
    }

    /// Bounds the sequence number of a head.
    pub(crate) fn head<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SignedHead, D::Error> {
        let head = SignedHead::deserialize(deserializer)?;
        require(head.head().seq <= MAX, head)
    }

    /// Bounds a number of groups. Each group has at least one slot.
    pub(crate) fn groups<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
        let groups = u32::deserialize(deserializer)?;
        require((1..=u32::from(Slot::COUNT)).contains(&groups), groups)
    }
}

/// Encodes a `Vec<u8>` as a byte string; serde would otherwise visit it one element at a time.
pub(crate) mod blob {
    use serde::de::{Deserializer, Error, Visitor};
    use serde::ser::Serializer;

    pub(crate) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(bytes)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<u8>, D::Error> {
        deserializer.deserialize_bytes(Bytes)
    }

    struct Bytes;

    impl Visitor<'_> for Bytes {
        type Value = Vec<u8>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("bytes")
        }

        fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
            Ok(bytes.to_vec())
        }
    }
}
