//! Binary gRPC-Web for the wallet services, over HTTP/1.1 and HTTP/2.
//!
//! A request becomes a gRPC request before it reaches the gate, so it has the same limits and deadlines. The services
//! for staff, health and reflection are not translated, and neither is the text form.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::HeaderValue;
use http::header::CONTENT_TYPE;
use tonic_web::GrpcWebLayer;
use tower::{Layer, ServiceExt, service_fn};

use super::gate::RequestGate;
use crate::http::response::X_ACCEL_BUFFERING;

/// Whether this is the path of a gRPC method for wallets and their owners.
pub(crate) fn is_wallet_method(path: &str) -> bool {
    path.starts_with("/holdfast.v1.")
}

pub(crate) fn is_grpc_web(request: &Request) -> bool {
    let has_its_type = matches!(
        request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes),
        Some(b"application/grpc-web" | b"application/grpc-web+proto")
    );
    has_its_type && is_wallet_method(request.uri().path())
}

/// Passes a gRPC-Web request through the gate, and translates its response.
pub(crate) async fn translate(gate: Arc<RequestGate>, request: Request, next: Next) -> Response {
    let grpc = service_fn(move |request: Request<tonic::body::Body>| {
        let gate = Arc::clone(&gate);
        let next = next.clone();
        async move { Ok::<_, Infallible>(gate.pass(request.map(Body::new), next).await) }
    });
    let Ok(mut response) = GrpcWebLayer::new().layer(grpc).oneshot(request).await;
    response.headers_mut().insert(X_ACCEL_BUFFERING, HeaderValue::from_static("no"));
    response.map(Body::new)
}
