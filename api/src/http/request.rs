//! Builds the request message of a method from an HTTP request.
//!
//! Each field has one source. A field in the path is rejected in the query and the body, so a request cannot name
//! two values of which the first or the last one wins.

use std::fmt;

use http::HeaderMap;
use http::header::CONTENT_TYPE;
use prost_reflect::{DynamicMessage, MessageDescriptor, Value};
use services::error::{Result, ServiceError};
use types::hash::tagged;
use types::{Head, HeadHash, WalletId};

use super::condition;
use super::json;
use super::routes::{HEAD_PATH, Route};

/// Header that makes retries idempotent.
pub(super) const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// Header with which a client resumes a stream of events (HTML, server-sent events).
pub(super) const LAST_EVENT_ID: &str = "last-event-id";
/// Field that receives the hash of the idempotency key.
pub(super) const REQUEST_ID: &str = "request_id";
const KEY_MAX: usize = 255;

/// Fields of the message that come neither from the query nor from the body.
pub(super) fn elsewhere(route: &Route) -> Vec<&'static str> {
    route.parameters().chain([REQUEST_ID]).collect()
}

/// Builds the message of a method from the parts of a request.
///
/// [`ServiceError::Malformed`] names the part and the problem.
pub(super) fn read(
    route: &Route,
    input: &MessageDescriptor,
    path: &[(String, String)],
    query: Option<&str>,
    headers: &HeaderMap,
    body: &[u8],
) -> Result<DynamicMessage> {
    let elsewhere = elsewhere(route);
    let mut message = if !route.has_body() {
        if !body.is_empty() {
            return Err(ServiceError::malformed("this request has no body"));
        }
        from_query(input, query.unwrap_or_default(), &elsewhere)?
    } else if query.is_some() {
        return Err(ServiceError::malformed("this request has a body and no query"));
    } else {
        json::read(input, &json::parse(body)?, &elsewhere)?
    };
    for (name, text) in path {
        match input.get_field_by_name(name) {
            Some(field) => json::set_text(&mut message, &field, text)?,
            // The path of a push names the wallet, which is also in the signed head.
            None => {
                let wallet = WalletId::parse(&json::from_base64url(text, name)?)?;
                if head_of(&message)?.wallet != wallet {
                    return Err(ServiceError::OtherWallet);
                }
            }
        }
    }
    if let Some(field) = input.get_field_by_name(REQUEST_ID) {
        let id = Value::Bytes(request_id(headers)?.to_vec().into());
        message.try_set_field(&field, id).map_err(|_| ServiceError::Broken)?;
    }
    // A push succeeds only on the head that it follows, so it is enough to check that head.
    if route.path == HEAD_PATH && !condition::allow_change(headers, head_of(&message)?.prev)? {
        return Err(ServiceError::Precondition);
    }
    if let Some(last) = headers.get(LAST_EVENT_ID).filter(|last| !last.is_empty()) {
        let cursor = last.to_str().ok().and_then(Cursor::parse);
        let set = cursor.and_then(|cursor| cursor.set(&mut message));
        set.ok_or_else(|| ServiceError::malformed("last-event-id must be an id from a watch"))?;
    }
    Ok(message)
}

fn from_query(
    input: &MessageDescriptor,
    query: &str,
    elsewhere: &[&str],
) -> Result<DynamicMessage> {
    let mut message = DynamicMessage::new(input.clone());
    let mut names = Vec::new();
    for (name, text) in form_urlencoded::parse(query.as_bytes()) {
        let problem = |problem| ServiceError::Malformed(format!("the query: {problem}"));
        let field = input
            .get_field_by_name(&name)
            .filter(|field| !elsewhere.contains(&field.name()))
            .ok_or_else(|| problem(format!("there is no field {name:?} here")))?;
        if names.contains(&name) {
            return Err(problem(format!("{name} is given twice")));
        }
        json::set_text(&mut message, &field, &text)?;
        names.push(name);
    }
    Ok(message)
}

/// The head in a push.
pub(super) fn head_of(message: &DynamicMessage) -> Result<Head> {
    let missing = || ServiceError::malformed("commit.head.head: must be there");
    let commit = message.get_field_by_name("commit").ok_or_else(missing)?;
    let head = commit.as_message().and_then(|commit| commit.get_field_by_name("head"));
    let head = head.ok_or_else(missing)?;
    let bytes = head.as_message().and_then(|head| head.get_field_by_name("head"));
    Ok(Head::parse(bytes.as_ref().and_then(|bytes| bytes.as_bytes()).ok_or_else(missing)?)?)
}

/// Derives the request id from the client's idempotency key.
fn request_id(headers: &HeaderMap) -> Result<[u8; 32]> {
    let mut keys = headers.get_all(IDEMPOTENCY_KEY).iter();
    match (keys.next(), keys.next()) {
        (Some(key), None) if (1..=KEY_MAX).contains(&key.len()) => {
            Ok(tagged("holdfast/1 idempotency key", &[key.as_bytes()]))
        }
        _ => Err(ServiceError::Malformed(format!(
            "send one {IDEMPOTENCY_KEY} of 1 to {KEY_MAX} bytes, and the same again with a retry"
        ))),
    }
}

/// Position of a client in a stream of events, sent as the id of the last event of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cursor {
    pub(super) seq: u64,
    pub(super) head: HeadHash,
    pub(super) links: u32,
}

impl Cursor {
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('.');
        let (seq, head, links) = (parts.next()?, parts.next()?, parts.next()?);
        let head = HeadHash::parse(&json::from_base64url(head, "head").ok()?).ok()?;
        let cursor = Self { seq: seq.parse().ok()?, head, links: links.parse().ok()? };
        // Each position has one text.
        (cursor.to_string() == text).then_some(cursor)
    }

    /// Overrides the query, because a browser repeats the query of its first request. `None` if the message is not
    /// that of a watch.
    fn set(self, message: &mut DynamicMessage) -> Option<()> {
        let head = Value::Bytes(self.head.as_bytes().to_vec().into());
        message.try_set_field_by_name("seq", Value::U64(self.seq)).ok()?;
        message.try_set_field_by_name("head", head).ok()?;
        message.try_set_field_by_name("links", Value::U32(self.links)).ok()
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let head = json::base64url(self.head.as_bytes());
        write!(formatter, "{}.{head}.{}", self.seq, self.links)
    }
}

/// Whether the body is declared as JSON, which an HTML form cannot send.
pub(super) fn is_json(headers: &HeaderMap) -> bool {
    let mut types = headers.get_all(CONTENT_TYPE).iter();
    let (Some(only), None) = (types.next(), types.next()) else { return false };
    let Ok(text) = only.to_str() else { return false };
    let mut parts = text.split(';').map(str::trim);
    parts.next().is_some_and(|kind| kind.eq_ignore_ascii_case("application/json"))
        && parts.all(|parameter| parameter.eq_ignore_ascii_case("charset=utf-8"))
}

#[cfg(test)]
mod tests;
