//! The edge: anchors, trusted lists, CRLs and status lists, cached in memory and on disk.
//!
//! Each list has one task that fetches it, from configured origins only. Verifications and devices read the cache, and
//! wait only for a first fetch. docs/operating/verifier.md has the rules for operators.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use credentials::trust::Trust;
use parking_lot::Mutex;
use tokio::sync::RwLock;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::clock::now_s;

mod cache;
mod describe;
mod disk;
mod load;
mod metrics;
mod origins;
mod refresh;
mod routes;
mod settings;
mod start;
mod store;
mod verify;
mod version;

pub(crate) use metrics::Metrics;
pub(crate) use routes::router;
pub use settings::{AnchorSettings, CacheSettings, Config, OriginSettings, TrustedListSettings};
pub(crate) use start::reload;

use cache::{Cache, Demand, Entry, Kind};
use store::Store;

/// How long a caller waits for the first fetch of a list.
const FIRST_FETCH_MAX: Duration = Duration::from_secs(5);

/// The lists of the present settings. Readers take a clone, and wait only during a reload.
pub(crate) type CurrentLists = Arc<RwLock<Lists>>;

/// The lists of one version of the settings. Clones share them.
#[derive(Clone)]
pub(crate) struct Lists(Arc<Inner>);

struct Inner {
    store: Arc<Store>,
    /// Cancelled at a reload and at shutdown.
    end: CancellationToken,
    tasks: TaskTracker,
    /// When the process has read the cache from disk. Empty after a reload.
    started: OnceLock<Instant>,
    /// The lists that are not fetched, and that the log has named.
    logged: Mutex<HashSet<String>>,
    /// The ranks of cached lists whose signers no longer count. They still bar older versions.
    ranks: Mutex<HashMap<String, version::Rank>>,
}

impl Lists {
    pub(crate) fn trust(&self) -> Arc<Trust> {
        self.0.store.trust(now_s())
    }

    pub(crate) fn has_stopped(&self) -> bool {
        self.0.end.is_cancelled()
    }

    /// Finds a status list, or begins to fetch it. `None` if its origin is foreign, or a limit is reached.
    fn find_or_add(&self, uri: &str, demand: Demand) -> Option<Arc<Entry>> {
        let store = &self.0.store;
        let mut cache = store.cache.lock();
        cache.get(uri, demand).or_else(|| {
            let is_allowed = demand != Demand::Device || store.origins.find(uri)?.take_probe();
            is_allowed.then(|| self.add(&mut cache, uri, Kind::Status, demand))?
        })
    }

    fn add(&self, cache: &mut Cache, uri: &str, kind: Kind, demand: Demand) -> Option<Arc<Entry>> {
        let entry = self.new_entry(uri, kind, demand).filter(|_| !self.has_stopped());
        entry.filter(|entry| self.0.store.reserve(cache, entry, 0)).inspect(|it| self.follow(it))
    }

    fn new_entry(&self, uri: &str, kind: Kind, demand: Demand) -> Option<Arc<Entry>> {
        let client = match kind {
            Kind::Crl(_) => self.0.store.origins.crl_client(uri)?,
            _ => &self.0.store.origins.find(uri)?.client,
        };
        let entry = Entry::new(uri, kind, client.clone(), demand, self.0.end.child_token());
        let rank = self.0.ranks.lock().get(&entry.key).copied();
        entry.state.send_modify(|state| state.rank = rank.unwrap_or_default());
        Some(Arc::new(entry))
    }

    fn follow(&self, entry: &Arc<Entry>) {
        self.0.tasks.spawn(refresh::run(self.0.store.clone(), entry.clone(), self.0.end.clone()));
    }
}
