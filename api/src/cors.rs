//! Cross-origin access (CORS) to the wallet API, for the pages of listed origins.
//!
//! It covers gRPC-Web and the HTTP routes of wallets, with their refusals. Routes for staff never get CORS headers,
//! because a browser may present an operator's certificate by itself. Credentials mode is not allowed: wallets
//! authenticate with headers.
//!
//! Requests of other origins are served without the headers, so their preflights fail. The list restricts pages in
//! browsers, and no other client.

use std::sync::Arc;

use axum::Router;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ORIGIN, VARY,
};
use http::{HeaderName, HeaderValue, Method, StatusCode};

use crate::grpc::web::is_wallet_method;
use crate::http::routes::ROUTES;

/// The answer to a preflight. Chromium caches it for two hours at most.
const PREFLIGHT: [(HeaderName, &str); 3] = [
    (ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, PUT"),
    (
        ACCESS_CONTROL_ALLOW_HEADERS,
        "authorization, content-type, dpop, grpc-accept-encoding, grpc-timeout, if-match, if-none-match, \
         last-event-id, prefer, traceparent, tracestate, x-grpc-web, x-user-agent",
    ),
    (ACCESS_CONTROL_MAX_AGE, "7200"),
];
/// Response headers that scripts may read.
const EXPOSED: HeaderValue = HeaderValue::from_static(
    "date, dpop-nonce, etag, grpc-message, grpc-status, holdfast-error-bin, holdfast-incomplete, \
     holdfast-received, location, retry-after, www-authenticate",
);

/// Lets the pages of `origins` call the wallet API in `routes`. Origins are compared byte by byte.
pub fn allow_origins(routes: Router, origins: &[String]) -> Router {
    if origins.is_empty() {
        return routes;
    }
    routes.layer(from_fn_with_state(Arc::<[String]>::from(origins), answer))
}

async fn answer(State(origins): State<Arc<[String]>>, request: Request, next: Next) -> Response {
    if !is_for_wallets(&request) {
        return next.run(request).await;
    }
    let origin = request.headers().get(ORIGIN);
    let origin = origin.filter(|origin| origins.iter().any(|allowed| allowed == *origin)).cloned();
    let mut response = if origin.is_some() && request.method() == Method::OPTIONS {
        (StatusCode::NO_CONTENT, PREFLIGHT).into_response()
    } else {
        next.run(request).await
    };
    let headers = response.headers_mut();
    headers.append(VARY, ORIGIN.into());
    if let Some(origin) = origin {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, EXPOSED);
    }
    response
}

/// Whether the request names a gRPC method for wallets, or the HTTP route of one.
fn is_for_wallets(request: &Request) -> bool {
    let matched = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    is_wallet_method(request.uri().path())
        || ROUTES.iter().any(|route| Some(route.path) == matched && is_wallet_method(route.method))
}
