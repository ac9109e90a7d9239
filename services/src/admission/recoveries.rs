//! The rate of recovery attempts whose callers have proved nothing yet.
//!
//! One address gets a quarter of the total. The rate of a locator counts for each address apart, because a stolen
//! device knows the locators of its wallet. Requests that other nodes forward count as one address.

use std::net::IpAddr;
use std::time::Instant;

use types::Locator;

use super::limits::RequestLimits;
use super::rate::{KeyedRate, Rate};
use crate::error::{Result, ServiceError};

/// So many addresses can use up the total.
const SHARES: u32 = 4;

pub(crate) struct RecoveryRate {
    by_address: KeyedRate<Option<IpAddr>>,
    by_locator: KeyedRate<(Option<IpAddr>, Locator)>,
    reserve: KeyedRate<Locator>,
}

impl RecoveryRate {
    pub(crate) fn new(limits: &RequestLimits) -> Self {
        let total = limits.recovery;
        let share = Rate { burst: total.burst.div_ceil(SHARES), every: total.every * SHARES };
        Self {
            by_address: KeyedRate::new(total, share),
            by_locator: KeyedRate::per_key(limits.recovery_per_locator),
            reserve: KeyedRate::per_key(limits.recovery_per_locator),
        }
    }

    /// Counts an attempt. A refused one counts nowhere.
    pub(crate) fn take(&self, address: Option<IpAddr>, locator: Locator) -> Result<()> {
        self.take_or_reserve(address, locator, || false)
    }

    /// Like [`RecoveryRate::take`]. If others have used up the shared rates, a known locator has a rate of its own.
    pub(crate) fn take_or_reserve(
        &self,
        address: Option<IpAddr>,
        locator: Locator,
        is_known: impl FnOnce() -> bool,
    ) -> Result<()> {
        let (key, now) = ((address, locator), Instant::now());
        let too_fast = |wait| ServiceError::too_fast("recoveries", wait);
        if let Some(wait) = self.by_locator.wait(&key, now) {
            return Err(too_fast(wait));
        }
        if let Err(wait) = self.by_address.take(address, now)
            && (!is_known() || self.reserve.take(locator, now).is_err())
        {
            return Err(too_fast(wait));
        }
        self.by_locator.take(key, now).map_err(too_fast)
    }
}
