//! The routes for wallets and for the controls, and a server on loopback.
//!
//! Pages of any origin may call the routes for wallets, which use no cookies. The controls have no authentication.
//! They refuse requests with an `Origin`, so that web pages cannot call them.

use std::future::ready;
use std::net::Ipv4Addr;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{AppendHeaders, IntoResponse, Response};
use axum::routing::{MethodFilter, on, post};
use axum::{Json, Router};
use net::listener::{ConnectionLimits, serve_plain};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::authority::Authority;
use crate::call::{Call, Outcome};
use crate::control::Issuer;
use crate::error::{Error, Refusal, Result};
use crate::options::{OfferOptions, Settings};
use crate::state::{Handle, SHORT_S};
use crate::{credential, metadata, oauth, signer};

const BODY_MAX: usize = 256 << 10;
const REFUSALS_MAX: usize = 1000;

const ANY_ORIGIN: [(&str, &str); 3] = [
    ("access-control-allow-origin", "*"),
    ("access-control-allow-headers", "authorization, *"),
    ("access-control-expose-headers", "*"),
];

type Endpoint = fn(&mut Call<'_>) -> Outcome;

/// The listener of an issuer. Dropping it stops the server.
pub struct Server {
    _stop: DropGuard,
}

impl Issuer {
    /// Serves a new issuer on this port of 127.0.0.1. The port 0 stands for any free one.
    pub async fn start(
        port: u16,
        authority: &Authority,
        settings: Settings,
    ) -> Result<(Self, Server)> {
        let failed = |error| Error::Listen(port, error);
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(failed)?;
        let url = format!("http://{}", listener.local_addr().map_err(failed)?);
        let (issuer, stop) = (Self::new(&url, authority, settings)?, CancellationToken::new());
        tokio::spawn(serve_plain(
            listener,
            issuer.router(),
            stop.clone(),
            ConnectionLimits::PUBLIC,
        ));
        Ok((issuer, Server { _stop: stop.drop_guard() }))
    }

    /// All routes, for a server or for calls in memory.
    pub fn router(&self) -> Router {
        let route = |method, endpoint: Endpoint| {
            on(
                method,
                move |State(issuer): State<Self>, uri: Uri, headers: HeaderMap, body: Bytes| {
                    ready(issuer.call(endpoint, &uri, &headers, &body))
                },
            )
            .options(|| ready((StatusCode::NO_CONTENT, ANY_ORIGIN)))
        };
        let (get, send) = (|it| route(MethodFilter::GET, it), |it| route(MethodFilter::POST, it));
        let known = |name| format!("/.well-known/{name}{}", self.path);
        let at = |path| format!("{}{path}", self.path);
        Router::new()
            .route(&known("openid-credential-issuer"), get(metadata::issuer))
            .route(&known("oauth-authorization-server"), get(metadata::authorization_server))
            .route(&at("/offers/{id}"), get(credential::offer))
            .route(&at("/par"), send(oauth::push_request))
            .route(&at("/authorize"), get(oauth::authorize))
            .route(&at("/token"), send(oauth::token))
            .route(&at("/revoke"), send(oauth::revoke))
            .route(&at("/nonce"), send(credential::nonce))
            .route(&at("/credential"), send(credential::request))
            .route(&at("/deferred"), send(credential::collect))
            .route(&at(credential::STATUS_LIST), get(credential::status_list))
            .route(&at("/control/offers"), post(make_offer))
            .route(&at("/control/holders/{holder}/{action}"), post(change_holder))
            .layer(DefaultBodyLimit::max(BODY_MAX))
            .with_state(self.clone())
    }

    fn call(&self, endpoint: Endpoint, uri: &Uri, headers: &HeaderMap, body: &[u8]) -> Response {
        let state = &mut *self.state.lock();
        let path = uri.path().strip_prefix(&self.path).unwrap_or_default();
        let (signer, url, query) = (self.signer(), self.url(), uri.query().unwrap_or_default());
        let outcome = endpoint(&mut Call { state, signer, url, path, query, headers, body });
        let response = outcome.unwrap_or_else(|Refusal { status, code, description }| {
            if code != "use_dpop_nonce" && state.counters.refusals.len() < REFUSALS_MAX {
                state.counters.refusals.push(format!("{code}: {description}"));
            }
            let challenge = ("www-authenticate", format!("DPoP algs=\"ES256\", error=\"{code}\""));
            let challenge =
                AppendHeaders((status == StatusCode::UNAUTHORIZED).then_some(challenge));
            let body = Json(json!({ "error": code, "error_description": description }));
            (status, challenge, body).into_response()
        });
        let nonce = state.mint(Handle::DpopNonce, SHORT_S);
        let headers = [("dpop-nonce", nonce.as_str()), ("cache-control", "no-store")];
        (headers, ANY_ORIGIN, response).into_response()
    }
}

/// The refusal of a control, as a line of text.
type Failure = (StatusCode, String);

async fn make_offer(
    State(issuer): State<Issuer>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<String, Failure> {
    let options: OfferOptions = arguments(&headers, &body)?;
    options.claims.as_ref().map(signer::members).transpose().map_err(failure)?;
    Ok(issuer.offer(options) + "\n")
}

async fn change_holder(
    State(issuer): State<Issuer>,
    Path((holder, action)): Path<(String, String)>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, Failure> {
    const ACTIONS: &str =
        "the actions are update, suspend, resume, revoke, end-grants and deliver\n";
    let claims = arguments(&headers, &body)?;
    let done = match action.as_str() {
        "update" => issuer.update(&holder, claims).await,
        "suspend" => issuer.suspend(&holder).await,
        "resume" => issuer.resume(&holder).await,
        "revoke" => issuer.revoke(&holder).await,
        "end-grants" => issuer.end_grants(&holder),
        "deliver" => issuer.deliver(&holder),
        _ => return Err((StatusCode::NOT_FOUND, ACTIONS.into())),
    };
    done.map(|()| StatusCode::NO_CONTENT).map_err(failure)
}

fn arguments<T: DeserializeOwned>(headers: &HeaderMap, body: &[u8]) -> Result<T, Failure> {
    if headers.contains_key("origin") {
        return Err((StatusCode::FORBIDDEN, "web pages may not call the controls\n".into()));
    }
    serde_json::from_slice(if body.is_empty() { b"{}" } else { body })
        .map_err(|error| (StatusCode::BAD_REQUEST, format!("the JSON is invalid: {error}\n")))
}

fn failure(error: Error) -> Failure {
    let status = match error {
        Error::UnknownHolder => StatusCode::NOT_FOUND,
        Error::Notice(_) => StatusCode::BAD_GATEWAY,
        _ => StatusCode::BAD_REQUEST,
    };
    (status, format!("{error}\n"))
}
