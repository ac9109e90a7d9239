//! The lists in memory, and the rules for their room.
//!
//! Lists that only devices ask for share a quarter of the room, and give it up when verification needs it. No other
//! list is ever evicted: a full cache refuses the new one.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use credentials::status::TrustAnchors;
use credentials::trust::{CertificateInfo, Terms};
use parking_lot::Mutex;
use reqwest::Client;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::version::{Rank, Version};

/// The strongest reason for which a list is kept.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Demand {
    Device,
    /// A credential of a trusted issuer, or a notice.
    Needed,
    /// The settings.
    Named,
}

#[derive(Clone, Default)]
pub(super) struct State {
    pub(super) version: Option<Version>,
    /// The highest rank so far, also of a version that did not fit or whose signer the settings have dropped.
    pub(super) rank: Rank,
    /// When the newest of the finished fetches began.
    pub(super) tried: Option<Instant>,
    pub(super) is_failing: bool,
}

pub(super) enum Kind {
    Status,
    /// With the signers of the list, and the terms for its anchors.
    Trusted(TrustAnchors, Terms),
    /// With the authority that must sign it.
    Crl(Box<CertificateInfo>),
}

/// The name of a CRL in the cache. Two authorities may name one URI.
pub(super) fn crl_key(uri: &str, authority: &CertificateInfo) -> String {
    format!("{} {uri}", authority.subject_id)
}

/// One list. All its waiters share the one channel.
pub(super) struct Entry {
    /// Its name in memory and on disk: the URI, or a [`crl_key`].
    pub(super) key: String,
    pub(super) uri: String,
    pub(super) client: Client,
    pub(super) kind: Kind,
    pub(super) state: watch::Sender<State>,
    pub(super) notice: Notify,
    /// Cancelled at eviction and at shutdown.
    pub(super) end: CancellationToken,
    usage: Mutex<(Demand, Instant)>,
}

impl Entry {
    pub(super) fn new(
        uri: &str,
        kind: Kind,
        client: Client,
        demand: Demand,
        end: CancellationToken,
    ) -> Self {
        let (state, usage) = (watch::Sender::default(), Mutex::new((demand, Instant::now())));
        let key =
            if let Kind::Crl(authority) = &kind { crl_key(uri, authority) } else { uri.into() };
        Self { key, uri: uri.into(), client, kind, state, notice: Notify::new(), end, usage }
    }

    pub(super) fn is_trusted_list(&self) -> bool {
        matches!(self.kind, Kind::Trusted(..))
    }

    pub(super) fn is_status_list(&self) -> bool {
        matches!(self.kind, Kind::Status)
    }

    pub(super) fn version(&self) -> Option<Version> {
        self.state.borrow().version.clone()
    }

    /// The demand, and the time of the last use.
    pub(super) fn usage(&self) -> (Demand, Instant) {
        *self.usage.lock()
    }

    /// Waits for the end of the first fetch, or of one that began after `since`.
    pub(super) async fn await_fetch(&self, since: Option<Instant>) {
        let mut state = self.state.subscribe();
        let is_over = |state: &State| state.tried.is_some() && state.tried >= since;
        self.end.run_until_cancelled(state.wait_for(is_over)).await;
    }
}

pub(super) struct Cache {
    /// Each list with the bytes that it holds.
    entries: HashMap<String, (Arc<Entry>, usize)>,
    lists_max: usize,
    bytes_max: usize,
}

impl Cache {
    pub(super) fn new(lists_max: usize, bytes_max: usize) -> Self {
        Self { entries: HashMap::new(), lists_max, bytes_max }
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &(Arc<Entry>, usize)> {
        self.entries.values()
    }

    /// Finds a list, and records its use.
    pub(super) fn get(&self, key: &str, demand: Demand) -> Option<Arc<Entry>> {
        let (entry, _) = self.entries.get(key)?;
        let mut usage = entry.usage.lock();
        *usage = (usage.0.max(demand), Instant::now());
        Some(entry.clone())
    }

    /// Adds a list, or changes its size. Returns false if there is no room.
    pub(super) fn reserve(&mut self, entry: &Arc<Entry>, bytes: usize) -> bool {
        let others = self.entries().filter(|(other, _)| other.key != entry.key);
        let (mut guests, kept): (Vec<_>, Vec<_>) =
            others.cloned().partition(|(other, _)| other.usage().0 == Demand::Device);
        let fits = |lists: &[&[(Arc<Entry>, usize)]], share: usize| {
            let sizes = || lists.iter().copied().flatten().map(|(_, bytes)| bytes);
            sizes().count() < self.lists_max / share
                && sizes().sum::<usize>() + bytes <= self.bytes_max / share
        };
        let has_room = match entry.usage().0 {
            Demand::Device => fits(&[&guests], 4) && fits(&[&guests, &kept], 1),
            _ => fits(&[&kept], 1),
        };
        if !has_room || entry.end.is_cancelled() {
            return false;
        }
        guests.sort_by_cached_key(|(guest, _)| guest.usage().1);
        let evicted = (0..guests.len()).take_while(|&count| !fits(&[&guests[count..], &kept], 1));
        for (guest, _) in &guests[..evicted.count()] {
            self.remove(guest);
        }
        self.entries.insert(entry.key.clone(), (entry.clone(), bytes));
        true
    }

    pub(super) fn remove(&mut self, entry: &Entry) {
        if !entry.end.is_cancelled() {
            self.entries.remove(&entry.key);
            entry.end.cancel();
        }
    }
}
