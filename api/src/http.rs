//! HTTP/JSON API: the same methods as gRPC, behind the same gate.
//!
//! Each route calls one gRPC method, so both protocols can do the same. The client is authenticated before its
//! body is read. Errors are problem details (RFC 9457) with a code of `docs/errors.md`. Ambiguous input is
//! rejected. `/openapi.json` is generated from the schema and the table of routes.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::{RawPathParams, Request};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, MethodRouter, get};
use bytes::Bytes;
use http::header::{ALLOW, CONTENT_LENGTH, CONTENT_TYPE, HOST};
use http::{HeaderMap, HeaderValue, StatusCode};
use services::admission::limits::{MESSAGE_MAX, SMALL_MESSAGE_MAX};
use services::error::{Code, ServiceError};
use services::methods::Priority;
use tokio::time::{Instant, timeout_at};
use tracing::Instrument;

use self::problem::Problem;
use self::routes::Form;
use self::schema::{Bound, SchemaError};
use crate::body::{collect, too_large};
use crate::grpc::deadline::preferred_wait;
use crate::grpc::gate::{self, RequestGate, RequestInfo};
use crate::grpc::trace::incoming;

mod call;
mod condition;
#[cfg(any(fuzzing, test))]
pub(crate) mod fuzzing;
pub(crate) mod json;
pub(crate) mod logs;
mod openapi;
pub(crate) mod probes;
mod problem;
mod request;
pub(crate) mod response;
pub(crate) mod routes;
pub(crate) mod schema;

/// Copies of a body in memory: text, JSON, message, encoded message, and once more if forwarded.
const JSON_MEMORY_FACTOR: usize = 5;
/// Largest body, in bytes. base64url needs four characters for three bytes.
const BODY_MAX: usize = MESSAGE_MAX / 3 * 4 + SMALL_MESSAGE_MAX;

struct RouteHandler {
    bound: Bound,
    gate: Arc<RequestGate>,
    methods: Router,
}

/// All routes. They call `methods`, which has no other gate.
pub(crate) fn routes(gate: &Arc<RequestGate>, methods: &Router) -> Result<Router, SchemaError> {
    let mut by_path: BTreeMap<&str, Vec<Bound>> = BTreeMap::new();
    let routes = schema::bind_all()?;
    let document: Bytes = openapi::document(&routes).to_string().into();
    let json = [(CONTENT_TYPE, "application/json")];
    let openapi = get(async move || (json, document).into_response());
    let mut router = Router::new().route("/openapi.json", reject_others(openapi, "GET, HEAD"));
    for bound in routes {
        by_path.entry(bound.route.path).or_default().push(bound);
    }
    for (path, routes) in by_path {
        let mut verbs = MethodRouter::new();
        let mut allowed = Vec::new();
        for bound in routes {
            allowed.push(bound.route.verb.as_str());
            let filter = MethodFilter::try_from(bound.route.verb.clone())?;
            let (gate, methods) = (Arc::clone(gate), methods.clone());
            let handler = Arc::new(RouteHandler { bound, gate, methods });
            verbs = verbs.on(filter, move |path: RawPathParams, request: Request| {
                let handler = Arc::clone(&handler);
                async move { handler.serve(path, request).await }
            });
        }
        router = router.route(path, reject_others(verbs, &allowed.join(", ")));
    }
    Ok(router)
}

/// The response to a request that is not gRPC, and matches no route.
pub(crate) fn not_found() -> Response {
    Problem::from(ServiceError::Unimplemented).with_status(StatusCode::NOT_FOUND).into_response()
}

pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    content_type
        .is_some_and(|value| value == "application/grpc" || value.starts_with("application/grpc+"))
}

/// Rejects other HTTP methods, and lists the allowed ones.
fn reject_others(verbs: MethodRouter, allowed: &str) -> MethodRouter {
    let allowed = HeaderValue::from_str(allowed).unwrap_or(HeaderValue::from_static(""));
    verbs.fallback(async move || {
        let problem = Problem::from(ServiceError::Unimplemented);
        let response = problem.with_status(StatusCode::METHOD_NOT_ALLOWED).into_response();
        ([(ALLOW, allowed)], response)
    })
}

