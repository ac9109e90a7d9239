//! The routes of callers: create a verification, wait for its result, and verify without a session.

use std::fmt::Display;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use base64::prelude::{BASE64_STANDARD, Engine};
use credentials::Format;
use credentials::dcql::{Query, VpToken};
use credentials::openid4vp::{self, is_safe_redirect};
use credentials::present::Challenge;
use crypto::ecdh_es::{Encryption, Recipient};
use crypto::es256::SoftwareKey;
use http::StatusCode;
use http::header::{CONNECTION, CONTENT_TYPE};
use qrcode::render::svg;
use qrcode::{EcLevel, QrCode};
use serde::Deserialize;
use serde_json::{Value, json};
use subtle::ConstantTimeEq;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::certificates::Identity;
use crate::clock::now_s;
use crate::input;
use crate::peers::ONLY_WAIT;
use crate::refusal::Refusal;
use crate::service::Service;
use crate::sessions::{self, Exchange, Session, random_text};

/// Largest body that creates a verification, in bytes. Its query stays in memory with the session.
const CREATION_MAX: usize = 16 << 10;
const LINK_BASE: &str = "openid4vp://";

pub(crate) fn routes() -> Router<Arc<Service>> {
    // HEAD would delete a result without delivering it.
    let result = get(result).head(async || Refusal::wrong_method());
    Router::new()
        .route("/v1/verifications", post(create))
        .route("/v1/verifications/{id}", result)
        .route("/v1/verify", post(verify))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Creation {
    dcql_query: Value,
    redirect_uri: Option<String>,
    response_mode: Option<ResponseMode>,
    verifier_info: Option<Vec<Value>>,
}

#[derive(Deserialize, PartialEq)]
enum ResponseMode {
    #[serde(rename = "direct_post.jwt")]
    Encrypted,
    #[serde(rename = "direct_post")]
    Plain,
}

async fn create(
    State(service): State<Arc<Service>>,
    request: Request,
) -> Result<Response, Refusal> {
    let caller = service.parties.load().callers.admit(request.headers())?;
    let Creation { dcql_query, redirect_uri, response_mode, verifier_info } =
        input::json(request.into_body(), CREATION_MAX.min(service.limits.body_bytes)).await?;
    let query = query(&dcql_query)?;
    if redirect_uri.as_deref().is_some_and(|uri| !is_safe_redirect(uri)) {
        let message = "`redirect_uri` must be an https:// URL, http:// with a loopback address, or have the scheme of an app";
        return Err(Refusal::invalid(message));
    }
    check_trusted(&service, &query).await?;
    let parties = service.parties.load_full();
    let identity = parties.identity.as_ref();
    check_info(verifier_info.as_deref().unwrap_or_default(), identity).map_err(Refusal::invalid)?;
    if service.draining.is_cancelled() {
        let message = "this instance is stopping, and only finishes open verifications; retry";
        let refusal = Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "stopping", message);
        // A new connection can reach another instance.
        return Ok(([(CONNECTION, "close")], refusal).into_response());
    }
    caller.check_results()?;
    let permit = caller.reserve_session()?;

    let id = format!("{}{}", service.peers.prefix, random_text());
    let handle = sessions::handle(&service.peers.prefix, &id);
    let is_encrypted = response_mode != Some(ResponseMode::Plain);
    let exchange = exchange(&service, identity, &handle, query, is_encrypted);
    let (lifetime_s, now_s) = (service.limits.session_s, now_s());
    let validity_s = now_s..now_s + lifetime_s;
    // Signed once and here, so that a fetch by an unauthenticated party costs no signature.
    let (link, request_object) = match identity {
        None => (exchange.request.to_link(LINK_BASE), None),
        Some(own) => {
            let uri = format!("{}/v1/requests/{handle}", service.public_url);
            let info = verifier_info.as_ref().unwrap_or(&own.verifier_info);
            let signed = (exchange.request)
                .sign_with_info(
                    &mut rand::rng(),
                    &own.key,
                    &own.chain,
                    validity_s.clone(),
                    None,
                    info,
                )
                .map_err(Refusal::invalid)?;
            (openid4vp::link(LINK_BASE, &own.client_id, &uri, false), Some(signed))
        }
    };
    let session = Session {
        caller: caller.clone(),
        request_object,
        redirect_uri,
        expires_at: Instant::now() + Duration::from_secs(lifetime_s),
        exchange: Some(exchange).into(),
        ending: OnceLock::new(),
        ended: CancellationToken::new(),
        _permit: permit,
    };
    service.sessions.insert(handle, session);
    tracing::debug!(caller = caller.name, "verification created");
    let created =
        json!({ "id": id, "link": link, "qr_code": qr_code(&link), "expires_at": validity_s.end });
    Ok((StatusCode::CREATED, Json(created)).into_response())
}

