//! The envelopes of pulls that broke off. They stay in memory until a retry has completed them.
//!
//! They are not verified, and nothing reads them except that retry, whose result is verified as a whole.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;
use types::prefer::Resume;
use types::{RecordId, WalletId};

/// Number of wallets for which a client keeps a broken pull.
const WALLETS_MAX: NonZeroUsize = NonZeroUsize::new(4).unwrap();

pub(crate) struct BrokenPulls(pub(super) Mutex<LruCache<WalletId, Arc<BrokenPull>>>);

pub(super) struct BrokenPull {
    /// The head after which it began.
    pub(super) held_seq: u64,
    pub(super) resume: Resume,
    /// The last one may be incomplete.
    pub(super) envelopes: BTreeMap<RecordId, Vec<u8>>,
    /// How often a node has continued it.
    pub(super) resumptions: usize,
}

impl Default for BrokenPulls {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(WALLETS_MAX)))
    }
}

impl BrokenPulls {
    /// A number that grows while the retries of a pull get further.
    pub(crate) fn resumptions(&self, wallet: &WalletId) -> usize {
        self.0.lock().peek(wallet).map_or(0, |broken| broken.resumptions)
    }
}
