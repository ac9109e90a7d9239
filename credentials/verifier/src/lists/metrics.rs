//! Metrics of the lists. No label names a list or a device.

use std::sync::Arc;

use net::metrics::{MetricInfo, Registry, Unit};
use parking_lot::Mutex;
use prometheus_client::metrics::{counter::Counter, family::Family, gauge::Gauge};

use super::cache::{Cache, Demand, Entry, Kind};
use crate::clock::now_s;

type Outcomes = Family<[(&'static str, &'static str); 1], Counter>;

/// A cache, with its `offline_s`.
type Shown = Option<(Arc<Mutex<Cache>>, u64)>;

/// Clones count together, so the counts outlast a reload.
#[derive(Clone)]
pub(crate) struct Metrics {
    pub(super) shown: Arc<Mutex<Shown>>,
    pub(super) fetches: Outcomes,
    pub(super) notices: Counter,
    pub(super) cache_errors: Counter,
}

impl Metrics {
    pub(crate) fn new(registry: &mut Registry) -> Self {
        let about = MetricInfo::new;
        let lists: Family<[(&str, &str); 2], Gauge> =
            about("verifier_lists", "Lists in the cache").by(&["kind", "state"]).register(registry);
        let bytes: Gauge = about("verifier_cache", "Memory of tokens and inflated lists")
            .in_unit(Unit::Bytes)
            .register(registry);
        let waiting: Gauge =
            about("verifier_waiting_devices", "Requests that wait for a list").register(registry);
        let shown = Arc::<Mutex<Shown>>::default();
        let current = shown.clone();
        registry.refresh_with(move || {
            let Some((cache, offline_s)) = current.lock().clone() else { return };
            let entries: Vec<_> = cache.lock().entries().cloned().collect();
            let found = Vec::from_iter(entries.iter().map(|(entry, _)| labels(entry, offline_s)));
            for kind in ["status", "trusted", "crl", "device"] {
                for state in ["fresh", "overdue", "stale", "missing"] {
                    let count = found.iter().filter(|labels| **labels == (kind, state)).count();
                    lists.get_or_create(&[("kind", kind), ("state", state)]).set(count as i64);
                }
            }
            bytes.set(entries.iter().map(|(_, bytes)| *bytes as i64).sum());
            waiting.set(entries.iter().map(|(entry, _)| entry.state.receiver_count() as i64).sum());
        });
        let errors = "Files that could not be read or written, and needed lists that found no room";
        Self {
            shown,
            fetches: about("verifier_list_fetches", "Fetches of lists from their origins")
                .by(&["outcome"])
                .register(registry),
            notices: about("verifier_notices", "Accepted notices of issuers").register(registry),
            cache_errors: about("verifier_cache_errors", errors).register(registry),
        }
    }
}

fn labels(entry: &Entry, offline_s: u64) -> (&'static str, &'static str) {
    let kind = match entry.kind {
        Kind::Trusted(..) => "trusted",
        Kind::Crl(_) => "crl",
        Kind::Status if entry.usage().0 == Demand::Device => "device",
        Kind::Status => "status",
    };
    let state = match entry.version() {
        None => "missing",
        Some(held) if held.is_stale(offline_s, now_s()) => "stale",
        Some(_) if entry.state.borrow().is_failing => "overdue",
        Some(_) => "fresh",
    };
    (kind, state)
}
