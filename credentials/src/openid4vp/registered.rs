//! Verifiers that a wallet knows in advance, by a client id without a prefix (OpenID4VP 1.0, 5.9.2).

use crypto::issuer::VerifyingKey;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::signer::Signer;
use crate::status::TrustAnchors;

/// A client id with the public keys that may sign its requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisteredVerifier {
    client_id: String,
    certificates: TrustAnchors,
    jwks: Vec<Value>,
}

impl RegisteredVerifier {
    /// Reads the verifier's own certificates, a JWK or a JWK set. Only their keys count. The error is for the user.
    pub fn new(client_id: &str, file: &[u8]) -> Result<Self, String> {
        if client_id.is_empty() || client_id.contains(':') {
            return Err("a pre-registered client id is not empty, and has no colon".into());
        }
        let json =
            crypto::typed::decode(file).and_then(|text| crypto::json::parse(text.as_bytes()).ok());
        let mut jwks =
            json.map_or(Vec::new(), |it| it["keys"].as_array().cloned().unwrap_or(vec![it]));
        if jwks.iter().any(|jwk| jwk.get("d").is_some()) {
            return Err("the file has a private key; use the verifier's public keys".into());
        }
        jwks.retain(|jwk| jwk["use"] != "enc");
        let certificates = TrustAnchors::parse(file).unwrap_or_default();
        let verifier = Self { client_id: client_id.to_owned(), certificates, jwks };
        if verifier.keys().next().is_none() {
            return Err(
                "the file has no usable certificate, and no JWK on P-256, P-384, P-521 or Ed25519"
                    .into(),
            );
        }
        Ok(verifier)
    }

    /// The client id.
    pub fn client_id(&self) -> &str {
        &self.client_id
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = VerifyingKey> {
        let certificates = self.certificates.certificates().iter();
        let certified = certificates.filter_map(|der| Signer::of_chain(0, vec![der.clone()]).ok());
        certified.chain(self.jwks.iter().filter_map(Signer::of_jwk)).map(|signer| signer.key)
    }
}
