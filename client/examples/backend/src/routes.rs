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
use client::{ClientError, Event};
use futures::StreamExt;
use serde_json::json;
use tokio::sync::{Mutex, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::{creation, escrow::Escrow, failure::Failure, records, wallets::Wallets};

const BODY_MAX: usize = 1 << 20;
const USER_MAX: usize = 200;
/// Streams of one user on this replica.
const STREAMS_MAX: usize = 4;

pub(crate) struct Service {
    pub(crate) wallets: Arc<Wallets>,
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
        .merge(records::router().with_state::<Arc<Service>>(service.wallets.clone()))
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
    let Service { wallets, registration_token, .. } = &*service;
    let (user, is_new) = creation::create(wallets, &name, registration_token).await?;
    let key = wallets.keys.find(&user.key_id)?;
    let code = user.code.map(|code| key.decrypt_code(&name, &code)).transpose()?;
    let body =
        json!({ "wallet": user.state.wallet().to_string(), "recovery_code": code.as_deref() });
    Ok((if is_new { StatusCode::CREATED } else { StatusCode::OK }, Json(body)).into_response())
}

/// Afterwards only the owner and the escrow have the code.
async fn delete_code(State(service): Shared, Path(name): Path<String>) -> Answer {
    let Wallets { database, keys, .. } = &*service.wallets;
    let user = database.get(&name).await?.filter(|user| user.is_created);
    let user = user.ok_or_else(Failure::no_user)?;
    if let (Some(escrow), Some(code)) = (&service.escrow, &user.code) {
        let code = keys.find(&user.key_id)?.decrypt_code(&name, code)?;
        database.escrow_code(&user, &escrow.encrypt(&name, &code)?).await?;
    }
    let exists = database.delete_code(&name).await.map_err(Failure::unknown)?;
    exists.then(|| StatusCode::NO_CONTENT.into_response()).ok_or_else(Failure::no_user)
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
    let (user, wallet) = service.wallets.open(&user).await?;
    let watch = wallet.watch().take_until(service.stopping.clone().cancelled_owned());
    service.wallets.store(&user, &wallet).await;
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
