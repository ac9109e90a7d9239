//! The link that starts a wallet, and the proof of who sent its request (OpenID4VP 1.0, 5.9 and 5.10; RFC 9101).
//!
//! A link that has or names a request object contributes its client id only. The signature is checked with the first
//! certificate. The wallet decides whether it trusts the chain.

use crypto::jws::{self, Segments};
use rand::{CryptoRng, RngExt};
use serde_json::{Value, json};
use types::hash::sha256;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use super::registered::RegisteredVerifier;
use super::request::{Request, formats};
use super::wire::{self, optional, required, secure_host, secure_url};
use super::{ProtocolError, REQUEST_MAX, REQUEST_TYPE, Result, malformed};
use crate::claim::excerpt;
use crate::compact::Compact;
use crate::error::shown;
use crate::jws::{Jws, chain};
use crate::signer::Signer;

const HASH: &str = "x509_hash";
const DNS_NAME: &str = "x509_san_dns";
const UNSIGNED: &str = "redirect_uri";
const PREFIXES: [&str; 3] = [HASH, DNS_NAME, UNSIGNED];

/// The client id of the verifier with this certificate, in DER.
pub fn x509_hash(leaf_der: &[u8]) -> String {
    format!("{HASH}:{}", jws::encode(sha256([leaf_der])))
}

/// A link that names a request object. `base` is a wallet's URL, such as `openid4vp://` or `haip://`.
pub fn link(base: &str, client_id: &str, request_uri: &str, is_post: bool) -> String {
    let parameters = json!({
        "client_id": client_id,
        "request_uri": request_uri,
        "request_uri_method": is_post.then_some("post"),
    });
    wire::write_link(base, &wire::without_nulls(parameters))
}

/// The nonce in the form that a wallet has posted to a request URI. The request object must repeat it.
pub fn wallet_nonce(form: &[u8]) -> Result<Option<String>> {
    Ok(optional(&wire::read_form(form, REQUEST_MAX)?, "wallet_nonce")?.map(str::to_owned))
}

/// A link as a wallet has received it.
#[derive(Clone, Debug)]
pub struct Link {
    parameters: Value,
    wallet_nonce: Option<String>,
    registered: Option<RegisteredVerifier>,
}

/// A request whose client id fits its signature and its response URI.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Received {
    /// The request.
    pub request: Request,
    /// The verifier's certificates in DER, the signer's first; empty if the request is unsigned. Trust is unchecked.
    pub chain: Vec<Vec<u8>>,
    /// The name in the first certificate, on one line.
    pub name: Option<String>,
    /// Whether a pre-registered verifier has signed it. There is no chain and no name then.
    pub is_registered: bool,
}

impl Link {
    /// Reads a link of any scheme.
    pub fn parse(text: &str) -> Result<Self> {
        Self::parse_knowing(text, &[])
    }

    /// As [`parse`](Self::parse), for a wallet that has pre-registered verifiers.
    pub fn parse_knowing(text: &str, verifiers: &[RegisteredVerifier]) -> Result<Self> {
        let query = text.trim().split('#').next().and_then(|url| url.split_once('?'));
        let (_, query) = query.ok_or_else(|| malformed("it is no link with parameters"))?;
        let parameters = wire::read_form(query.as_bytes(), REQUEST_MAX)?;
        let client_id = required(&parameters, "client_id")?;
        let registered = verifiers.iter().find(|known| known.client_id() == client_id).cloned();
        if let Some(uri) = optional(&parameters, "request_uri")? {
            // The wallet fetches nothing that it would refuse anyway.
            if registered.is_none() {
                split_client_id(client_id)?;
            }
            secure_url("request_uri", uri)?;
            if parameters.get("request").is_some() {
                return Err(malformed("it has both request and request_uri"));
            }
            let method = optional(&parameters, "request_uri_method")?;
            if !matches!(method, None | Some("get" | "post")) {
                return Err(malformed("request_uri_method must be get or post"));
            }
        }
        Ok(Self { parameters, wallet_nonce: None, registered })
    }

    /// Where the wallet fetches the request object, unless the link has the request.
    pub fn request_uri(&self) -> Option<&str> {
        self.parameters["request_uri"].as_str()
    }

    /// The form to post to the request URI, with a new nonce that [`Self::read`] expects. `None` means GET.
    pub fn post_form(&mut self, rng: &mut dyn CryptoRng) -> Option<String> {
        self.request_uri().filter(|_| self.parameters["request_uri_method"] == "post")?;
        let nonce = self.wallet_nonce.insert(jws::encode(rng.random::<[u8; 16]>()));
        let metadata = json!({
            "vp_formats_supported": formats(),
            "client_id_prefixes_supported": [HASH, DNS_NAME, UNSIGNED, "pre-registered"],
            "response_types_supported": ["vp_token"],
            "response_modes_supported": ["direct_post", "direct_post.jwt"],
            "request_object_signing_alg_values_supported": ["ES256", "ES384", "ES512", "EdDSA"],
            "authorization_encryption_alg_values_supported": ["ECDH-ES"],
            "authorization_encryption_enc_values_supported": ["A128GCM", "A256GCM"],
        });
        Some(wire::write_form(&json!({ "wallet_metadata": metadata, "wallet_nonce": nonce })))
    }

