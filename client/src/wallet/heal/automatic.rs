//! Healing without a call of the app: a call that finds the cluster behind this device heals it, and continues.
//!
//! It never merges. A loss is reported once a pull brings the lost head or a later one, so it does not matter which call
//! or device has healed it, or whether a response was lost.

use futures::FutureExt;
use parking_lot::Mutex;
use tokio::sync::Mutex as Queue;
use zeroize::Zeroizing;

use super::heal;
use crate::error::Result;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::outcome::Doubt;
use crate::wallet::exchange::policy::Policy;
use crate::wallet::records::store::PullReport;

/// All views of a wallet share this.
#[derive(Default)]
pub(crate) struct AutomaticHealing {
    state: Mutex<State>,
    /// Concurrent calls need only one healing.
    turn: Queue<()>,
}

#[derive(Default)]
struct State {
    /// `None` while healing is left to the app.
    registration_token: Option<Zeroizing<String>>,
    count: u64,
    /// The last head that the cluster has lacked.
    lost_seq: u64,
    /// The last such head that is counted.
    counted_seq: u64,
}

impl AutomaticHealing {
    pub(crate) fn allow(&self, registration_token: &str) {
        self.state.lock().registration_token = Some(registration_token.to_owned().into());
    }

    pub(crate) fn is_allowed(&self) -> bool {
        self.state.lock().registration_token.is_some()
    }

    /// Number of healed losses.
    pub(crate) fn count(&self) -> u64 {
        self.state.lock().count
    }

    /// [`Exchange::catch_up`], which is repeated after a healing.
    pub(crate) async fn catch_up(&self, exchange: &mut Exchange) -> Result<Option<PullReport>> {
        let mut pulled = exchange.catch_up().boxed().await;
        if self.heal_if_lost(exchange).await? {
            pulled = exchange.catch_up().boxed().await;
            self.take_events(exchange);
        }
        pulled
    }

    /// [`Exchange::settle`] for a transaction, which is repeated after a healing.
    pub(crate) async fn settle(&self, exchange: &mut Exchange, doubt: &Doubt) -> Result<bool> {
        let mut settled = exchange.settle(doubt, Policy::Transaction).boxed().await;
        if self.heal_if_lost(exchange).await? {
            settled = exchange.settle(doubt, Policy::Transaction).boxed().await;
            self.take_events(exchange);
        }
        settled
    }

    /// Takes the events of a request, and heals if they show a loss. Returns whether the request is worth repeating.
    pub(crate) async fn heal_if_lost(&self, exchange: &mut Exchange) -> Result<bool> {
        let Some(lost_seq) = self.take_events(exchange) else { return Ok(false) };
        let Some(token) = self.state.lock().registration_token.clone() else { return Ok(false) };
        if exchange.records.check_may_commit().is_err() {
            return Ok(false);
        }
        self.state.lock().lost_seq = lost_seq;

        let deadline = exchange.client.deadline();
        let _turn = deadline.wait("another call heals this wallet", self.turn.lock()).await?;
        exchange.resume().await?;
        if exchange.records.seq() == lost_seq {
            tracing::warn!("the cluster lacks changes of this wallet; healing it");
            let healed = heal(exchange, &token, false).boxed().await;
            self.take_events(exchange);
            healed?;
        }
        Ok(true)
    }

    /// Returns the number of the known head if the cluster lacks it.
    pub(crate) fn take_events(&self, exchange: &mut Exchange) -> Option<u64> {
        let events = exchange.take_events();
        let mut state = self.state.lock();
        if state.counted_seq < state.lost_seq && events.pulled_seq >= Some(state.lost_seq) {
            state.counted_seq = state.lost_seq;
            state.count += 1;
        }
        events.lost_seq
    }
}
