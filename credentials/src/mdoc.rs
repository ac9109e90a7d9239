//! mdoc parser: `IssuerSigned` of ISO/IEC 18013-5, 8.3.2.1.2.2, alone or in a `Document`, as CBOR, hex or base64.
//!
//! Every item must match its digest in the mobile security object (MSO), computed over the original bytes, and the
//! key of the certificate in `x5chain` must have signed the MSO.
//!
//! Not checked: trust in the certificate, device authentication. The issuer's signature does not cover the
//! certificate, so changes to parts of it other than the key go unnoticed.

mod cbor;
pub(crate) mod device;
mod issuer_auth;
mod mso;
pub(crate) mod write;

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;

use crate::claim::Claim;
use crate::details::{Binding, Checked, Details};
use crate::encoding::{any_base64, base64url, plain_base64url};
use crate::error::{CredentialError, Part, Problem, Result, shown};
use crate::format::Format;
use crate::parsed::Parsed;
use crate::signer::Signer;

use cbor::Cursor;
use issuer_auth::Sign1;
use mso::Mso;

const NAME_SPACES: &str = "nameSpaces";
const ISSUER_AUTH: &str = "issuerAuth";

/// Characters of an encoded mdoc that suffice to recognize it.
const START: usize = 256;

/// A parsed and verified mdoc.
#[derive(Debug)]
pub struct Mdoc(pub(crate) Parsed);

impl Mdoc {
    /// Whether the file looks like an mdoc, damaged or not.
    pub(crate) fn resembles(file: &[u8]) -> bool {
        resembles_cbor(file) || is_hex(file) || is_base64(file)
    }

    /// Parses and verifies a file. Fails for damage, for signatures other than ES256, ES384 and EdDSA,
    /// and for digests other than SHA-2.
    pub fn read(file: &[u8]) -> Result<Self> {
        let bytes = decode(file)?;
        let start = file.len() - file.trim_ascii_start().len();
        // Converts the offset of a byte to that of its character. Line breaks are not counted.
        let offset = |at| {
            if is_hex(file) {
                start + at * 2
            } else if is_base64(file) {
                start + at * 4 / 3
            } else {
                at
            }
        };
        Self::read_cbor(&bytes).map_err(|error| CredentialError { at: offset(error.at), ..error })
    }

    /// The decoded content.
    pub fn details(&self) -> &Details {
        &self.0.details
    }

    fn read_cbor(file: &[u8]) -> Result<Self> {
        let (auth, spaces) = IssuerSigned::split(file, issuer_signed(file)?)?;
        let signer = auth.verify(file, None)?;
        let IssuerSigned { auth, mso, claims, .. } = IssuerSigned::join(file, auth, spaces)?;
        let signed: usize = mso.digests.values().map(BTreeMap::len).sum();
        let deviations = [
            auth.is_bare.then_some("the payload of issuerAuth is not a byte string"),
            (mso.binding == Binding::None).then_some("deviceKeyInfo is missing"),
        ];
        let notes =
            deviations.iter().flatten().map(|what| format!("verifiers may refuse it: {what}"));
        let details = Details {
            credential_type: mso.doc_type,
            issuer: signer.name.clone(),
            valid_from: Some(mso.valid_from),
            valid_until: Some(mso.valid_until),
            withheld: signed - claims.len(),
            claims,
            binding: mso.binding,
            checked: Checked::EmbeddedCertificate,
        };
        Ok(Self(Parsed {
            kind: Format::Mdoc.kind(),
            details,
            has_unknown_date: false,
            notes: notes.collect(),
            status: mso.status,
            signer: Some(signer),
        }))
    }
}

/// The issuer's part of an mdoc. Its digests match; its signature is unchecked.
pub(crate) struct IssuerSigned {
    pub(crate) auth: Sign1,
    pub(crate) mso: Mso,
    pub(crate) claims: Vec<Claim>,
    /// The item of each claim.
    items: Items,
}

impl IssuerSigned {
    pub(crate) fn read(file: &[u8], range: Range<usize>) -> Result<Self> {
        let (auth, spaces) = Self::split(file, range)?;
        Self::join(file, auth, spaces)
    }

    fn split(file: &[u8], range: Range<usize>) -> Result<(Sign1, Option<Cursor<'_>>)> {
        let mut cursor = Cursor::new(file, range, Part::IssuerSigned);
        let outer = cursor.members("IssuerSigned")?;
        // The standard allows no other members, so an unknown name means damage.
        if let Some((name, at)) = outer.unknown(&[NAME_SPACES, ISSUER_AUTH]) {
            let problem = Problem::Unsupported { what: "the member", found: shown(name) };
            return Err(cursor.refused(at, problem));
        }
        cursor.finish()?;
        Ok((Sign1::read(file, outer.get(ISSUER_AUTH)?.skip()?, false)?, outer.find(NAME_SPACES)))
    }

    fn join(file: &[u8], auth: Sign1, spaces: Option<Cursor<'_>>) -> Result<Self> {
        let mso = Mso::read(Cursor::new(file, auth.payload.clone(), Part::Mso))?;
        let (mut claims, mut items) = (Vec::new(), Items::new());
        for (space, found) in name_spaces(spaces)? {
            items.extend_from_slice(&found);
            claims.extend(read_items(file, space, found, &mso)?);
        }
        Ok(Self { auth, mso, claims, items })
    }
}

