//! Devices that wait at an edge for the next version of one status list, each on a connection of its own.
//!
//! The devices speak HTTP/1.1 by hand, because they share the processors with the edge.

use super::{
    specimen::{DAY_S, Specimen, now_s},
    verifier::Verifier,
};
use crate::plan::Plan;
use anyhow::{Context, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;
use serde_json::json;
use std::{future::IntoFuture, path::Path, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

/// Entries of the list. One in a hundred is revoked.
const ENTRIES: usize = 100_000;
const CONNECTING_AT_ONCE: usize = 64;
/// Less than the 60 s for which the edge lets a device wait.
const STEP_WITHIN: Duration = Duration::from_secs(45);

/// An issuer's server with one status list.
pub(super) struct Origin {
    pub(super) url: String,
    statuses: Vec<u8>,
    token: watch::Sender<String>,
    _server: JoinSet<std::io::Result<()>>,
}

impl Origin {
    pub(super) async fn start(specimen: &Specimen) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let (token, current) = watch::channel(String::new());
        let list = axum::routing::get(move || std::future::ready(current.borrow().clone()));
        let mut server = JoinSet::new();
        server.spawn(axum::serve(listener, axum::Router::new().route("/list", list)).into_future());
        let revoked = (0..ENTRIES).map(|index| u8::from(index > 0 && rand::random_ratio(1, 100)));
        let mut origin = Self { url, statuses: revoked.collect(), token, _server: server };
        origin.change(specimen)?;
        Ok(origin)
    }

    pub(super) fn list_uri(&self) -> String {
        format!("{}/list", self.url)
    }

    /// Publishes a new version with another revocation. Entry 0 stays valid.
    fn change(&mut self, specimen: &Specimen) -> anyhow::Result<Arc<str>> {
        self.statuses[rand::random_range(1..ENTRIES)] = 1;
        let (uri, validity_s) = (self.list_uri(), now_s()..now_s() + DAY_S);
        let token = specimen.issuer.status_list(&uri, &self.statuses, validity_s, DAY_S)?;
        self.token.send_replace(token.clone());
        Ok(token.into())
    }
}

#[derive(Serialize)]
pub(super) struct Delivery {
    pub(super) devices: u32,
    pub(super) list_bytes: usize,
    /// For each round, the time from sending the notice until the last device has the whole list.
    pub(super) all_ms: Vec<f64>,
    pub(super) peak_memory_mib: f64,
}

pub(super) async fn deliver(
    program: &Path,
    specimen: &Specimen,
    origin: &mut Origin,
    devices: u32,
    plan: &Plan,
) -> anyhow::Result<Delivery> {
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;
    let edge = Verifier::start(program, &specimen.authority, &origin.url).await?;
    let address = edge.url.trim_start_matches("http://");
    let path = format!("/v1/status-lists?wait=60&uri={}", origin.list_uri());
    let connecting = stream::iter(0..devices).map(|_| TcpStream::connect(address));
    let connected = connecting.buffer_unordered(CONNECTING_AT_ONCE).try_collect().await;
    let mut connections: Vec<_> =
        connected.context("connect; see `ulimit -Hn`, or lower --devices")?;

    let (mut all_ms, mut list_bytes) = (Vec::new(), 0);
    for _ in 0..plan.rounds {
        let current =
            edge.http.get(format!("{}{path}", edge.url)).send().await?.error_for_status()?;
        let tag = current.headers().get("etag").context("the list has no ETag")?.to_str()?;
        let request =
            format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nIf-None-Match: {tag}\r\n\r\n");
        let token = origin.change(specimen)?;
        let mut waiting = JoinSet::new();
        for mut connection in connections.drain(..) {
            connection.write_all(request.as_bytes()).await?;
            waiting.spawn(receive(connection, token.clone()));
        }
        timeout(STEP_WITHIN, all_wait(&edge, devices)).await.context("not all devices wait")??;

        let began = Instant::now();
        let notice = edge.http.post(format!("{}/v1/notices", edge.url)).bearer_auth(&edge.token);
        notice
            .body(json!({ "uri": origin.list_uri() }).to_string())
            .send()
            .await?
            .error_for_status()?;
        let mut last = began;
        for received in
            timeout(STEP_WITHIN, waiting.join_all()).await.context("deliver the list")?
        {
            let (connection, at) = received?;
            connections.push(connection);
            last = last.max(at);
        }
        all_ms.push((last - began).as_secs_f64() * 1e3);
        list_bytes = token.len();
    }
    Ok(Delivery { devices, list_bytes, all_ms, peak_memory_mib: edge.peak_memory_mib()? })
}

async fn all_wait(edge: &Verifier, devices: u32) -> anyhow::Result<()> {
    let url = format!("{}/metrics", edge.metrics_url.trim_end_matches("/metrics"));
    let line = format!("holdfast_verifier_waiting_devices {devices}\n");
    while !edge.http.get(&url).send().await?.text().await?.contains(&line) {
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Reads a response up to the end of this token, and returns the time of that.
async fn receive(
    mut connection: TcpStream,
    token: Arc<str>,
) -> anyhow::Result<(TcpStream, Instant)> {
    const OK: &[u8] = b"HTTP/1.1 200";
    let mut response = Vec::with_capacity(token.len() + 1_024);
    while !response.ends_with(token.as_bytes()) {
        ensure!(connection.read_buf(&mut response).await? > 0, "the edge has closed a connection");
        let start = &response[..response.len().min(OK.len())];
        ensure!(OK.starts_with(start), "the edge answers {}", start.escape_ascii());
    }
    Ok((connection, Instant::now()))
}
