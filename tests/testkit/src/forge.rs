//! Test credentials with arbitrary defects and valid signatures.

#![allow(missing_docs, reason = "tests")]

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use ciborium::Value as Cbor;
use crypto::{Secret32, es256::SoftwareKey};
use rand::{rand_core::UnwrapErr, rngs::SysRng};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use types::PublicKey;

fn to_base64url(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

/// The holder's key of the examples in RFC 9901.
pub const HOLDER_JWK: &str = r#"{"kty":"EC","crv":"P-256","d":"5K5SCos8zf9zRemGGUl6yfok-_NiiryNZsvANWMhF-I","x":"TCAER19Zvu3OHF4j4W4vfSVoHIP1ILilDls7vCeGemc","y":"ZxjiWWbZMQGHVWKVQ4hbSIirsVfuecCE6t4jT9F2HZQ"}"#;

/// The public half of [`HOLDER_JWK`].
pub fn holder_jwk() -> Value {
    let mut jwk: Value = serde_json::from_str(HOLDER_JWK).unwrap();
    jwk.as_object_mut().unwrap().remove("d");
    jwk
}

/// The key that signs the test credentials.
fn issuer() -> SoftwareKey {
    SoftwareKey::from_bytes(Secret32::new(&[7; 32])).unwrap()
}

pub fn issuer_key() -> PublicKey {
    *issuer().public()
}

/// The issuer key of the examples in RFC 9901 (appendix A.5).
pub fn rfc_9901_key() -> PublicKey {
    let x = "6f6f1de0cc19323c3cfb4d021b8c5f9e7f522cc54c335f5296a66955bfee36d4";
    let y = "5efe735b0ba869381d4ba855e37c88ea00704e78ee92615042727f902c73aa4f";
    PublicKey::parse(&hex::decode(format!("04{x}{y}")).unwrap()).unwrap()
}

fn sign(key: &SoftwareKey, signed: &[u8]) -> Vec<u8> {
    key.sign(&mut UnwrapErr(SysRng), signed).unwrap().to_vec()
}

/// Encodes a disclosure with a fixed salt: `[salt, name, value]` or `[salt, value]`.
pub fn disclosure(content: &Value) -> String {
    let mut members = vec![json!("c2FsdA")];
    members.extend(content.as_array().unwrap().iter().cloned());
    to_base64url(Value::Array(members).to_string())
}

pub fn digest(disclosure: &str) -> String {
    to_base64url(Sha256::digest(disclosure))
}

/// The usual header of an SD-JWT VC.
pub fn header() -> Value {
    json!({"alg": "ES256", "typ": "dc+sd-jwt"})
}

pub fn sd_jwt(header: &Value, payload: &Value, disclosures: &[String]) -> String {
    sd_jwt_of_text(&header.to_string(), &payload.to_string(), disclosures)
}

/// A signed SD-JWT from JSON text.
pub fn sd_jwt_of_text(header: &str, payload: &str, disclosures: &[String]) -> String {
    let signed = format!("{}.{}", to_base64url(header), to_base64url(payload));
    let signature = to_base64url(sign(&issuer(), signed.as_bytes()));
    let disclosures: String = disclosures.iter().map(|text| format!("{text}~")).collect();
    format!("{signed}.{signature}~{disclosures}")
}

/// An SD-JWT VC that is bound to [`HOLDER_JWK`]. Every call returns a different signature.
pub fn bound_sd_jwt(mut payload: Value) -> Vec<u8> {
    payload["cnf"] = json!({"jwk": holder_jwk()});
    sd_jwt(&header(), &payload, &[]).into_bytes()
}

pub fn cbor(value: &Cbor) -> Vec<u8> {
    let mut bytes = Vec::new();
    ciborium::into_writer(value, &mut bytes).unwrap();
    bytes
}

fn embedded(bytes: Vec<u8>) -> Vec<u8> {
    cbor(&Cbor::Tag(24, Box::new(Cbor::Bytes(bytes))))
}

/// Builder of an mdoc with one name space, `org.example`. The fields select its defects.
pub struct MdocForge {
    /// Digest id, element name and value of each item.
    pub items: Vec<(u64, String, Cbor)>,
    /// Number of items at the end without a digest.
    pub unsigned_items: usize,
    pub name_spaces: bool,
    /// Members of the MSO to replace, or to omit if `None`.
    pub mso: Vec<(&'static str, Option<Cbor>)>,
    pub algorithm: Option<i64>,
    pub protected: Vec<(Cbor, Cbor)>,
    pub unprotected: Vec<(Cbor, Cbor)>,
    pub certificate: Option<Vec<u8>>,
    /// The private key that signs the MSO.
    pub sign_with: [u8; 32],
    /// Whether the `COSE_Sign1` has a tag.
    pub tagged: bool,
    /// Whether the byte string around the MSO is missing.
    pub bare: bool,
    /// Whether the outer maps have indefinite length.
    pub indefinite: bool,
    /// Whether the item lengths use four bytes.
    pub long_lengths: bool,
}

impl Default for MdocForge {
    fn default() -> Self {
        let portrait = Cbor::Bytes(vec![1, 2, 3]);
        Self {
            items: vec![(0, "family_name".into(), "Doe".into()), (1, "portrait".into(), portrait)],
            unsigned_items: 0,
            name_spaces: true,
            mso: Vec::new(),
            algorithm: Some(-7),
            protected: Vec::new(),
            unprotected: Vec::new(),
            certificate: Some(certificate(&issuer_key())),
            sign_with: [7; 32],
            tagged: false,
            bare: false,
            indefinite: false,
            long_lengths: false,
        }
    }
}

impl MdocForge {
    pub fn issue(&self) -> Vec<u8> {
        let items: Vec<Vec<u8>> = self.items.iter().map(|item| self.item(item)).collect();
        let map = |count: u8| if self.indefinite { 0xbf } else { 0xa0 + count };
        let end: &[u8] = if self.indefinite { &[0xff] } else { &[] };
        let mut file = vec![map(1 + u8::from(self.name_spaces))];
        if self.name_spaces {
            file.extend([&cbor(&"nameSpaces".into())[..], &[map(1)]].concat());
            file.extend([&cbor(&"org.example".into())[..], &[0x80 + items.len() as u8]].concat());
            file.extend([&items.concat()[..], end].concat());
        }
        file.extend(cbor(&"issuerAuth".into()));
        file.extend([&self.issuer_auth(&items)[..], end].concat());
        file
    }

    fn item(&self, (id, name, value): &(u64, String, Cbor)) -> Vec<u8> {
        let item = cbor(&Cbor::Map(vec![
            ("digestID".into(), (*id).into()),
            ("random".into(), Cbor::Bytes(vec![5; 16])),
            ("elementIdentifier".into(), name.as_str().into()),
            ("elementValue".into(), value.clone()),
        ]));
        let len = (item.len() as u32).to_be_bytes();
        match self.long_lengths {
            false => embedded(item),
            true => [&[0xd8, 24, 0x5a][..], &len, &item].concat(),
        }
    }

    fn issuer_auth(&self, items: &[Vec<u8>]) -> Vec<u8> {
        let mut protected = self.protected.clone();
        let mut unprotected = self.unprotected.clone();
        protected.extend(self.algorithm.iter().map(|number| (1.into(), (*number).into())));
        let chain = self.certificate.iter().map(|der| (33.into(), Cbor::Bytes(der.clone())));
        unprotected.extend(chain);
        let protected = Cbor::Bytes(cbor(&Cbor::Map(protected)));
        let mso = cbor(&Cbor::Map(self.mso(items)));
        let payload = if self.bare {
            Cbor::Tag(24, Box::new(Cbor::Bytes(mso)))
        } else {
            Cbor::Bytes(embedded(mso))
        };
        let nothing = Cbor::Bytes(Vec::new());
        let signed = vec!["Signature1".into(), protected.clone(), nothing, payload.clone()];
        let key = SoftwareKey::from_bytes(Secret32::new(&self.sign_with)).unwrap();
        let signature = Cbor::Bytes(sign(&key, &cbor(&Cbor::Array(signed))));
        let sign1 = Cbor::Array(vec![protected, Cbor::Map(unprotected), payload, signature]);
        cbor(&if self.tagged { Cbor::Tag(18, Box::new(sign1)) } else { sign1 })
    }

    fn mso(&self, items: &[Vec<u8>]) -> Vec<(Cbor, Cbor)> {
        let mut digests: Vec<(Cbor, Cbor)> = Vec::new();
        let signed = items.len() - self.unsigned_items;
        for ((id, ..), item) in self.items.iter().zip(items).take(signed) {
            if digests.iter().all(|(known, _)| *known != Cbor::from(*id)) {
                digests.push(((*id).into(), Cbor::Bytes(Sha256::digest(item).to_vec())));
            }
        }
        let device = issuer_key();
        let (x, y) = device.as_bytes()[1..].split_at(32);
        let [x, y] = [x, y].map(|coordinate| Cbor::Bytes(coordinate.to_vec()));
        let key = [(1, 2.into()), (-1, 1.into()), (-2, x), (-3, y)];
        let key = Cbor::Map(key.into_iter().map(|(label, value)| (label.into(), value)).collect());
        let validity = [("validFrom", "2020"), ("validUntil", "2030")].map(|(name, year)| {
            let date = format!("{year}-01-01T00:00:00Z");
            (name.into(), Cbor::Tag(0, Box::new(date.into())))
        });
        let members = [
            ("version", "1.0".into()),
            ("digestAlgorithm", "SHA-256".into()),
            ("valueDigests", Cbor::Map(vec![("org.example".into(), Cbor::Map(digests))])),
            ("deviceKeyInfo", Cbor::Map(vec![("deviceKey".into(), key)])),
            ("docType", "org.example.1".into()),
            ("validityInfo", Cbor::Map(validity.to_vec())),
        ];
        let changed = |(name, value): (&'static str, Cbor)| {
            let change = self.mso.iter().find(|(member, _)| *member == name);
            let value = change.map_or(Some(value), |(_, replacement)| replacement.clone());
            Some((name.into(), value?))
        };
        members.into_iter().filter_map(changed).collect()
    }
}

/// A certificate for `key` with the subject "Forge". Its own signature is invalid.
pub fn certificate(key: &PublicKey) -> Vec<u8> {
    // Made with `openssl req -new -x509`. A fixed file keeps the length of the credentials constant.
    let mut der = include_bytes!("forge.der").to_vec();
    // Subject key: a BIT STRING of 66 bytes without unused bits, holding an uncompressed point.
    let at = der.windows(4).position(|head| head == [0x03, 0x42, 0x00, 0x04]).unwrap() + 3;
    der[at..at + 65].copy_from_slice(key.as_bytes());
    der
}
