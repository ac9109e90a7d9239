//! One request of a wallet, and the checks of who sent it: DPoP (RFC 9449) and wallet attestations.

use axum::http::HeaderMap;
use crypto::{dpop, es256, jwk, jws};
use serde_json::Value;
use types::PublicKey;

use crate::error::{Refusal, refusal, require};
use crate::signer::Signer;
use crate::state::{Form, Handle, SHORT_S, State, now_s};

pub(crate) type Outcome<T = axum::response::Response> = Result<T, Refusal>;

pub(crate) struct Call<'a> {
    pub(crate) state: &'a mut State,
    pub(crate) signer: &'a Signer,
    /// The issuer's URL.
    pub(crate) url: &'a str,
    /// The path below that URL.
    pub(crate) path: &'a str,
    pub(crate) query: &'a str,
    pub(crate) headers: &'a HeaderMap,
    pub(crate) body: &'a [u8],
}

impl<'a> Call<'a> {
    /// The value of a header that occurs once, or else the empty text.
    pub(crate) fn header(&self, name: &str) -> &'a str {
        match Vec::from_iter(self.headers.get_all(name))[..] {
            [value] => value.to_str().unwrap_or_default(),
            _ => "",
        }
    }

    /// The body, if it has this media type.
    pub(crate) fn body(&self, media_type: &str) -> Outcome<&'a [u8]> {
        let is_right = self.header("content-type").split(';').next() == Some(media_type);
        require(is_right, "invalid_request", &format!("the content type must be {media_type}"))?;
        Ok(self.body)
    }

    pub(crate) fn form(&self) -> Outcome<Form> {
        parse_form(self.body("application/x-www-form-urlencoded")?)
    }

    /// Checks the DPoP proof, and returns the thumbprint of its key. `token` is empty in a request for one.
    pub(crate) fn dpop(&mut self, token: &str) -> Outcome<String> {
        let uri = format!("{}{}", self.url, self.path);
        let request = dpop::Request { method: "POST", uri: &uri, token };
        let proof = dpop::check(self.header("dpop"), &request, now_s())
            .map_err(|error| refusal("invalid_dpop_proof", error))?;
        let nonce = proof.nonce.and_then(|nonce| self.state.find(&nonce));
        let has_nonce = matches!(nonce, Some(Handle::DpopNonce));
        require(has_nonce, "use_dpop_nonce", "repeat the request with the nonce in DPoP-Nonce")?;
        require(self.state.seen.insert(proof.jti), "invalid_dpop_proof", "the jti was used")?;
        Ok(jws::encode(proof.thumbprint))
    }

    /// The client id, if there is one. Checks the wallet attestation if the settings demand it.
    pub(crate) fn client(&mut self, form: &Form) -> Outcome<Option<String>> {
        const CODE: &str = "invalid_client";
        let named = form.get("client_id").cloned();
        if !self.state.settings.wallet_attestation {
            return Ok(named);
        }
        let read = |name| Jwt::read(self.header(name), &format!("{name}+jwt"), CODE);
        let attestation = read("oauth-client-attestation")?;
        let proof = read("oauth-client-attestation-pop")?;
        let claims = &attestation.claims;
        let is_live = claims["exp"].as_u64().is_some_and(|end_s| end_s > now_s());
        require(is_live, CODE, "the wallet attestation has expired, or has no exp")?;
        let client = claims["sub"].as_str().map(str::to_owned);
        let is_same = client.is_some() && (named.is_none() || named == client);
        require(is_same, CODE, "the sub of the wallet attestation must be the client id")?;
        proof.prove(&claims["cnf"]["jwk"], self.url, client.as_deref(), CODE)?;
        let is_new =
            proof.claims["jti"].as_str().is_some_and(|id| self.state.seen.insert(id.into()));
        require(is_new, CODE, "the proof of the wallet attestation needs a new jti")?;
        Ok(client)
    }
}

pub(crate) fn parse_form(text: &[u8]) -> Outcome<Form> {
    let mut form = Form::new();
    // An empty parameter counts as absent (RFC 6749, section 3.1).
    for (name, value) in form_urlencoded::parse(text).filter(|(_, value)| !value.is_empty()) {
        let is_new = form.insert(name.into(), value.into()).is_none();
        require(is_new, "invalid_request", "a parameter occurs twice")?;
    }
    Ok(form)
}

pub(crate) fn parameter<'a>(form: &'a Form, name: &str) -> Outcome<&'a str> {
    let value = form.get(name).map(String::as_str);
    value.ok_or_else(|| refusal("invalid_request", format!("{name} is missing")))
}

/// A JWT whose signature is not yet checked.
pub(crate) struct Jwt<'a> {
    pub(crate) header: Value,
    pub(crate) claims: Value,
    signed: &'a [u8],
    signature: es256::Signature,
}

impl<'a> Jwt<'a> {
    /// Reads a JWT of the type `typ`, or refuses it with `code`.
    pub(crate) fn read(token: &'a str, typ: &str, code: &'static str) -> Outcome<Self> {
        let read = || {
            let segments = jws::Segments::split(token.as_bytes()).ok()?;
            let header = jws::json(segments.header).ok()??;
            (header["typ"] == typ && header["alg"] == "ES256").then_some(())?;
            let signature = jws::decode(segments.signature).ok()?.try_into().ok()?;
            let claims = jws::json(segments.payload).ok()??;
            Some(Self { header, claims, signed: segments.signed, signature })
        };
        read().ok_or_else(|| refusal(code, format!("expected a JWT of the type {typ} with ES256")))
    }

    /// Checks a proof of possession of this JWK, and returns the key.
    pub(crate) fn prove(
        &self,
        key: &Value,
        issuer: &str,
        client: Option<&str>,
        code: &'static str,
    ) -> Outcome<PublicKey> {
        let key = public_key(key, code)?;
        let is_signed = es256::verify_foreign(&key, self.signed, &self.signature).is_ok();
        require(is_signed, code, "the proof is not signed by its key")?;
        require(self.claims["aud"] == issuer, code, "the aud of the proof must be the issuer")?;
        let is_client = self.claims.get("iss").is_none_or(|iss| client.is_some_and(|id| iss == id));
        require(is_client, code, "the iss of the proof must be the client id, or absent")?;
        let is_new = self.claims["iat"].as_u64().is_some_and(|at| at.abs_diff(now_s()) <= SHORT_S);
        require(is_new, code, "the iat of the proof is missing or not recent")?;
        Ok(key)
    }
}

pub(crate) fn public_key(key: &Value, code: &'static str) -> Outcome<PublicKey> {
    let public = jwk::decode(key).filter(|public| key["d"].is_null() && es256::is_on_curve(public));
    public.ok_or_else(|| refusal(code, "expected a public P-256 key as a JWK"))
}
