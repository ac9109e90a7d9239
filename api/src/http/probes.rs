//! Plain HTTP endpoints for monitoring: `/livez`, `/readyz`, `/metrics`.
//!
//! No response names a wallet, a member or a key.

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::header::{ACCEPT, CONTENT_TYPE, VARY};
use http::{StatusCode, Uri};
use net::ConnectionIdentity;

use crate::grpc::Handlers;

const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// For clients that do not ask for OpenMetrics, such as curl.
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

#[derive(Clone)]
struct Probes {
    handlers: Handlers,
    /// Whether `/metrics` needs an operator's certificate.
    is_public: bool,
}

/// The endpoints of a listener. On the public port, metrics need an operator's certificate.
pub(crate) fn routes(handlers: Handlers, is_public: bool) -> Router {
    Router::new()
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(Probes { handlers, is_public })
}

async fn livez(State(probes): State<Probes>) -> (StatusCode, &'static str) {
    match probes.handlers.cx.node.failed() {
        None => (StatusCode::OK, "ok\n"),
        Some(_) => (StatusCode::SERVICE_UNAVAILABLE, "failed\n"),
    }
}

/// With `?voting`, the question of a rolling restart: a witness can pass too.
async fn readyz(State(probes): State<Probes>, uri: Uri) -> (StatusCode, String) {
    let admin = &probes.handlers.admin;
    match if uri.query() == Some("voting") { admin.check_voting() } else { admin.check_ready() } {
        Ok(()) => (StatusCode::OK, "ok\n".to_owned()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}

async fn metrics(State(probes): State<Probes>, request: Request) -> Response {
    let identity = request.extensions().get::<ConnectionIdentity>();
    if probes.is_public
        && let Err(error) = probes.handlers.auth.check_operator(identity)
    {
        return (StatusCode::FORBIDDEN, format!("{error}\n")).into_response();
    }
    let mut accepted =
        request.headers().get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let (text, content_type) =
        match accepted.any(|value| value.contains("application/openmetrics-text")) {
            true => (probes.handlers.registry.open_metrics(), OPENMETRICS),
            false => (probes.handlers.registry.prometheus(), PROMETHEUS),
        };
    match text {
        Ok(text) => ([(CONTENT_TYPE, content_type), (VARY, "accept")], text).into_response(),
        Err(error) => {
            tracing::error!(%error, "encode metrics");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}
