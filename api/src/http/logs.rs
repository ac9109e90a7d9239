//! Serves the audit log read-only: `/audit/index`, and below `/audit/GROUP/` the files of c2sp.org/tlog-tiles.
//!
//! The index is public. The logs show how busy the cluster is and name its staff, so they need the permission
//! `read_audit`, unless the operator has made them public.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use services::error::{Result, ServiceError};
use services::methods::Method;
use tokio::time::{Instant, timeout_at};

use super::problem::{NO_STORE, Problem};
use super::proof_uri;
use crate::grpc::gate::{RequestGate, RequestInfo, address_of};

pub(crate) fn routes(gate: Arc<RequestGate>) -> Router {
    Router::new().route("/audit/{*file}", get(serve)).with_state(gate)
}

async fn serve(State(gate): State<Arc<RequestGate>>, request: Request) -> Response {
    let began = Instant::now();
    let address = address_of(&request);
    let log = &gate.handlers.log;
    let path = request.uri().path().trim_start_matches("/audit/").to_owned();
    let is_public = path == "index" || log.is_public();
    let method = if is_public { &Method::READ_PUBLIC_LOG } else { &Method::READ_LOG };
    let info = RequestInfo {
        proof_target: (request.method().to_string(), proof_uri(&request)),
        timeout: None,
        memory_factor: 1,
    };
    let file: Result<_> = async {
        let (_permit, deadline, _) = gate.admit(method, &info, request, began).await?;
        timeout_at(deadline.due, log.log_file(&path)).await.unwrap_or(Err(ServiceError::Deadline))
    }
    .await;
    let code = file.as_ref().map_or_else(|error| error.code().name(), |_| "ok");
    gate.count_response(Some(method), code.to_owned(), address, began);
    match file {
        Ok(tile) if path.contains("/tile/") => {
            let cache = if is_public { "public, max-age=604800, immutable" } else { "no-store" };
            ([(CONTENT_TYPE, "application/octet-stream"), (CACHE_CONTROL, cache)], tile)
                .into_response()
        }
        Ok(note) => ([(CONTENT_TYPE, "text/plain; charset=utf-8")], NO_STORE, note).into_response(),
        Err(error) => Problem::from(error).into_response(),
    }
}
