//! Mobile security object (MSO): the part that the issuer signed (ISO/IEC 18013-5, 9.1.2.4).

use std::collections::BTreeMap;
use std::ops::Range;

use types::PublicKey;

use super::cbor::Cursor;
use crate::details::Binding;
use crate::encoding::HashAlgorithm;
use crate::error::{Problem, Result, shown};
use crate::key::{self, Thumbprint};
use crate::moment::Moment;
use crate::parsed::Reference;

/// Tag of an RFC 3339 date and time (RFC 8949, 3.4.1).
const DATE_TIME: u64 = 0;
const HASH_ALGORITHMS: [&str; 3] = ["SHA-256", "SHA-384", "SHA-512"];

/// File range of each digest, by name space and digest id.
pub(super) type Digests = BTreeMap<String, BTreeMap<u64, Range<usize>>>;

pub(crate) struct Mso {
    pub(super) hash: HashAlgorithm,
    pub(super) digests: Digests,
    pub(super) binding: Binding,
    pub(crate) device_key: Option<PublicKey>,
    pub(crate) doc_type: String,
    pub(crate) status: Option<Reference>,
    /// `None` if it is missing or malformed. Only verifiers refuse that.
    pub(crate) signed: Option<Moment>,
    pub(crate) valid_from: Moment,
    pub(crate) valid_until: Moment,
}

impl Mso {
    pub(super) fn read(cursor: Cursor<'_>) -> Result<Self> {
        // Other members are allowed: those of later editions.
        let members = cursor.embedded_members("MobileSecurityObjectBytes")?;
        // Version 1 with any minor version.
        supported(members.get("version")?, "version", |text| text.starts_with("1.").then_some(()))?;
        let hash = |text: &str| HashAlgorithm::find(HASH_ALGORITHMS, text);
        let validity = members.get("validityInfo")?.members("validityInfo")?;
        let (device_key, binding) = match members.find("deviceKeyInfo") {
            // Only P-256 keys have a thumbprint here. A credential with another key is device-bound too.
            Some(mut info) => {
                let key = key::of_cose(&info.members("deviceKeyInfo")?.get("deviceKey")?.value()?);
                (key, key.map_or(Binding::Unnamed, |key| Binding::Key(Thumbprint::of(&key))))
            }
            None => (None, Binding::None),
        };
        Ok(Self {
            hash: supported(members.get("digestAlgorithm")?, "digestAlgorithm", hash)?,
            digests: value_digests(members.get("valueDigests")?)?,
            binding,
            device_key,
            status: members
                .find("status")
                .map(|mut status| Reference::of_cbor(status.value().ok())),
            doc_type: members.get("docType")?.text("docType")?.to_owned(),
            signed: validity.find("signed").and_then(|signed| date_time(signed, "signed").ok()),
            valid_from: date_time(validity.get("validFrom")?, "validFrom")?,
            valid_until: date_time(validity.get("validUntil")?, "validUntil")?,
        })
    }
}

/// Reads a text that `parse` must accept.
fn supported<T>(
    mut cursor: Cursor<'_>,
    what: &'static str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<T> {
    let at = cursor.at;
    let text = cursor.text(what)?;
    let unsupported = || cursor.refused(at, Problem::Unsupported { what, found: shown(text) });
    parse(text).ok_or_else(unsupported)
}

fn value_digests(mut cursor: Cursor<'_>) -> Result<Digests> {
    let mut spaces = Digests::new();
    let space = |cursor: &mut Cursor<'_>| cursor.text("a name space").map(str::to_owned);
    for (space, digests) in cursor.map("valueDigests", "a name space", space)? {
        let what = "the digests of a name space";
        let id = "a digest id";
        let digests = cursor.item(digests).map(what, id, |cursor| cursor.unsigned(id))?;
        let digests = digests.into_iter().map(|(id, digest)| {
            let digest = cursor.item(digest).bytes("a digest")?;
            Ok((id, digest))
        });
        spaces.insert(space, digests.collect::<Result<_, _>>()?);
    }
    Ok(spaces)
}

fn date_time(mut cursor: Cursor<'_>, what: &'static str) -> Result<Moment> {
    let at = cursor.at;
    let expected = "an RFC 3339 date and time (tag 0)";
    cursor.tag(DATE_TIME, what, expected)?;
    let moment = Moment::parse(cursor.text(what)?);
    moment.ok_or_else(|| cursor.refused(at, Problem::Wrong { what, expected }))
}
