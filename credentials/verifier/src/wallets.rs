//! The routes of wallets: the request URI and the response URI of OpenID4VP.
//!
//! The handle in the path is their only authentication. A session reads one body at a time, and examines one in all.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use credentials::openid4vp::{self, Answer, REQUEST_MEDIA_TYPE};
use credentials::present::Challenge;
use credentials::verify::{Reason, Verdict};
use http::StatusCode;
use http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, CONTENT_TYPE};
use serde_json::json;

use crate::input;
use crate::refusal::Refusal;
use crate::service::Service;
use crate::sessions::{Exchange, Session, random_text};

pub(crate) fn routes() -> Router<Arc<Service>> {
    // Wallets in browsers call from any origin.
    let allow_origins = async |response: Response| ([(ACCESS_CONTROL_ALLOW_ORIGIN, "*")], response);
    Router::new()
        .route("/v1/requests/{handle}", get(request_object))
        .route("/v1/responses/{handle}", post(respond))
        .layer(map_response(allow_origins))
}

async fn request_object(
    State(service): State<Arc<Service>>,
    request: Request,
) -> Result<Response, Refusal> {
    if let Some(peer) = service.peers.owner(&request) {
        return peer.forward(request).await;
    }
    let session = service.sessions.get(input::last_segment(request.uri()));
    let open = session.filter(|session| session.ending.get().is_none());
    let signed =
        open.and_then(|open| open.request_object.clone()).ok_or_else(Refusal::no_session)?;
    Ok(([(CONTENT_TYPE, REQUEST_MEDIA_TYPE)], signed).into_response())
}

async fn respond(
    State(service): State<Arc<Service>>,
    request: Request,
) -> Result<Response, Refusal> {
    if let Some(peer) = service.peers.owner(&request) {
        return peer.forward(request).await;
    }
    let session = service.sessions.get(input::last_segment(request.uri()));
    let session = session.ok_or_else(Refusal::no_session)?;
    let closed = || {
        let message = "the verification has a response already, or has expired; start a new one";
        Refusal::new(StatusCode::CONFLICT, "already_answered", message)
    };
    // A body that does not arrive, or finds no room, leaves the session open for another attempt.
    let mut slot =
        session.exchange.try_lock().ok().filter(|slot| slot.is_some()).ok_or_else(closed)?;
    let form = input::bytes(request.into_body(), service.limits.body_bytes).await?;
    // The body stands for the result until there is one.
    session.caller.check_results()?;
    let counted = session.caller.count_result(form.len());
    let exchange = slot.take().ok_or_else(closed)?;
    drop(slot);
    // In a task of its own, the session gets its result even if the wallet hangs up.
    let concluded = tokio::spawn(async move {
        let _counted = counted;
        conclude(&service, &session, exchange, &form).await
    });
    concluded.await.map_err(|_| Refusal::no_session())?
}

/// Sets the session's result, and returns the answer to the wallet. That answer does not tell the verdict.
async fn conclude(
    service: &Service,
    session: &Session,
    exchange: Exchange,
    form: &[u8],
) -> Result<Response, Refusal> {
    let request = &exchange.request;
    let verdict = match read(&exchange, form) {
        Ok(Answer::Presentations(token)) => {
            let (audience, nonce) = (&request.client_id, &request.nonce);
            let challenge = Challenge { audience, nonce, transcript: &request.transcript() };
            service.verify(&token, &request.query, &challenge).await
        }
        Ok(Answer::Error { code, .. }) if code == "access_denied" => {
            Verdict::refusal(Reason::Declined, None)
        }
        Ok(Answer::Error { code, description }) => {
            let detail = description.map_or_else(|| code.clone(), |text| format!("{code}: {text}"));
            Verdict::refusal(Reason::WalletError, Some(&detail))
        }
        Err(why) => {
            service.sessions.end(session, Verdict::refusal(Reason::Malformed, Some(&why)), None);
            return Err(Refusal::invalid(why));
        }
    };
    let code = random_text();
    let redirect = session.redirect_uri.as_deref().map(|uri| with_response_code(uri, &code));
    service.sessions.end(session, verdict, redirect.is_some().then_some(code));
    Ok(Json(redirect.map_or(json!({}), |uri| json!({ "redirect_uri": uri }))).into_response())
}

fn read(exchange: &Exchange, form: &[u8]) -> Result<Answer, String> {
    let response =
        openid4vp::Response::read(form, exchange.key.as_ref()).map_err(|why| why.to_string())?;
    // A wallet that cannot read the request does not know the state.
    let is_bare_error = response.state.is_none() && matches!(response.answer, Answer::Error { .. });
    if response.state != exchange.request.state && !is_bare_error {
        return Err("the response lacks the `state` of the request".into());
    }
    Ok(response.answer)
}

fn with_response_code(uri: &str, code: &str) -> String {
    let (uri, fragment) = uri.split_at(uri.find('#').unwrap_or(uri.len()));
    let separator = if uri.contains('?') { '&' } else { '?' };
    format!("{uri}{separator}response_code={code}{fragment}")
}
