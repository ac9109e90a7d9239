//! Disk health, which nodes exchange once a second, and which nodes are therefore fit to lead.
//!
//! A node below its disk reserve, or with far slower syncs than its peers, hands its leaderships to a
//! node that is fit. As a follower it slows down no other node. If no other node is fit, it continues to
//! lead.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;
use types::{GroupId, NodeId, NodeInfo, NodeState, Role};

use crate::node::status::RECENT;
use crate::transport::messages::{ControlKind, DiskHealth};
use crate::transport::peers::Peers;

/// Interval between requests to the peers, and time limit for their answers.
const INTERVAL: Duration = Duration::from_secs(1);
/// A disk that syncs faster than this is never slow.
const SLOW_FLOOR: Duration = Duration::from_millis(50);
/// How many times longer than its peers' syncs a slow disk's syncs take.
const SLOW_TIMES: u32 = 8;
/// Number of consecutive checks that must find a disk slow.
const SLOW_CHECKS: u32 = 3;

/// This node's own health, and the last reports of its peers.
pub(crate) struct Health {
    peers: Arc<Peers>,
    /// Whether the disk is below its reserve.
    pub(crate) is_low: AtomicBool,
    slow_checks: AtomicU32,
    reports: Mutex<BTreeMap<NodeId, (Instant, DiskHealth)>>,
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
            peers,
            is_low: AtomicBool::new(false),
            slow_checks: AtomicU32::new(0),
            reports: Mutex::default(),
        })
    }

    pub(crate) fn start(self: &Arc<Self>) {
        self.peers.env.tasks.repeat(INTERVAL, self.clone(), Health::exchange);
    }

    /// This node's report about its disk.
    pub(crate) fn report(&self) -> DiskHealth {
        let median = self.peers.env.metrics.log.times.median();
        DiskHealth {
            low: self.is_low.load(Ordering::Relaxed),
            slow: self.slow_checks.load(Ordering::Relaxed) >= SLOW_CHECKS,
            sync_us: median.map_or(0, |median| median.as_micros() as u64),
        }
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

    /// Whether a node may lead: it is active, stores data, and its disk has space and is fast enough.
    pub(crate) fn may_lead(&self, id: NodeId) -> bool {
        let cluster = &self.peers.env.cluster;
        let report = match cluster.id() {
            Some(own) if own == id => self.report(),
            _ => self.reports.lock().get(&id).map_or_else(DiskHealth::default, |(_, said)| *said),
        };
        let is_able = |node: NodeInfo| node.state == NodeState::Active && node.role == Role::Data;
        cluster.node(id).is_some_and(is_able) && !report.low && !report.slow
    }

    /// Asks all peers for their reports, and compares this node's disk with theirs.
    async fn exchange(self: Arc<Self>) {
        let (this, env) = (&*self, &self.peers.env);
        let others = env.cluster.others();
        let asked = others.iter().map(|node| async move {
            let kind = ControlKind::Health;
            let answer = this.peers.ask(node.id, GroupId::SYSTEM, kind, INTERVAL).await;
            if let Ok(report) = answer {
                this.reports.lock().insert(node.id, (Instant::now(), report));
            }
        });
        join_all(asked).await;
        let peers: Vec<Duration> = self
            .reports
            .lock()
            .values()
            .filter(|(at, report)| at.elapsed() < RECENT && report.sync_us > 0)
            .map(|(_, report)| Duration::from_micros(report.sync_us))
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
