//! Signs SD-JWT VCs (RFC 9901), mdocs (ISO 18013-5) and status list tokens, all with ES256.

use std::io::Read;
use std::ops::Range;

use base64::{Engine, prelude::BASE64_STANDARD};
use ciborium::Value as Cbor;
use coset::{AsCborValue, CoseKeyBuilder, CoseSign1Builder, HeaderBuilder, iana};
use crypto::{es256::SoftwareKey, jwk, jws};
use flate2::{Compression, read::ZlibEncoder};
use serde_json::{Map, Value, json};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};
use types::{PublicKey, Secret, hash::sha256};

use crate::error::{Error, Result, signing};

/// Names that SD-JWT VC keeps for itself.
const RESERVED: [&str; 10] =
    ["iss", "vct", "iat", "nbf", "exp", "cnf", "status", "_sd", "_sd_alg", "..."];

/// A key with its certificate.
pub struct Signer {
    /// The private key.
    pub key: SoftwareKey,
    /// Certificates in DER, from the leaf on, without the anchor.
    pub chain: Vec<Vec<u8>>,
    /// The leaf in PEM.
    pub certificate_pem: String,
    /// The private key in PKCS #8 and PEM.
    pub key_pem: Secret,
}

/// The content of one copy of a credential.
#[derive(Clone)]
pub struct Content {
    /// The `iss` of an SD-JWT VC.
    pub issuer: String,
    /// The `vct`, or the `docType` and name space.
    pub credential_type: String,
    /// A JSON object with the claims about the holder.
    pub claims: Value,
    /// The key to which the copy is bound.
    pub holder: PublicKey,
    /// The validity period, in Unix seconds.
    pub validity_s: Range<u64>,
    /// The URI of a status list, and the index in it.
    pub status: Option<(String, u64)>,
}

impl Content {
    /// That of a driving licence lacks the end of its type.
    fn name_space(&self) -> &str {
        self.credential_type.trim_end_matches(".mDL")
    }

    fn status(&self) -> Option<Value> {
        let (uri, index) = self.status.as_ref()?;
        Some(json!({ "status_list": { "idx": index, "uri": uri } }))
    }
}

impl Signer {
    /// Signs a JWT that has the chain in its header.
    pub fn jwt(&self, typ: &str, claims: &Value) -> Result<String> {
        let x5c: Vec<_> = self.chain.iter().map(|der| BASE64_STANDARD.encode(der)).collect();
        let header = json!({ "typ": typ, "x5c": x5c });
        jws::sign(&mut rand::rng(), &self.key, &header, claims).map_err(signing)
    }

    /// Signs an SD-JWT VC. Each member of an object is a disclosure; arrays are disclosed whole.
    pub fn sd_jwt(&self, content: &Content) -> Result<String> {
        let mut disclosures = String::new();
        let mut payload = json!({
            "iss": content.issuer, "vct": content.credential_type,
            "iat": content.validity_s.start, "exp": content.validity_s.end,
            "cnf": { "jwk": jwk::encode(&content.holder) },
            "_sd": conceal(members(&content.claims)?, &mut disclosures), "_sd_alg": "sha-256",
        });
        if let Some(status) = content.status() {
            payload["status"] = status;
        }
        Ok(format!("{}~{disclosures}", self.jwt("dc+sd-jwt", &payload)?))
    }

    /// Signs an mdoc, and returns its `IssuerSigned`. Each claim at the top is one element.
    pub fn mdoc(&self, content: &Content) -> Result<Vec<u8>> {
        let (mut items, mut digests) = (Vec::new(), Vec::new());
        for (id, (name, value)) in (0_u64..).zip(members(&content.claims)?) {
            let item = embed(&map([
                ("digestID", id.into()),
                ("random", Cbor::Bytes(rand::random::<[u8; 16]>().into())),
                ("elementIdentifier", name.as_str().into()),
                ("elementValue", Cbor::serialized(value).map_err(signing)?),
            ]))?;
            digests.push((id.into(), Cbor::Bytes(sha256([&encode(&item)?[..]]).into())));
            items.push(item);
        }
        let chain = match &self.chain[..] {
            [leaf] => leaf.clone().into(),
            chain => Cbor::Array(chain.iter().cloned().map(Cbor::Bytes).collect()),
        };
        let sign = |message: &[u8]| self.key.sign(&mut rand::rng(), message).map(Vec::from);
        let signed = CoseSign1Builder::new()
            .protected(HeaderBuilder::new().algorithm(iana::Algorithm::ES256).build())
            .unprotected(
                HeaderBuilder::new().value(iana::HeaderParameter::X5Chain as i64, chain).build(),
            )
            .payload(encode(&embed(&security_object(content, digests)?)?)?)
            .try_create_signature(&[], sign);
        encode(&map([
            ("nameSpaces", map([(content.name_space(), Cbor::Array(items))])),
            ("issuerAuth", signed.map_err(signing)?.build().to_cbor_value().map_err(signing)?),
        ]))
    }

