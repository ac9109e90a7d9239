//! Middleware of the admin service: checks the caller again after the gate.
//!
//! The gate sees only the headers, and a caller can hold the body back until their access has ended. A method that
//! shows the cluster is also checked before its response, because it brings a lagging node up to date.

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use services::Operator;
use services::admission::limits::MESSAGE_MAX;
use services::error::ServiceError;
use services::methods::Method;
use tonic::Status;

use crate::body::collect;
use crate::grpc::Handlers;

/// Also stores the method in the request's extensions.
pub(crate) async fn recheck(
    State(handlers): State<Handlers>,
    request: Request,
    next: Next,
) -> Response {
    pass(&handlers, request, next).await.unwrap_or_else(Status::into_http)
}

async fn pass(handlers: &Handlers, request: Request, next: Next) -> Result<Response, Status> {
    let (mut parts, body) = request.into_parts();
    let method = Method::of(parts.uri.path()).ok_or(ServiceError::Unimplemented)?;
    let operator = parts.extensions.get::<Operator>().cloned().ok_or(ServiceError::Operator)?;
    parts.extensions.insert(*method);
    let body = collect(body, MESSAGE_MAX).await?;
    handlers.auth.check_again(&operator, method).await?;
    let response = next.run(Request::from_parts(parts, Body::from(body))).await;
    if !method.writes && !method.needs_majority() {
        handlers.auth.check_again(&operator, method).await?;
    }
    Ok(response)
}
