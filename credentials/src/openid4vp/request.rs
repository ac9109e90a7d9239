//! The parameters of a request (OpenID4VP 1.0, section 5), and the session transcripts of mdocs (appendix B.2.6).

use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crypto::dpop::thumbprint;
use crypto::ecdh_es::{ALGORITHM, Encryption, Recipient};
use crypto::es256::SoftwareKey;
use crypto::{jwk, jws};
use rand::CryptoRng;
use serde_json::{Value, json};
use types::PublicKey;
use types::hash::sha256;

use super::wire::{optional, required, secure_url, without_nulls, write_link};
use super::{ProtocolError, REQUEST_TYPE, Result, malformed};
use crate::dcql::Query;
use crate::error::shown;
use crate::mdoc::write::{NULL, array, bytes, text};

/// Parameters that change the meaning of a request, so a wallet must not ignore them.
const UNSUPPORTED: [&str; 4] =
    ["presentation_definition", "presentation_definition_uri", "transaction_data", "scope"];
/// The audience for wallets whose metadata the verifier does not know (5.8).
const ANY_WALLET: &str = "https://self-issued.me/v2";
const PLAIN: &str = "direct_post";
const ENCRYPTED: &str = "direct_post.jwt";

/// A request for presentations.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// The verifier's id, with its prefix.
    pub client_id: String,
    /// Where the wallet posts its response.
    pub response_uri: String,
    /// A fresh random text, to which the presentations are bound.
    pub nonce: String,
    /// A text that the response repeats.
    pub state: Option<String>,
    /// The requested credentials and claims.
    pub query: Query,
    /// The key for `direct_post.jwt`. A verifier offers both ciphers, and a wallet prefers A256GCM.
    pub encryption: Option<Recipient>,
}

impl Request {
    /// The `SessionTranscript` for mdocs.
    pub fn transcript(&self) -> Vec<u8> {
        let key = self.encryption.as_ref().map(|recipient| &recipient.key);
        transcript(&self.client_id, &self.nonce, key, &self.response_uri)
    }

    /// Signs the request object. `chain` has the certificates in DER, that of `key` first, without the anchor.
    /// `validity_s` gives `iat` and `exp`.
    pub fn sign(
        &self,
        rng: &mut dyn CryptoRng,
        key: &SoftwareKey,
        chain: &[Vec<u8>],
        validity_s: Range<u64>,
        wallet_nonce: Option<&str>,
    ) -> Result<String> {
        self.sign_with_info(rng, key, chain, validity_s, wallet_nonce, &[])
    }

    /// As [`sign`](Self::sign), with the entries of `verifier_info`, such as a registration certificate.
    pub fn sign_with_info(
        &self,
        rng: &mut dyn CryptoRng,
        key: &SoftwareKey,
        chain: &[Vec<u8>],
        validity_s: Range<u64>,
        wallet_nonce: Option<&str>,
        verifier_info: &[Value],
    ) -> Result<String> {
        let chain: Vec<_> = chain.iter().map(|der| STANDARD.encode(der)).collect();
        let mut claims = self.parameters();
        claims["aud"] = ANY_WALLET.into();
        claims["iat"] = validity_s.start.into();
        claims["exp"] = validity_s.end.into();
        claims["wallet_nonce"] = wallet_nonce.into();
        claims["verifier_info"] = (!verifier_info.is_empty()).then_some(verifier_info).into();
        let header = json!({ "typ": REQUEST_TYPE, "x5c": chain });
        Ok(jws::sign(rng, key, &header, &without_nulls(claims))?)
    }

    /// A link with the whole request, unsigned. Wallets accept it if the client id is `redirect_uri:` and the
    /// response URI.
    pub fn to_link(&self, base: &str) -> String {
        write_link(base, &self.parameters())
    }

    fn parameters(&self) -> Value {
        let mut metadata = json!({ "vp_formats_supported": formats() });
        if let Some(Recipient { key, key_id, .. }) = &self.encryption {
            let mut jwk = jwk::encode(key);
            jwk["alg"] = ALGORITHM.into();
            jwk["use"] = "enc".into();
            jwk["kid"] = key_id.clone().unwrap_or_else(|| jws::encode(thumbprint(key))).into();
            metadata["jwks"] = json!({ "keys": [jwk] });
            metadata["encrypted_response_enc_values_supported"] =
                json!(Encryption::ALL.map(Encryption::name));
        }
        without_nulls(json!({
            "response_type": "vp_token",
            "response_mode": if self.encryption.is_some() { ENCRYPTED } else { PLAIN },
            "client_id": self.client_id,
            "response_uri": self.response_uri,
            "nonce": self.nonce,
            "state": self.state,
            "dcql_query": self.query,
            "client_metadata": metadata,
        }))
    }

