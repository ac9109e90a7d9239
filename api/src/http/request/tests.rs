#![allow(clippy::unwrap_used)]
use http::HeaderValue;
use proto::v1::PullRequest;

use super::*;
use crate::grpc::deadline::preferred_wait;
use crate::http::schema::{Bound, bind_all};

const WALLET: &str = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE";
const PULL: &str = "/v1/wallets/{wallet}";
const WATCH: &str = "/v1/wallets/{wallet}/watch";
const DRAIN: &str = "/v1/admin/nodes/{name}/drain";

fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        headers.append(*name, HeaderValue::from_str(value).unwrap());
    }
    headers
}

/// Reads a request; the error is its message.
fn read_request(
    path: &str,
    query: Option<&str>,
    pairs: &[(&'static str, &str)],
    body: &str,
) -> Result<DynamicMessage, String> {
    let Bound { route, input, .. } =
        bind_all().unwrap().into_iter().find(|bound| bound.route.path == path).unwrap();
    let value = |name: &str| if name == "wallet" { WALLET } else { "n4" }.to_owned();
    let path: Vec<_> = route.parameters().map(|name| (name.to_owned(), value(name))).collect();
    let message = read(route, &input, &path, query, &headers(pairs), body.as_bytes());
    message.map_err(|error| error.to_string())
}

#[test]
fn path_and_query_become_a_message() {
    let head = "AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI";
    let query = format!("seq=7&head={head}&at_least=true");
    let message = read_request(PULL, Some(&query), &[], "").unwrap();
    let (wallet, head) = (vec![1; 32].into(), vec![2; 32].into());
    let expected = PullRequest { wallet, seq: 7, head, links: 0, at_least: true };
    assert_eq!(message.transcode_to::<PullRequest>().unwrap(), expected);
}

#[test]
fn a_field_with_two_sources_or_an_invalid_number_is_rejected() {
    let (key, wallet) = ([("idempotency-key", "k")], format!("wallet={WALLET}"));
    for (path, query, body, expected) in [
        (PULL, Some("seq=1&seq=2"), "", "seq is given twice"),
        (PULL, Some("seq=1&s%65q=2"), "", "seq is given twice"),
        (PULL, Some(wallet.as_str()), "", "no field \"wallet\""),
        (PULL, Some("SEQ=1"), "", "no field \"SEQ\""),
        (PULL, None, "{}", "no body"),
        (DRAIN, None, r#"{"name": "n1"}"#, "no field \"name\""),
        (DRAIN, None, r#"{"request_id": ""}"#, "no field \"request_id\""),
        (DRAIN, Some("x=1"), "{}", "no query"),
    ] {
        let error = read_request(path, query, &key, body).unwrap_err();
        assert!(error.contains(expected), "{path} {query:?} {body}: {error}");
    }
    for number in ["", "-1", "%2B1", "1.0", "1e3", "0x1", "+1", "18446744073709551616"] {
        let error = read_request(PULL, Some(&format!("seq={number}")), &[], "").unwrap_err();
        assert!(error.ends_with("seq: must be a whole number from 0 on"), "{number:?}: {error}");
    }
}

#[test]
fn each_idempotency_key_names_one_operation() {
    let drain = |keys: &[(&'static str, &str)]| {
        let message = read_request(DRAIN, None, keys, "{}")?;
        let request = message.transcode_to::<proto::admin::NodeRequest>().unwrap();
        assert_eq!(request.name, "n4");
        Ok::<_, String>(request.request_id)
    };
    let first = drain(&[("idempotency-key", "one")]).unwrap();
    assert_eq!(first.len(), 32);
    assert_eq!(drain(&[("idempotency-key", "one")]).unwrap(), first);
    assert_ne!(drain(&[("idempotency-key", "two")]).unwrap(), first);
    let long = "x".repeat(256);
    for keys in [
        &[][..],
        &[("idempotency-key", "")],
        &[("idempotency-key", "a"), ("idempotency-key", "a")],
        &[("idempotency-key", long.as_str())],
    ] {
        assert!(drain(keys).unwrap_err().contains("send one idempotency-key"));
    }
}

#[test]
fn a_cursor_has_one_text_and_overrides_the_query() {
    let cursor = Cursor { seq: 12, head: HeadHash::from_bytes([7; 32]), links: 3 };
    let text = cursor.to_string();
    assert_eq!(Cursor::parse(&text), Some(cursor));
    for other in [format!("0{text}"), format!("{text}.1"), format!("{text}="), String::new()] {
        assert_eq!(Cursor::parse(&other), None, "{other}");
    }
    let message = read_request(WATCH, Some("seq=1"), &[("last-event-id", &text)], "").unwrap();
    assert_eq!(message.transcode_to::<PullRequest>().unwrap().seq, 12);
    assert!(read_request(WATCH, None, &[("last-event-id", "1")], "").is_err());
}

#[test]
fn only_one_json_type_without_another_charset_is_accepted() {
    for (types, expected) in [
        (&["application/json"][..], true),
        (&["Application/JSON; charset=UTF-8"], true),
        (&["text/plain"], false),
        (&["application/x-www-form-urlencoded"], false),
        (&["application/jsonx"], false),
        (&["application/json; charset=utf-16"], false),
        (&[""], false),
        (&[], false),
        (&["application/json", "text/plain"], false),
    ] {
        let types: Vec<_> = types.iter().map(|kind| ("content-type", *kind)).collect();
        assert_eq!(is_json(&headers(&types)), expected, "{types:?}");
    }
}

#[test]
fn the_timeout_is_in_whole_seconds() {
    assert_eq!(preferred_wait(&HeaderMap::new()).unwrap(), None);
    let five = headers(&[("prefer", "respond-async, wait=5")]);
    assert_eq!(preferred_wait(&five).unwrap(), Some(std::time::Duration::from_secs(5)));
    for wait in ["wait=", "wait=-1", "wait=+1", "wait=1.5", "wait=99999999999"] {
        assert!(preferred_wait(&headers(&[("prefer", wait)])).is_err(), "{wait}");
    }
}
