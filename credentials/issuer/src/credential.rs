//! The endpoints for offers, nonces, credentials, deferred credentials and the status list.
//!
//! A nonce works for one request, and a holder key for one copy. Of a key attestation, the issuer checks the structure
//! and the possession of one key, but not who signed it.

use axum::http::{StatusCode, header::CONTENT_TYPE};
use axum::{Json, response::IntoResponse};
use crypto::{dpop, jws};
use serde_json::{Value, json};
use types::PublicKey;

use crate::call::{Call, Jwt, Outcome, public_key};
use crate::error::{Refusal, refusal, require};
use crate::oauth::identifier;
use crate::options::{Configuration, DOC_TYPE, Format, VCT};
use crate::signer::Content;
use crate::state::{COPIES_MAX, DAY_S, Handle, SHORT_S, VALID, now_s};

pub(crate) const STATUS_LIST: &str = "/status/1";
const REQUEST: &str = "invalid_credential_request";
const DENIED: &str = "credential_request_denied";
const PROOF: &str = "invalid_proof";

pub(crate) fn offer(call: &mut Call<'_>) -> Outcome {
    match call.state.find(call.path.trim_start_matches("/offers/")) {
        Some(Handle::Offer(offer)) => Ok(Json(offer).into_response()),
        _ => Ok((StatusCode::NOT_FOUND, "the offer is unknown or has expired").into_response()),
    }
}

pub(crate) fn status_list(call: &mut Call<'_>) -> Outcome {
    call.state.counters.status_fetches += 1;
    let token = call.state.status_list(call.signer, &format!("{}{STATUS_LIST}", call.url))?;
    Ok(([(CONTENT_TYPE, "application/statuslist+jwt")], token).into_response())
}

pub(crate) fn nonce(call: &mut Call<'_>) -> Outcome {
    Ok(Json(json!({ "c_nonce": call.state.mint(Handle::Nonce, SHORT_S) })).into_response())
}

pub(crate) fn request(call: &mut Call<'_>) -> Outcome {
    let (grant, body) = (authenticate(call)?, json_body(call)?);
    let by_identifier = call.state.settings.credential_identifiers;
    let (by_id, by_name) = (&body["credential_configuration_id"], &body["credential_identifier"]);
    let is_named_once = by_id.is_null() == by_identifier && by_name.is_null() != by_identifier;
    let rule =
        "use credential_identifier if the token response has some, else the configuration's id";
    require(is_named_once, REQUEST, rule)?;
    let mut granted = call.state.grants[grant].configurations.iter();
    let configuration =
        *granted.find(|it| by_id == it.id || *by_name == identifier(it)).ok_or_else(|| {
            let codes = ["unknown_credential_configuration", "unknown_credential_identifier"];
            refusal(codes[usize::from(by_identifier)], "the grant does not cover this credential")
        })?;

    let proofs = body["proofs"]["jwt"].as_array().map_or(&[][..], Vec::as_slice);
    let (mut keys, mut nonces) = (Vec::new(), Vec::new());
    for proof in proofs {
        let proof = Jwt::read(proof.as_str().unwrap_or_default(), "openid4vci-proof+jwt", PROOF)?;
        let nonce =
            proof.claims["nonce"].as_str().ok_or_else(|| refusal(PROOF, "nonce is missing"))?;
        let is_live = matches!(call.state.find(nonce), Some(Handle::Nonce));
        require(is_live, "invalid_nonce", "the nonce is unknown, used or expired")?;
        let client = call.state.grants[grant].client_id.as_deref();
        keys.extend(proven_keys(&proof, call.url, client, configuration)?);
        nonces.push(nonce.to_owned());
    }
    require(!keys.is_empty(), PROOF, "proofs.jwt is missing or empty")?;
    require(keys.len() <= call.state.settings.batch_size, REQUEST, "the batch is too large")?;
    nonces.iter().for_each(|nonce| call.state.spend(nonce));
    let are_new = keys.iter().all(|key| call.state.seen.insert(jws::encode(dpop::thumbprint(key))));
    require(are_new, PROOF, "a key was used before; each copy needs its own")?;
    if call.state.grants[grant].options.deferred {
        return pending(&call.state.mint(Handle::Transaction(grant, configuration, keys), DAY_S));
    }
    issue(call, grant, configuration, keys)
}

