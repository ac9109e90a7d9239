//! Middleware that every request passes before its handler.
//!
//! It checks that the method exists, takes a permit, sets the deadline, authenticates the caller and counts the
//! response. Each error, also of tonic and hyper, gets a detail with a stable code. All methods share this gate,
//! so none can skip it.

use std::net::IpAddr;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::header::AUTHORIZATION;
use http_body_util::BodyExt;
use net::listener::{ChannelBinding, PeerAddress, limit_key};
use proto::convert::detail_of;
use services::admission::RequestPermit;
use services::admission::limits::{MESSAGE_MAX, RequestLimits};
use services::admission::rate::{KeyedRate, Rate};
use services::error::{Class, Code, NO_ANSWER, Result, ServiceError};
use services::methods::{Access, Method, Priority};
use services::{Operator, Services};
use tokio::time::{Instant, timeout_at};
use tonic::{Code as Grpc, Status};
use tracing::{Instrument, Span};

use super::deadline::{Deadline, grpc_timeout};
use super::forward::PULL;
use super::grant::{Grant, OPEN_HEADER};
use super::trace::incoming;
use super::{Handlers, commit_size};
use crate::body;
use crate::upload::{
    Upload,
    partial::{self, PartialUploads},
};

/// Copies of a message in memory: as received, decoded, and encoded again if forwarded.
const GRPC_MEMORY_FACTOR: usize = 3;
const _: () = assert!(
    GRPC_MEMORY_FACTOR * MESSAGE_MAX <= Priority::Write.share(RequestLimits::REQUEST_BYTES_MIN),
    "the smallest setting of request memory must suffice for the largest push"
);
/// Errors are limited per address, not in total.
const ALL_ERRORS: Rate = Rate { burst: u32::MAX, every: Duration::from_nanos(1) };

/// Properties of a request that depend on its protocol.
pub(crate) struct RequestInfo {
    /// The HTTP method and the URI that a DPoP proof must name.
    pub(crate) proof_target: (String, String),
    pub(crate) timeout: Option<Duration>,
    /// Bytes of memory that each byte of the body needs.
    pub(crate) memory_factor: usize,
}

pub(crate) struct RequestGate {
    pub(crate) handlers: Handlers,

    /// Errors that clients caused, by address.
    errors: KeyedRate<IpAddr>,
    partial_uploads: PartialUploads,
}

impl RequestGate {
    pub(crate) fn new(handlers: Handlers) -> Self {
        Self {
            errors: KeyedRate::new(ALL_ERRORS, handlers.limits.refusals_per_address),
            partial_uploads: PartialUploads::new(handlers.limits.request_bytes / 4),
            handlers,
        }
    }

    /// Passes a gRPC request to its handler, or rejects it.
    pub(crate) async fn pass(&self, request: Request, next: Next) -> Response {
        let began = Instant::now();
        let address = address_of(&request);
        let method = Method::of(request.uri().path());
        let span =
            method.map_or_else(Span::none, |method| incoming("grpc", method, request.headers()));
        let received = self.partial_uploads.received(request.headers());
        let response = self.serve(method, request, next, began).instrument(span.clone()).await;
        let mut response = response.unwrap_or_else(Status::into_http);
        if let Some(received) = received {
            response.headers_mut().insert("holdfast-received", received.into());
        }
        let code = match Status::from_header_map(response.headers()) {
            Some(status) if status.code() != Grpc::Ok => detail_of(&status)
                .map_or_else(|| format!("{:?}", status.code()), |detail| detail.code),
            _ => "ok".to_owned(),
        };
        span.in_scope(|| self.count_response(method, code, address, began));
        response
    }

    async fn serve(
        &self,
        method: Option<&'static Method>,
        request: Request,
        next: Next,
        began: Instant,
    ) -> Result<Response, Status> {
        let method = method.ok_or(ServiceError::Unimplemented)?;
        let info = RequestInfo {
            // Instead of a whole URI, the proof names the path of the method.
            proof_target: ("POST".to_owned(), method.path.to_owned()),
            timeout: grpc_timeout(request.headers())?,
            memory_factor: GRPC_MEMORY_FACTOR,
        };
        let (permit, mut deadline, mut request) = self.admit(method, &info, request, began).await?;
        let grant = request.extensions().get::<Grant>().cloned();
        let mut named_body = None;
        if method.priority == Priority::Write {
            let upload = self.upload(&info, &permit, commit_size::bytes_max(method.path));
            let body = upload.receive(&mut request, &mut deadline).await?;
            commit_size::check(&body)?;
            named_body = partial::parse(request.headers()).map(|(id, _)| (id, body.clone()));
            *request.body_mut() = body.into();
        }
        let mut response =
            timeout_at(deadline.due, next.run(request)).await.map_err(|_| late(method))?;
        if method.is_probe {
            // The stream of a probe has no session to end it, so it holds its permit until its end.
            return Ok(response.map(|body| {
                Body::new(body.map_frame(move |frame| {
                    let _held = &permit;
                    frame
                }))
            }));
        }
        match Status::from_header_map(response.headers()) {
            Some(status) if status.code() != Grpc::Ok && detail_of(&status).is_none() => {
                Err(with_detail(status))
            }
            Some(_) => {
                if let Some((id, body)) = named_body {
                    self.partial_uploads.keep(id, body.into());
                }
                Ok(response)
            }
            None => {
                if let Some(grant) = grant {
                    grant.add_to(response.headers_mut(), &self.handlers)?;
                }
                Ok(response)
            }
        }
    }

