//! Public keys in credentials: JWK (RFC 7517), COSE_Key (RFC 9052, 7) and their thumbprints.

use std::fmt;

use coset::iana;
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};
use types::PublicKey;

use crate::encoding::to_base64url;

/// JWK thumbprint of a holder's key with SHA-256 (RFC 7638). Displayed in base64url.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Thumbprint([u8; 32]);

impl Thumbprint {
    /// The thumbprint of a P-256 key.
    pub fn of(key: &PublicKey) -> Self {
        Self(crypto::dpop::thumbprint(key))
    }

    /// The thumbprint of any public JWK; `None` if a required member is missing.
    pub(crate) fn of_jwk(jwk: &Map<String, Value>) -> Option<Self> {
        let members: &[&str] = match jwk.get("kty")?.as_str()? {
            "EC" => &["crv", "kty", "x", "y"],
            "OKP" => &["crv", "kty", "x"],
            "RSA" => &["e", "kty", "n"],
            _ => return None,
        };
        let required = |name: &&str| Some(((*name).to_owned(), jwk.get(*name)?.as_str()?.into()));
        let canonical = Value::Object(members.iter().map(required).collect::<Option<_>>()?);
        Some(Self(Sha256::digest(canonical.to_string()).into()))
    }
}

impl fmt::Display for Thumbprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&to_base64url(self.0))
    }
}

/// The P-256 key with these coordinates; `None` if one is not 32 bytes long or the key is invalid.
pub(crate) fn p256(x: &[u8], y: &[u8]) -> Option<PublicKey> {
    (x.len() == 32 && y.len() == 32).then_some(())?;
    PublicKey::parse(&[&[4], x, y].concat()).ok()
}

/// Reads a `COSE_Key`; `None` unless it is a P-256 key with both coordinates. Other parameters are ignored: some
/// issuers write `kid` as text, which coset refuses.
pub(crate) fn of_cose(key: &ciborium::Value) -> Option<PublicKey> {
    use iana::Ec2KeyParameter::{Crv, X, Y};
    let parameter = |label: i64| {
        let mut found = key.as_map()?.iter().filter(|(name, _)| *name == label.into());
        found.next().filter(|_| found.next().is_none()).map(|(_, value)| value)
    };
    let is_p256 = *parameter(iana::KeyParameter::Kty as i64)? == (iana::KeyType::EC2 as i64).into()
        && *parameter(Crv as i64)? == (iana::EllipticCurve::P_256 as i64).into();
    p256(parameter(X as i64)?.as_bytes()?, parameter(Y as i64)?.as_bytes()?).filter(|_| is_p256)
}