/// Looks for a member name after the CBOR head of its text: at the beginning of the file, or anywhere in a map.
fn resembles_cbor(file: &[u8]) -> bool {
    let is_map = file.first().is_some_and(|head| (0xa0..=0xbf).contains(head));
    let start = &file[..file.len().min(64)];
    let has = |name: &[u8], within: &[u8]| within.windows(name.len()).any(|window| window == name);
    has(b"jnameSpaces", start)
        || has(b"jissuerAuth", if is_map { file } else { start })
        || (is_map && has(b"lissuerSigned", file))
}

/// The first groups of four characters, as far as they belong to an alphabet.
fn start(file: &[u8], belongs: fn(&u8) -> bool) -> Vec<u8> {
    let mut start: Vec<u8> = letters(file).take(START).take_while(belongs).collect();
    start.truncate(start.len() / 4 * 4);
    start
}

fn letters(file: &[u8]) -> impl Iterator<Item = u8> {
    file.iter().copied().filter(|letter| !letter.is_ascii_whitespace())
}

fn is_hex(file: &[u8]) -> bool {
    hex::decode(start(file, u8::is_ascii_hexdigit)).is_ok_and(|start| resembles_cbor(&start))
}

fn is_base64(file: &[u8]) -> bool {
    any_base64(&start(file, |letter| letter.is_ascii_alphanumeric() || b"+/-_".contains(letter)))
        .is_some_and(|start| resembles_cbor(&start))
}

/// The CBOR in a file.
pub(crate) fn decode(file: &[u8]) -> Result<Vec<u8>> {
    let location = Part::File.at(file.len() - file.trim_ascii_start().len());
    if is_hex(file) {
        hex::decode(letters(file).collect::<Vec<_>>()).map_err(|_| {
            location.refused(Problem::Wrong {
                what: "the text",
                expected: "hex with two digits for each byte",
            })
        })
    } else if is_base64(file) {
        base64url(&location, &plain_base64url(file))
    } else {
        Ok(file.to_vec())
    }
}

/// Finds `IssuerSigned`: the whole CBOR, or a member of a `Document`.
pub(crate) fn issuer_signed(file: &[u8]) -> Result<Range<usize>> {
    let mut cursor = Cursor::new(file, 0..file.len(), Part::IssuerSigned);
    let members = cursor.members("IssuerSigned")?;
    if members.find("documents").is_some() {
        return Err(Part::File.at(0).refused(Problem::Presentation));
    }
    let Some(mut inner) = members.find("issuerSigned") else { return Ok(0..file.len()) };
    cursor.finish()?;
    inner.skip()
}

/// Verifies a CWT (RFC 8392) with its certificate, or else with `known`. Returns signer and claims.
pub(crate) fn read_cwt(file: &[u8], known: Option<&Signer>) -> Result<(Signer, ciborium::Value)> {
    let token = Sign1::read(file, 0..file.len(), false)?;
    Ok((token.verify(file, known)?, Cursor::new(file, token.payload, Part::File).value()?))
}

/// File ranges of the `IssuerSignedItemBytes` in a name space.
type Items = Vec<Range<usize>>;

/// Returns the name spaces with their items, in file order.
fn name_spaces(cursor: Option<Cursor<'_>>) -> Result<Vec<(&str, Items)>> {
    let Some(mut cursor) = cursor else { return Ok(Vec::new()) };
    let spaces = cursor.map(NAME_SPACES, "a name space", |cursor| cursor.text("a name space"))?;
    let items = |(name, items)| Ok((name, cursor.item(items).array("the items of a name space")?));
    spaces.into_iter().map(items).collect()
}

/// Checks every item of a name space against its digest and decodes it.
fn read_items(file: &[u8], space: &str, items: Items, mso: &Mso) -> Result<Vec<Claim>> {
    let digests = mso.digests.get(space);
    let mut ids = HashSet::new();
    let mut names = HashSet::new();
    let mut claims = Vec::with_capacity(items.len());
    for (number, item) in (1..).zip(items) {
        let cursor = Cursor::new(file, item.clone(), Part::Item { space: shown(space), number });
        let members = cursor.item(item.clone()).embedded_members("IssuerSignedItemBytes")?;
        members.get("random")?.bytes("random")?;
        let id = members.get("digestID")?.unsigned("digestID")?;
        let name = members.get("elementIdentifier")?.text("elementIdentifier")?.to_owned();
        let value = members.get("elementValue")?.value()?.into();
        let digest = digests.and_then(|digests| digests.get(&id));
        let problem = match digest {
            None => Problem::DigestMissing(id),
            // The digest covers the original bytes, including tag and length (9.1.2.5).
            Some(digest) if mso.hash.digest(&file[item]) != file[digest.clone()] => {
                Problem::DigestDiffers(id)
            }
            _ if !ids.insert(id) => Problem::Repeated("its digest id"),
            _ if !names.insert(name.clone()) => Problem::Repeated("its element"),
            _ => {
                let space = Some(space.to_owned());
                claims.push(Claim { space, name, value, disclosable: true });
                continue;
            }
        };
        return Err(cursor.refused(cursor.at, problem));
    }
    Ok(claims)
}

#[cfg(test)]
mod tests;