    /// Signs a status list as a JWT with four bits per entry. `statuses` has one byte per entry.
    pub fn status_list(
        &self,
        uri: &str,
        statuses: &[u8],
        validity_s: Range<u64>,
        ttl_s: u64,
    ) -> Result<String> {
        let pack = |pair: &[u8]| pair[0] & 15 | pair.get(1).map_or(0, |high| high << 4);
        let (packed, mut list) = (Vec::from_iter(statuses.chunks(2).map(pack)), Vec::new());
        let mut encoder = ZlibEncoder::new(&packed[..], Compression::default());
        encoder.read_to_end(&mut list).map_err(signing)?;
        let claims = json!({
            "sub": uri, "iat": validity_s.start, "exp": validity_s.end, "ttl": ttl_s,
            "status_list": { "bits": 4, "lst": jws::encode(list) },
        });
        self.jwt("statuslist+jwt", &claims)
    }
}

/// The claims, if a credential can have them.
pub(crate) fn members(claims: &Value) -> Result<&Map<String, Value>> {
    let claims = claims.as_object().ok_or(Error::Claims)?;
    let is_reserved = RESERVED.iter().any(|name| claims.contains_key(*name));
    if is_reserved { Err(Error::Claims) } else { Ok(claims) }
}

/// Appends a disclosure for each member, and returns their sorted digests.
fn conceal(members: &Map<String, Value>, disclosures: &mut String) -> Vec<String> {
    let mut digests = Vec::new();
    for (name, value) in members {
        let value = match value {
            Value::Object(inner) => json!({ "_sd": conceal(inner, disclosures) }),
            other => other.clone(),
        };
        let salt = jws::encode(rand::random::<[u8; 16]>());
        let disclosure = jws::encode(json!([salt, name, value]).to_string());
        digests.push(jws::encode(sha256([disclosure.as_bytes()])));
        disclosures.extend([&disclosure, "~"]);
    }
    digests.sort_unstable();
    digests
}

fn security_object(content: &Content, digests: Vec<(Cbor, Cbor)>) -> Result<Cbor> {
    let (x, y) = content.holder.as_bytes()[1..].split_at(32);
    let key = CoseKeyBuilder::new_ec2_pub_key(iana::EllipticCurve::P_256, x.into(), y.into());
    let (from, until) = (date(content.validity_s.start)?, date(content.validity_s.end)?);
    let status = content.status().map(|status| Cbor::serialized(&status)).transpose();
    let members = [
        ("version", "1.0".into()),
        ("digestAlgorithm", "SHA-256".into()),
        ("valueDigests", map([(content.name_space(), Cbor::Map(digests))])),
        ("deviceKeyInfo", map([("deviceKey", key.build().to_cbor_value().map_err(signing)?)])),
        ("docType", content.credential_type.as_str().into()),
        (
            "validityInfo",
            map([("signed", from.clone()), ("validFrom", from), ("validUntil", until)]),
        ),
    ];
    Ok(map(members.into_iter().chain(status.map_err(signing)?.map(|status| ("status", status)))))
}

fn date(time_s: u64) -> Result<Cbor> {
    let time = OffsetDateTime::from_unix_timestamp(time_s.try_into().map_err(signing)?);
    Ok(Cbor::Tag(0, Box::new(time.map_err(signing)?.format(&Rfc3339).map_err(signing)?.into())))
}

fn map<K: AsRef<str>>(members: impl IntoIterator<Item = (K, Cbor)>) -> Cbor {
    Cbor::Map(members.into_iter().map(|(name, value)| (name.as_ref().into(), value)).collect())
}

fn encode(value: &Cbor) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    ciborium::into_writer(value, &mut bytes).map_err(signing)?;
    Ok(bytes)
}

fn embed(value: &Cbor) -> Result<Cbor> {
    Ok(Cbor::Tag(24, Box::new(encode(value)?.into())))
}
