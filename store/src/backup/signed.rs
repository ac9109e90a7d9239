//! Signed file of a backup: the content, the operator's certificates, the signature.
//!
//! ```text
//! file = "HFbs" ‖ fmt 01 ‖ kind u8 ‖ length u32 ‖ content
//!        ‖ certificates u8 × ( length u16 ‖ DER ), the operator's first ‖ signature 64           big-endian
//! kind: 1 manifest, 2 segment of a journal, 3 reach of a journal, 4 unfinished backup, 5 progress of a drill
//! signature = Sig("holdfast/1 archive", all before it)
//! ```
//!
//! `ops` verifies the signature and the certificates.

use types::layout::{FormatError, Problem, Reader, Writer};

const MAGIC: &[u8; 4] = b"HFbs";
const WHAT: &str = "signed file of a backup";
/// Maximum length of the certificate chain; real chains are shorter.
const CERTIFICATES_MAX: usize = 8;

/// The kind of signed content, with its number in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignedKind {
    Manifest = 1,
    Segment = 2,
    Reach = 3,
    Unfinished = 4,
    Drill = 5,
}

/// A parsed signed file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignedFile<'a> {
    pub content: &'a [u8],
    /// The bytes that the signature covers: all of the file before it.
    pub covered: &'a [u8],
    /// The operator's certificate, DER.
    pub certificate: &'a [u8],
    /// The encoded certificates between it and the authority.
    rest: &'a [u8],
    /// The signature, `r ‖ s`.
    pub signature: &'a [u8; 64],
}

impl<'a> SignedFile<'a> {
    /// Encodes the file up to the signature: the bytes to sign. Fails if there are no certificates or too
    /// many, or a part is too long.
    pub fn to_cover(
        kind: SignedKind,
        content: &[u8],
        certificates: &[impl AsRef<[u8]>],
    ) -> Result<Vec<u8>, FormatError> {
        let problem = Problem::TooMany { field: "certificates", max: CERTIFICATES_MAX };
        let too_many = FormatError::new(WHAT, 0, problem);
        let (Ok(length), 1..=CERTIFICATES_MAX) = (u32::try_from(content.len()), certificates.len())
        else {
            return Err(too_many);
        };
        let mut writer = Writer::with_capacity(content.len() + 1024)
            .magic(MAGIC)
            .u8(kind as u8)
            .u32(length)
            .bytes(content)
            .u8(certificates.len() as u8);
        for certificate in certificates {
            let certificate = certificate.as_ref();
            let length = u16::try_from(certificate.len()).map_err(|_| too_many)?;
            writer = writer.u16(length).bytes(certificate);
        }
        Ok(writer.finish())
    }

    /// Fails if the bytes are not exactly one signed file, or have a newer format or another kind.
    pub fn parse(kind: SignedKind, bytes: &'a [u8]) -> Result<Self, FormatError> {
        let mut reader = Reader::new(WHAT, bytes);
        let length = Self::read_start(kind, &mut reader)?;
        let content = reader.bytes("content", length as usize)?;
        Ok(SignedFile { content, ..Self::read_end(reader, bytes)? })
    }

    /// Reads the fields before the content, and returns its length.
    pub fn read_start(kind: SignedKind, reader: &mut Reader<'_>) -> Result<u32, FormatError> {
        reader.magic(MAGIC)?;
        let found = reader.u8("kind")?;
        reader.require(found == kind as u8, "kind", "that of the file's path")?;
        reader.u32("length")
    }

    /// Parses the bytes after the content. The caller must hash the file itself, because `covered` lacks its start.
    pub fn parse_end(bytes: &'a [u8]) -> Result<Self, FormatError> {
        Self::read_end(Reader::new("signature of a backup", bytes), bytes)
    }

    fn read_end(mut reader: Reader<'a>, bytes: &'a [u8]) -> Result<Self, FormatError> {
        let count = reader.u8("certificates")?;
        let allowed = (1..=CERTIFICATES_MAX).contains(&usize::from(count));
        reader.require(allowed, "certificates", "the operator's, and at most seven more")?;
        let certificate = read_certificate(&mut reader)?;
        let start = bytes.len() - reader.remaining();
        for _ in 1..count {
            read_certificate(&mut reader)?;
        }
        let end = bytes.len() - reader.remaining();
        let signature = reader.array("signature")?;
        reader.finish()?;
        let (covered, rest) = (&bytes[..end], &bytes[start..end]);
        Ok(SignedFile { content: &[], covered, certificate, rest, signature })
    }

    /// The certificates between the operator's and the authority.
    pub fn intermediates(&self) -> impl Iterator<Item = &'a [u8]> {
        let mut reader = Reader::new(WHAT, self.rest);
        std::iter::from_fn(move || read_certificate(&mut reader).ok())
    }
}

fn read_certificate<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], FormatError> {
    let length = reader.u16("length of a certificate")?;
    reader.bytes("certificate", length.into())
}
