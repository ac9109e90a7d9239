//! A bounded cache of validated chains.
//!
//! An entry holds the result for each anchor. It lasts until the next moment at which a certificate of the chain, or
//! an anchor, begins or ends. Only chains that lead to an anchor are kept. A full cache evicts the least recently
//! used one.

use std::fmt;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crypto::issuer::IssuerKey;
use lru::LruCache;

use super::anchor::{Anchor, Identity};
use super::path::{self, Chain, PathError};
use crate::signer::Signer;

/// With the limit on the size of a chain, that is at most 32 MiB, and usually one.
const ENTRIES_MAX: NonZeroUsize = NonZeroUsize::new(1_024).unwrap();

/// A chain with the results of its validation.
pub(super) struct Validated {
    pub(super) key: IssuerKey,
    pub(super) name: String,
    pub(super) is_for_readers: bool,
    /// Positions of the anchors that have to do with the chain, and the result of [`Chain::validate`] under each.
    pub(super) results: Vec<(usize, Result<Vec<usize>, PathError>)>,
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
    let signer = Signer::of_chain(0, der[..1].to_vec())
        .map_err(|error| PathError::Invalid(error.problem.to_string()))?;
    let mut periods: Vec<_> = der.iter().map(|der| path::validity_s(der)).collect();
    let mut results = Vec::new();
    for (position, anchor) in anchors.iter().enumerate() {
        let Identity::Certificate { der, validity_s } = &anchor.identity else { continue };
        periods.push(validity_s.clone());
        match chain.validate(der, now_s) {
            Err(PathError::UnknownAuthority) => {}
            result => results.push((position, result)),
        }
    }
    let changes = || periods.iter().flat_map(|period| [period.start, period.end]);
    let since_s = changes().filter(|time_s| *time_s <= now_s).max().unwrap_or(0);
    let until_s = changes().filter(|time_s| *time_s > now_s).min().unwrap_or(u64::MAX);
    Ok(Validated {
        key: signer.key,
        name: path::subject_name(&der[0]).unwrap_or_default(),
        is_for_readers: chain.is_for_readers(),
        results,
        otherwise: chain.without_anchor(),
        period_s: since_s..until_s,
    })
}
