//! Credential requests: nonces, proofs of keys, batches and deferral (OpenID4VCI, sections 7 to 9).
//!
//! Every credential is parsed, must have the type of its configuration, and is paired with the key that it names.
//! Trust in its issuer is not checked here.

use credentials::{Binding, Credential, Format, Thumbprint};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::agent::{Agent, MESSAGE_MAX, TIMEOUT};
use super::encryption::Ciphers;
use super::error::{HolderError, Result, invalid};
use super::grant::Grant;
use super::keys::{Key, KeyRequest, Token, attested_claims, attester_failed};
use super::metadata::{BATCH_MAX, Metadata, Offered};
use super::remedy::Remedy;
use super::web::{header, object, post_form, strings, success, too_large};
use crate::clock::now_s;

/// The wait for a deferred credential if the issuer names none, and the longest one, in seconds.
const INTERVAL_S: u64 = 5;
const INTERVAL_MAX_S: u64 = 24 * 60 * 60;
/// Largest answer with credentials, in bytes. It may have more copies than a record can keep.
const ANSWER_MAX: usize = 32 << 20;

/// One credential of a batch.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Copy {
    /// An SD-JWT, or the `IssuerSigned` of an mdoc in base64url.
    pub credential: String,
    /// `None` if the credential is bound to no key.
    pub key: Option<Key>,
}

/// A batch that the issuer will make later.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Deferred {
    /// Unix time of the next attempt.
    pub due_s: u64,
    transaction_id: Token,
    keys: Vec<Key>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    response_key: Option<Key>,
}

/// The batch that a request asks for.
pub(crate) struct Order<'a> {
    pub configuration: &'a str,
    /// Its credential identifier.
    pub data_set: Option<&'a String>,
    pub copies_max: usize,
    /// Whether a proof names an attested key by `kid`, and not by `jwk`. No form suits all issuers, and their metadata
    /// does not tell. So a request tries both, and leaves the last one here.
    pub uses_kid: bool,
}

pub(crate) enum Issued {
    /// At least one, each with another key.
    Copies(Vec<Copy>),
    Deferred(Deferred),
}

impl Agent {
    /// Asks for a batch with new keys. Tries each remedy once that needs no new token.
    pub(crate) async fn request(
        &self,
        metadata: &Metadata,
        grant: &Grant,
        order: &mut Order<'_>,
    ) -> Result<Issued> {
        let (offered, mut newer, mut tried) =
            (metadata.offered(order.configuration)?, None, Vec::new());
        loop {
            let error = match self
                .request_once(newer.as_ref().unwrap_or(metadata), grant, &offered, order)
                .await
            {
                Ok(issued) => return Ok(issued),
                Err(HolderError::Unreachable { reason, .. })
                    if reason.contains(&too_large(ANSWER_MAX)) =>
                {
                    if metadata.key_count(&offered.id).min(order.copies_max) <= 1 {
                        return Err(invalid(format!("the credential is too large: {reason}")));
                    }
                    order.copies_max = 1;
                    continue;
                }
                Err(error) => error,
            };
            let remedy = Remedy::of(&error);
            match remedy {
                _ if tried.contains(&remedy) => return Err(error),
                Remedy::NewNonce => {}
                Remedy::OtherProof if offered.needs_attested_keys => order.uses_kid ^= true,
                Remedy::NewMetadata => {
                    newer = Some(
                        self.discover(metadata.issuer_id(), Some(metadata.server_id())).await?,
                    );
                }
                _ => return Err(error),
            }
            tried.push(remedy);
        }
    }

    async fn request_once(
        &self,
        metadata: &Metadata,
        grant: &Grant,
        offered: &Offered,
        order: &Order<'_>,
    ) -> Result<Issued> {
        let ciphers = Ciphers::of(metadata, None)?;
        let url = metadata.issuer_endpoint("credential_endpoint")?;
        let mut body = match order.data_set {
            Some(identifier) => json!({ "credential_identifier": identifier }),
            None => json!({ "credential_configuration_id": offered.id }),
        };
        let (mut keys, mut dpop_nonce) = (Vec::new(), None);
        if metadata.key_count(&offered.id) > 0 {
            let mut claims = json!({ "aud": metadata.issuer_id() });
            if !grant.client_id().is_empty() {
                claims["iss"] = grant.client_id().into();
            }
            if metadata.issuer["nonce_endpoint"].is_string() {
                let url = metadata.issuer_endpoint("nonce_endpoint")?;
                let response =
                    self.fetch(post_form(url, String::new())?, MESSAGE_MAX, TIMEOUT).await?;
                dpop_nonce = header(&response, "dpop-nonce").map(str::to_owned);
                let answer = object("the nonce response", &success(url, response)?)?;
                let missing = || invalid("the nonce response has no c_nonce");
                claims["nonce"] = answer["c_nonce"].as_str().ok_or_else(missing)?.into();
            }
            let proofs;
            (keys, proofs) = self.prove_new_keys(metadata, offered, order, claims).await?;
            body["proofs"] = json!({ "jwt": proofs });
        }
        let answer = self
            .post_authorized(grant, ciphers.request(url, body)?, dpop_nonce, ANSWER_MAX)
            .await?;
        let expected = (offered.format, offered.credential_type.as_str());
        read_answer(&ciphers.response(&answer, ANSWER_MAX)?, expected, keys, &ciphers, None)
    }