fn query(dcql: &Value) -> Result<Query, Refusal> {
    let refuse = |why: &dyn Display| Refusal::new(StatusCode::BAD_REQUEST, "invalid_query", why);
    let query = Query::parse_strict(dcql).map_err(|error| refuse(&error))?;
    query.require_supported().map_err(|error| refuse(&error))?;
    Ok(query)
}

/// Refuses a query to which no answer can be valid, because the user would disclose claims in vain.
async fn check_trusted(service: &Service, query: &Query) -> Result<(), Refusal> {
    let trust = service.lists.read().await.trust();
    if query.choose(|asked| asked.types().iter().any(|name| trust.covers(name))).is_ok() {
        return Ok(());
    }
    let types = query.credentials().iter().flat_map(|asked| asked.types());
    let types = Vec::from_iter(types.filter(|name| !trust.covers(name)));
    let message = format!(
        "add an issuer to anchors or trusted_lists: none is trusted for the types {types:?}"
    );
    Err(Refusal::new(StatusCode::BAD_REQUEST, "invalid_query", message))
}

fn check_info(entries: &[Value], identity: Option<&Identity>) -> Result<(), &'static str> {
    let is_entry =
        |it: &Value| it["format"].is_string() && (it["data"].is_string() || it["data"].is_object());
    match identity {
        None if !entries.is_empty() => {
            Err("`verifier_info` needs signed requests; add [identity] to the settings")
        }
        _ if !entries.iter().all(is_entry) => {
            Err("each entry of `verifier_info` needs `format` and `data`")
        }
        _ => Ok(()),
    }
}

/// A request with a nonce and a key of its own.
fn exchange(
    service: &Service,
    identity: Option<&Identity>,
    handle: &str,
    query: Query,
    is_encrypted: bool,
) -> Exchange {
    let response_uri = format!("{}/v1/responses/{handle}", service.public_url);
    let client_id = identity
        .map_or_else(|| format!("redirect_uri:{response_uri}"), |own| own.client_id.clone());
    let key = is_encrypted.then(|| SoftwareKey::generate(&mut rand::rng()));
    let encryption = key.as_ref().map(|key| Recipient {
        key: *key.public(),
        key_id: Some(random_text()),
        encryption: Encryption::A128Gcm,
    });
    let (nonce, state) = (random_text(), Some(random_text()));
    let request = openid4vp::Request { client_id, response_uri, nonce, state, query, encryption };
    Exchange { request, key }
}

/// An SVG image as a `data:` URL, unless the link is too long for a QR code.
fn qr_code(link: &str) -> Option<String> {
    let code = QrCode::with_error_correction_level(link, EcLevel::L).ok()?;
    let image = code.render::<svg::Color<'_>>().module_dimensions(4, 4).build();
    Some(format!("data:image/svg+xml;base64,{}", BASE64_STANDARD.encode(image)))
}