    pub(crate) fn upload<'a>(
        &'a self,
        info: &RequestInfo,
        permit: &'a RequestPermit,
        bytes_max: usize,
    ) -> Upload<'a> {
        let Services { limits, permits, .. } = &*self.handlers;
        let (partial, budget) = (&self.partial_uploads, &permit.bytes);
        Upload { limits, permits, partial, budget, bytes_max, memory_factor: info.memory_factor }
    }

    /// Counts a response of either protocol. Errors caused by the client count against its address.
    pub(crate) fn count_response(
        &self,
        method: Option<&Method>,
        code: String,
        to: Option<IpAddr>,
        began: Instant,
    ) {
        if let Some(address) = to
            && Code::named(&code).is_some_and(is_callers_fault)
        {
            // Only counts: the request is rejected already.
            let _ = self.errors.take(address, began.into_std());
        }
        let name = method.map_or("unknown", Method::name);
        let latency = began.elapsed();
        Span::current().record("code", code.as_str());
        tracing::debug!(
            method = name,
            code,
            event.action = "answer",
            event.outcome = if code == "ok" { "success" } else { "failure" },
            event.duration = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX),
            "answered"
        );
        self.handlers.cx.metrics.answered(name, code, latency);
    }

    /// Admits a request and authenticates its client. Stores session, account or operator, deadline and admission in the
    /// request's extensions.
    pub(crate) async fn admit(
        &self,
        method: &Method,
        info: &RequestInfo,
        mut request: Request,
        began: Instant,
    ) -> Result<(RequestPermit, Deadline, Request)> {
        let Services { cx, auth, sessions, permits, limits, .. } = &*self.handlers;
        if cx.awaits_restore() && method.is_for_clients() {
            return Err(ServiceError::Restoring);
        }
        let address = address_of(&request);
        let has_token = match method.access {
            Access::Operator => {
                request.headers().contains_key(AUTHORIZATION)
                    && Operator::authenticate(request.extensions().get(), &cx.trust_domain).is_err()
            }
            access => access == Access::Account,
        };
        let is_grpc_pull = method.path == PULL && info.proof_target.1 == PULL;
        let opening = request.headers().get(OPEN_HEADER).filter(|_| is_grpc_pull).cloned();
        // Verifying a signature is expensive, checking a session token is not.
        if (method.access == Access::Signed || has_token || opening.is_some())
            && let Some(address) = &address
            && let Some(wait) = self.errors.wait(address, began.into_std())
        {
            return Err(ServiceError::too_fast("failed requests of this address", wait));
        }
        // Before the permit, so that strangers do not hold those of operators while keys are fetched.
        if has_token {
            let headers = request.headers().clone();
            let (verb, uri) = &info.proof_target;
            if method.access == Access::Account {
                let account = Box::pin(auth.admit_owner(method, &headers, (verb, uri))).await?;
                request.extensions_mut().insert(account);
            } else {
                let operator = Box::pin(auth.admit_staff(method, &headers, (verb, uri))).await?;
                request.extensions_mut().insert(operator);
            }
        } else if method.access == Access::Operator {
            let connection = request.extensions();
            let operator = Box::pin(auth.admit_operator(method, connection)).await?;
            request.extensions_mut().insert(operator);
        }
        let (permit, admission) = permits.request(method, address, info.memory_factor)?;
        let (default, max) = match method.access {
            Access::Operator => (limits.admin_deadline, limits.admin_deadline_max),
            _ => (limits.deadline, limits.deadline_max),
        };
        let deadline = Deadline::new(began, info.timeout, default, max);
        if method.access == Access::Session {
            let (headers, (verb, uri)) = (request.headers(), &info.proof_target);
            let binding = request.extensions().get::<ChannelBinding>().copied();
            let checked = async {
                let Some(opening) = opening else {
                    let (session, pass) = auth.admit_member(headers, (verb, uri), binding).await?;
                    return Result::<_>::Ok((session, pass.map(Grant::Pass)));
                };
                let session = Box::pin(sessions.admit_device(opening.as_bytes(), binding)).await?;
                Ok((session, binding.map(|binding| Grant::Session(session.into(), binding))))
            };
            let (session, grant) =
                timeout_at(deadline.due, checked).await.map_err(|_| NO_ANSWER)??;
            if let Some(grant) = grant {
                request.extensions_mut().insert(grant);
            }
            request.extensions_mut().insert(session);
        }
        request.extensions_mut().insert(deadline);
        request.extensions_mut().insert(admission);
        if !method.is_probe {
            request = request.map(|body| body::count(&permit.bytes, body));
        }
        Ok((permit, deadline, request))
    }
}

/// The error after the deadline: the outcome is unknown if the method writes.
pub(crate) fn late(method: &Method) -> ServiceError {
    if method.writes { ServiceError::Unknown } else { ServiceError::Deadline }
}

/// Whether the request itself or the identity of its client caused the error.
fn is_callers_fault(code: Code) -> bool {
    code.class() == Class::Caller
        && matches!(
            code.status(),
            Grpc::InvalidArgument | Grpc::Unauthenticated | Grpc::PermissionDenied
        )
}

/// The client's address, if known; for IPv6, its /64 network.
pub(crate) fn address_of(request: &Request) -> Option<IpAddr> {
    request.extensions().get::<PeerAddress>().map(|PeerAddress(address)| limit_key(address.ip()))
}

/// Adds a detail with a stable code to an error of tonic, such as a message that is too large.
pub(crate) fn with_detail(status: Status) -> Status {
    if detail_of(&status).is_some() {
        return status;
    }
    let message = status.message().to_owned();
    let error = match status.code() {
        Grpc::OutOfRange | Grpc::ResourceExhausted => ServiceError::TooLarge(message),
        Grpc::Unimplemented => ServiceError::Unimplemented,
        // Errors of this crate always have a detail, so this is a message that does not decode.
        _ => ServiceError::Malformed(message),
    };
    error.into()
}
