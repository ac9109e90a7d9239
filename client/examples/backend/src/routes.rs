//! The HTTP interface. A caller with the bearer token may act for every user.

use std::{collections::HashMap, convert::Infallible, sync::Arc};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::extract::{DefaultBodyLimit, Path, RawPathParams, Request, State};
use axum::http::StatusCode;
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL, WWW_AUTHENTICATE};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::sse::{self, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router, routing};
use client::{ClientError, Event, Users};
use futures::StreamExt;
use serde_json::json;
use tokio::sync::{Mutex, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::{database::Database, escrow::Escrow, failure::Failure, records};

const BODY_MAX: usize = 1 << 20;
const USER_MAX: usize = 200;
/// Streams of one user on this replica.
const STREAMS_MAX: usize = 4;

pub(crate) struct Service {
    pub(crate) users: Users,
    pub(crate) database: Arc<Database>,
    pub(crate) escrow: Option<Escrow>,
    pub(crate) token: String,
    pub(crate) registration_token: String,
    /// By user. Each stream of events holds a permit.
    pub(crate) streams: Mutex<HashMap<String, Arc<Semaphore>>>,
    /// Ends the streams of events, which would delay a stop forever.
    pub(crate) stopping: CancellationToken,
}

type Shared = State<Arc<Service>>;
type Answer = Result<Response, Failure>;

pub(crate) fn router(service: Service) -> Router {
    let service = Arc::new(service);
    Router::new()
        .route("/users/{user}", routing::post(create))
        .route("/users/{user}/recovery-code", routing::delete(delete_code))
        .route("/users/{user}/events", routing::get(events))
        .merge(records::router().with_state::<Arc<Service>>(service.users.clone()))
        .route_layer(from_fn_with_state(service.clone(), admit))
        .layer(DefaultBodyLimit::max(BODY_MAX))
        .with_state(service)
}

async fn admit(
    State(service): Shared,
    path: RawPathParams,
    request: Request,
    next: Next,
) -> Answer {
    let header = request.headers().get(AUTHORIZATION);
    let token = header.and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
    if verify_slices_are_equal(token.unwrap_or_default(), service.token.as_bytes()).is_err() {
        let failure = Failure::new(StatusCode::UNAUTHORIZED, "token", "send the bearer token");
        return Ok(([(WWW_AUTHENTICATE, "Bearer")], failure).into_response());
    }
    let is_valid = |user: &str| user.len() <= USER_MAX && !user.contains(char::is_control);
    if !path.iter().any(|(part, user)| part == "user" && !user.is_empty() && is_valid(user)) {
        let message = format!("a user's name has 1 to {USER_MAX} bytes, and no control character");
        return Err(Failure::usage(message));
    }
    Ok(([(CACHE_CONTROL, "no-store")], next.run(request).await).into_response())
}

/// Every repetition returns the same wallet and code, so a lost response loses nothing.
async fn create(State(service): Shared, Path(name): Path<String>) -> Answer {
    let Service { users, database, registration_token, .. } = &*service;
    let is_new = users.create(&name, registration_token).await.map_err(Failure::of_change)?;
    let code = users.recovery_code(&name).await?.map(|code| code.reveal());
    let wallet = database.wallet_of(&name).await?;
    let body =
        json!({ "wallet": wallet, "recovery_code": code.as_ref().map(|code| code.as_str()) });
    Ok((if is_new { StatusCode::CREATED } else { StatusCode::OK }, Json(body)).into_response())
}

/// Afterwards only the owner and the escrow have the code.
async fn delete_code(State(service): Shared, Path(name): Path<String>) -> Answer {
    let Service { users, database, escrow, .. } = &*service;
    if let (Some(escrow), Some(code)) = (escrow, users.recovery_code(&name).await?) {
        let code = escrow.encrypt(&name, code.reveal().as_str())?;
        database.escrow_code(&database.wallet_of(&name).await?, &code).await?;
    }
    users.forget_recovery_code(&name).await.map_err(Failure::of_change)?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn events(State(service): Shared, Path(user): Path<String>) -> Answer {
    let permit = {
        let mut streams = service.streams.lock().await;
        streams.retain(|_, permits| permits.available_permits() < STREAMS_MAX);
        let permits = streams.entry(user.clone()).or_insert(Semaphore::new(STREAMS_MAX).into());
        permits.clone().try_acquire_owned().map_err(|_| {
            let message = format!("this user has {STREAMS_MAX} streams of events; close one");
            Failure::new(StatusCode::TOO_MANY_REQUESTS, "too_many_streams", message)
        })?
    };
    let watch = service.users.open_existing(&user).await?.wallet().watch();
    let watch = watch.take_until(service.stopping.clone().cancelled_owned());
    let events = watch.map(move |event| {
        let _held = &permit;
        Ok::<_, Infallible>(describe(event))
    });
    Ok(Sse::new(events).keep_alive(KeepAlive::default()).into_response())
}

fn describe(event: Result<Event, ClientError>) -> sse::Event {
    let (name, data) = match event {
        Ok(Event::Changed { seq, changed, deleted }) => {
            ("changed", json!({ "seq": seq, "changed": changed, "deleted": deleted }))
        }
        Ok(Event::Offline(reason)) => ("offline", json!({ "reason": reason })),
        Ok(Event::Online) => ("online", json!({})),
        Ok(_) => return sse::Event::default().comment("an event of a newer SDK"),
        Err(error) => ("error", json!({ "code": error.code(), "message": error.to_string() })),
    };
    sse::Event::default().event(name).data(data.to_string())
}
