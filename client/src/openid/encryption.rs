//! Encrypted credential requests and responses (OpenID4VCI, section 10), with ECDH-ES on P-256 and AES-GCM.
//!
//! The wallet encrypts only if the issuer requires it. Some issuers offer it, and lack it for deferred credentials.

use std::io::Read;

use bytes::Bytes;
use crypto::ecdh_es::{self, ALGORITHM, DEFLATE, Encryption, Recipient};
use crypto::{dpop::thumbprint, jwk, jws};
use flate2::Compression;
use flate2::read::{DeflateDecoder, DeflateEncoder};
use http::Request;
use http::header::{ACCEPT, HeaderValue};
use serde_json::{Value, json};
use sync::random::rng;

use super::error::{Result, invalid};
use super::keys::Key;
use super::metadata::Metadata;
use super::web::{JSON, has, object, post};

const REQUEST: &str = "credential_request_encryption";
const RESPONSE: &str = "credential_response_encryption";

/// The encryption of one request and its response.
pub(super) struct Ciphers {
    request: Option<Recipient>,
    /// Whether the issuer takes compressed requests. swiyu takes no others.
    deflates: bool,
    response: Option<(Key, Encryption)>,
}

impl Ciphers {
    /// Fails if the issuer requires other algorithms. `earlier` is the key of the request that was deferred: the EU's
    /// Python issuer encrypts to that one.
    pub(super) fn of(metadata: &Metadata, earlier: Option<&Key>) -> Result<Self> {
        let (request, response) = (&metadata.issuer[REQUEST], &metadata.issuer[RESPONSE]);
        let is_required = |offer: &Value| offer["encryption_required"] == true;
        let cipher = |offer: &Value| Encryption::best_of(&offer["enc_values_supported"]);
        let unsupported = |member| {
            invalid(format!(
                "the issuer demands {member}, and offers no ECDH-ES on P-256 with A128GCM or A256GCM"
            ))
        };
        let deflates = has(&request["zip_values_supported"], DEFLATE);
        let mut ciphers = Self { request: None, deflates, response: None };
        if is_required(response) {
            let cipher =
                cipher(response).filter(|_| has(&response["alg_values_supported"], ALGORITHM));
            let key = earlier.cloned().unwrap_or_else(Key::generate);
            ciphers.response = Some((key, cipher.ok_or_else(|| unsupported(RESPONSE))?));
        }
        // A request with the key for the response must be encrypted too.
        if is_required(request) || is_required(response) && request.is_object() {
            let recipient = cipher(request).and_then(|it| Recipient::in_set(&request["jwks"], it));
            ciphers.request = Some(recipient.ok_or_else(|| unsupported(REQUEST))?);
        }
        Ok(ciphers)
    }

    pub(super) fn response_key(&self) -> Option<Key> {
        self.response.as_ref().map(|(key, _)| key.clone())
    }

    pub(super) fn request(&self, url: &str, mut body: Value) -> Result<Request<Bytes>> {
        if let Some((key, cipher)) = &self.response {
            let mut jwk = jwk::encode(key.public());
            jwk["alg"] = ALGORITHM.into();
            jwk["use"] = "enc".into();
            jwk["kid"] = jws::encode(thumbprint(key.public())).into();
            // EUDIPLO needs the `alg` of the drafts.
            body[RESPONSE] = json!({ "jwk": jwk, "alg": ALGORITHM, "enc": cipher.name() });
        }
        let mut request = match &self.request {
            None => post(url, JSON, body.to_string())?,
            Some(issuer) => {
                post(url, "application/jwt", self.encrypt(issuer, body.to_string().as_bytes())?)?
            }
        };
        if self.response.is_some() {
            request
                .headers_mut()
                .insert(ACCEPT, HeaderValue::from_static("application/jwt, application/json"));
        }
        Ok(request)
    }

    fn encrypt(&self, issuer: &Recipient, content: &[u8]) -> Result<String> {
        if !self.deflates {
            return Ok(ecdh_es::encrypt(&mut rng(), issuer, &[], &[], content)?);
        }
        // Without compression, the length tells nothing about the content.
        let (mut encoder, mut deflated) =
            (DeflateEncoder::new(content, Compression::none()), Vec::new());
        encoder.read_to_end(&mut deflated).expect("it reads from memory");
        Ok(ecdh_es::encrypt_deflated(&mut rng(), issuer, &deflated)?)
    }

    /// Reads a response that may inflate to `limit` bytes. It takes a plain one too: a refusal would not make that
    /// secret again, and would lose the credentials.
    pub(super) fn response(&self, body: &[u8], limit: usize) -> Result<Value> {
        const WHAT: &str = "the issuer's answer";
        let body = body.trim_ascii();
        let Some((key, _)) = self.response.as_ref().filter(|_| !body.starts_with(b"{")) else {
            return object(WHAT, body);
        };
        let (content, is_deflated) =
            ecdh_es::decrypt_any(&key.software()?, &String::from_utf8_lossy(body))
                .map_err(|error| invalid(format!("{WHAT} cannot be decrypted: {error}")))?;
        if !is_deflated {
            return object(WHAT, content.expose());
        }
        let mut inflated = Vec::new();
        match DeflateDecoder::new(content.expose())
            .take(limit as u64 + 1)
            .read_to_end(&mut inflated)
        {
            Ok(length) if length <= limit => object(WHAT, &inflated),
            _ => Err(invalid(format!("{WHAT} is no DEFLATE data of at most {limit} bytes"))),
        }
    }
}
