//! The way to a wallet that a client has learned. A wallet keeps it for the next start of the app.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use types::WalletId;

use super::Client;
use crate::clock;

/// How long a client uses challenges after a node could not check its channel binding.
const CHALLENGES_FOR_S: u64 = 24 * 3_600;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Route {
    /// The node to ask first. It has the wallet's group, if such a node is configured. Empty for the first endpoint.
    endpoint: String,
    challenges_until_s: u64,
}

impl Client {
    pub(crate) fn route(&self, wallet: &WalletId) -> Route {
        let endpoint = match self.node_for(wallet) {
            0 => String::new(),
            node => self.nodes().url(node),
        };
        Route { endpoint, challenges_until_s: self.state.challenges_until_s.load(Relaxed) }
    }

    /// Starts a new client on a stored route. A client that has made calls knows better.
    pub(crate) fn start_on(&self, route: impl FnOnce() -> Route) {
        if self.state.has_route.swap(true, Relaxed) {
            return;
        }
        let Route { endpoint, challenges_until_s } = route();
        self.state.challenges_until_s.fetch_max(challenges_until_s, Relaxed);
        if let Some(node) = self.nodes().find(&endpoint)
            && !self.state.answered.load(Relaxed)
        {
            self.nodes().answered(node, None, "");
        }
    }

    pub(crate) fn require_challenges(&self) {
        let until_s = clock::now_s().saturating_add(CHALLENGES_FOR_S);
        self.state.challenges_until_s.store(until_s, Relaxed);
    }

    /// Whether a pull may open a session.
    pub(crate) fn opens_in_pull(&self) -> bool {
        let left_s = self.state.challenges_until_s.load(Relaxed).saturating_sub(clock::now_s());
        let channel = self.nodes().channel(self.nodes().first(None));
        // A longer time comes from a clock that was ahead.
        !(1..=CHALLENGES_FOR_S).contains(&left_s)
            && channel.is_some_and(|it| it.binding(Duration::MAX).is_some())
    }
}
