//! The task that keeps one list current. Only this task asks the list's origin.
//!
//! It fetches by the list's `ttl`, after failures with a growing pause, and at once after a notice. A notice does not
//! wait for a fetch that began before it: a second fetch runs beside that one, and the later of the two counts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use credentials::status::MEDIA_TYPES;
use futures::stream::{FuturesUnordered, StreamExt};
use http::StatusCode;
use http::header::CACHE_CONTROL;
use net::outbound::{SendError, send_accepting};
use tokio::task::spawn_blocking;
use tokio::time::sleep_until;
use tokio_util::sync::CancellationToken;

use super::cache::{Demand, Entry};
use super::describe::describe;
use super::store::{Failure, Store};
use super::version::{Content, Version};
use crate::clock::now_s;
use crate::report::TrustItem;

const PAUSE_MAX_S: u64 = 60;
/// A file whose token is unchanged gets the list's new age this often.
const SAVE_EVERY_S: u64 = 60;
/// After this time without use, a list of devices or without a usable version leaves the cache.
const UNUSED_MAX: Duration = Duration::from_secs(86_400);

struct Refresher {
    store: Arc<Store>,
    entry: Arc<Entry>,
    failures: u32,
    saved: Option<(Instant, Demand)>,
    /// The time of a notice that no successful fetch has followed yet.
    announced: Option<Instant>,
    /// Those of the present version, which the log has.
    problems: Vec<TrustItem>,
}

/// Runs until the list leaves the cache, or until `shutdown`.
pub(super) async fn run(store: Arc<Store>, entry: Arc<Entry>, shutdown: CancellationToken) {
    // The signer of a status list may be known only from a trusted list.
    for list in store.trusted_lists.iter().filter(|_| entry.is_status_list()) {
        if list.version().is_none() && entry.version().is_none() {
            list.await_fetch(None).await;
        }
    }
    let (failures, saved, announced, problems) = Default::default();
    Refresher { store: store.clone(), entry: entry.clone(), failures, saved, announced, problems }
        .refresh()
        .await;
    if !shutdown.is_cancelled() {
        store.cache.lock().remove(&entry);
        // A device that asks in vain must not delete a file, such as one that this start has ignored.
        if entry.version().is_some() {
            spawn_blocking(move || store.delete(&entry));
        }
    }
}

pub(super) async fn download(entry: &Entry) -> (Instant, Result<Bytes, Failure>) {
    let (began, types) =
        (Instant::now(), if entry.is_status_list() { &MEDIA_TYPES[..] } else { &["*/*"] });
    let request = || entry.client.get(&entry.uri).header(CACHE_CONTROL, "no-cache");
    let token = match send_accepting(types, request).await {
        Ok(answer) if answer.status == StatusCode::OK => Ok(Bytes::copy_from_slice(&answer.body)),
        Ok(answer) if answer.status.is_redirection() => {
            Err("it redirects too often, or to an origin that the settings do not name; add it to origins, or for a CRL to crl_origins".into())
        }
        Ok(answer) => Err(format!("the origin answered {}", answer.status)),
        Err(cause @ SendError::TooLarge) => return (began, Err(("full", cause.into()))),
        Err(cause) => Err(cause.into()),
    };
    (began, token.map_err(|cause| ("unreachable", cause)))
}

