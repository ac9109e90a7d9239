//! HTTP messages: which URLs are allowed, forms, and the errors of OAuth.

use bytes::Bytes;
use credentials::openid4vp::secure_host;
use futures::future::BoxFuture;
use http::header::{ACCEPT, CONTENT_TYPE, WWW_AUTHENTICATE};
use http::{HeaderValue, Method, Request, Response};
use serde_json::{Map, Value};
use types::text::printable;

use super::error::{HolderError, Result, invalid};
use crate::retry::Blocked;

pub(super) const JSON: &str = "application/json";
/// Longest error code of another party, in bytes.
const CODE_MAX: usize = 64;

/// Sends HTTP requests to issuers, verifiers and edges.
pub trait Http: Send + Sync {
    /// Sends the request once, without cookies, and follows no redirect. Returns an answer of any status. Fails if
    /// there is no complete answer, or if its body has more than `limit` bytes. The caller drops the future to cancel.
    ///
    /// Call [`note_received`](crate::note_received) in the future for each piece of the body. Otherwise a slow download
    /// counts as silence.
    fn send(
        &self,
        request: Request<Bytes>,
        limit: usize,
    ) -> BoxFuture<'static, Result<Response<Bytes>, String>>;
}

/// Checks a URL that the party at `from` has named. Only a party on this machine may name one without TLS.
pub(crate) fn check_link(from: &str, to: &str) -> Result<()> {
    // The text names only the host, because the rest of a URL may be a secret.
    let host = secure_host(to).ok_or_else(|| {
        invalid("a URL is neither https nor http with a loopback address, or is malformed")
    })?;
    if from.starts_with("https:") && !to.starts_with("https:") {
        let from = host_of(from);
        return Err(invalid(format!("{from} uses https, but names a URL of {host} without it")));
    }
    Ok(())
}

pub(super) fn host_of(url: &str) -> String {
    printable(secure_host(url).unwrap_or("the server"))
}

pub(super) fn unreachable(url: &str, reason: &str) -> HolderError {
    HolderError::Unreachable { host: host_of(url), reason: printable(reason) }
}

/// The error for a failure of [`Http::send`]. A request that a proxy has refused has not left, and would fail again.
pub(super) fn unanswered(url: &str, reason: &str) -> HolderError {
    match reason.contains(Blocked::TEXT) {
        true => HolderError::Usage(format!("cannot reach {}: {}", host_of(url), printable(reason))),
        false => unreachable(url, reason),
    }
}

pub(super) fn too_large(limit: usize) -> String {
    format!("the answer has more than {limit} bytes")
}

pub(crate) fn get(url: &str, accept: &'static str) -> Result<Request<Bytes>> {
    check_link("", url)?;
    let request = Request::get(url).header(ACCEPT, accept).body(Bytes::new());
    request.map_err(|_| invalid(format!("a URL of {} is malformed", host_of(url))))
}

pub(super) fn post(url: &str, content_type: &'static str, body: String) -> Result<Request<Bytes>> {
    let mut request = get(url, JSON)?.map(|_| Bytes::from(body));
    *request.method_mut() = Method::POST;
    request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    Ok(request)
}

pub(crate) fn post_form(url: &str, form: String) -> Result<Request<Bytes>> {
    post(url, "application/x-www-form-urlencoded", form)
}

/// Sets a header that `Debug` does not show.
pub(super) fn set_secret(
    request: &mut Request<Bytes>,
    name: &'static str,
    value: &str,
) -> Result<()> {
    let mut value = HeaderValue::from_str(value).map_err(|_| {
        invalid(format!("a token has characters that the header {name} cannot have"))
    })?;
    value.set_sensitive(true);
    request.headers_mut().insert(name, value);
    Ok(())
}

pub(super) fn header<'a>(response: &'a Response<Bytes>, name: &str) -> Option<&'a str> {
    response.headers().get(name)?.to_str().ok()
}

/// Encodes a form or a query.
pub(crate) fn form(pairs: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
}

/// The parameters of a URL as an object of strings. Fails if one occurs twice.
pub(super) fn query(url: &str) -> Result<Value> {
    let url = url.trim().split('#').next().unwrap_or_default();
    let mut parameters = Map::new();
    for (name, value) in
        form_urlencoded::parse(url.split_once('?').unwrap_or_default().1.as_bytes())
    {
        if parameters.insert(name.to_string(), value.into()).is_some() {
            return Err(invalid(format!("the link has the parameter {} twice", printable(&name))));
        }
    }
    Ok(parameters.into())
}

/// Parses a JSON object. `what` names it in the error, which quotes nothing of it.
pub(super) fn object(what: &str, text: &[u8]) -> Result<Value> {
    let value = crypto::json::parse(text).ok().filter(Value::is_object);
    value.ok_or_else(|| invalid(format!("{what} is no JSON object, or has a member twice")))
}

/// The strings in an array.
pub(super) fn strings(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

pub(super) fn has(list: &Value, wanted: &str) -> bool {
    strings(list).any(|entry| entry == wanted)
}

/// The body of a 2xx answer. Any other answer is a refusal, unless it leaves the outcome open.
pub(crate) fn success(url: &str, response: Response<Bytes>) -> Result<Bytes> {
    let status = response.status().as_u16();
    match status {
        200..300 => return Ok(response.into_body()),
        429 => return Err(unreachable(url, "HTTP status 429: too many requests")),
        408 | 500.. => return Err(unreachable(url, &format!("HTTP status {status}"))),
        _ => {}
    }
    let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    // EUDIPLO nests its errors.
    let body = if body["message"]["error"].is_string() { &body["message"] } else { &body };
    let challenged = response.headers().get_all(WWW_AUTHENTICATE).iter().find_map(|challenge| {
        challenge
            .to_str()
            .ok()?
            .split_once("error=")?
            .1
            .trim_start_matches('"')
            .split(['"', ','])
            .next()
    });
    let code = body["error"].as_str().filter(|code| is_code(code)).or(challenged);
    Err(refusal(url, code.unwrap_or(&format!("http_{status}")), body))
}

/// A refusal with the `error_description` of `details`.
pub(super) fn refusal(url: &str, code: &str, details: &Value) -> HolderError {
    HolderError::Refused {
        host: host_of(url),
        code: if is_code(code) { code } else { "malformed_error" }.to_owned(),
        description: printable(
            details["error_description"].as_str().unwrap_or("it gave no reason"),
        ),
    }
}

fn is_code(text: &str) -> bool {
    (1..=CODE_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}
