//! Limits how fast the heads of a wallet grow, because each leaves its hash for ever.
//!
//! In a day, a wallet may add as many bytes of hashes as its quota has for records. It may save up one day, and one
//! healing beyond that. An honest healing is a wallet's first push after a restore, so its budget is full. The head of
//! a commit with links is free, because the links have their own limit, with a reserve for the owner.
//!
//! The budget is a highest sequence number that rises with time, so failed and repeated pushes cost nothing. It is in
//! the leader's memory, and a new leader grants a full one.

use std::num::NonZeroUsize;
use std::ops::Range;
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::Mutex;
use types::limits::BETWEEN_MAX;
use types::{HeadHash, WalletId};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// A wallet is tracked once its head passes a multiple of this, so ordinary wallets seldom displace a busy one.
const TRACKED_FROM: u64 = 1024;
const TRACKED_MAX: NonZeroUsize = NonZeroUsize::MIN.saturating_add(1 << 16);

/// For each busy wallet, the highest head that it could reach at some time.
pub(super) struct HeadBudget(Mutex<LruCache<WalletId, (u64, Instant)>>);

impl Default for HeadBudget {
    fn default() -> Self {
        Self(Mutex::new(LruCache::sparse(TRACKED_MAX)))
    }
}

impl HeadBudget {
    /// Admits a commit that leads from one sequence number to another, or returns how long it must wait.
    pub(super) fn admit(
        &self,
        wallet: WalletId,
        heads: Range<u64>,
        has_links: bool,
        quota_bytes: u64,
        now: Instant,
    ) -> Result<(), Duration> {
        let daily = (quota_bytes / HeadHash::LEN as u64).clamp(1, u32::MAX.into());
        let every = DAY / daily as u32;
        let full = (heads.start + daily + BETWEEN_MAX as u64, now);
        let mut wallets = self.0.lock();
        let Some(budget) = wallets.get_mut(&wallet) else {
            if heads.start / TRACKED_FROM < heads.end / TRACKED_FROM {
                wallets.put(wallet, full);
            }
            return Ok(());
        };
        let highest = budget.0 + (now - budget.1).div_duration_f64(every) as u64;
        if highest > full.0 {
            *budget = full;
        }
        if heads.end <= highest || has_links && heads.end == heads.start + 1 {
            return Ok(());
        }
        Err(every.mul_f64((heads.end - highest) as f64))
    }
}

#[test]
fn a_wallet_gets_one_healing_its_quota_each_day_and_every_remedy() {
    let (budget, start) = (HeadBudget::default(), Instant::now());
    let admit = |heads, has_links, days: u32| {
        budget.admit(WalletId::ZERO, heads, has_links, 1 << 20, start + DAY * days).is_ok()
    };
    let flood = |from: u64, days| (from..).find(|seq| !admit(*seq..seq + 1, false, days));

    assert!(admit(0..65_537, false, 0) && admit(0..65_537, false, 0), "a retry is free");
    assert!(!admit(65_537..131_074, true, 0), "a link pays for no lost head");
    assert_eq!(flood(65_537, 0), Some(98_304));
    assert!(admit(98_304..98_305, true, 0));
    assert_eq!(flood(98_305, 1), Some(98_304 + 32_768));
    assert_eq!(flood(131_072, 365), Some(131_072 + 98_304));
}
