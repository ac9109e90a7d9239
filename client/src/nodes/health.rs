//! The health of one node, and the check that finds it out.
//!
//! A slow, failed or dropped call proves nothing, so it only starts a check, in a task that outlives the caller. The
//! check sends a probe. After a second without an answer or other data, it also probes other nodes, the *rivals*, and
//! the same endpoint over a new connection. Calls move only if one of these overtakes the first probe. On a slow link
//! none does.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{Either, FutureExt, select, select_all};
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::{Request, Status};

use crate::deadline::Deadline;
use crate::endpoint::NodeIndex;
use crate::methods::grpc;
use crate::runtime::{sleep, spawn_if_running, timeout};
use crate::transport::Channel;

/// The time by which the first probe precedes the others.
const HEAD_START: Duration = Duration::from_secs(1);
/// Minimum pause between two checks of a node.
const CHECK_PAUSE: Duration = Duration::from_secs(1);
/// Pause after a failed probe within a check.
const PROBE_PAUSE: Duration = Duration::from_millis(500);
/// A check waits at least so long, however short the deadlines of calls are.
const PATIENCE_MIN: Duration = Duration::from_secs(5);

/// From best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Health {
    Ready,
    /// The node says that it cannot serve, for example without a majority.
    Unready,
    Unreachable,
}

pub(super) struct Node {
    pub(super) index: NodeIndex,
    pub(super) channel: Channel,
    patience: Duration,
    health: Mutex<Health>,
    /// A time instead of a flag, because the runtime of a check may stop or idle.
    next_check: Mutex<Deadline>,
    /// Each message interrupts the reads and watches. The value tells whether the node has left the settings.
    interrupts: watch::Sender<bool>,
}

impl Node {
    pub(super) fn new(index: NodeIndex, channel: Channel, attempt: Duration) -> Self {
        Self {
            index,
            channel,
            patience: attempt.max(PATIENCE_MIN),
            health: Mutex::new(Health::Ready),
            next_check: Mutex::new(Deadline::detached(Duration::ZERO)),
            interrupts: watch::Sender::new(false),
        }
    }

    pub(super) fn health(&self) -> Health {
        *self.health.lock()
    }

    pub(super) fn retire(&self) {
        self.interrupts.send_replace(true);
    }

    /// Resolves when a call that begins now should stop waiting for this node.
    pub(super) fn interruption(&self) -> impl Future<Output = Status> + use<> {
        let mut interrupts = self.interrupts.subscribe();
        let was_retired = *interrupts.borrow();
        async move {
            if was_retired || interrupts.changed().await.is_err() || *interrupts.borrow() {
                return grpc::retired();
            }
            Status::unavailable("the node has stopped answering")
        }
    }

    /// Starts a check, unless one runs or has just ended.
    pub(super) fn check(self: Arc<Self>, rivals: Vec<Arc<Node>>) {
        let mut next_check = self.next_check.lock();
        if !next_check.has_passed() {
            return;
        }
        *next_check = Deadline::detached(self.patience.saturating_add(CHECK_PAUSE));
        drop(next_check);
        spawn_if_running(async move {
            if timeout(self.patience, self.examine(&rivals)).await.is_none() {
                self.give_up_connection();
            }
            *self.next_check.lock() = Deadline::detached(CHECK_PAUSE);
        });
    }

    async fn examine(&self, rivals: &[Arc<Node>]) {
        let frames = self.channel.frames_received();
        let mut probe = pin!(self.probe());
        if let Some(health) = timeout(HEAD_START, probe.as_mut()).await {
            return self.set_health(health);
        }
        // The probe waits behind a download.
        if self.channel.frames_received() != frames {
            return self.set_health(Health::Ready);
        }
        // A rival's answer tells nothing about the health of this node.
        let mut later = vec![self.answer_on_new_connection().map(Some).boxed()];
        for rival in rivals {
            later.push(rival.answer().map(|()| None).boxed());
        }
        match select(probe, select_all(later)).await {
            Either::Left((health, _)) => return self.set_health(health),
            Either::Right(((Some(health), ..), _)) => self.set_health(health),
            Either::Right(((None, ..), _)) => self.give_up_connection(),
        }
        self.interrupts.send_modify(|_| ());
    }

    async fn answer(&self) {
        while self.probe().await == Health::Unreachable {
            sleep(PROBE_PAUSE).await;
        }
    }

    /// The endpoint may be a load balancer, or only the connection may be dead. The old one serves until the new one is
    /// open.
    async fn answer_on_new_connection(&self) -> Health {
        // If the first probe still waits for a handshake, its head start begins after that.
        if let Some(mut open) = self.channel.binding(Duration::MAX)
            && (&mut open).now_or_never().is_none()
            && open.await.is_ok()
        {
            sleep(HEAD_START).await;
        }
        loop {
            if let Some(connecting) = self.channel.binding(HEAD_START)
                && connecting.await.is_ok()
            {
                let health = self.probe().await;
                if health != Health::Unreachable {
                    return health;
                }
            }
            sleep(PROBE_PAUSE).await;
        }
    }

    async fn probe(&self) -> Health {
        // The check ends first, and so tells silence from a failure.
        let limit = self.patience.saturating_add(HEAD_START);
        match grpc::probe(self.channel.clone(), Request::new(()), limit).await {
            Some((true, _)) => Health::Ready,
            Some((false, _)) => Health::Unready,
            None => Health::Unreachable,
        }
    }

    fn give_up_connection(&self) {
        self.set_health(Health::Unreachable);
        self.channel.reconnect();
    }

    fn set_health(&self, health: Health) {
        let before = std::mem::replace(&mut *self.health.lock(), health);
        if before != health {
            tracing::debug!(endpoint = %self.channel.node, ?health, "node health changed");
        }
    }
}
