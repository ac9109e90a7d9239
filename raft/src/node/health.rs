//! The health and the space of disks, which nodes exchange once a second.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use types::NodeId;

use crate::disk::stall::{STALLED, VISIBLE};
use crate::node::divergence::Divergence;
use crate::node::status::RECENT;
use crate::transport::messages::{DiskHealth, NodeHealth};
use crate::transport::peers::Peers;

/// Interval between requests to the peers, and time limit for their answers.
const INTERVAL: Duration = Duration::from_secs(1);
/// The same while this node waits for its disk, or a peer has little room.
const URGENT: Duration = Duration::from_millis(250);
/// Pushes could use this much room between two regular reports.
const LITTLE_ROOM: u64 = 256 << 20;
/// A disk that syncs faster than this is never slow.
const SLOW_FLOOR: Duration = Duration::from_millis(50);
/// How many times longer than its peers' syncs a slow disk's syncs take.
const SLOW_TIMES: u32 = 8;
/// Number of consecutive checks that must find a disk slow.
const SLOW_CHECKS: u32 = 3;

/// This node's own health, and the last reports of its peers.
pub(crate) struct Health {
    peers: Arc<Peers>,
    pub(crate) divergence: Divergence,
    slow_checks: AtomicU32,
    reports: Mutex<BTreeMap<NodeId, (Instant, NodeHealth)>>,
}

/// Whether a disk is slow compared with those of the peers.
fn is_slow(own: Duration, peers: &[Duration]) -> bool {
    let mut peers = peers.to_vec();
    peers.sort_unstable();
    let middle = peers.get(peers.len() / 2);
    own >= SLOW_FLOOR && middle.is_some_and(|middle| own >= *middle * SLOW_TIMES)
}

impl Health {
    pub(crate) fn new(peers: Arc<Peers>) -> Arc<Self> {
        Arc::new(Health {
            divergence: Divergence::load(peers.env.clone()),
            peers,
            slow_checks: AtomicU32::new(0),
            reports: Mutex::default(),
        })
    }

    pub(crate) fn start(self: &Arc<Self>) {
        self.peers.env.tasks.repeat(INTERVAL, self.clone(), Health::exchange);
        self.peers.env.tasks.repeat(URGENT, self.clone(), |health| async move {
            let is_tight = |(at, said): &(Instant, NodeHealth)| {
                at.elapsed() < RECENT && said.room.is_some_and(|room| room < LITTLE_ROOM)
            };
            if health.peers.env.disk.waited() >= VISIBLE
                || health.reports.lock().values().any(is_tight)
            {
                health.ask_all(URGENT).await;
            }
        });
    }

    /// This node's report about itself.
    pub(crate) fn report(&self) -> NodeHealth {
        let env = &self.peers.env;
        let (median, stalled) = (env.metrics.log.times.median(), env.disk.is_stalled());
        let space = env.disks.own();
        let disk = DiskHealth {
            low: space.is_low(),
            slow: stalled || self.slow_checks.load(Ordering::Relaxed) >= SLOW_CHECKS,
            sync_us: median.map_or(0, |median| median.as_micros() as u64),
        };
        NodeHealth {
            disk,
            stalled,
            prompt: env.disk.is_prompt(),
            diverged: self.divergence.is_saved(),
            room: Some(space.room()),
        }
    }

    /// A node's report, if it is of the last three seconds.
    pub(crate) fn recent(&self, id: NodeId) -> Option<NodeHealth> {
        if Some(id) == self.peers.env.cluster.id() {
            return Some(self.report());
        }
        self.reports.lock().get(&id).filter(|(at, _)| at.elapsed() < RECENT).map(|(_, said)| *said)
    }

    /// Whether a peer's disk is known to answer at once. During a stall, early reports do not count: the peer may have
    /// the same fault, and not have noticed yet.
    pub(crate) fn is_prompt(&self, id: NodeId) -> bool {
        let disk = &self.peers.env.disk;
        let max_age = match disk.is_stalled() {
            true => disk.waited().saturating_sub(VISIBLE).min(RECENT),
            false => RECENT,
        };
        self.reports.lock().get(&id).is_some_and(|(at, said)| at.elapsed() < max_age && said.prompt)
    }

