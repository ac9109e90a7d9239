//! The wallet key, encrypted for one member (docs/internals/formats.md, Key grant).
//!
//! ```text
//! Seal = MemberId 16 ‖ suite u16 ‖ len u16 = 113 ‖ enc 65 ‖ ct 48
//! ```
//!
//! Only the signature of the link that contains the grant authenticates it.

use std::fmt;

use crate::ids::MemberId;
use crate::layout::{FormatError, Reader, Writer};
use crate::suite::Suite;

/// HPKE ciphertext of a wallet key for one member.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyGrant {
    /// Recipient.
    pub member: MemberId,
    /// Suite of the encryption.
    pub suite: Suite,
    /// Encapsulated key: an uncompressed point, checked when the grant is opened.
    pub enc: [u8; 65],
    /// Encrypted wallet key and its tag.
    pub ct: [u8; 48],
}

impl KeyGrant {
    /// Length in bytes.
    pub const LEN: usize = 133;
    const BODY_LEN: u16 = 113;

    /// Parses exactly one grant.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        Reader::new("key grant", bytes).exactly(Self::read)
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let member = MemberId::from_bytes(reader.fixed("key grant's member")?);
        let suite = reader.suite("key grant's suite")?;
        let len = reader.u16("key grant's length")?;
        reader.require(len == Self::BODY_LEN, "key grant's length", "113")?;
        let enc: [u8; 65] = reader.fixed("encapsulated key")?;
        reader.require(enc[0] == 4, "encapsulated key", "uncompressed, beginning with 04")?;
        Ok(Self { member, suite, enc, ct: reader.fixed("encrypted wallet key")? })
    }

    pub(crate) fn write(&self, writer: Writer) -> Writer {
        writer
            .bytes(self.member)
            .u16(self.suite.get())
            .u16(Self::BODY_LEN)
            .bytes(self.enc)
            .bytes(self.ct)
    }

    /// Encodes the grant.
    pub fn encode(&self) -> Vec<u8> {
        self.write(Writer::with_capacity(Self::LEN)).finish()
    }
}

impl fmt::Debug for KeyGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyGrant(to {})", self.member)
    }
}
