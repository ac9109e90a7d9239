//! Fetches the status lists of received credentials, from an edge or from the issuer, and never through the cluster.
//!
//! A request names a list, and neither a wallet nor an entry. The device verifies each list itself, so an edge can only
//! delay news. If the edge fails, or has not heard from the issuer for two `ttl`, the device asks the issuer.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use credentials::status::MEDIA_TYPES;
use http::header::{AGE, ETAG, IF_NONE_MATCH};
use http::{HeaderValue, StatusCode};

use super::handle::{Holder, Result};
use crate::clock;
use crate::openid::{HolderError, check_link, form, get, success};
use crate::runtime::{Instant, sleep};

/// An edge has one form of each list.
const ACCEPT: &str = "*/*";
const LIST_MAX: usize = 4 << 20;
/// Below the 60 s after which proxies commonly end a request.
const WAIT_S: u64 = 50;
const TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE_MAX_S: u64 = 300;

/// A version of a list.
#[derive(Clone, Default)]
struct Version {
    token: Bytes,
    etag: Option<HeaderValue>,
    /// Seconds since the edge had it from the issuer.
    age_s: u64,
}

impl Holder {
    /// Returns `held` with its new age if no other version comes within [`WAIT_S`].
    async fn ask_edge(&self, uri: &str, held: &Version) -> Result<Version> {
        let edge = self.edge.as_ref().ok_or_else(|| HolderError::Usage("no edge is set".into()))?;
        let url = format!(
            "{edge}/v1/status-lists?{}",
            form(&[("uri", uri), ("wait", &WAIT_S.to_string())])
        );
        let (mut request, mut timeout) = (get(&url, ACCEPT)?, TIMEOUT);
        if let Some(etag) = &held.etag {
            request.headers_mut().insert(IF_NONE_MATCH, etag.clone());
            timeout += Duration::from_secs(WAIT_S);
        }
        let response = self.agent.fetch(request, LIST_MAX, timeout).await?;
        let age_s = response
            .headers()
            .get(AGE)
            .and_then(|age| age.to_str().ok()?.parse().ok())
            .unwrap_or(0);
        if response.status() == StatusCode::NOT_MODIFIED && held.etag.is_some() {
            return Ok(Version { age_s, ..held.clone() });
        }
        let etag = response.headers().get(ETAG).cloned();
        Ok(Version { token: success(&url, response)?, etag, age_s })
    }

    /// Fetches a list from the origin that a credential of `issuer` names. Returns its `ttl`.
    async fn ask_issuer(&self, issuer: &str, uri: &str) -> Result<u64> {
        check_link(issuer, uri)?;
        let [jwt, cwt] = MEDIA_TYPES;
        let mut response = self.agent.fetch(get(uri, jwt)?, LIST_MAX, TIMEOUT).await?;
        if matches!(response.status().as_u16(), 400..429 | 500 | 501) {
            response = self.agent.fetch(get(uri, cwt)?, LIST_MAX, TIMEOUT).await?;
        }
        let token = success(uri, response)?;
        self.store_list(uri, &Version { token, ..Version::default() }).await
    }

    /// Returns the list's `ttl`.
    async fn store_list(&self, uri: &str, version: &Version) -> Result<u64> {
        let read = self
            .locally(|wallet| Ok(wallet.read_batch_list(uri, &version.token, version.age_s)?));
        read.await?.map_err(HolderError::Invalid)
    }

    /// Reads the present version of a list.
    pub(super) async fn check_list(&self, issuer: &str, uri: &str) -> Result<()> {
        if let Ok(version) = self.ask_edge(uri, &Version::default()).await
            && self.store_list(uri, &version).await.is_ok_and(|ttl_s| is_current(&version, ttl_s))
        {
            return Ok(());
        }
        self.ask_issuer(issuer, uri).await.map(drop)
    }

    /// Reads the status of a batch that may replace another. A list that fails does not block the replacement.
    /// Returns the time by which to judge its copies.
    pub(super) async fn check_successor(&self, id: &str) -> Result<u64> {
        let mut time_s = clock::now_s();
        let batches = self.survey().await?.held.into_iter().map(|held| held.batch);
        for batch in Vec::from_iter(batches.filter(|it| it.id == id && !it.may_replace.is_empty()))
        {
            for uri in batch.content.issue.map(|issue| issue.lists).unwrap_or_default() {
                let _ = self.check_list(&batch.source.issuer, &uri).await;
            }
            time_s = self.agent.time_at(&batch.source.issuer).await;
        }
        Ok(time_s)
    }

    /// Reads every version of a list, and calls `report` after each attempt.
    pub(super) async fn follow_list(
        &self,
        issuer: &str,
        uri: &str,
        report: impl Fn(Result<()>),
    ) -> Infallible {
        let (mut held, mut poll_at) = (Version::default(), Instant::now());
        let (mut edge_failures, mut issuer_failures) = (0, 0);
        loop {
            let asked = Instant::now();
            let mut edge_pause = Duration::MAX;
            if self.edge.is_some() {
                let version = self.ask_edge(uri, &held).await;
                let ttl_s = match &version {
                    Ok(version) => self.store_list(uri, version).await.ok(),
                    Err(_) => None,
                };
                if let (Ok(version), Some(ttl_s)) = (version, ttl_s) {
                    // An edge that does not wait must not keep the device busy.
                    let is_news = version.token != held.token;
                    edge_pause = Duration::from_millis(if is_news { 100 } else { 5000 })
                        .saturating_sub(asked.elapsed());
                    if is_current(&version, ttl_s) {
                        poll_at = Instant::now() + Duration::from_secs(ttl_s);
                    }
                    (held, edge_failures) = (version, 0);
                    report(Ok(()));
                } else {
                    edge_pause = backoff(&mut edge_failures).min(Duration::from_secs(30));
                }
            }
            if poll_at <= Instant::now() {
                let ttl_s = self.ask_issuer(issuer, uri).await;
                let pause = match ttl_s {
                    Ok(ttl_s) => {
                        issuer_failures = 0;
                        Duration::from_secs(ttl_s)
                    }
                    Err(_) => backoff(&mut issuer_failures),
                };
                poll_at = Instant::now() + pause;
                report(ttl_s.map(drop));
            }
            sleep(edge_pause.min(poll_at.saturating_duration_since(Instant::now()))).await;
        }
    }
}

fn is_current(version: &Version, ttl_s: u64) -> bool {
    version.age_s <= 2 * ttl_s + 10
}

/// Counts a failure, and returns the pause after it.
pub(super) fn backoff(failures: &mut u32) -> Duration {
    *failures = failures.saturating_add(1);
    Duration::from_secs((1 << (*failures - 1).min(16)).min(PAUSE_MAX_S))
}
