//! Signature of a member, sent beside the signed object: `MemberId 16 ‖ r 32 ‖ s 32`.

use std::fmt;

use crate::ids::MemberId;
use crate::layout::{FormatError, Reader, Writer};
use crate::serial::serde_by_bytes;

/// ES256 signature and its signer. `crypto` verifies it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct MemberSignature {
    /// The signer.
    pub member: MemberId,
    /// `r ‖ s`, with s in the lower half.
    pub signature: [u8; 64],
}

impl MemberSignature {
    /// Length in bytes.
    pub const LEN: usize = 80;
    const WHAT: &'static str = "signature";

    /// Parses exactly one signature.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        Reader::new(Self::WHAT, bytes).exactly(Self::read)
    }

    /// Parses one or more concatenated signatures.
    pub fn parse_all(bytes: &[u8]) -> Result<Vec<Self>, FormatError> {
        let mut reader = Reader::new(Self::WHAT, bytes);
        let mut signatures = Vec::with_capacity(bytes.len() / Self::LEN);
        loop {
            signatures.push(Self::read(&mut reader)?);
            if reader.remaining() == 0 {
                return Ok(signatures);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        Ok(Self {
            member: MemberId::from_bytes(reader.fixed("signer")?),
            signature: reader.fixed("signature")?,
        })
    }

    /// Encodes the signature.
    pub fn encode(&self) -> Vec<u8> {
        Self::encode_all(std::slice::from_ref(self))
    }

    /// Encodes and concatenates signatures.
    pub fn encode_all(signatures: &[Self]) -> Vec<u8> {
        let writer = Writer::with_capacity(signatures.len() * Self::LEN);
        signatures
            .iter()
            .fold(writer, |writer, each| writer.bytes(each.member).bytes(each.signature))
            .finish()
    }
}

impl fmt::Debug for MemberSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MemberSignature({}…)", self.member)
    }
}

serde_by_bytes!(MemberSignature, "signature", encode, MemberSignature::parse);
