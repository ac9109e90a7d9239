//! A bounded cache of validated chains.
//!
//! An entry holds the result for each anchor. It lasts until the next moment at which a certificate of the chain, or
//! an anchor, begins or ends. Only chains that lead to an anchor are kept. A full cache evicts the least recently
//! used one.

use std::fmt;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crypto::issuer::VerifyingKey;
use lru::LruCache;

use super::anchor::{Anchor, Identity};
use crate::x509::info::CertificateInfo;
use crate::x509::path::{Chain, PathError};

/// With the limit on the size of a chain, that is about 64 MiB at most, and usually two.
const ENTRIES_MAX: NonZeroUsize = NonZeroUsize::new(1_024).unwrap();

/// The certificates from a signer to its anchor. A pinned signer occurs once.
pub(super) type Path = Vec<Arc<CertificateInfo>>;

/// A chain with the results of its validation.
pub(super) struct Validated {
    pub(super) key: VerifyingKey,
    pub(super) signer: Arc<CertificateInfo>,
    /// Positions of the anchors that have to do with the chain, and the path to each.
    pub(super) results: Vec<(usize, Result<Path, PathError>)>,
    /// The error under all other anchors.
    pub(super) otherwise: PathError,
    period_s: Range<u64>,
}

type Entries = LruCache<Vec<Vec<u8>>, Arc<Validated>>;

/// The owner must replace the cache when it changes its anchors.
pub(super) struct Cache(Mutex<Entries>);

impl Default for Cache {
    fn default() -> Self {
        Self(Mutex::new(LruCache::sparse(ENTRIES_MAX)))
    }
}

impl Cache {
    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn validate(
        &self,
        chain: &[Vec<u8>],
        anchors: &[Anchor],
        now_s: u64,
    ) -> Result<Arc<Validated>, PathError> {
        let cached = self.entries().get(chain).cloned();
        if let Some(cached) = cached.filter(|cached| cached.period_s.contains(&now_s)) {
            return Ok(cached);
        }
        let validated = Arc::new(validate(chain, anchors, now_s)?);
        if validated.results.iter().any(|(_, result)| result.is_ok()) {
            self.entries().put(chain.to_vec(), validated.clone());
        }
        Ok(validated)
    }
}

/// A clone is empty, because its owner may get other anchors.
impl Clone for Cache {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} chains", self.entries().len())
    }
}

fn validate(der: &[Vec<u8>], anchors: &[Anchor], now_s: u64) -> Result<Validated, PathError> {
    let chain = Chain::read(der)?;
    let read = Vec::from_iter(der.iter().map(|der| CertificateInfo::read(der).map(Arc::new)));
    let certificate = |at: usize| {
        read[at].clone().ok_or_else(|| PathError::Invalid("a certificate is malformed".into()))
    };
    let signer = certificate(0)?;
    let key = signer.key.clone().map_err(|problem| PathError::Invalid(problem.to_string()))?;
    let mut periods = Vec::from_iter(read.iter().flatten().map(|it| &it.validity_s));
    let mut results = Vec::new();
    for (position, anchor) in anchors.iter().enumerate() {
        let Identity::Certificate(anchor) = &anchor.identity else { continue };
        periods.push(&anchor.validity_s);
        let path = chain.validate(&anchor.der, now_s).and_then(|between| {
            let end = (*anchor != signer).then(|| Ok(anchor.clone()));
            [0].into_iter().chain(between).map(certificate).chain(end).collect()
        });
        if path != Err(PathError::UnknownAuthority) {
            results.push((position, path));
        }
    }
    let changes = || periods.iter().flat_map(|period| [period.start, period.end]);
    let since_s = changes().filter(|time_s| *time_s <= now_s).max().unwrap_or(0);
    let until_s = changes().filter(|time_s| *time_s > now_s).min().unwrap_or(u64::MAX);
    Ok(Validated {
        key,
        signer,
        results,
        otherwise: chain.without_anchor(),
        period_s: since_s..until_s,
    })
}