    /// Reads the parameters of a link or a request object.
    pub(super) fn read(parameters: &Value) -> Result<Self> {
        if let Some(name) = UNSUPPORTED.iter().find(|name| parameters.get(name).is_some()) {
            return Err(ProtocolError::Unsupported(format!("the parameter {name}")));
        }
        let one_of = |name, supported: &[&str]| match required(parameters, name)? {
            found if supported.contains(&found) => Ok(found),
            found => Err(ProtocolError::Unsupported(format!("the {name} {}", shown(found)))),
        };
        one_of("response_type", &["vp_token"])?;
        let is_encrypted = one_of("response_mode", &[PLAIN, ENCRYPTED])? == ENCRYPTED;
        if parameters.get("redirect_uri").is_some() {
            return Err(malformed("redirect_uri must not occur with direct_post"));
        }
        let client_id = required(parameters, "client_id")?;
        let response_uri = required(parameters, "response_uri")
            .or_else(|missing| client_id.strip_prefix("redirect_uri:").ok_or(missing))?;
        let query =
            parameters.get("dcql_query").ok_or_else(|| malformed("dcql_query is missing"))?;
        Ok(Self {
            client_id: client_id.to_owned(),
            response_uri: secure_url("response_uri", response_uri)?,
            nonce: required(parameters, "nonce")?.to_owned(),
            state: optional(parameters, "state")?.map(str::to_owned),
            query: Query::parse(query).map_err(malformed)?,
            encryption: is_encrypted
                .then(|| recipient(&parameters["client_metadata"]))
                .transpose()?,
        })
    }
}

/// The value of `vp_formats_supported`, for both sides. COSE has two numbers for each algorithm (RFC 9864).
pub(super) fn formats() -> Value {
    json!({
        "dc+sd-jwt": {
            "sd-jwt_alg_values": ["ES256", "ES384", "ES512", "EdDSA", "Ed25519"],
            "kb-jwt_alg_values": ["ES256"],
        },
        "mso_mdoc": {
            "issuerauth_alg_values": [-7, -9, -35, -51, -36, -52, -8, -19],
            "deviceauth_alg_values": [-7, -9],
        },
    })
}

/// The first usable key in `client_metadata`, with the strongest cipher that the verifier accepts.
fn recipient(metadata: &Value) -> Result<Recipient> {
    let names = &metadata["encrypted_response_enc_values_supported"];
    let encryption =
        if names.is_array() { Encryption::best_of(names) } else { Some(Encryption::A128Gcm) };
    let what =
        "encryption without a P-256 key for ECDH-ES, and A128GCM or A256GCM, in client_metadata";
    encryption
        .and_then(|encryption| Recipient::in_set(&metadata["jwks"], encryption))
        .ok_or_else(|| ProtocolError::Unsupported(what.into()))
}

/// The `SessionTranscript` of a request that came by a link.
pub fn transcript(
    client_id: &str,
    nonce: &str,
    encryption_key: Option<&PublicKey>,
    response_uri: &str,
) -> Vec<u8> {
    let key = key_item(encryption_key);
    handover("OpenID4VPHandover", &[&text(client_id), &text(nonce), &key, &text(response_uri)])
}

/// The `SessionTranscript` of a request that came through the Digital Credentials API.
pub fn dc_api_transcript(origin: &str, nonce: &str, encryption_key: Option<&PublicKey>) -> Vec<u8> {
    handover("OpenID4VPDCAPIHandover", &[&text(origin), &text(nonce), &key_item(encryption_key)])
}

fn key_item(key: Option<&PublicKey>) -> Vec<u8> {
    key.map_or(NULL.to_vec(), |key| bytes(&thumbprint(key)))
}

fn handover(name: &str, info: &[&[u8]]) -> Vec<u8> {
    array(&[NULL, NULL, &array(&[&text(name), &bytes(&sha256([&array(info)[..]]))])])
}