    /// Creates the keys of a batch. Each software key signs a proof. For attested keys, one proof has the attestation
    /// of all.
    async fn prove_new_keys(
        &self,
        metadata: &Metadata,
        offered: &Offered,
        order: &Order<'_>,
        mut claims: Value,
    ) -> Result<(Vec<Key>, Vec<String>)> {
        let count = metadata.key_count(&offered.id).min(order.copies_max.max(1));
        let mut header = json!({ "typ": "openid4vci-proof+jwt" });
        let (keys, signers): (Vec<_>, _) = if offered.needs_attested_keys {
            let demands = metadata.key_demands(&offered.id);
            let accepted = |name: &str| strings(&demands[name]).map(str::to_owned).collect();
            let request = KeyRequest {
                issuer: metadata.issuer_id().to_owned(),
                count,
                nonce: claims["nonce"].as_str().map(str::to_owned),
                key_storage: accepted("key_storage"),
                user_authentication: accepted("user_authentication"),
            };
            let attestation =
                self.attester()?.attest_keys(request).await.map_err(attester_failed)?;
            let attested = attested_claims(&attestation)?;
            let keys = attested["attested_keys"]
                .as_array()
                .filter(|keys| (1..=count).contains(&keys.len()));
            let keys =
                keys.ok_or_else(|| attester_failed(format!("it must attest 1 to {count} keys")))?;
            header["key_attestation"] = attestation.into();
            if order.uses_kid {
                header["kid"] = keys[0]["kid"].as_str().unwrap_or("0").into();
            }
            (keys.iter().map(Key::attested).collect::<Result<_>>()?, 1)
        } else {
            ((0..count).map(|_| Key::generate()).collect(), count)
        };
        claims["iat"] = self.issuer_time(metadata).await.into();
        let mut proofs = Vec::new();
        for key in &keys[..signers] {
            if header["kid"].is_null() {
                header["jwk"] = crypto::jwk::encode(key.public());
            }
            proofs.push(self.sign_jwt(key, header.clone(), &claims).await?);
        }
        Ok((keys, proofs))
    }

    /// Unix time by the issuer's clock.
    pub(crate) async fn issuer_time(&self, metadata: &Metadata) -> u64 {
        self.time_at(metadata.issuer_endpoint("credential_endpoint").unwrap_or_default()).await
    }

    /// Asks for a deferred batch. It may be deferred again.
    pub(crate) async fn collect(
        &self,
        metadata: &Metadata,
        grant: &Grant,
        expected: Expected<'_>,
        deferred: &Deferred,
    ) -> Result<Issued> {
        let url = metadata.issuer_endpoint("deferred_credential_endpoint")?;
        let body = json!({ "transaction_id": deferred.transaction_id });
        let ciphers = Ciphers::of(metadata, deferred.response_key.as_ref())?;
        let answer = match self
            .post_authorized(grant, ciphers.request(url, body)?, None, ANSWER_MAX)
            .await
        {
            Err(error) if Remedy::of(&error) == Remedy::Wait => json!({ "interval": INTERVAL_S }),
            answer => ciphers.response(&answer?, ANSWER_MAX)?,
        };
        read_answer(
            &answer,
            expected,
            deferred.keys.clone(),
            &ciphers,
            Some(&deferred.transaction_id),
        )
    }
}

/// The format and the type that the copies must have.
type Expected<'a> = (Format, &'a str);

/// Reads a credential response. `pending` is the transaction that was asked for.
fn read_answer(
    answer: &Value,
    expected: Expected<'_>,
    mut keys: Vec<Key>,
    ciphers: &Ciphers,
    pending: Option<&Token>,
) -> Result<Issued> {
    // EUDIPLO sends a deferred credential without the list, and only once.
    let single = answer["credential"].is_string().then_some(std::slice::from_ref(answer));
    let listed = answer["credentials"].as_array().filter(|all| !all.is_empty());
    let Some(credentials) = listed.map(Vec::as_slice).or(single) else {
        let interval_s = answer["interval"].as_u64();
        let transaction_id =
            Token::of(&answer["transaction_id"]).or(interval_s.and(pending).cloned());
        let transaction_id = transaction_id.ok_or_else(|| {
            invalid("the issuer's answer has neither credentials nor a transaction_id")
        })?;
        let due_s = now_s() + interval_s.unwrap_or(INTERVAL_S).clamp(1, INTERVAL_MAX_S);
        return Ok(Issued::Deferred(Deferred {
            due_s,
            transaction_id,
            keys,
            response_key: ciphers.response_key(),
        }));
    };
    let is_bound = !keys.is_empty();
    let copies = credentials.iter().take(BATCH_MAX).map(|entry| {
        let credential = entry["credential"].as_str().unwrap_or_default().to_owned();
        let binding = check_credential(&credential, expected)?;
        let is_named = |key: &Key| binding == Binding::Key(Thumbprint::of(key.public()));
        match keys.iter().position(is_named) {
            Some(at) => Ok(Copy { credential, key: Some(keys.swap_remove(at)) }),
            None if !is_bound && binding == Binding::None => Ok(Copy { credential, key: None }),
            None => Err(invalid("the issuer sent a credential that is not bound to a key of its own from the request")),
        }
    });
    // The issuer may not repeat its answer, so a bad copy does not cost the others.
    let mut copies = Vec::from_iter(copies);
    if copies.iter().any(Result::is_ok) {
        copies.retain(Result::is_ok);
    }
    copies.into_iter().collect::<Result<_>>().map(Issued::Copies)
}

fn check_credential(text: &str, (format, credential_type): Expected<'_>) -> Result<Binding> {
    let parsed = Credential::read_as(format, text.as_bytes())
        .map_err(|error| invalid(format!("the issuer sent an unusable credential: {error}")))?;
    if format == Format::SdJwtVc && !text.ends_with('~') {
        return Err(invalid("the issuer sent an SD-JWT that does not end with ~"));
    }
    let details = parsed.details().filter(|it| it.credential_type == credential_type);
    details.map(|details| details.binding).ok_or_else(|| {
        invalid(format!("the issuer sent a credential of another type than {credential_type}"))
    })
}
