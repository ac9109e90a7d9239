//! `DeviceResponse` with one document and a device signature (ISO/IEC 18013-5, 8.3.2.1.2.2 and 9.1.3).
//!
//! Elements that only the device has signed are no claims of the issuer, and are ignored. `deviceMac` is not supported.

use std::ops::Range;

use crypto::issuer::VerifyingKey;

use super::cbor::Cursor;
use super::issuer_auth::Sign1;
use super::write::{NULL, array, bytes, embedded, map, text};
use super::{ISSUER_AUTH, IssuerSigned, NAME_SPACES};
use crate::error::{Part, Problem, Result, shown};

/// The protected header `{alg: ES256}`.
const ES256: &[u8] = &[0xa1, 0x01, 0x26];

/// The document of a response. Its digests match; its signatures are unchecked.
pub(crate) struct Document {
    pub(crate) issuer_signed: IssuerSigned,
    /// The device's signature, and the file range of its name spaces.
    device: Option<(Sign1, Range<usize>)>,
}

impl Document {
    pub(crate) fn read(file: &[u8]) -> Result<Self> {
        let mut cursor = Cursor::new(file, 0..file.len(), Part::File);
        let response = cursor.members("DeviceResponse")?;
        cursor.finish()?;
        let wrong = |at, what, expected| cursor.refused(at, Problem::Wrong { what, expected });
        if response.get("status")?.unsigned("status")? != 0 {
            return Err(wrong(0, "the status of the response", "0"));
        }
        let [document]: [_; 1] = (response.get("documents")?.array("documents")?.try_into())
            .map_err(|_| wrong(0, "documents", "a list of one document"))?;
        let at = document.start;
        let document = cursor.item(document).members("Document")?;
        let issuer_signed = IssuerSigned::read(file, document.get("issuerSigned")?.skip()?)?;
        if document.get("docType")?.text("docType")? != issuer_signed.mso.doc_type {
            return Err(wrong(at, "docType", "the one that the issuer signed"));
        }
        let Some(mut device) = document.find("deviceSigned") else {
            return Ok(Self { issuer_signed, device: None });
        };
        let device = device.members("deviceSigned")?;
        let auth = device.get("deviceAuth")?.members("deviceAuth")?;
        if auth.find("deviceMac").is_some() {
            let problem = Problem::Unsupported { what: "deviceAuth", found: shown("deviceMac") };
            return Err(cursor.refused(at, problem));
        }
        let signature = Sign1::read(file, auth.get("deviceSignature")?.skip()?, true)
            .map_err(|error| wrong(error.at, "deviceSignature", "a supported COSE_Sign1"))?;
        Ok(Self { issuer_signed, device: Some((signature, device.get(NAME_SPACES)?.skip()?)) })
    }

    pub(crate) fn has_device_signature(&self) -> bool {
        self.device.is_some()
    }

    /// Whether this key has signed the document for this session.
    pub(crate) fn is_signed_by_device(
        &self,
        file: &[u8],
        key: &VerifyingKey,
        transcript: &[u8],
    ) -> bool {
        self.device.as_ref().is_some_and(|(signature, spaces)| {
            let doc_type = &self.issuer_signed.mso.doc_type;
            let payload = authentication(transcript, doc_type, &file[spaces.clone()]);
            signature.is_by(file, key, Some(&payload))
        })
    }
}

/// `DeviceAuthenticationBytes`.
fn authentication(transcript: &[u8], doc_type: &str, spaces: &[u8]) -> Vec<u8> {
    embedded(&array(&[&text("DeviceAuthentication"), transcript, &text(doc_type), spaces]))
}

/// A document with the elements that the holder has selected.
#[derive(Clone)]
pub(crate) struct Draft {
    doc_type: String,
    issuer_signed: Vec<u8>,
}

impl Draft {
    /// Keeps the items with these numbers, in the order of the claims.
    pub(crate) fn new(file: &[u8], source: &IssuerSigned, numbers: &[usize]) -> Self {
        let space = |number: &usize| source.claims[*number].space.as_deref().unwrap_or_default();
        let spaces = numbers.chunk_by(|one, next| space(one) == space(next)).map(|numbers| {
            let items = numbers.iter().map(|number| &file[source.items[*number].clone()]);
            (space(&numbers[0]), array(&items.collect::<Vec<_>>()))
        });
        let mut members = vec![(ISSUER_AUTH, file[source.auth.range.clone()].to_vec())];
        // The standard allows no empty map here.
        if !numbers.is_empty() {
            members.push((NAME_SPACES, map(&spaces.collect::<Vec<_>>())));
        }
        Self { doc_type: source.mso.doc_type.clone(), issuer_signed: map(&members) }
    }

    /// The bytes that the device key signs with ES256.
    pub(crate) fn message(&self, transcript: &[u8]) -> Vec<u8> {
        let payload = authentication(transcript, &self.doc_type, &embedded(&map(&[])));
        Sign1::message(ES256, &bytes(&payload))
    }

    /// Encodes the `DeviceResponse`.
    pub(crate) fn response(self, signature: Option<&[u8]>) -> Vec<u8> {
        let mut document =
            vec![("docType", text(&self.doc_type)), ("issuerSigned", self.issuer_signed)];
        if let Some(signature) = signature {
            let sign1 = array(&[&bytes(ES256), &map(&[]), NULL, &bytes(signature)]);
            let auth = map(&[("deviceSignature", sign1)]);
            let device = map(&[("deviceAuth", auth), (NAME_SPACES, embedded(&map(&[])))]);
            document.push(("deviceSigned", device));
        }
        let documents = array(&[&map(&document)]);
        map(&[("status", vec![0]), ("version", text("1.0")), ("documents", documents)])
    }
}
