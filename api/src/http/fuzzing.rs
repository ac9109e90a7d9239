//! Fuzz target for requests over HTTP/JSON. Only in tests and in builds with `--cfg fuzzing`.
//!
//! No request makes a parser panic. A parsed message stays the same when it is written as JSON and parsed again.

use std::iter::from_fn;
use std::sync::OnceLock;

use http::{HeaderMap, HeaderName, HeaderValue};
use prost::Message;

use super::schema::{Bound, bind_all};
use super::{json, request};

/// Parses `data` as a request: a byte that selects the route; a line each for the path, the query and any number
/// of headers; an empty line; the body.
#[expect(clippy::expect_used, reason = "a finding is a panic")]
pub fn request(data: &[u8]) {
    static ROUTES: OnceLock<Vec<Bound>> = OnceLock::new();
    let Some((choice, mut rest)) = data.split_first() else { return };
    let routes = ROUTES.get_or_init(|| bind_all().expect("the built-in schema"));
    let bound = &routes[usize::from(*choice) % routes.len()];
    let mut next_line = || {
        let end = rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
        let line = String::from_utf8_lossy(&rest[..end]);
        rest = rest.get(end + 1..).unwrap_or_default();
        line
    };
    let (path, query) = (next_line(), next_line());
    let query = Some(&*query).filter(|query| !query.is_empty());
    let headers: HeaderMap = from_fn(|| Some(next_line()).filter(|line| !line.is_empty()))
        .filter_map(|line| {
            let (name, value) = line.split_once(':')?;
            Some((HeaderName::try_from(name).ok()?, HeaderValue::try_from(value).ok()?))
        })
        .collect();
    let path: Vec<_> = bound
        .route
        .parameters()
        .zip(path.split('/'))
        .map(|(name, text)| (name.to_owned(), text.to_owned()))
        .collect();
    let _ = crate::grpc::deadline::preferred_wait(&headers);
    let _ = request::is_json(&headers);
    let read = request::read(bound.route, &bound.input, &path, query, &headers, rest);
    if let Ok(message) = read {
        let written = json::write(&message).to_string();
        let value = json::parse(written.as_bytes()).expect("what was written is JSON");
        let again = json::read(&bound.input, &value, &[]).expect("what was written is read");
        // JSON includes fields that the input omitted. On the wire, both forms are the same.
        assert_eq!(again.encode_to_vec(), message.encode_to_vec(), "a message comes back");
    }
}
