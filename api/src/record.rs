//! Middleware of the admin service: records each request in the audit log, and holds it back for a second person.
//!
//! It stands behind the gate and before all handlers, for gRPC and HTTP, and follows the rules in the table of methods.
//! A leaf shows the request without its fields of bytes: those are secrets, wallet ids, or bulk.

use std::borrow::Cow;
use std::sync::LazyLock;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, MessageDescriptor, ReflectMessage};
use proto::admin::ExtractWalletRequest;
use serde_json::Value;
use services::admission::limits::{MESSAGE_MAX, SMALL_MESSAGE_MAX};
use services::error::{Result, ServiceError};
use services::methods::Method;
use services::{AdminService, Audit, Operator, SecondPerson, StaffRequest};
use tonic::Status;
use types::{RequestId, tagged};

use crate::body::collect;
use crate::grpc::Handlers;
use crate::http::{json, schema};

const REQUEST_ID: &str = "request_id";
const EXTRACT: &str = "/holdfast.admin.v1.Admin/ExtractWallet";

pub(crate) async fn record(
    State(handlers): State<Handlers>,
    request: Request,
    next: Next,
) -> Response {
    let (request, attempt) = match pass(&handlers.admin, request).await {
        Ok(passed) => passed,
        Err(status) => return status.into_http(),
    };
    let response = next.run(request).await;
    if let Some(attempt) = attempt.filter(|_| is_refusal(&response)) {
        handlers.admin.end_attempt(attempt).await;
    }
    response
}

/// Whether the response is an error after which a caller does not repeat the request.
fn is_refusal(response: &Response) -> bool {
    use tonic::Code::{Cancelled, DeadlineExceeded, Ok, ResourceExhausted, Unavailable, Unknown};
    Status::from_header_map(response.headers()).is_some_and(|status| {
        ![Ok, Cancelled, DeadlineExceeded, ResourceExhausted, Unavailable, Unknown]
            .contains(&status.code())
    })
}

/// Returns the request, and the id of its attempt if two people have approved it.
async fn pass(
    admin: &AdminService,
    request: Request,
) -> Result<(Request, Option<RequestId>), Status> {
    let method = Method::of(request.uri().path()).ok_or(ServiceError::Unimplemented)?;
    let (rule, operator) = method
        .rule
        .zip(request.extensions().get::<Operator>().cloned())
        .ok_or(ServiceError::Operator)?;
    let mut described = StaffRequest {
        operator,
        method,
        rule,
        id: Vec::new(),
        arguments: Value::Null,
        hash: [0; 32],
    };
    let request = match rule.audit {
        Audit::Never => return Ok((request, None)),
        Audit::Batched => request,
        Audit::Before | Audit::Later => {
            let (parts, body) = request.into_parts();
            let body = collect(body, MESSAGE_MAX).await?;
            // tonic refuses a body without a complete, uncompressed message.
            if let Some(([0, length @ ..], rest)) = body.split_first_chunk::<5>()
                && let Some(message) = rest.get(..u32::from_be_bytes(*length) as usize)
            {
                describe(&mut described, &without_page(method, message)?)?;
                if rule.second_person == SecondPerson::IfShorter
                    && admin
                        .shortens_retention(Message::decode(message).unwrap_or_default())
                        .await?
                {
                    described.rule.second_person = SecondPerson::Always;
                }
            }
            Request::from_parts(parts, Body::from(body))
        }
    };
    let is_readable = rule.audit == Audit::Batched || !described.arguments.is_null();
    Ok((request, if is_readable { admin.record(described).await? } else { None }))
}

/// All pages of an extract count as one request, so that they share its approval and its leaf.
fn without_page<'a>(method: &Method, message: &'a [u8]) -> Result<Cow<'a, [u8]>> {
    if method.path != EXTRACT {
        return Ok(message.into());
    }
    let request = ExtractWalletRequest::decode(message)
        .map_err(|error| ServiceError::Malformed(error.to_string()))?;
    Ok(ExtractWalletRequest { page: Vec::new(), ..request }.encode_to_vec().into())
}

fn describe(request: &mut StaffRequest, message: &[u8]) -> Result<()> {
    if message.len() > SMALL_MESSAGE_MAX {
        return Err(ServiceError::TooLarge(format!(
            "this request has at most {SMALL_MESSAGE_MAX} bytes"
        )));
    }
    let input = input_of(request.method).ok_or(ServiceError::Broken)?;
    let mut message = DynamicMessage::decode(input, message)
        .map_err(|error| ServiceError::Malformed(error.to_string()))?;
    if let Some(id) = message.take_field_by_name(REQUEST_ID) {
        request.id = id.as_bytes().map(|id| id.to_vec()).unwrap_or_default();
    }
    request.hash = tagged(
        "holdfast/1 approval",
        &[request.method.path.as_bytes(), &[0], &message.encode_to_vec()],
    );
    request.arguments = json::write(&message);
    if let Some(arguments) = request.arguments.as_object_mut() {
        for field in message.descriptor().fields().filter(|field| field.kind() == Kind::Bytes) {
            arguments.remove(field.name());
        }
    }
    Ok(())
}

fn input_of(method: &Method) -> Option<MessageDescriptor> {
    static POOL: LazyLock<Option<DescriptorPool>> = LazyLock::new(|| schema::pool().ok());
    Some(schema::find_method(POOL.as_ref()?, method.path)?.input())
}
