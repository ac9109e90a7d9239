//! The authorization server: pushed requests (RFC 9126) with PKCE, the login, tokens and their revocation (RFC 7009).
//!
//! The login asks for nothing. A grant is bound to its client id and to the DPoP key of its first token request.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect};
use axum::{Json, http::HeaderValue};
use crypto::jws;
use serde_json::{Value, json};
use types::hash::sha256;

use crate::call::{Call, Outcome, parameter, parse_form};
use crate::error::{refusal, require};
use crate::options::{CONFIGURATIONS, Configuration};
use crate::state::{Form, Grant, Handle, SHORT_S};

pub(crate) const PRE_AUTHORIZED: &str = "urn:ietf:params:oauth:grant-type:pre-authorized_code";
const REQUEST_URI: &str = "urn:ietf:params:oauth:request_uri:";
const REQUEST: &str = "invalid_request";
const GRANT: &str = "invalid_grant";

pub(crate) fn push_request(call: &mut Call<'_>) -> Outcome {
    let request = call.form()?;
    let client_id = call.client(&request)?;
    parameter(&request, "client_id")?;
    let is_code = parameter(&request, "response_type")? == "code";
    require(is_code, "unsupported_response_type", "response_type must be code")?;
    let has_pkce = parameter(&request, "code_challenge_method")? == "S256"
        && parameter(&request, "code_challenge")?.len() == 43;
    require(has_pkce, REQUEST, "PKCE with S256 is required")?;
    let target = parameter(&request, "redirect_uri")?;
    let is_uri =
        target.contains(':') && !target.contains('#') && target.parse::<HeaderValue>().is_ok();
    require(is_uri, REQUEST, "redirect_uri must be an absolute URI without a fragment")?;
    let options = match request.get("issuer_state").map(|text| call.state.find(text)) {
        None => Default::default(),
        Some(Some(Handle::IssuerState(offer))) => call.state.grants[offer].options.clone(),
        Some(_) => return Err(refusal(REQUEST, "issuer_state is unknown or has expired")),
    };
    let mut key = request.get("dpop_jkt").cloned();
    if call.headers.contains_key("dpop") {
        let proven = call.dpop("")?;
        let is_same = *key.get_or_insert_with(|| proven.clone()) == proven;
        require(is_same, "invalid_dpop_proof", "dpop_jkt names another key")?;
    }
    let configurations = requested(&request)?;
    let grant = Grant { options, configurations, client_id, key, request, is_ended: false };
    let grant = call.state.add_grant(grant);
    let uri = format!("{REQUEST_URI}{}", call.state.mint(Handle::Request(grant), SHORT_S));
    let reply = json!({ "request_uri": uri, "expires_in": SHORT_S });
    Ok((StatusCode::CREATED, Json(reply)).into_response())
}

/// The configurations that `scope` and `authorization_details` name.
fn requested(request: &Form) -> Outcome<Vec<Configuration>> {
    let details = request.get("authorization_details").map_or("[]", String::as_str);
    let details: Vec<Value> = serde_json::from_str(details)
        .map_err(|_| refusal(REQUEST, "authorization_details must be a JSON array"))?;
    let details = details.iter().filter(|detail| detail["type"] == "openid_credential");
    let mut ids =
        Vec::from_iter(details.filter_map(|it| it["credential_configuration_id"].as_str()));
    ids.extend(request.get("scope").into_iter().flat_map(|scope| scope.split(' ')));
    let found = Vec::from_iter(CONFIGURATIONS.into_iter().filter(|known| ids.contains(&known.id)));
    require(!found.is_empty(), "invalid_scope", "the request names no credential of this issuer")?;
    Ok(found)
}

pub(crate) fn authorize(call: &mut Call<'_>) -> Outcome {
    let query = parse_form(call.query.as_bytes())?;
    let text = parameter(&query, "request_uri")?.strip_prefix(REQUEST_URI).unwrap_or_default();
    let Some(Handle::Request(grant)) = call.state.find(text) else {
        return Err(refusal("invalid_request_uri", "the request is unknown, used or expired"));
    };
    let request = call.state.grants[grant].request.clone();
    require(query.get("client_id") == request.get("client_id"), REQUEST, "client_id differs")?;
    call.state.spend(text);
    let code = call.state.mint(Handle::Code(grant), SHORT_S);
    let mut answer = form_urlencoded::Serializer::new(String::new());
    answer.extend_pairs([("code", code.as_str()), ("iss", call.url)]);
    answer.extend_pairs(request.get_key_value("state"));
    let target = parameter(&request, "redirect_uri")?;
    let separator = if target.contains('?') { '&' } else { '?' };
    Ok(Redirect::to(&format!("{target}{separator}{}", answer.finish())).into_response())
}

