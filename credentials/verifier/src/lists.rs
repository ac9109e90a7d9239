//! The edge: anchors, trusted lists and status lists, cached in memory and on disk.
//!
//! Each list has one task that fetches it, from configured origins only. Verifications and devices read the cache, and
//! wait only for a first fetch. docs/operating/verifier.md has the rules for operators.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use credentials::dcql::{Query, VpToken};
use credentials::present::Challenge;
use credentials::trust::Trust;
use credentials::verify::{self, Context, Held, ListUse, Verdict};
use futures::future::join_all;
use net::metrics::Registry;
use parking_lot::Mutex;
use reqwest::{Client, Url};
use tokio_util::sync::CancellationToken;

use crate::clock::now_s;
use crate::files::{self, SettingsError, Token};

mod cache;
mod disk;
mod metrics;
mod refresh;
mod routes;
mod settings;
mod store;
mod version;

pub use settings::{AnchorSettings, CacheSettings, Config, OriginSettings, TrustedListSettings};

use cache::{Cache, Demand, Entry};
use metrics::Metrics;
use store::Store;
use version::Content;

const FETCH_MAX: Duration = Duration::from_secs(10);
/// How long a caller waits for the first fetch of a list.
const FIRST_FETCH_MAX: Duration = Duration::from_secs(5);
/// For so long after a start, a verdict waits for the origins of the lists that came from disk.
const CONFIRMATION_MAX: Duration = Duration::from_secs(3);
/// All devices together can make the edge ask an origin for one unknown list in this time, after a burst.
const PROBE_EVERY: Duration = Duration::from_secs(1);
const PROBE_BURST: u32 = 5;

/// The lists of one verifier. Clones share them.
#[derive(Clone)]
pub struct Lists(Arc<Inner>);

struct Inner {
    store: Arc<Store>,
    origins: Vec<Origin>,
    end: CancellationToken,
    started: OnceLock<Instant>,
}

struct Origin {
    url: Url,
    client: Client,
    token: Option<Token>,
    /// The time until which devices have used up their fetches.
    probed_until: Mutex<Instant>,
}

impl Origin {
    fn take_probe(&self) -> bool {
        let (mut until, now) = (self.probed_until.lock(), Instant::now());
        let next = now.max(*until) + PROBE_EVERY;
        let is_allowed = next <= now + PROBE_EVERY * PROBE_BURST;
        if is_allowed {
            *until = next;
        }
        is_allowed
    }
}

/// A client that follows redirects only to the origins of these URLs.
fn client(config: Config<'_>, allowed: Vec<Url>) -> Result<Client, SettingsError> {
    let ca = config.cache.ca.as_ref().map(|file| files::read("cache.ca", &config.base.join(file)));
    let follows = move |next: &Url| {
        let next = settings::parse_url(next.as_str());
        next.is_some_and(|next| allowed.iter().any(|url| url.origin() == next.origin()))
    };
    net::outbound::Options { ca_pem: ca.transpose()?.as_deref(), timeout: FETCH_MAX, proxy: None }
        .build(follows, |builder| builder)
        .map_err(|problem| SettingsError::new("cache.ca", problem))
}