pub(crate) fn collect(call: &mut Call<'_>) -> Outcome {
    let (grant, body) = (authenticate(call)?, json_body(call)?);
    let id = body["transaction_id"].as_str().unwrap_or_default();
    match call.state.find(id) {
        Some(Handle::Transaction(owner, configuration, keys)) if owner == grant => {
            if call.state.grants[grant].options.deferred {
                return pending(id);
            }
            issue(call, grant, configuration, keys).inspect(|_| call.state.spend(id))
        }
        _ => Err(refusal("invalid_transaction_id", "the transaction is unknown or has ended")),
    }
}

/// Checks the access token with its DPoP proof, and returns its grant.
fn authenticate(call: &mut Call<'_>) -> Outcome<usize> {
    let unauthorized = |refusal| Refusal { status: StatusCode::UNAUTHORIZED, ..refusal };
    let invalid = |problem| Err(unauthorized(refusal("invalid_token", problem)));
    let token = call.header("authorization").strip_prefix("DPoP ").unwrap_or_default();
    let Some(Handle::AccessToken(index)) = call.state.find(token) else {
        return invalid("expected a current access token with the scheme DPoP");
    };
    let key = call.dpop(token).map_err(unauthorized)?;
    match &call.state.grants[index] {
        grant if grant.is_ended => invalid("the grant has ended"),
        grant if grant.key != Some(key) => invalid("the token is bound to another key"),
        _ => Ok(index),
    }
}

fn json_body(call: &Call<'_>) -> Outcome<Value> {
    crypto::json::parse(call.body("application/json")?)
        .map_err(|_| refusal(REQUEST, "expected JSON"))
}

/// The key of a proof, or all keys of its attestation.
fn proven_keys(
    proof: &Jwt<'_>,
    issuer: &str,
    client: Option<&str>,
    configuration: Configuration,
) -> Outcome<Vec<PublicKey>> {
    let Some(attestation) = proof.header["key_attestation"].as_str() else {
        require(!configuration.is_attested, PROOF, "this credential needs a key attestation")?;
        return Ok(vec![proof.prove(&proof.header["jwk"], issuer, client, PROOF)?]);
    };
    let claims = Jwt::read(attestation, "key-attestation+jwt", PROOF)?.claims;
    let is_live = claims["iat"].is_u64() && claims["exp"].as_u64().is_some_and(|end| end > now_s());
    require(is_live, PROOF, "the key attestation needs an iat, and an exp in the future")?;
    require(claims["nonce"] == proof.claims["nonce"], PROOF, "the attestation has another nonce")?;
    let keys = claims["attested_keys"].as_array().into_iter().flatten();
    let keys = keys.map(|key| public_key(key, PROOF)).collect::<Outcome<Vec<_>>>()?;
    let key = proof.header.get("jwk").unwrap_or(&claims["attested_keys"][0]);
    let is_attested = keys.contains(&proof.prove(key, issuer, client, PROOF)?);
    require(is_attested, PROOF, "the key of the proof is not among the attested keys")?;
    Ok(keys)
}

fn pending(id: &str) -> Outcome {
    Ok((StatusCode::ACCEPTED, Json(json!({ "transaction_id": id, "interval": 1 }))).into_response())
}

fn issue(
    call: &mut Call<'_>,
    grant: usize,
    configuration: Configuration,
    keys: Vec<PublicKey>,
) -> Outcome {
    let (state, now_s) = (&mut *call.state, now_s());
    let options = state.grants[grant].options.clone();
    require(!state.holder(&options.holder).is_suspended, DENIED, "the holder is suspended")?;
    let has_room = state.counters.copies as usize + keys.len() <= COPIES_MAX;
    require(has_room, DENIED, "the status list is full; restart the issuer")?;
    let mut copies = Vec::new();
    for key in keys.into_iter().take(options.batch_size.map_or(usize::MAX, |size| size.max(1))) {
        let (index, is_mdoc) = (state.counters.copies, configuration.format == Format::Mdoc);
        let holder = state.holder(&options.holder);
        let content = Content {
            issuer: call.url.to_owned(),
            credential_type: if is_mdoc { DOC_TYPE } else { VCT }.to_owned(),
            claims: holder.claims.clone(),
            holder: key,
            validity_s: now_s..now_s.saturating_add(options.lifetime_s),
            status: Some((format!("{}{STATUS_LIST}", call.url), index.into())),
        };
        let signer = call.signer;
        let copy =
            if is_mdoc { jws::encode(signer.mdoc(&content)?) } else { signer.sd_jwt(&content)? };
        copies.push(json!({ "credential": copy }));
        holder.copies.insert(index, VALID);
        state.counters.copies += 1;
    }
    state.counters.batches += 1;
    Ok(Json(json!({ "credentials": copies })).into_response())
}
