//! The lists in memory, and the rules for their room.
//!
//! Lists that only devices ask for share a quarter of the room, and give it up when verification needs it. No other
//! list is ever evicted: a full cache refuses the new one.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use credentials::status::TrustAnchors;
use credentials::trust::Scope;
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

/// One list. All its waiters share the one channel.
pub(super) struct Entry {
    pub(super) uri: String,
    pub(super) client: Client,
    /// The signers and the scope of a trusted list; `None` for a status list.
    pub(super) trusted: Option<(TrustAnchors, Scope)>,
    pub(super) state: watch::Sender<State>,
    pub(super) notice: Notify,
    /// Cancelled at eviction and at shutdown.
    pub(super) end: CancellationToken,
    usage: Mutex<(Demand, Instant)>,
}

impl Entry {
    pub(super) fn new(uri: &str, client: Client, demand: Demand, end: CancellationToken) -> Self {
        let (state, usage) = (watch::Sender::default(), Mutex::new((demand, Instant::now())));
        Self { uri: uri.into(), client, trusted: None, state, notice: Notify::new(), end, usage }
    }

    pub(super) fn trusting(self, signers: TrustAnchors, scope: Scope) -> Self {
        Self { trusted: Some((signers, scope)), ..self }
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
    pub(super) fn get(&self, uri: &str, demand: Demand) -> Option<Arc<Entry>> {
        let (entry, _) = self.entries.get(uri)?;
        let mut usage = entry.usage.lock();
        *usage = (usage.0.max(demand), Instant::now());
        Some(entry.clone())
    }

    /// Adds a list, or changes its size. Returns false if there is no room.
    pub(super) fn reserve(&mut self, entry: &Arc<Entry>, bytes: usize) -> bool {
        let others = self.entries().filter(|(other, _)| other.uri != entry.uri);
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
        self.entries.insert(entry.uri.clone(), (entry.clone(), bytes));
        true
    }

    pub(super) fn remove(&mut self, entry: &Entry) {
        if !entry.end.is_cancelled() {
            self.entries.remove(&entry.uri);
            entry.end.cancel();
        }
    }
}