pub(crate) fn token(call: &mut Call<'_>) -> Outcome {
    let form = call.form()?;
    let (client_id, key) = (call.client(&form)?, Some(call.dpop("")?));
    let state = &mut *call.state;
    let name = match parameter(&form, "grant_type")? {
        PRE_AUTHORIZED => "pre-authorized_code",
        "authorization_code" => "code",
        "refresh_token" => "refresh_token",
        _ => return Err(refusal("unsupported_grant_type", "see grant_types_supported")),
    };
    let text = parameter(&form, name)?;
    let index = match (name, state.find(text)) {
        ("pre-authorized_code", Some(Handle::PreAuthorizedCode(index))) => {
            let grant = &mut state.grants[index];
            let (wanted, given) = (grant.options.transaction_code.as_ref(), form.get("tx_code"));
            require(wanted.is_some() == given.is_some(), REQUEST, "tx_code is missing or unasked")?;
            require(wanted == given, GRANT, "the transaction code is wrong")?;
            grant.client_id.clone_from(&client_id);
            index
        }
        ("code", Some(Handle::Code(index))) => {
            let (request, verifier) =
                (&state.grants[index].request, parameter(&form, "code_verifier")?);
            let is_proven = (43..=128).contains(&verifier.len())
                && jws::encode(sha256([verifier.as_bytes()]))
                    == parameter(request, "code_challenge")?;
            require(is_proven, GRANT, "code_verifier does not match the challenge")?;
            let is_same = form.get("redirect_uri") == request.get("redirect_uri");
            require(is_same, GRANT, "redirect_uri differs from that of the request")?;
            index
        }
        ("refresh_token", Some(Handle::RefreshToken { grant, is_spent })) => {
            *state.counters.refresh_uses.entry(text.to_owned()).or_default() += 1;
            state.counters.reuses += u32::from(is_spent);
            state.grants[grant].is_ended |= is_spent;
            require(!is_spent, GRANT, "the refresh token was used before, so the grant has ended")?;
            grant
        }
        _ => return Err(refusal(GRANT, format!("{name} is unknown, used or expired"))),
    };
    let grant = &mut state.grants[index];
    require(!grant.is_ended, GRANT, "the grant has ended")?;
    require(grant.client_id == client_id, GRANT, "the grant belongs to another client")?;
    require(grant.key.is_none() || grant.key == key, GRANT, "the grant has another DPoP key")?;
    grant.key = key;
    let details = Vec::from_iter(grant.configurations.iter().map(|configuration| {
        json!({
            "type": "openid_credential", "credential_configuration_id": configuration.id,
            "credential_identifiers": [identifier(configuration)],
        })
    }));

    let (settings, is_refresh) = (state.settings.clone(), name == "refresh_token");
    state.counters.refreshes += u32::from(is_refresh);
    let access = state.mint(Handle::AccessToken(index), settings.access_token_s);
    let mut reply = json!({ "access_token": access, "token_type": "DPoP", "expires_in": settings.access_token_s });
    if settings.rotates || !is_refresh {
        state.spend(text);
        if settings.refresh_tokens {
            let handle = Handle::RefreshToken { grant: index, is_spent: false };
            reply["refresh_token"] = state.mint(handle, u64::MAX).into();
        }
    }
    if settings.credential_identifiers {
        reply["authorization_details"] = details.into();
    }
    Ok(Json(reply).into_response())
}

/// The credential identifier differs from the configuration's id, so that a mix-up shows.
pub(crate) fn identifier(configuration: &Configuration) -> String {
    format!("{}-1", configuration.id)
}

pub(crate) fn revoke(call: &mut Call<'_>) -> Outcome {
    let form = call.form()?;
    let client_id = call.client(&form)?;
    // A spent token is invalid already (RFC 7009, 2.2).
    if let Some(Handle::RefreshToken { grant, is_spent: false } | Handle::AccessToken(grant)) =
        call.state.find(parameter(&form, "token")?)
    {
        let grant = &mut call.state.grants[grant];
        require(grant.client_id == client_id, GRANT, "the grant belongs to another client")?;
        grant.is_ended = true;
        call.state.counters.revocations += 1;
    }
    Ok(StatusCode::OK.into_response())
}
