//! One verified version of a list: its age, and the order of versions.
//!
//! The age grows with the monotonic clock, and catches up with the wall clock whenever it is read. It never falls, so
//! only a fetch makes a stale list fresh.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use credentials::status::List;
use credentials::trust::{Crl, Role, TrustedList};
use parking_lot::Mutex;

const REVOKED: u8 = 1;

/// The sequence number and the time of issue.
pub(super) type Rank = (u64, u64);

#[derive(Clone)]
pub(super) enum Content {
    Status(Arc<List>),
    Trusted(Arc<TrustedList>),
    Crl(Arc<Crl>),
}

/// Clones share the token, the inflated list and the age.
#[derive(Clone)]
pub(super) struct Version {
    pub(super) token: Bytes,
    /// A hash of the token, in quotes.
    pub(super) etag: Arc<str>,
    pub(super) content: Content,
    /// When the origin last gave this token.
    pub(super) fetched_s: u64,
    /// A newer version exists, and does not fit. This one has then ended.
    pub(super) is_replaced: bool,
    /// The age in seconds that it had at an instant.
    age_at: Arc<Mutex<(u64, Instant)>>,
}

impl Version {
    pub(super) fn new(token: Bytes, content: Content, fetched_s: u64) -> Self {
        let etag = format!("\"{}\"", hex::encode(types::hash::sha256([&token[..]]))).into();
        let age_at = Arc::new(Mutex::new((0, Instant::now())));
        Self { token, etag, content, fetched_s, is_replaced: false, age_at }
    }

    /// The same version, which the origin has just given again.
    pub(super) fn confirmed(self, now_s: u64) -> Self {
        Self { fetched_s: now_s, age_at: Arc::new(Mutex::new((0, Instant::now()))), ..self }
    }

    pub(super) fn age_s(&self, now_s: u64) -> u64 {
        self.raise_age(now_s.saturating_sub(self.fetched_s))
    }

    /// Makes the version at least so old, and returns its age.
    pub(super) fn raise_age(&self, least_s: u64) -> u64 {
        let mut age_at = self.age_at.lock();
        let counted_s = age_at.0.saturating_add(age_at.1.elapsed().as_secs());
        if counted_s < least_s {
            *age_at = (least_s, Instant::now());
        }
        counted_s.max(least_s)
    }

    /// The time until the list's expiry or next update; zero after it.
    pub(super) fn remaining_s(&self, now_s: u64) -> u64 {
        let end_s = if self.is_replaced { 0 } else { self.end_s() };
        end_s.saturating_sub(self.fetched_s.saturating_add(self.age_s(now_s)))
    }

    pub(super) fn is_stale(&self, offline_s: u64, now_s: u64) -> bool {
        self.age_s(now_s) > offline_s || self.remaining_s(now_s) == 0
    }

    /// The time of the fetch by today's wall clock. `None` if the list has ended, and that clock does not show it.
    pub(super) fn fetched_as_of(&self, now_s: u64) -> Option<u64> {
        let is_revived = self.remaining_s(now_s) == 0 && now_s < self.end_s();
        now_s.checked_sub(self.age_s(now_s)).filter(|_| !is_revived)
    }

    pub(super) fn end_s(&self) -> u64 {
        match &self.content {
            Content::Status(list) => list.expires_s().unwrap_or(u64::MAX),
            Content::Trusted(list) => list.next_update_s(),
            Content::Crl(crl) => crl.next_update_s.unwrap_or(u64::MAX),
        }
    }

    pub(super) fn rank(&self) -> Rank {
        match &self.content {
            Content::Status(list) => (0, list.issued_s().unwrap_or(0)),
            Content::Trusted(list) => (list.sequence(), list.issued_s()),
            // Some authorities begin their numbers anew.
            Content::Crl(crl) => (0, crl.issued_s),
        }
    }

    pub(super) fn size(&self) -> usize {
        match &self.content {
            Content::Status(list) => self.token.len() + list.size(),
            Content::Trusted(_) => self.token.len() * 2,
            Content::Crl(_) => self.token.len() * 4,
        }
    }

    /// Whether this version must not replace `held`.
    ///
    /// Two status lists of one second have no order, and a cache at the origin may serve either. So the second one may
    /// never undo a revocation, and may make an entry valid again only after a notice. Of two trusted lists of one rank,
    /// the second may add no anchor. Of two CRLs, it may drop no revocation. Nor may the first CRL of a new key, which
    /// may list only the certificates of that key.
    pub(super) fn is_older_than(&self, held: &Self, is_announced: bool) -> bool {
        match (&self.content, &held.content) {
            (Content::Status(new), Content::Status(old)) if self.rank() == held.rank() => {
                let statuses = (0..).map_while(|index| Some((old.entry(index)?, index)));
                statuses.filter(|(status, _)| *status != 0).any(|(status, index)| {
                    let next = new.entry(index);
                    status == REVOKED && next != Some(REVOKED) || !is_announced && next == Some(0)
                })
            }
            (Content::Trusted(new), Content::Trusted(old)) if self.rank() == held.rank() => {
                [Role::Issuer, Role::StatusSigner].into_iter().any(|role| {
                    let known = old.anchors(role);
                    new.anchors(role).iter().any(|anchor| !known.contains(anchor))
                })
            }
            (Content::Crl(new), Content::Crl(old))
                if self.rank() == held.rank() || new.is_by_other_key != old.is_by_other_key =>
            {
                self.rank() < held.rank() || !new.includes(old)
            }
            _ => self.rank() < held.rank(),
        }
    }
}
