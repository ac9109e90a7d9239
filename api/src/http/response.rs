//! Converts the messages of a gRPC response to an HTTP response: one object, an array, or events.
//!
//! An incomplete array is cut off, so that clients do not take it for complete. A stream of events that ends early
//! gives the reason in its last event.

use std::convert::Infallible;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::stream::{iter, once};
use futures::{StreamExt, TryStreamExt};
use http::header::{CONTENT_TYPE, ETAG, LOCATION};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use prost_reflect::DynamicMessage;
use serde_json::Value;
use services::error::ServiceError;
use tonic::Status;
use types::{HeadHash, SignedHead};

use super::call::Reply;
use super::condition::{HeadTag, is_held};
use super::json::{self, base64url};
use super::problem::{NO_STORE, Problem};
use super::request::Cursor;
use crate::grpc::INCOMPLETE;

const JSON: &str = "application/json";
/// Tells nginx and similar proxies to pass events on at once instead of buffering them.
pub(crate) const X_ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// A response with one object; with status 201 if the request created a resource at `location`.
pub(super) async fn object(
    mut reply: tonic::Response<Reply>,
    location: Option<String>,
) -> Result<Response, Status> {
    let message = reply.get_mut().message().await?.ok_or(ServiceError::Broken)?;
    let mut response = respond(JSON, Body::from(json::write(&message).to_string()));
    if reply.metadata().contains_key(INCOMPLETE) {
        response.headers_mut().insert(INCOMPLETE, 1.into());
    }
    if let Some(head) = message.get_field_by_name("head")
        && let Some(head) = head.as_bytes().and_then(|head| HeadHash::parse(head).ok())
    {
        set(&mut response, ETAG, &HeadTag(head).to_string());
    }
    if let Some(location) = location {
        *response.status_mut() = StatusCode::CREATED;
        set(&mut response, LOCATION, &location);
    }
    Ok(response)
}

/// A response with an array of all messages, or status 304 if the client holds the current head.
pub(super) async fn array(mut reply: Reply, headers: &HeaderMap) -> Result<Response, Status> {
    let first = reply.message().await?;
    let head = first.as_ref().and_then(head_of).map(|head| head.hash());
    let mut response = if head.is_some_and(|head| is_held(headers, head)) {
        let mut response = respond(JSON, Body::empty());
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        response.headers_mut().remove(CONTENT_TYPE);
        response
    } else {
        let opening =
            format!("[{}", first.map_or(String::new(), |first| json::write(&first).to_string()));
        let rest = reply.map_ok(|message| Bytes::from(format!(",\n{}", json::write(&message))));
        let end = |text: String| once(async { Ok::<_, Status>(Bytes::from(text)) });
        respond(JSON, Body::from_stream(end(opening).chain(rest).chain(end("]\n".to_owned()))))
    };
    if let Some(head) = head {
        set(&mut response, ETAG, &HeadTag(head).to_string());
    }
    Ok(response)
}

/// A response with one event per message. The last event of each change has an id from which a client can resume.
pub(super) async fn events(mut reply: Reply) -> Result<Response, Status> {
    let first = reply.message().await?;
    let mut cursor = None;
    let events = iter(first.map(Ok)).chain(reply).map(move |message| {
        Ok::<_, Infallible>(match message {
            Ok(message) => event_of(&message, &mut cursor),
            Err(status) => event("error", None, &Problem::from(status).to_json()),
        })
    });
    let mut response = respond("text/event-stream", Body::from_stream(events));
    set(&mut response, X_ACCEL_BUFFERING, "no");
    Ok(response)
}

/// Converts a message to an event. `cursor` is the position of a client that has processed the current change.
fn event_of(message: &DynamicMessage, cursor: &mut Option<Cursor>) -> Bytes {
    if let Some(signed) = head_of(message) {
        let head = signed.head();
        *cursor = Some(Cursor { seq: head.seq, head: signed.hash(), links: head.links });
    }
    let Some((field, part)) = message.fields().next() else {
        return event("nothing", None, &Value::Null);
    };
    let id = if field.name() == "end" { cursor.take() } else { None };
    let data = match part.as_message() {
        Some(part) => json::write(part),
        None => part.as_bytes().map_or(Value::Null, |bytes| base64url(bytes).into()),
    };
    event(field.name(), id, &data)
}

fn event(name: &str, id: Option<Cursor>, data: &Value) -> Bytes {
    let id = id.map_or_else(String::new, |id| format!("id: {id}\n"));
    format!("event: {name}\n{id}data: {data}\n\n").into()
}

/// The head at the start of a pull.
fn head_of(message: &DynamicMessage) -> Option<SignedHead> {
    let start = message.get_field_by_name("start")?;
    let head = start.as_message()?.get_field_by_name("head")?;
    let head = head.as_message()?.transcode_to::<proto::v1::SignedHead>().ok()?;
    SignedHead::try_from(&head).ok()
}

fn respond(content_type: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    response.headers_mut().extend(NO_STORE);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn set(response: &mut Response, name: HeaderName, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        response.headers_mut().insert(name, value);
    }
}
