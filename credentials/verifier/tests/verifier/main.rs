//! Tests of presentations, verdicts, the API and the edge.

#![allow(clippy::unwrap_used, reason = "tests")]

mod api;
mod edge;
mod formats;
mod trust;
mod verify;

use std::sync::LazyLock;

use net::outbound::{self, Answer};
use reqwest::RequestBuilder;
use serde_json::Value;

/// Sends a request to a verifier. Asserts that the OpenAPI document has its route and the code of a refusal.
async fn send_documented(request: RequestBuilder) -> Answer {
    static DOCUMENT: LazyLock<Value> =
        LazyLock::new(|| serde_json::from_str(include_str!("../../src/openapi.json")).unwrap());
    let (client, request) = request.build_split();
    let request = request.unwrap();
    let url = request.url().clone();
    let answer = outbound::send(RequestBuilder::from_parts(client, request)).await.unwrap();
    if answer.status.is_success() {
        let is_route = |route: &String| match route.split_once('{') {
            Some((start, _)) => url.path().starts_with(start),
            None => url.path() == route,
        };
        assert!(
            DOCUMENT["paths"].as_object().unwrap().keys().any(is_route),
            "openapi.json lacks {url}"
        );
    } else if let Ok(refusal) = serde_json::from_slice::<Value>(&answer.body) {
        let codes = &DOCUMENT["components"]["schemas"]["Refusal"]["properties"]["code"]["enum"];
        assert!(
            codes.as_array().unwrap().contains(&refusal["code"]),
            "openapi.json lacks {refusal}"
        );
    }
    answer
}
