//! Status lists for devices, and notices of issuers.
//!
//! A waiting device holds a receiver of its list's channel and nothing else. All responses share the token's buffer.

use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS,
    ACCESS_CONTROL_MAX_AGE, AGE, CACHE_CONTROL, CONTENT_TYPE, ETAG, IF_NONE_MATCH,
};
use http::{HeaderMap, StatusCode, Uri};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::cache::{self, Demand};
use super::origins::Origin;
use super::store::FULL;
use super::version::Version;
use super::{CurrentLists, FIRST_FETCH_MAX, Lists};
use crate::clock::now_s;
use crate::input;
use crate::peers::Peers;
use crate::refusal::Refusal;

const NOTICES: &str = "/v1/notices";
const NOTICE_MAX: usize = 4 << 10;
/// An issuer may be unable to serve its list while it waits for the answer to its notice.
const NOTICE_WAIT: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct Notice {
    uri: String,
}

pub(crate) fn router(lists: CurrentLists, peers: Peers) -> Router {
    let cors = [
        (ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (ACCESS_CONTROL_EXPOSE_HEADERS, "ETag, Age"),
        (CACHE_CONTROL, "no-cache"),
    ];
    let preflight = [
        (ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (ACCESS_CONTROL_ALLOW_HEADERS, "If-None-Match"),
        (ACCESS_CONTROL_MAX_AGE, "86400"),
    ];
    let list = async move |State(lists): State<CurrentLists>, uri: Uri, headers: HeaderMap| {
        let lists = lists.read().await.clone();
        (cors, lists.serve(uri, headers).await)
    };
    let notice = async move |State(lists): State<CurrentLists>, request: Request| {
        let lists = lists.read().await.clone();
        lists.take_notice(request, &peers).await
    };
    Router::new()
        .route("/v1/status-lists", get(list).options((StatusCode::NO_CONTENT, preflight)))
        .route(NOTICES, post(notice))
        .with_state(lists)
}

impl Lists {
    async fn serve(&self, target: Uri, headers: HeaderMap) -> Result<Response, Refusal> {
        let uri = input::parameter(&target, "uri")
            .ok_or_else(|| Refusal::invalid("the parameter uri must name a status list"))?;
        let wait = input::wait(&target)?;
        // Proxies that compress mark the tag as weak.
        let tags = headers.get_all(IF_NONE_MATCH).iter().filter_map(|tags| tags.to_str().ok());
        let tags: String = tags.collect();
        drop((target, headers));
        let is_known = |version: &Version| tags.contains(&*version.etag);
        let unavailable = || {
            let message = "this edge has no current version of the list; ask the issuer";
            Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "list_unavailable", message)
        };
        let foreign = || {
            let message = "this edge serves no such status list; ask the issuer";
            Refusal::new(StatusCode::NOT_FOUND, "not_found", message)
        };
        self.0.store.origins.find(&uri).ok_or_else(foreign)?;
        let entry = self.find_or_add(&uri, Demand::Device).ok_or_else(unavailable)?;
        if !entry.is_status_list() {
            return Err(foreign());
        }
        let offline_s = self.0.store.settings.offline_s;
        let current = || entry.version().filter(|version| !version.is_stale(offline_s, now_s()));
        if current().is_none() {
            let _ = timeout(FIRST_FETCH_MAX, entry.await_fetch(None)).await;
        }
        if is_known(&current().ok_or_else(unavailable)?) {
            let mut state = entry.state.subscribe();
            let holds = |version: &Version| is_known(version) && !version.is_replaced;
            let changed = state.wait_for(|state: &cache::State| !state.version.iter().any(holds));
            let _ = timeout(wait, entry.end.run_until_cancelled(changed)).await;
        }
        let version = current().ok_or_else(unavailable)?;
        let about = [(ETAG, version.etag.to_string()), (AGE, version.age_s(now_s()).to_string())];
        let media_type = match version.token.is_ascii() {
            true => [(CONTENT_TYPE, "application/statuslist+jwt")],
            false => [(CONTENT_TYPE, "application/statuslist+cwt")],
        };
        Ok(match is_known(&version) {
            true => (StatusCode::NOT_MODIFIED, about).into_response(),
            false => (about, media_type, version.token).into_response(),
        })
    }

    async fn take_notice(&self, request: Request, peers: &Peers) -> Result<StatusCode, Refusal> {
        let (head, body) = request.into_parts();
        let is_sender = |origin: &Origin| {
            let pair = origin.token.as_ref().zip(input::bearer(&head.headers));
            pair.is_some_and(|(token, given)| token.matches(given))
        };
        if !self.0.store.origins.of_status.iter().any(is_sender) {
            let message = "a notice needs the bearer token of its origin";
            return Err(Refusal::new(StatusCode::UNAUTHORIZED, "unauthenticated", message));
        }
        let notice: Notice = input::json(body, NOTICE_MAX).await?;
        if !self.0.store.origins.find(&notice.uri).is_some_and(is_sender) {
            let message = "the list is not at the origin of this token";
            return Err(Refusal::new(StatusCode::FORBIDDEN, "foreign_list", message));
        }
        peers.broadcast(NOTICES, &head.headers, serde_json::to_vec(&notice).unwrap_or_default());
        let since = Instant::now();
        let entry = self
            .find_or_add(&notice.uri, Demand::Needed)
            .ok_or_else(|| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "cache_full", FULL))?;
        self.0.store.metrics.notices.inc();
        entry.notice.notify_one();
        let _ = timeout(NOTICE_WAIT, entry.await_fetch(Some(since))).await;
        Ok(StatusCode::ACCEPTED)
    }
}
