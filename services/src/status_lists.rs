//! A cache of Token Status Lists, so that issuers see the cluster and not the holders of their credentials.
//!
//! A node connects only to the origins in its settings, also after a redirect, and passes on nothing of the client's
//! request but the URI. Requests for the same list share one fetch. Clients verify the lists.

use std::num::NonZeroUsize;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use lru::LruCache;
use net::outbound::{self, Options};
use parking_lot::Mutex;
use proto::v1::StatusListReply;
use reqwest::{Client, Url};
use tokio::sync::{OnceCell, Semaphore};

use crate::admission::rate::{KeyedRate, Rate};
use crate::error::{Result, ServiceError};

/// Above either size, the cache evicts the least recently used lists.
const BYTES_MAX: usize = 32 << 20;
const LISTS_MAX: NonZeroUsize = NonZeroUsize::new(1024).unwrap();
const FETCHES_AT_ONCE: usize = 8;
/// Keeps clients from flooding issuers through this node.
const FETCHES: Rate = Rate { burst: 100, every: Duration::from_millis(100) };
/// Shorter than the time for which clients wait.
const TIMEOUT: Duration = Duration::from_secs(4);
/// Time for which a failure is remembered.
const FAILURE_KEPT: Duration = Duration::from_secs(10);

/// Settings of the cache of status lists. By default it fetches none.
#[derive(Clone, Debug, Default)]
pub struct StatusPolicy {
    issuers: Vec<Url>,
    kept: Duration,
}

impl StatusPolicy {
    /// Allows these origins, and keeps lists for this time. The error is the first text that is no origin.
    pub fn new(issuers: &[String], kept: Duration) -> Result<Self, &String> {
        let is_origin = |url: &Url| {
            matches!(url.scheme(), "https" | "http")
                && url.as_str() == url.origin().ascii_serialization() + "/"
        };
        let issuers =
            issuers.iter().map(|text| Url::parse(text).ok().filter(is_origin).ok_or(text));
        Ok(Self { issuers: issuers.collect::<Result<_, _>>()?, kept })
    }

    fn allows(&self, url: &Url) -> bool {
        url.username().is_empty()
            && url.password().is_none()
            && self.issuers.iter().any(|issuer| issuer.origin() == url.origin())
    }
}

/// The time of a fetch, and the token or the reason why there is none.
type Fetched = OnceCell<(Instant, Result<Bytes, String>)>;

/// The status lists that this node has fetched.
pub struct StatusCache {
    policy: StatusPolicy,
    /// Built on first use, because it loads the system's certificates.
    client: OnceLock<Result<Client, String>>,
    lists: Mutex<LruCache<Url, Arc<Fetched>>>,
    rate: KeyedRate<()>,
    fetches: Semaphore,
}

impl StatusCache {
    pub(crate) fn new(policy: StatusPolicy) -> Self {
        let rate = KeyedRate::new(FETCHES, FETCHES);
        let fetches = Semaphore::new(FETCHES_AT_ONCE);
        let lists = Mutex::new(LruCache::sparse(LISTS_MAX));
        Self { policy, client: OnceLock::new(), lists, rate, fetches }
    }

    /// Returns the list at this URI, from the cache or from its issuer.
    pub async fn get(&self, uri: &str) -> Result<StatusListReply> {
        let url =
            Url::parse(uri).map_err(|error| ServiceError::Malformed(format!("uri: {error}")))?;
        if !self.policy.allows(&url) {
            let origin = url.origin().ascii_serialization();
            return Err(ServiceError::StatusList(format!(
                "ask the operator to add {origin} to the setting status.issuers"
            )));
        }
        let entry = self.entry(&url)?;
        let fetch = async || (Instant::now(), self.fetch(url).await);
        let (time, token) = entry.get_or_init(fetch).await;
        Ok(StatusListReply {
            token: token.clone().map_err(ServiceError::StatusList)?,
            age: time.elapsed().as_secs(),
        })
    }

    fn entry(&self, url: &Url) -> Result<Arc<Fetched>> {
        let is_fresh = |entry: &Fetched| {
            entry.get().is_none_or(|(time, token)| {
                time.elapsed() < self.policy.kept
                    && (token.is_ok() || time.elapsed() < FAILURE_KEPT)
            })
        };
        let mut lists = self.lists.lock();
        if let Some(entry) = lists.get(url).filter(|entry| is_fresh(entry)) {
            return Ok(Arc::clone(entry));
        }
        self.rate
            .take((), Instant::now())
            .map_err(|wait| ServiceError::too_fast("requests to issuers", wait))?;
        lists.retain(|_, entry| is_fresh(entry));
        let mut bytes: usize = lists.iter().map(|(_, entry)| size_bytes(entry)).sum();
        while bytes > BYTES_MAX
            && let Some((_, evicted)) = lists.pop_lru()
        {
            // A fetch may have ended since the sum.
            bytes = bytes.saturating_sub(size_bytes(&evicted));
        }
        Ok(Arc::clone(lists.get_or_insert(url.clone(), Arc::default)))
    }

    async fn fetch(&self, url: Url) -> Result<Bytes, String> {
        let _permit = self.fetches.acquire().await;
        let client = self.client.get_or_init(|| {
            let policy = self.policy.clone();
            let options = Options { ca_pem: None, timeout: TIMEOUT, proxy: None };
            options.build(move |url| policy.allows(url), |builder| builder)
        });
        let client = client.clone()?;
        // The EU's reference issuer answers 404 to a choice of types.
        let accepted = ["application/statuslist+jwt", "application/statuslist+cwt"];
        let answer = outbound::send_accepting(&accepted, || client.get(url.clone())).await?;
        if !answer.status.is_success() {
            return Err(format!("the issuer answered {}", answer.status));
        }
        Ok(answer.body.into())
    }
}

fn size_bytes(entry: &Fetched) -> usize {
    entry.get().and_then(|(_, token)| token.as_ref().ok()).map_or(0, Bytes::len)
}

#[test]
fn a_full_cache_keeps_the_list_in_use() {
    let cache = StatusCache::new(StatusPolicy { issuers: Vec::new(), kept: Duration::MAX });
    let entry = |number: u32| {
        cache.entry(&format!("https://issuer.example/{number}").parse().unwrap()).unwrap()
    };
    let token = Bytes::from(vec![0; BYTES_MAX / 4]);

    for number in 0..10 {
        entry(number).set((Instant::now(), Ok(token.clone()))).unwrap();
        assert!(entry(0).initialized(), "after list {number}");
    }

    assert!(!entry(1).initialized());
}