impl Lists {
    /// Checks the settings, and reads the files that they name. Writes nothing, and asks no origin.
    pub fn new(config: Config<'_>, registry: &mut Registry) -> Result<Self, SettingsError> {
        config.cache.check()?;
        let (end, mut pins, mut types) = (CancellationToken::new(), Trust::default(), Vec::new());
        for anchor in config.anchors {
            let file = settings::certificates("anchors.file", &config.base.join(&anchor.file))?;
            let scope = settings::scope("anchors", &anchor.roles, &anchor.types)?;
            pins.pin_for(anchor.owner.as_deref(), &file, &scope);
            types.extend(anchor.types.clone());
        }
        let urls = config.origins.iter().map(|origin| settings::url("origins.url", &origin.url));
        let urls: Vec<Url> = urls.collect::<Result<_, _>>()?;
        let mut trusted_lists = Vec::new();
        for list in config.trusted_lists {
            let own = settings::url("trusted_lists.url", &list.url)?;
            let signer = config.base.join(&list.signer);
            let signers = settings::certificates("trusted_lists.signer", &signer)?;
            let scope = settings::scope("trusted_lists", &list.roles, &list.types)?;
            let client = client(config, [&urls[..], &[own]].concat())?;
            let entry = Entry::new(&list.url, client, Demand::Named, end.child_token());
            trusted_lists.push(Arc::new(entry.trusting(signers, scope)));
            types.extend(list.types.clone());
        }
        let (mut origins, mut named) = (Vec::<Origin>::new(), trusted_lists.clone());
        for (origin, url) in config.origins.iter().zip(&urls) {
            let is_first = origins.iter().all(|earlier| earlier.url != *url);
            if !is_first || url.as_str() != url.origin().ascii_serialization() + "/" {
                let problem = format!("{url} must occur once, and have only scheme, host and port");
                return Err(SettingsError::new("origins.url", problem));
            }
            let shared = origins.first().map(|first| Ok(first.client.clone()));
            let client = shared.unwrap_or_else(|| client(config, urls.clone()))?;
            for uri in &origin.lists {
                if settings::url("origins.lists", uri)?.origin() != url.origin() {
                    return Err(SettingsError::new(
                        "origins.lists",
                        format!("{uri} is not at {url}"),
                    ));
                }
                named
                    .push(Entry::new(uri, client.clone(), Demand::Named, end.child_token()).into());
            }
            let read = |file| Token::read("origins.notice_token", &config.base.join(file));
            let token = origin.notice_token.as_ref().map(read).transpose()?;
            let probed_until = Mutex::new(Instant::now());
            origins.push(Origin { url: url.clone(), client, token, probed_until });
        }
        if !origins.is_empty() && types.is_empty() {
            tracing::warn!("no status list can be accepted without anchors or trusted_lists");
        }
        let mut cache = Cache::new(config.cache.lists, config.cache.memory_mib << 20);
        for entry in &named {
            if cache.get(&entry.uri, Demand::Named).is_some() || !cache.reserve(entry, 0) {
                let problem = format!("{} is named twice, or has no room", entry.uri);
                return Err(SettingsError::new("cache.lists", problem));
            }
        }
        let cache = Arc::new(Mutex::new(cache));
        let store = Store {
            settings: config.cache.clone(),
            directory: config.base.join(&config.cache.directory),
            metrics: Metrics::new(registry, cache.clone(), config.cache.offline_s),
            cache,
            pins,
            types,
            trusted_lists,
            trust: Default::default(),
            inflating: Mutex::default(),
        };
        store.rebuild_trust();
        Ok(Self(Arc::new(Inner { store: Arc::new(store), origins, end, started: OnceLock::new() })))
    }

    /// Reads the cache from disk, and refreshes the lists in the background until `shutdown`.
    pub fn start(&self, shutdown: CancellationToken) -> Result<(), SettingsError> {
        let Inner { store, origins, end, started } = &*self.0;
        if origins.is_empty() && store.trusted_lists.is_empty() {
            return Ok(());
        }
        let mut files = disk::open(&store.directory).map_err(|error| {
            SettingsError::new("cache.directory", format!("{}: {error}", store.directory.display()))
        })?;
        // Status lists need the anchors of the trusted lists.
        let path = |entry: &Arc<Entry>| disk::path(&store.directory, &entry.uri);
        let first: Vec<_> = store.trusted_lists.iter().map(path).collect();
        files.sort_by_key(|file| !first.contains(file));
        for file in files {
            if let Err(cause) = self.restore(&file) {
                store.metrics.cache_errors.inc();
                tracing::warn!(file = %file.display(), cause, "file in the cache ignored");
            }
        }
        started.get_or_init(Instant::now);
        for (entry, _) in store.cache.lock().entries() {
            tokio::spawn(refresh::run(store.clone(), entry.clone(), end.clone()));
        }
        let stop = end.clone().drop_guard();
        tokio::spawn(async move {
            shutdown.cancelled().await;
            drop(stop);
        });
        Ok(())
    }