impl RouteHandler {
    async fn serve(&self, path: RawPathParams, request: Request) -> Response {
        let span = incoming("http", self.bound.method, request.headers());
        let serving = async {
            let (began, address) = (Instant::now(), gate::address_of(&request));
            let headers = request.headers();
            let conditions = condition::is_conditional(headers).then(|| headers.clone());
            let (code, response) = match self.answer(path, request, began).await {
                Ok(response) => ("ok".to_owned(), response),
                Err(problem) => {
                    let code = problem.code().to_owned();
                    (code, refine_conflict(problem, conditions).into_response())
                }
            };
            self.gate.count_response(Some(self.bound.method), code, address, began);
            response
        };
        serving.instrument(span).await
    }

    async fn answer(
        &self,
        path: RawPathParams,
        request: Request,
        began: Instant,
    ) -> Result<Response, Problem> {
        let method = self.bound.method;
        let info = RequestInfo {
            proof_target: (request.method().to_string(), proof_uri(&request)),
            timeout: preferred_wait(request.headers())?,
            memory_factor: JSON_MEMORY_FACTOR,
        };
        let (permit, mut deadline, mut request) =
            self.gate.admit(method, &info, request, began).await?;
        self.check_headers(request.headers())?;
        if method.priority == Priority::Write {
            let upload = self.gate.upload(&info, &permit, BODY_MAX);
            *request.body_mut() = upload.receive(&mut request, &mut deadline).await?.into();
        }
        let answer = timeout_at(deadline.due, self.call(path, request)).await;
        answer.unwrap_or_else(|_| Err(gate::late(method).into()))
    }

    fn check_headers(&self, headers: &HeaderMap) -> Result<(), Problem> {
        if self.bound.route.has_body() && !request::is_json(headers) {
            let problem =
                Problem::from(ServiceError::malformed("send the body as application/json"));
            return Err(problem.with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE));
        }
        // Checked before reading, so that a client that waits with `expect: 100-continue` need not send the body.
        let length = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok());
        if length
            .and_then(|length| length.parse().ok())
            .is_some_and(|length: usize| length > BODY_MAX)
        {
            return Err(too_large(BODY_MAX).into());
        }
        Ok(())
    }

    async fn call(&self, path: RawPathParams, request: Request) -> Result<Response, Problem> {
        let (parts, body) = request.into_parts();
        let (Bound { route, input, output, .. }, headers) = (&self.bound, &parts.headers);
        let body = collect(body, BODY_MAX).await?;
        let path: Vec<_> =
            path.iter().map(|(name, text)| (name.to_owned(), text.to_owned())).collect();
        let message = request::read(route, input, &path, parts.uri.query(), headers, &body)?;
        drop(body);
        let location = match route.form {
            Form::Created => {
                let wallet = request::head_of(&message)?.wallet;
                Some(format!("/v1/wallets/{}", json::base64url(wallet.as_bytes())))
            }
            _ => None,
        };
        let reply =
            call::call(&self.methods, route.method, message, parts.extensions, output).await?;
        Ok(match route.form {
            Form::Object | Form::Created => response::object(reply, location).await?,
            Form::Array => response::array(reply.into_inner(), headers).await?,
            Form::Events => response::events(reply.into_inner()).await?,
        })
    }
}

/// Turns a conflict into a failed precondition if the client's own condition excludes the stored head.
fn refine_conflict(problem: Problem, conditions: Option<HeaderMap>) -> Problem {
    let found = problem.found().filter(|_| problem.code() == Code::Conflict.name());
    match found.zip(conditions) {
        Some((found, headers)) if matches!(condition::allow_change(&headers, found), Ok(false)) => {
            problem.with_status(StatusCode::PRECONDITION_FAILED)
        }
        _ => problem,
    }
}

/// The URI that a DPoP proof must name: scheme, authority and path, without a query (RFC 9449, section 4.3).
fn proof_uri(request: &Request) -> String {
    let authority = request.uri().authority().map(|authority| authority.as_str());
    let host = request.headers().get(HOST).and_then(|host| host.to_str().ok());
    let authority = authority.or(host).unwrap_or_default();
    format!("https://{authority}{}", request.uri().path())
}

#[cfg(test)]
mod tests;
