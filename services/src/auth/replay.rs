//! Replay protection: a node accepts each DPoP proof once.
//!
//! Proofs are kept in two sets. A proof is looked up in both and added to the newer one; when the newer set is one
//! window old, the older one is dropped. So each proof is remembered for at least the window in which its `iat` is
//! valid, and for at most two. If a set is full, new proofs are rejected and none is forgotten. Only holders of a
//! session can add proofs.
//!
//! Nodes do not share this cache. The proof of a session names its request but not its node, so a captured one could be replayed
//! once to each other node within the window. TLS protects the channel, and a proof only permits a read.

use std::collections::HashSet;

use crypto::dpop::{AGE_MAX_S, AHEAD_MAX_S};
use parking_lot::Mutex;
use types::MemberId;
use types::hash::tagged_16;

use crate::admission::reserve::Headroom;
use crate::error::{RETRY_AFTER_FULL_MS, Result, ServiceError};

/// How long a proof could be replayed, in seconds.
const WINDOW_S: u64 = AGE_MAX_S + AHEAD_MAX_S;

pub(crate) struct SeenProofs {
    /// Most proofs per window.
    limit: usize,
    headroom: Headroom,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Start of the newer set, in Unix seconds.
    since_s: u64,
    newer: HashSet<[u8; 16]>,
    older: HashSet<[u8; 16]>,
}

impl SeenProofs {
    pub(crate) fn new(limit: usize) -> Self {
        Self { limit, headroom: Headroom::new(limit), state: Mutex::default() }
    }

    /// Fails if this member must leave the rest of the cache to others.
    pub(super) fn admit(&self, member: MemberId) -> Result<()> {
        self.headroom.admit(self.state.lock().newer.len(), member)
    }

    /// Records the proof `jti` of the key with this thumbprint, at Unix time `now_s`.
    ///
    /// Fails with [`ServiceError::Proof`] if the proof was used before, [`ServiceError::Busy`] if the cache is full.
    pub(super) fn add(&self, thumbprint: &[u8; 32], jti: &str, now_s: u64) -> Result<()> {
        let name = tagged_16("holdfast/1 proof", &[thumbprint, jti.as_bytes()]);
        let mut state = self.state.lock();
        state.drop_expired(now_s, self.limit);
        if state.newer.contains(&name) || state.older.contains(&name) {
            return Err(ServiceError::Proof("the DPoP proof was used before".to_owned()));
        }
        if state.newer.len() >= self.limit {
            let what = "proofs within their window";
            let limit = self.limit;
            return Err(ServiceError::Busy { what, limit, wait_ms: RETRY_AFTER_FULL_MS });
        }
        state.newer.insert(name);
        Ok(())
    }
}

impl State {
    fn drop_expired(&mut self, now_s: u64, limit: usize) {
        // If the clock is set back, both sets are kept until it has caught up: longer, never shorter. But a
        // clock may have been days ahead, and a full set must not refuse all proofs for so long.
        let age_s = now_s.saturating_sub(self.since_s);
        let is_stuck = self.since_s > now_s.saturating_add(WINDOW_S) && self.newer.len() >= limit;
        if age_s < WINDOW_S && !is_stuck {
            return;
        }
        self.older = std::mem::take(&mut self.newer);
        if age_s >= 2 * WINDOW_S {
            self.older.clear();
        }
        self.since_s = now_s;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START_S: u64 = 1_000_000;

    /// Adds a proof of key 1; returns the code of the error.
    fn add(seen: &SeenProofs, jti: &str, now_s: u64) -> Result<(), &'static str> {
        seen.add(&[1; 32], jti, now_s).map_err(|error| error.code().name())
    }

    #[test]
    fn a_proof_is_accepted_once_within_its_window() {
        let seen = SeenProofs::new(10);
        for start_s in [START_S, 2 * START_S] {
            assert_eq!(add(&seen, "a", start_s), Ok(()));
            for later_s in 0..WINDOW_S {
                assert_eq!(add(&seen, "a", start_s + later_s), Err("proof"), "{later_s} s later");
            }
        }
        assert!(seen.add(&[2; 32], "a", 2 * START_S).is_ok(), "another key has its own proofs");
        assert_eq!(add(&seen, "b", 2 * START_S), Ok(()));
    }

    #[test]
    fn a_full_cache_rejects_new_proofs_and_forgets_none() {
        let seen = SeenProofs::new(2);
        assert_eq!(add(&seen, "a", START_S), Ok(()));
        assert_eq!(add(&seen, "b", START_S), Ok(()));
        assert_eq!(add(&seen, "c", START_S + 1), Err("busy"));
        assert_eq!(add(&seen, "a", START_S + 1), Err("proof"));
        assert_eq!(add(&seen, "c", START_S + WINDOW_S), Ok(()));
    }

    #[test]
    fn a_clock_that_was_far_ahead_does_not_fill_the_cache_for_good() {
        let seen = SeenProofs::new(2);
        assert_eq!(add(&seen, "ahead", 2 * START_S), Ok(()));
        for jti in ["a", "b", "c"] {
            assert_eq!(add(&seen, jti, START_S), Ok(()), "{jti}");
        }
        assert_eq!(add(&seen, "a", START_S), Err("proof"));
    }

    #[test]
    fn proofs_are_remembered_when_the_clock_is_set_back() {
        let seen = SeenProofs::new(10);
        assert_eq!(add(&seen, "a", START_S), Ok(()));
        assert_eq!(add(&seen, "a", START_S - 100_000), Err("proof"));
        assert_eq!(add(&seen, "a", START_S + 1), Err("proof"));
    }
}
