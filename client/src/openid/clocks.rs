//! The clocks of other parties, by the `Date` of their answers. A proof has the time of its receiver.
//!
//! A cache may have kept the answer to a GET, so such an answer can confirm a clock, but never sets one.

use std::collections::HashMap;

use http::uri::Authority;
use http::{HeaderMap, Method, Request, Uri};
use parking_lot::Mutex;

use crate::clock::{date_s, now_s};
use crate::runtime::Instant;

/// Clocks agree if they differ by no more.
const TOLERANCE_S: u64 = 3;
const KEPT_S: u64 = 600;

#[derive(Default)]
pub(super) struct Clocks(Mutex<HashMap<Option<Authority>, Reading>>);

struct Reading {
    /// By how much the other clock is ahead.
    offset_s: i64,
    taken: Instant,
    taken_s: u64,
}

impl Clocks {
    /// `None` if the last reading is old, or if the clock of this device was set since.
    pub(super) fn offset_s(&self, uri: &Uri) -> Option<i64> {
        let mut readings = self.0.lock();
        readings.retain(|_, reading| {
            let age_s = reading.taken.elapsed().as_secs();
            age_s < KEPT_S && now_s().abs_diff(reading.taken_s + age_s) <= TOLERANCE_S
        });
        readings.get(&uri.authority().cloned()).map(|reading| reading.offset_s)
    }

    /// Learns from the answer to a request that began at `sent_s`.
    pub(super) fn note<B>(&self, request: &Request<B>, sent_s: u64, answer: &HeaderMap) {
        let (host, taken_s) = (request.uri().authority().cloned(), now_s());
        let assumed_s = self.offset_s(request.uri()).unwrap_or(0);
        let exchange = sent_s.saturating_sub(TOLERANCE_S) as i64..=(taken_s + TOLERANCE_S) as i64;
        let offset_s = match date_s(answer).filter(|it| !exchange.contains(&(it - assumed_s))) {
            None => assumed_s,
            Some(_) if request.method() == Method::GET => {
                self.0.lock().remove(&host);
                return;
            }
            Some(date_s) => date_s - taken_s as i64,
        };
        self.0.lock().insert(host, Reading { offset_s, taken: Instant::now(), taken_s });
    }
}