    /// Whether a peer's disk is prompt, or syncs in a quarter of the time that this stalled node has waited.
    pub(crate) fn has_better_disk(&self, id: NodeId) -> bool {
        let waited = self.peers.env.disk.waited();
        let is_faster = |(at, said): &(Instant, NodeHealth)| {
            let sync = Duration::from_micros(said.disk.sync_us);
            // By the time of this report, the same fault would have stalled the peer too.
            at.elapsed() < waited.saturating_sub(STALLED + VISIBLE).min(RECENT)
                && !said.stalled
                && sync < waited / 4
        };
        self.is_prompt(id) || self.reports.lock().get(&id).is_some_and(is_faster)
    }

    /// The members that report a diverged replica.
    pub(crate) fn diverged(&self) -> Vec<NodeId> {
        let registry = self.peers.env.cluster.registry.load();
        let members = registry.members().map(|node| node.id);
        members.filter(|id| self.recent(*id).is_some_and(|said| said.diverged)).collect()
    }

    /// Time since a peer last reported; `None` if it never did.
    pub(crate) fn silent_for(&self, id: NodeId) -> Option<Duration> {
        self.reports.lock().get(&id).map(|(at, _)| at.elapsed())
    }

    /// Whether a node answered within the last three seconds. Always true for this node.
    pub(crate) fn hears(&self, id: NodeId) -> bool {
        Some(id) == self.peers.env.cluster.id()
            || self.silent_for(id).is_some_and(|silent| silent < RECENT)
    }

    /// Asks a node for a new report. Returns whether it answered.
    pub(crate) async fn ask(&self, id: NodeId, deadline: Duration) -> bool {
        if Some(id) == self.peers.env.cluster.id() {
            return true;
        }
        let (report, _) =
            tokio::join!(self.peers.health(id, deadline), self.peers.space(id, deadline));
        let Some(report) = report else { return false };
        self.reports.lock().insert(id, (Instant::now(), report));
        true
    }

    /// Waits until each of these nodes has reported.
    pub(crate) async fn await_reports(&self, nodes: &BTreeSet<NodeId>) {
        for id in nodes {
            while !self.ask(*id, INTERVAL).await {
                sleep(URGENT).await;
            }
        }
    }

    async fn ask_all(&self, deadline: Duration) {
        let others = self.peers.env.cluster.others();
        join_all(others.iter().map(|node| self.ask(node.id, deadline))).await;
    }

    /// Asks all peers for their reports, and compares this node's disk with theirs.
    async fn exchange(self: Arc<Self>) {
        let env = &self.peers.env;
        self.ask_all(INTERVAL).await;
        let peers: Vec<Duration> = self
            .reports
            .lock()
            .values()
            .filter(|(at, report)| at.elapsed() < RECENT && report.disk.sync_us > 0)
            .map(|(_, report)| Duration::from_micros(report.disk.sync_us))
            .collect();
        let slow = env.metrics.log.times.median().is_some_and(|own| is_slow(own, &peers));
        let before = self.slow_checks.load(Ordering::Relaxed);
        let checks = if slow { before.saturating_add(1) } else { 0 };
        self.slow_checks.store(checks, Ordering::Relaxed);
        if slow && checks == SLOW_CHECKS {
            tracing::warn!(
                "this node's disk is far slower than its peers'; other nodes take its leaderships"
            );
        }
        env.metrics.disk_slow.set(i64::from(checks >= SLOW_CHECKS));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_slow_compared_with_others() {
        let ms =
            |list: &[u64]| list.iter().map(|ms| Duration::from_millis(*ms)).collect::<Vec<_>>();
        assert!(is_slow(Duration::from_millis(200), &ms(&[1, 2])));
        assert!(!is_slow(Duration::from_millis(200), &ms(&[150, 180])), "all are");
        assert!(!is_slow(Duration::from_millis(20), &ms(&[1, 1])), "fast enough");
        assert!(!is_slow(Duration::from_secs(9), &[]), "no other disk to compare with");
    }
}