    fn restore(&self, file: &Path) -> Result<(), String> {
        let store = &self.0.store;
        let (stamp, token) = disk::read(file).map_err(|error| error.to_string())?;
        if file != disk::path(&store.directory, &stamp.uri) {
            return Err("its name is not that of its list".into());
        }
        let demand = if stamp.is_needed { Demand::Needed } else { Demand::Device };
        let named = store.cache.lock().get(&stamp.uri, demand);
        // The settings may have dropped the list's origin.
        let Some(entry) = named.or_else(|| self.new_entry(&stamp.uri, demand)) else {
            return Ok(());
        };
        store.restore(&entry, &stamp, token)?;
        if entry.trusted.is_some() {
            store.rebuild_trust();
        }
        Ok(())
    }

    /// Verifies a response. Waits up to five seconds for lists that were never fetched, and briefly after a start.
    pub async fn verify(
        &self,
        token: &VpToken,
        query: &Query,
        challenge: &Challenge<'_>,
    ) -> Verdict {
        // A fetch may end during the verification, so these two come first.
        let (store, began) = (&self.0.store, Instant::now());
        let untried = store.trusted_lists.iter().filter(|list| list.state.borrow().tried.is_none());
        let untried = Vec::from_iter(untried.cloned());
        let mut verdict = self.verify_now(token, query, challenge);
        let deadline = tokio::time::Instant::now() + FIRST_FETCH_MAX;
        // Without its trusted list, a verdict cannot name the status lists that it needs.
        for is_first_round in [true, false] {
            let wanted = verdict.wanted.iter();
            let mut lists =
                Vec::from_iter(wanted.filter_map(|uri| self.find_or_add(uri, Demand::Needed)));
            if is_first_round && verdict.result == verify::Outcome::Unknown {
                lists.extend(untried.iter().cloned());
            }
            if !lists.is_empty() {
                let fetches = join_all(lists.iter().map(|list| list.await_fetch(None)));
                let _ = tokio::time::timeout_at(deadline, fetches).await;
                verdict = self.verify_now(token, query, challenge);
            }
        }
        let deadline = self.0.started.get().map(|started| *started + CONFIRMATION_MAX);
        if let Some(deadline) = deadline.filter(|deadline| began < *deadline) {
            // The origins may have newer versions than the disk had.
            let find = |list: &ListUse| store.cache.lock().get(&list.uri, Demand::Needed);
            let lists = Vec::from_iter(verdict.lists.iter().filter_map(find));
            let fetches = join_all(lists.iter().map(|list| list.await_fetch(None)));
            let _ = tokio::time::timeout_at(deadline.into(), fetches).await;
            verdict = self.verify_now(token, query, challenge);
        }
        verdict
    }

    fn verify_now(&self, token: &VpToken, query: &Query, challenge: &Challenge<'_>) -> Verdict {
        let (store, now_s) = (&self.0.store, now_s());
        let status_lists = |uri: &str| {
            let version = store.cache.lock().get(uri, Demand::Needed)?.version()?;
            let fetched_s = version.fetched_as_of(now_s)?;
            let Content::Status(list) = version.content else { return None };
            Some(Held { list, fetched_s })
        };
        let trust = store.trust(now_s);
        let context = Context {
            trust: &trust,
            status_lists: &status_lists,
            status_age_max_s: store.settings.offline_s,
            trusted_list_age_max_s: store.settings.offline_s,
            now_s,
        };
        verify::verify(token, query, challenge, &context)
    }

    fn origin(&self, uri: &str) -> Option<&Origin> {
        let wanted = settings::parse_url(uri)?.origin();
        self.0.origins.iter().find(|origin| origin.url.origin() == wanted)
    }

    fn new_entry(&self, uri: &str, demand: Demand) -> Option<Arc<Entry>> {
        let client = self.origin(uri)?.client.clone();
        Some(Arc::new(Entry::new(uri, client, demand, self.0.end.child_token())))
    }

    /// Finds a list, or begins to fetch it. `None` if its origin is foreign, or a limit is reached.
    fn find_or_add(&self, uri: &str, demand: Demand) -> Option<Arc<Entry>> {
        let store = &self.0.store;
        let mut cache = store.cache.lock();
        cache.get(uri, demand).or_else(|| {
            let is_allowed = demand != Demand::Device || self.origin(uri)?.take_probe();
            let entry = self.new_entry(uri, demand).filter(|_| is_allowed)?;
            store.reserve(&mut cache, &entry, 0).then(|| {
                tokio::spawn(refresh::run(store.clone(), entry.clone(), self.0.end.clone()));
                entry
            })
        })
    }
}
