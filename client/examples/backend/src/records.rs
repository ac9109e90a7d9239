//! The requests for a user's records. An `ETag` is the version of an entry.

use std::collections::HashMap;

use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::header::{ETAG, IF_MATCH, IF_NONE_MATCH};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router, routing};
use client::{KeyValue, Users, Version};
use serde_json::json;

use crate::failure::Failure;

const PAGE: usize = 100;

type Shared = State<Users>;
type Answer = Result<Response, Failure>;

pub(crate) fn router() -> Router<Users> {
    Router::new()
        .route("/users/{user}/records", routing::get(list))
        .route("/users/{user}/records/{name}", routing::get(get).put(put).delete(delete))
}

/// Takes `prefix`, `after` and `limit` from the query.
async fn list(
    State(users): Shared,
    Path(user): Path<String>,
    Query(query): Query<HashMap<String, String>>,
) -> Answer {
    let [prefix, after, limit] =
        ["prefix", "after", "limit"].map(|name| query.get(name).map(String::as_str));
    let limit = limit.map_or(Ok(PAGE), str::parse);
    let limit = limit.map_err(|_| Failure::usage("`limit` must be a number"))?;
    let records = users.open_existing(&user).await?;
    let page = records.list(prefix.unwrap_or_default(), after, limit).await?;
    let names = Vec::from_iter(page.entries.into_iter().map(|entry| entry.name));
    Ok(Json(json!({ "names": names, "next": page.next })).into_response())
}

async fn get(State(users): Shared, Path((user, name)): Path<(String, String)>) -> Answer {
    let records = users.open_existing(&user).await?;
    let entry = records.get(&name).await?.ok_or_else(Failure::no_record)?;
    Ok(with_etag(entry.version, entry.value.to_vec()))
}

async fn put(
    State(users): Shared,
    Path((user, name)): Path<(String, String)>,
    headers: HeaderMap,
    body: Bytes,
) -> Answer {
    let records = users.open_existing(&user).await?;
    let expected = if_match(&records, &name, &headers).await?;
    let version = match (expected, headers.get(IF_NONE_MATCH)) {
        (None, None) => records.put(&name, body).await?,
        (Some(_), None) => records.put_if(&name, body, expected).await?,
        (None, Some(any)) if any == "*" => records.put_if(&name, body, None).await?,
        _ => return Err(Failure::usage("send either `If-Match` or `If-None-Match: *`")),
    };
    Ok(with_etag(version, StatusCode::NO_CONTENT))
}

async fn delete(
    State(users): Shared,
    Path((user, name)): Path<(String, String)>,
    headers: HeaderMap,
) -> Answer {
    let records = users.open_existing(&user).await?;
    if let Some(expected) = if_match(&records, &name, &headers).await? {
        records.delete_if(&name, expected).await?;
    } else if !records.delete(&name).await? {
        return Err(Failure::no_record());
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// The version that the caller expects, if any. `*` stands for the current one.
async fn if_match(
    records: &KeyValue,
    name: &str,
    headers: &HeaderMap,
) -> Result<Option<Version>, Failure> {
    let version = match headers.get(IF_MATCH) {
        None => return Ok(None),
        Some(any) if any == "*" => records.get(name).await?.map(|entry| entry.version),
        Some(etag) => etag.to_str().ok().and_then(|etag| etag.trim_matches('"').parse().ok()),
    };
    version.map(Some).ok_or_else(Failure::precondition)
}

fn with_etag(version: Version, response: impl IntoResponse) -> Response {
    ([(ETAG, format!("\"{version}\""))], response).into_response()
}
