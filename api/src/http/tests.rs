#![allow(clippy::unwrap_used)]
//! Compares the table of routes with the schema, and the OpenAPI document with the table.

use std::collections::HashMap;

use prost_reflect::Kind;
use serde_json::Value;

use super::*;

fn document() -> Value {
    openapi::document(&schema::bind_all().unwrap())
}

#[test]
fn messages_of_all_routes_are_supported_and_have_distinct_names() {
    let mut names: HashMap<String, String> = HashMap::new();
    for bound in schema::bind_all().unwrap() {
        for message in schema::reachable([&bound.input, &bound.output]) {
            let full_name = message.full_name().to_owned();
            for field in message.fields() {
                let is_supported = matches!(
                    field.kind(),
                    Kind::Bool
                        | Kind::Bytes
                        | Kind::Message(_)
                        | Kind::Sint64
                        | Kind::String
                        | Kind::Uint32
                        | Kind::Uint64
                );
                assert!(is_supported && !field.is_map(), "{field:?}");
            }
            let known = names.insert(message.name().to_owned(), full_name.clone());
            assert!(known.is_none_or(|known| known == full_name), "{full_name} shares its name");
        }
    }
}

#[test]
fn the_document_has_the_comments_of_the_schema() {
    let document = document();
    let push = &document["paths"][routes::HEAD_PATH]["put"]["description"];
    assert!(push.as_str().unwrap().starts_with("Moves the head of a wallet forward."), "{push}");
}

#[test]
fn every_reference_in_the_document_has_a_target() {
    fn references<'a>(value: &'a Value, found: &mut Vec<&'a str>) {
        match value {
            Value::Object(object) => {
                found.extend(object.get("$ref").and_then(Value::as_str));
                object.values().for_each(|value| references(value, found));
            }
            Value::Array(items) => items.iter().for_each(|value| references(value, found)),
            _ => {}
        }
    }
    let (document, mut found) = (document(), Vec::new());
    references(&document, &mut found);
    assert!(found.len() > 20);
    for reference in found {
        assert!(document.pointer(reference.trim_start_matches('#')).is_some(), "{reference}");
    }
}

#[test]
fn only_grpc_content_types_are_grpc() {
    for (value, expected) in [
        ("application/grpc", true),
        ("application/grpc+proto", true),
        ("application/grpc-web", false),
        ("application/json", false),
        ("", false),
    ] {
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(value))]);
        assert_eq!(is_grpc(&headers), expected, "{value:?}");
    }
    assert!(!is_grpc(&HeaderMap::new()));
}

#[test]
fn the_fuzz_target_takes_requests_of_every_route() {
    for choice in 0..routes::ROUTES.len() as u8 {
        for rest in ["AQ\nseq=1&links=2\n\n", "n1\n\nidempotency-key:k\n\n{}", "AQ\nseq=1"] {
            fuzzing::request(&[&[choice][..], rest.as_bytes()].concat());
        }
    }
}

#[tokio::test]
async fn an_incomplete_search_is_marked_over_http_too() {
    let path = "/holdfast.v1.Recovery/Open";
    let open = schema::bind_all().unwrap().into_iter().find(|bound| bound.route.method == path);
    let Bound { input, output, .. } = open.unwrap();
    let empty_frame = [0_u8; 5];
    let method = move || async move { ([(crate::grpc::INCOMPLETE, "1")], empty_frame) };
    let methods = Router::new().route(path, axum::routing::post(method));
    let request = prost_reflect::DynamicMessage::new(input);

    let reply = call::call(&methods, path, request, Default::default(), &output).await.unwrap();
    let response = response::object(reply, None).await.unwrap();

    assert_eq!(response.headers()["holdfast-incomplete"], "1");
}