    /// Checks the request at Unix time `now_s`. `fetched` is the answer from the request URI.
    pub fn read(&self, fetched: Option<&[u8]>, now_s: u64) -> Result<Received> {
        let object = match self.request_uri() {
            Some(_) => Some(fetched.ok_or_else(|| malformed("the request object is missing"))?),
            None => optional(&self.parameters, "request")?.map(str::as_bytes),
        };
        let (parameters, proof) = match object {
            Some(object) => open(object.trim_ascii(), self.registered.as_ref())?,
            None => (self.parameters.clone(), Proof::default()),
        };
        let Proof { chain, name, is_registered } = proof;
        let request = Request::read(&parameters)?;
        if self.parameters["client_id"] != request.client_id {
            return Err(unauthentic("the link and the request object have different client ids"));
        }
        if self.wallet_nonce.as_ref().is_some_and(|nonce| parameters["wallet_nonce"] != *nonce) {
            return Err(unauthentic("it does not repeat the wallet's nonce"));
        }
        if self.registered.is_none() {
            check_client_id(&request, chain.first())?;
        } else if !is_registered {
            return Err(unauthentic("no key that is registered for its client id has signed it"));
        }
        match parameters.get("exp").map(Value::as_f64) {
            Some(None) => Err(malformed("exp is not a number")),
            Some(Some(end_s)) if end_s <= now_s as f64 => Err(ProtocolError::Expired),
            _ => Ok(Received { request, chain, name, is_registered }),
        }
    }
}

/// The signer of a request. It is empty for an unsigned one.
#[derive(Default)]
struct Proof {
    chain: Vec<Vec<u8>>,
    name: Option<String>,
    is_registered: bool,
}

/// Verifies a request object, and returns its parameters.
fn open(object: &[u8], registered: Option<&RegisteredVerifier>) -> Result<(Value, Proof)> {
    if object.len() > REQUEST_MAX {
        return Err(malformed(format!("it has more than {REQUEST_MAX} bytes")));
    }
    let no_jwt = || malformed("the request object is no JWT");
    // walt.id serves unsigned requests as plain JSON. That proves as little as the algorithm `none`.
    if object.starts_with(b"{") {
        return Ok((crypto::json::parse(object).map_err(|_| no_jwt())?, Proof::default()));
    }
    let segments = Segments::split(object).map_err(|_| no_jwt())?;
    let decode = |segment| jws::json(segment).ok().flatten().ok_or_else(no_jwt);
    let header = decode(segments.header)?;
    if header["typ"] != REQUEST_TYPE {
        return Err(malformed(format!("typ of the request object is not {REQUEST_TYPE}")));
    }
    if header["alg"] == "none" && segments.signature.is_empty() {
        return Ok((decode(segments.payload)?, Proof::default()));
    }
    let compact = Compact::of_jwt(0, object).map_err(malformed)?;
    let (jws, signature) = Jws::read_unverified(&compact).map_err(malformed)?;
    if let Some(registered) = registered {
        let is_registered = registered.keys().any(|key| signature.is_by(&key));
        return Ok((jws.payload.into(), Proof { is_registered, ..Proof::default() }));
    }
    let chain = chain(&jws.header, &compact.header).map_err(malformed)?;
    let leaf = chain.first().ok_or_else(|| unauthentic("it has no certificate in x5c"))?;
    let signer = Signer::of_chain(0, vec![leaf.clone()]).map_err(malformed)?;
    if !signature.is_by(&signer.key) {
        return Err(unauthentic("its signature does not match its certificate"));
    }
    let name = signer.name.as_deref().map(excerpt);
    Ok((jws.payload.into(), Proof { chain, name, is_registered: false }))
}

fn split_client_id(client_id: &str) -> Result<(&str, &str)> {
    Err(ProtocolError::Unsupported(match client_id.split_once(':') {
        Some((prefix, id)) if PREFIXES.contains(&prefix) => return Ok((prefix, id)),
        Some((prefix, _)) => format!("the client id prefix {}", shown(prefix)),
        None => format!(
            "the client id {}, which has no prefix and is not pre-registered on this device,",
            shown(client_id)
        ),
    }))
}

fn check_client_id(request: &Request, leaf: Option<&Vec<u8>>) -> Result<()> {
    let (prefix, id) = split_client_id(&request.client_id)?;
    let is_host =
        secure_host(&request.response_uri).is_some_and(|host| host.eq_ignore_ascii_case(id));
    Err(unauthentic(match (prefix, leaf) {
        (UNSIGNED, Some(_)) => "a request with the prefix redirect_uri must not be signed",
        (UNSIGNED, None) if id != request.response_uri => "the client id is not the response URI",
        (HASH | DNS_NAME, None) => "it is not signed, which only the prefix redirect_uri allows",
        (HASH, Some(leaf)) if x509_hash(leaf) != request.client_id => {
            "the client id is not the hash of its certificate"
        }
        (DNS_NAME, Some(leaf)) if !has_dns_name(leaf, id) => {
            "the client id is no DNS name of its certificate"
        }
        (DNS_NAME, _) if !is_host => "the response URI has another host than the client id",
        _ => return Ok(()),
    }))
}

fn has_dns_name(leaf: &[u8], name: &str) -> bool {
    let Ok((_, leaf)) = X509Certificate::from_der(leaf) else { return false };
    let Ok(Some(names)) = leaf.subject_alternative_name() else { return false };
    let mut names = names.value.general_names.iter();
    names.any(|found| matches!(found, GeneralName::DNSName(dns) if dns.eq_ignore_ascii_case(name)))
}

fn unauthentic(problem: &str) -> ProtocolError {
    ProtocolError::Unauthentic(problem.to_owned())
}