/// Deletes the session only after the wait. A caller that hangs up drops this future, and so loses nothing.
async fn result(
    State(service): State<Arc<Service>>,
    request: Request,
) -> Result<Response, Refusal> {
    let caller = service.parties.load().callers.admit(request.headers())?;
    let pending =
        || Ok((StatusCode::ACCEPTED, Json(json!({ "result": "pending" }))).into_response());
    if let Some(peer) = service.peers.owner(&request) {
        // Boxed, so that only forwarded calls pay for the size of that future.
        return Box::pin(peer.fetch_result(request, &service.shutdown))
            .await
            .unwrap_or_else(pending);
    }
    let handle = sessions::handle(&service.peers.prefix, input::last_segment(request.uri()));
    let wait = input::wait(request.uri())?;
    let sent = input::parameter(request.uri(), "response_code").unwrap_or_default();
    let token = input::bearer(request.headers()).unwrap_or_default().to_owned();
    let only_waits = request.headers().contains_key(ONLY_WAIT);
    // The request would keep its read buffer in memory during the wait.
    drop(request);
    let session = (service.sessions.get(&handle))
        .filter(|session| session.caller.name == caller.name)
        .ok_or_else(Refusal::no_session)?;
    if !wait.is_zero() {
        service.shutdown.run_until_cancelled(timeout(wait, session.ended.cancelled())).await;
        // A reload may have withdrawn the token.
        service.parties.load().callers.authenticate(&token)?;
    }
    let Some(ending) = session.ending.get() else { return pending() };
    if ending.response_code.iter().any(|code| code.as_bytes().ct_ne(sent.as_bytes()).into()) {
        let message = "the wallet has responded; send the `response_code` of its redirect";
        return Err(Refusal::new(StatusCode::FORBIDDEN, "wrong_response_code", message));
    }
    if only_waits {
        return Ok(StatusCode::NO_CONTENT.into_response());
    } else if !service.sessions.remove(&handle) {
        return Err(Refusal::no_session());
    }
    Ok(([(CONTENT_TYPE, "application/json")], ending.verdict.clone()).into_response())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Stateless {
    dcql_query: Value,
    vp_token: VpToken,
    nonce: String,
    audience: String,
    response_uri: Option<String>,
    encryption_key: Option<Value>,
    session_transcript: Option<String>,
}

async fn verify(
    State(service): State<Arc<Service>>,
    request: Request,
) -> Result<Response, Refusal> {
    service.parties.load().callers.admit(request.headers())?;
    let call: Stateless = input::json(request.into_body(), service.limits.body_bytes).await?;
    if call.nonce.is_empty() || call.audience.is_empty() {
        return Err(Refusal::invalid("`nonce` and `audience` must not be empty"));
    }
    let query = query(&call.dcql_query)?;
    let transcript = transcript(&call, &query).map_err(Refusal::invalid)?;
    let challenge =
        Challenge { audience: &call.audience, nonce: &call.nonce, transcript: &transcript };
    let verdict = service.verify(&call.vp_token, &query, &challenge).await;
    service.metrics.record(&verdict);
    Ok(Json(verdict).into_response())
}

/// The session transcript that the holder of an mdoc signs.
fn transcript(call: &Stateless, query: &Query) -> Result<Vec<u8>, &'static str> {
    let has_mdoc = query.credentials().iter().any(|asked| asked.format() == Some(Format::Mdoc));
    match (&call.session_transcript, &call.response_uri) {
        (None, None) if !has_mdoc => Ok(Vec::new()),
        (Some(text), None) => {
            crypto::jws::decode(text).map_err(|_| "`session_transcript` must be base64url")
        }
        (None, Some(uri)) => {
            let decode = |jwk| crypto::jwk::decode(jwk).ok_or("`encryption_key` is no P-256 JWK");
            let key = call.encryption_key.as_ref().map(decode).transpose()?;
            Ok(openid4vp::transcript(&call.audience, &call.nonce, key.as_ref(), uri))
        }
        _ => Err("an mdoc needs either `response_uri` or `session_transcript`"),
    }
}
