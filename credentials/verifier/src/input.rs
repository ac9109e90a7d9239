//! Reads the parts of a request, each within its limits.

use std::time::Duration;

use axum::body::{Body, HttpBody};
use futures::StreamExt;
use http::header::AUTHORIZATION;
use http::{HeaderMap, StatusCode, Uri};
use serde::de::DeserializeOwned;

use crate::refusal::Refusal;

/// Longest time that a call waits, in seconds.
pub(crate) const WAIT_MAX_S: u64 = 60;
/// Time in which a body must arrive.
const BODY_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
}

pub(crate) fn parameter(uri: &Uri, name: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(uri.query()?.as_bytes());
    pairs.find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}

/// The last segment of the path: an id or a handle.
pub(crate) fn last_segment(uri: &Uri) -> &str {
    uri.path().rsplit('/').next().unwrap_or_default()
}

/// The parameter `wait`, shortened to [`WAIT_MAX_S`].
pub(crate) fn wait(uri: &Uri) -> Result<Duration, Refusal> {
    let seconds = parameter(uri, "wait").map_or(Ok(0), |text| text.parse::<u64>());
    let seconds = seconds.map_err(|_| Refusal::invalid("`wait` must be a number of seconds"))?;
    Ok(Duration::from_secs(seconds.min(WAIT_MAX_S)))
}

/// Reads a body of at most `limit` bytes. One that announces more is refused unread.
pub(crate) async fn bytes(body: Body, limit: usize) -> Result<Vec<u8>, Refusal> {
    let check = |length: u64| {
        (length <= limit as u64).then_some(()).ok_or_else(|| {
            let message = format!("the body has more than {limit} bytes");
            Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", message)
        })
    };
    check(body.size_hint().lower())?;
    let read = async {
        let (mut chunks, mut bytes) = (body.into_data_stream(), Vec::new());
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|_| Refusal::invalid("the body is incomplete"))?;
            check((bytes.len() + chunk.len()) as u64)?;
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    };
    tokio::time::timeout(BODY_TIMEOUT, read).await.map_err(|_| {
        Refusal::new(StatusCode::REQUEST_TIMEOUT, "timeout", "the body did not arrive in time")
    })?
}

/// Reads a body in JSON. The parser refuses more than 127 levels of nesting.
pub(crate) async fn json<T: DeserializeOwned>(body: Body, limit: usize) -> Result<T, Refusal> {
    serde_json::from_slice(&bytes(body, limit).await?).map_err(|error| {
        Refusal::invalid(format_args!("the body is not the expected JSON: {error}"))
    })
}