impl Refresher {
    async fn refresh(mut self) -> Option<()> {
        let (entry, mut due) = (self.entry.clone(), Instant::now());
        let mut downloads = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                () = entry.end.cancelled() => return None,
                Some((began, token)) = downloads.next() => {
                    if entry.state.borrow().tried <= Some(began) {
                        let settle = move || (self.settle(began, token), self);
                        let pause;
                        (pause, self) = spawn_blocking(settle).await.ok()?;
                        due = Instant::now() + pause?;
                    }
                }
                () = entry.notice.notified(), if downloads.len() < 2 => {
                    self.announced = Some(Instant::now());
                    downloads.push(download(&entry));
                }
                () = sleep_until(due.into()), if downloads.is_empty() => {
                    downloads.push(download(&entry));
                }
            }
        }
    }

    /// Applies the result of a fetch. Returns the pause until the next one, or `None` if the list has left the cache.
    fn settle(&mut self, began: Instant, token: Result<Bytes, Failure>) -> Option<Duration> {
        let (store, entry) = (&self.store, &self.entry);
        // The answer may be a newer version. Its signature is unread, so a later fetch can confirm the cached one.
        if let (Err(("full", _)), Some(held)) = (&token, entry.version()) {
            held.raise_age(store.settings.offline_s + 1);
            self.saved = None;
        }
        let accepted = token.and_then(|token| store.accept(entry, token, self.announced.is_some()));
        let (outcome, version) = match accepted {
            Ok((version, is_new)) => {
                self.announced.take_if(|announced| *announced <= began);
                (if is_new { "new" } else { "unchanged" }, Some(version))
            }
            Err((outcome, cause)) => {
                if entry.usage().0 != Demand::Device && (self.failures + 1).is_power_of_two() {
                    tracing::warn!(list = entry.uri, outcome, cause, "list not refreshed");
                }
                (outcome, None)
            }
        };
        let is_usable = |version: &Version| version.remaining_s(now_s()) > 0;
        let is_failing = !version.as_ref().is_some_and(is_usable);
        self.failures = if is_failing { self.failures + 1 } else { 0 };

        let (version, demand) = (version.or_else(|| entry.version()), entry.usage().0);
        let every = Duration::from_secs(SAVE_EVERY_S.min(store.settings.offline_s / 10));
        let is_saved = self.saved.is_some_and(|(at, was)| at.elapsed() < every && was == demand);
        if let Some(version) = version.as_ref().filter(|_| outcome == "new" || !is_saved) {
            store.save(entry, version, outcome == "new");
            self.saved = Some((Instant::now(), demand));
        }
        entry.state.send_modify(|state| state.version.clone_from(&version));
        if entry.is_trusted_list() {
            store.rebuild_trust();
        }
        if let Some(version) = version.as_ref().filter(|_| demand != Demand::Device) {
            let mut problems = describe(store, entry, version);
            problems.retain(|item| item.problem.is_some());
            problems
                .iter()
                .filter(|it| !self.problems.contains(it))
                .for_each(TrustItem::log_problem);
            self.problems = problems;
        }
        // Callers that wait for this fetch go on only now, with the new trust.
        entry
            .state
            .send_modify(|state| (state.tried, state.is_failing) = (Some(began), is_failing));
        store.metrics.fetches.get_or_create(&[("outcome", outcome)]).inc();

        let mut cache = store.cache.lock();
        let is_retired = match entry.usage() {
            (Demand::Named, _) => false,
            (Demand::Needed, used) => {
                used.elapsed() > UNUSED_MAX && !version.as_ref().is_some_and(is_usable)
            }
            (Demand::Device, used) => used.elapsed() > UNUSED_MAX || version.is_none(),
        };
        if is_retired {
            cache.remove(entry);
            return None;
        }
        Some(Duration::from_secs(self.pause_s(version.filter(is_usable)).max(1)))
    }

    /// Leaves time for another attempt before the list is stale.
    fn pause_s(&self, version: Option<Version>) -> u64 {
        let settings = &self.store.settings;
        let longest_s = settings.refresh_s.min(settings.offline_s / 2);
        match (self.failures, version) {
            (0, Some(version)) => {
                let ttl_s = match &version.content {
                    Content::Status(list) => list.ttl_s(),
                    _ => None,
                };
                ttl_s.unwrap_or(longest_s).min(longest_s).min(version.remaining_s(now_s()) / 2)
            }
            (failures, _) => (1 << failures.min(7) >> 1).min(PAUSE_MAX_S).min(longest_s),
        }
    }
}
