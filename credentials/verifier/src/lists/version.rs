//! One verified version of a list: its age, and the order of versions.
//!
//! The age is the larger of what the wall clock and the monotonic clock say, so a clock that jumps back makes no list
//! younger.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use credentials::status::List;
use credentials::trust::TrustedList;

const REVOKED: u8 = 1;

#[derive(Clone)]
pub(super) enum Content {
    Status(Arc<List>),
    Trusted(Arc<TrustedList>),
}

/// Clones share the token and the inflated list.
#[derive(Clone)]
pub(super) struct Version {
    pub(super) token: Bytes,
    /// A hash of the token, in quotes.
    pub(super) etag: Arc<str>,
    pub(super) content: Content,
    /// When the origin last gave this token.
    pub(super) fetched_s: u64,
    /// The age in seconds that it had at an instant.
    pub(super) age_at: (u64, Instant),
}

impl Version {
    pub(super) fn new(token: Bytes, content: Content, fetched_s: u64) -> Self {
        let etag = format!("\"{}\"", hex::encode(types::hash::sha256([&token[..]]))).into();
        Self { token, etag, content, fetched_s, age_at: (0, Instant::now()) }
    }

    pub(super) fn age_s(&self, now_s: u64) -> u64 {
        let counted_s = self.age_at.0.saturating_add(self.age_at.1.elapsed().as_secs());
        counted_s.max(now_s.saturating_sub(self.fetched_s))
    }

    /// The time until the list's expiry or next update; zero after it.
    pub(super) fn remaining_s(&self, now_s: u64) -> u64 {
        self.end_s().saturating_sub(self.fetched_s.saturating_add(self.age_s(now_s)))
    }

    pub(super) fn is_stale(&self, offline_s: u64, now_s: u64) -> bool {
        self.age_s(now_s) > offline_s || self.remaining_s(now_s) == 0
    }

    /// The time of the fetch by today's wall clock. `None` if the list has ended and only that clock denies it.
    pub(super) fn fetched_as_of(&self, now_s: u64) -> Option<u64> {
        let is_revived = self.remaining_s(now_s) == 0 && now_s < self.end_s();
        now_s.checked_sub(self.age_s(now_s)).filter(|_| !is_revived)
    }

    fn end_s(&self) -> u64 {
        match &self.content {
            Content::Status(list) => list.expires_s().unwrap_or(u64::MAX),
            Content::Trusted(list) => list.next_update_s(),
        }
    }

    /// The sequence number and the time of issue.
    pub(super) fn rank(&self) -> (u64, u64) {
        match &self.content {
            Content::Status(list) => (0, list.issued_s().unwrap_or(0)),
            Content::Trusted(list) => (list.sequence(), list.issued_s()),
        }
    }

    pub(super) fn size(&self) -> usize {
        match &self.content {
            Content::Status(list) => self.token.len() + list.size(),
            Content::Trusted(_) => self.token.len() * 2,
        }
    }

    /// Whether this version must not replace `held`.
    ///
    /// Two status lists of one second have no order, and a cache at the origin may serve either. So the second one may
    /// never undo a revocation, and may make an entry valid again only after a notice.
    pub(super) fn is_older_than(&self, held: &Self, is_announced: bool) -> bool {
        match (&self.content, &held.content) {
            (Content::Status(new), Content::Status(old)) if self.rank() == held.rank() => {
                let statuses = (0..).map_while(|index| Some((old.entry(index)?, index)));
                statuses.filter(|(status, _)| *status != 0).any(|(status, index)| {
                    let next = new.entry(index);
                    status == REVOKED && next != Some(REVOKED) || !is_announced && next == Some(0)
                })
            }
            _ => self.rank() < held.rank(),
        }
    }
}
