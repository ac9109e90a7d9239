//! Nonces of challenges: valid once, within 60 seconds, at the node that issued them.
//!
//! ```text
//! nonce = node u64 ‖ salt 8 ‖ first 16 bytes of H("holdfast/1 nonce", key ‖ node ‖ salt ‖ expires u64)
//! ```
//!
//! Issuing a nonce needs no memory: the node recognizes it by its tag, under a random key that never leaves the
//! process. Only a nonce that returns with a valid signature is remembered until it expires, so strangers cannot
//! fill the table. The node's id comes first, so that other nodes know where to forward the challenge.
//!
//! A challenge with a wrong signature does not use up its nonce. A restarted node rejects its earlier nonces as
//! expired, like invented ones, and clients request new ones.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use rand::RngExt;
use subtle::ConstantTimeEq;
use types::NodeId;
use types::hash::tagged_16;

use crate::error::{RETRY_AFTER_FULL_MS, Result, ServiceError};

/// How long a challenge is valid, in seconds.
pub(super) const CHALLENGE_S: u64 = 60;

/// A nonce, and the expiry that its challenge must carry.
#[derive(Clone, Copy)]
pub(super) struct Nonce {
    pub(super) bytes: [u8; 32],
    /// In Unix seconds.
    pub(super) expires_s: u64,
}

pub(super) struct Nonces {
    key: [u8; 32],
    used_max: usize,
    /// Used nonces that have not expired, with their expiry.
    used: Mutex<BTreeSet<(u64, [u8; 32])>>,
}

impl Nonces {
    /// Remembers at most `used_max` used nonces at a time.
    pub(super) fn new(used_max: usize) -> Self {
        Self { key: kms::rng().random(), used_max, used: Mutex::default() }
    }

    pub(super) fn issue(&self, node: NodeId, now_s: u64) -> Nonce {
        let salt: [u8; 8] = kms::rng().random();
        let expires_s = now_s.saturating_add(CHALLENGE_S);
        Nonce { bytes: self.build(node, &salt, expires_s), expires_s }
    }

    /// Checks that this process issued the nonce with this expiry, and that it has not expired.
    ///
    /// Only [`Nonces::spend`] detects a used nonce.
    pub(super) fn check(&self, node: NodeId, nonce: &Nonce, now_s: u64) -> Result<()> {
        let (issuer, rest) = nonce.bytes.split_at(8);
        if issuer != node.0.to_be_bytes() {
            let issuer = issuer.iter().fold(0, |id, byte| id << 8 | u64::from(*byte));
            return Err(ServiceError::OtherIssuer(NodeId(issuer)));
        }
        let expected = self.build(node, &rest[..8], nonce.expires_s);
        if nonce.expires_s < now_s || !bool::from(expected.ct_eq(&nonce.bytes)) {
            return Err(ServiceError::Challenge);
        }
        Ok(())
    }

    /// Marks a nonce as used, after the signature of its challenge was verified.
    ///
    /// Fails with [`ServiceError::Challenge`] if it was used before, [`ServiceError::Busy`] if the table is full.
    pub(super) fn spend(&self, nonce: &Nonce, now_s: u64) -> Result<()> {
        let mut used = self.used.lock();
        *used = used.split_off(&(now_s, [0; 32]));
        let name = (nonce.expires_s, nonce.bytes);
        if used.contains(&name) {
            return Err(ServiceError::Challenge);
        }
        if used.len() >= self.used_max {
            let what = "answered challenges";
            let limit = self.used_max;
            return Err(ServiceError::Busy { what, limit, wait_ms: RETRY_AFTER_FULL_MS });
        }
        used.insert(name);
        Ok(())
    }

    /// Number of nonces in the table.
    pub(super) fn count(&self) -> usize {
        self.used.lock().len()
    }

    fn build(&self, node: NodeId, salt: &[u8], expires_s: u64) -> [u8; 32] {
        let node = node.0.to_be_bytes();
        let expires = expires_s.to_be_bytes();
        let tag = tagged_16("holdfast/1 nonce", &[&self.key, &node, salt, &expires]);
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&node);
        bytes[8..16].copy_from_slice(salt);
        bytes[16..].copy_from_slice(&tag);
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: NodeId = NodeId(3);
    const NOW_S: u64 = 1_000_000;

    fn code(result: Result<()>) -> &'static str {
        result.map_or_else(|error| error.code().name(), |()| "ok")
    }

    #[test]
    fn a_nonce_is_valid_once_within_a_minute() {
        let nonces = Nonces::new(10);
        let nonce = nonces.issue(OWN, NOW_S);
        assert_eq!(nonce.expires_s, NOW_S + 60);
        assert_eq!(code(nonces.check(OWN, &nonce, NOW_S + 60)), "ok");
        assert_eq!(code(nonces.check(OWN, &nonce, NOW_S + 61)), "challenge");
        assert_eq!(code(nonces.spend(&nonce, NOW_S)), "ok");
        assert_eq!(code(nonces.spend(&nonce, NOW_S)), "challenge");
        assert_eq!(code(nonces.spend(&nonce, NOW_S + 60)), "challenge");
    }

    #[test]
    fn only_nonces_of_this_process_are_accepted() {
        let nonces = Nonces::new(10);
        let nonce = nonces.issue(OWN, NOW_S);
        let foreign = Nonces::new(10).issue(OWN, NOW_S);
        let later = Nonce { expires_s: nonce.expires_s + 1, ..nonce };
        let flipped = (8..32).map(|at| {
            let mut flipped = nonce;
            flipped.bytes[at] ^= 1;
            flipped
        });
        for invalid in [foreign, later].into_iter().chain(flipped) {
            let result = code(nonces.check(OWN, &invalid, NOW_S));
            assert_eq!(result, "challenge", "{:?}", invalid.bytes);
        }
        let other = nonces.issue(NodeId(0x0102_0304_0506_0708), NOW_S);
        let error = nonces.check(OWN, &other, NOW_S);
        assert!(matches!(error, Err(ServiceError::OtherIssuer(NodeId(0x0102_0304_0506_0708)))));
    }

    #[test]
    fn a_full_table_rejects_nonces_until_others_expire() {
        let nonces = Nonces::new(2);
        let issued = [(); 3].map(|()| nonces.issue(OWN, NOW_S));
        let results = issued.map(|nonce| code(nonces.spend(&nonce, NOW_S)));
        assert_eq!(results, ["ok", "ok", "busy"]);
        let later = nonces.issue(OWN, NOW_S + 61);
        assert_eq!(code(nonces.spend(&later, NOW_S + 61)), "ok");
    }
}
