//! Placeholders: the data that a device keeps for a signed record that it cannot decrypt.
//!
//! ```text
//! ff ‖ generation u32 ‖ has key u8 ‖ signer 16, or zeros ‖ the last readable value, or nothing
//! ```
//!
//! No CBOR value begins with ff, so earlier versions take it for a record of a newer one. It never leaves the device.

use types::layout::{Reader, Writer};
use types::{MemberId, Secret};

use crate::record::DATA_MAX;

const MARK: u8 = 0xff;
const FIXED_LEN: usize = 22;
const UNKNOWN: MemberId = MemberId::from_bytes([0; 16]);

/// The facts about an unreadable record.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Placeholder<'a> {
    /// Generation of the wallet key that the record names.
    pub generation: u32,
    /// Whether this member has that key. If not, the record may be intact.
    pub has_key: bool,
    /// The member that signed the record, or the invalid grant of its key.
    pub signer: Option<MemberId>,
    /// The encoded record that it replaced on this device; empty if there is none.
    pub last_value: &'a [u8],
}

impl<'a> Placeholder<'a> {
    /// `None` for other data.
    pub fn parse(data: &'a [u8]) -> Option<Self> {
        let mut reader = Reader::new("placeholder", data.strip_prefix(&[MARK])?);
        let generation = reader.u32("generation").ok()?;
        let has_key = reader.u8("has key").ok()? != 0;
        let signer = MemberId::from_bytes(reader.fixed("signer").ok()?);
        let signer = (signer != UNKNOWN).then_some(signer);
        Some(Self { generation, has_key, signer, last_value: data.get(FIXED_LEN..)? })
    }

    /// Leaves out a last value that does not fit.
    pub fn encode(&self) -> Secret {
        let fits = FIXED_LEN + self.last_value.len() <= DATA_MAX;
        let last_value = if fits { self.last_value } else { &[] };
        let writer = Writer::with_capacity(FIXED_LEN + last_value.len())
            .u8(MARK)
            .u32(self.generation)
            .u8(self.has_key.into())
            .bytes(self.signer.unwrap_or(UNKNOWN));
        Secret::new(writer.bytes(last_value).finish())
    }
}

/// Whether a plaintext begins like a CBOR map, as the records of all versions do. Other data could pass for a
/// placeholder or for an omitted record.
pub fn may_be_record(data: &[u8]) -> bool {
    matches!(data.first(), Some(0xa0..=0xbf))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_layout_is_frozen() {
        let bytes = hex::decode("ff000000030107070707070707070707070707070707a0").unwrap();
        let parsed = Placeholder::parse(&bytes).unwrap();
        assert_eq!((parsed.generation, parsed.has_key, parsed.last_value), (3, true, &[0xa0][..]));
        assert_eq!(parsed.signer, Some(MemberId::from_bytes([7; 16])));
        assert_eq!(parsed.encode().expose(), bytes);
        assert!((0..FIXED_LEN).all(|len| Placeholder::parse(&bytes[..len]).is_none()));
    }
}
