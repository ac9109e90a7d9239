//! Binary gRPC-Web for the wallet services, over HTTP/1.1 and HTTP/2.
//!
//! A request becomes a gRPC request before it reaches the gate, so it has the same limits and deadlines. The services
//! for staff, health and reflection are not translated, and neither is the text form.

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::HeaderValue;
use http::header::CONTENT_TYPE;
use tonic_web::GrpcWebLayer;
use tower::{Layer, ServiceExt};

use crate::http::response::X_ACCEL_BUFFERING;

/// Whether this is the path of a gRPC method for wallets and their owners.
pub(crate) fn is_wallet_method(path: &str) -> bool {
    path.starts_with("/holdfast.v1.")
}

/// Middleware of the gRPC methods: translates gRPC-Web, and passes other requests on unchanged.
pub(crate) async fn translate(request: Request, next: Next) -> Response {
    let is_web = matches!(
        request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes),
        Some(b"application/grpc-web" | b"application/grpc-web+proto")
    );
    if !is_web || !is_wallet_method(request.uri().path()) {
        return next.run(request).await;
    }
    let next = ServiceExt::<Request>::map_request(next, |request: Request<tonic::body::Body>| {
        request.map(Body::new)
    });
    let Ok(mut response) = GrpcWebLayer::new().layer(next).oneshot(request).await;
    response.headers_mut().insert(X_ACCEL_BUFFERING, HeaderValue::from_static("no"));
    response.map(Body::new)
}
