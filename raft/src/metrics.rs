//! Metrics of this crate.

use std::sync::Arc;

use net::metrics::Guarantee::{NoRollback, SelfHealing, ZeroLoss};
use net::metrics::{MetricInfo, Registry, Unit};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use types::GroupId;

pub(crate) mod group;
pub(crate) mod latency;

use group::{GroupFamilies, GroupMetrics};
use latency::SyncTimes;

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct LinkLabel {
    link: &'static str,
}

pub(crate) struct NodeMetrics {
    pub(crate) log: LogMetrics,
    pub(crate) peers: PeerMetrics,
    groups: Arc<GroupFamilies>,
    pub(crate) zero_loss: Gauge,
    pub(crate) quarantined: Gauge,
    pub(crate) fenced: Gauge,
    pub(crate) states_fetched: Counter,
    pub(crate) digests_unclear: Counter,
    pub(crate) scrubs: Counter,
    pub(crate) scrub_ended: Gauge,
    pub(crate) scrub_overdue: Gauge,
    pub(crate) repairing: Gauge,
    pub(crate) gaps: Gauge,
    pub(crate) damage_found: Gauge,
    pub(crate) disk_free: Gauge,
    pub(crate) disk_room: Gauge,
    pub(crate) largest_group: Gauge,
    pub(crate) disk_low: Gauge,
    pub(crate) disk_slow: Gauge,
    pub(crate) disk_stalled: Gauge,
    pub(crate) diverged: Gauge,
    pub(crate) garbage: Gauge,
    pub(crate) garbage_possible: Gauge,
    pub(crate) garbage_collecting: Gauge,
}

/// Metrics of the log writer.
#[derive(Clone)]
pub(crate) struct LogMetrics {
    pub(crate) syncs: Counter,
    sync_seconds: Histogram,
    batch_entries: Histogram,
    batch_bytes: Histogram,
    /// Recent sync times, for comparison with the disks of peers.
    pub(crate) times: SyncTimes,
}

/// Metrics of peer connections.
#[derive(Clone)]
pub(crate) struct PeerMetrics {
    connections: Family<LinkLabel, Gauge>,
    pub(crate) frames_sent: Counter,
    pub(crate) frames_received: Counter,
    pub(crate) went_back: Counter,
}

impl NodeMetrics {
    /// Registers all metrics at zero.
    pub(crate) fn register(registry: &mut Registry) -> Self {
        NodeMetrics {
            log: LogMetrics::register(registry),
            peers: PeerMetrics::register(registry),
            groups: Arc::new(GroupFamilies::register(registry)),
            zero_loss: registry.add(
                MetricInfo::new(
                    "zero_loss",
                    "1 while the loss of one data centre loses no acknowledged write; -1 while this node hears no majority, and cannot tell",
                )
                .shows(&[ZeroLoss])
                .alert("holdfast_zero_loss == 0 for 1 minute"),
            ),
            quarantined: registry.add(
                MetricInfo::new("quarantined", "1 while this node is in quarantine: it neither votes nor acknowledges, and requests a new id")
                    .shows(&[ZeroLoss, SelfHealing])
                    .alert("above 0 for 10 minutes: the node gets no new id"),
            ),
            fenced: registry.add(
                MetricInfo::new("nodes_fenced", "Fenced nodes that have not returned under a new id")
                    .shows(&[SelfHealing]),
            ),
            states_fetched: registry.add(
                MetricInfo::new("states_fetched", "States of groups that this node lost and fetched from a peer")
                    .shows(&[SelfHealing]),
            ),
            digests_unclear: registry.add(
                MetricInfo::new("digests_unclear", "Comparisons in which replicas differed and no majority agreed")
                    .shows(&[ZeroLoss])
                    .alert("any increase: look at the replicas that the log names"),
            ),
            scrubs: registry.add(
                MetricInfo::new("scrubs", "Complete reads of log and state")
                    .shows(&[SelfHealing]),
            ),
            scrub_ended: registry.add(
                MetricInfo::new("scrub_timestamp", "When the last scrub ended, also in an earlier run; 0: never")
                    .in_unit(Unit::Seconds),
            ),
            scrub_overdue: registry.add(
                MetricInfo::new("scrub_overdue", "1 while no scrub has ended for twice `repair.scrub_s`")
                    .shows(&[SelfHealing])
                    .alert("above 0: damage may go unnoticed"),
            ),
            repairing: registry.add(
                MetricInfo::new("repairing", "1 while this node repairs its data, or keeps old files")
                    .shows(&[SelfHealing])
                    .alert("stays above 0: read `repair` in `admin status`"),
            ),
            gaps: registry.add(
                MetricInfo::new("state_gaps", "Key ranges whose rows this node lost and has not fetched yet")
                    .shows(&[ZeroLoss, SelfHealing])
                    .alert("stays above 0: no replica that answers has these rows"),
            ),
            damage_found: registry.add(
                MetricInfo::new("damage_found_timestamp", "When this machine last found damage in its data; 0: never")
                    .in_unit(Unit::Seconds)
                    .alert("a recent time: check the disk"),
            ),
            disk_free: registry.add(MetricInfo::new("disk_free", "Free space on the disk").in_unit(Unit::Bytes)),
            disk_room: registry.add(
                MetricInfo::new("disk_room", "Free space above the reserve; negative below it").in_unit(Unit::Bytes),
            ),
            largest_group: registry.add(
                MetricInfo::new("largest_group", "Estimated size of the cluster's largest group")
                    .in_unit(Unit::Bytes)
                    .alert("above the room: this node could not catch up from a snapshot"),
            ),
            disk_low: registry.add(
                MetricInfo::new("disk_low", "1 while the disk is below its reserve, and does not count for pushes")
                    .shows(&[SelfHealing])
                    .alert("above 0: make room"),
            ),
            disk_stalled: registry.add(
                MetricInfo::new("disk_stalled", "1 while a call has waited two seconds for the disk")
                    .shows(&[SelfHealing])
                    .alert("above 0: check the device and its mount"),
            ),
            diverged: registry.add(
                MetricInfo::new("diverged", "1 while a replica of this node differs from other replicas of its group")
                    .shows(&[ZeroLoss, SelfHealing])
                    .alert("above 0: acknowledged writes may be lost; read the node's log"),
            ),
            garbage: registry.add(
                MetricInfo::new("garbage", "Replaced and deleted bodies that compactions have found, and that a collection would free")
                    .in_unit(Unit::Bytes),
            ),
            garbage_possible: registry.add(
                MetricInfo::new("garbage_possible", "The garbage if each body since the last collection has replaced another")
                    .in_unit(Unit::Bytes),
            ),
            garbage_collecting: registry.add(
                MetricInfo::new("garbage_collecting", "1 while a pass of the garbage collection runs"),
            ),
            disk_slow: registry.add(
                MetricInfo::new("disk_slow", "1 while the disk is far slower than those of the peers")
                    .shows(&[SelfHealing]),
            ),
        }
    }

    pub(crate) fn group(&self, group: GroupId) -> GroupMetrics {
        GroupMetrics::new(self.groups.clone(), group)
    }
}

impl LogMetrics {
    fn register(registry: &mut Registry) -> Self {
        LogMetrics {
            syncs: registry.add(
                MetricInfo::new("log_syncs", "Syncs of the Raft log, one for all groups")
                    .shows(&[ZeroLoss]),
            ),
            sync_seconds: registry.show(
                MetricInfo::new(
                    "log_sync",
                    "How long it took to write and sync a batch of the Raft log",
                )
                .in_unit(Unit::Seconds)
                .shows(&[ZeroLoss])
                .alert("99th percentile above 0.1 s for 10 minutes: the disk is slow"),
                Histogram::new(exponential_buckets(0.000_05, 2.0, 16)),
            ),
            batch_entries: registry.show(
                MetricInfo::new("log_batch_entries", "Entries in one synced batch of the Raft log"),
                Histogram::new(exponential_buckets(1.0, 2.0, 13)),
            ),
            batch_bytes: registry.show(
                MetricInfo::new("log_batch", "Size of one synced batch of the Raft log")
                    .in_unit(Unit::Bytes),
                Histogram::new(exponential_buckets(256.0, 4.0, 9)),
            ),
            times: SyncTimes::default(),
        }
    }

    pub(crate) fn synced(&self, entries: usize, bytes: usize) {
        let took = self.times.end();
        self.syncs.inc();
        self.sync_seconds.observe(took.as_secs_f64());
        if entries > 0 {
            self.batch_entries.observe(entries as f64);
            self.batch_bytes.observe(bytes as f64);
        }
    }
}

impl PeerMetrics {
    fn register(registry: &mut Registry) -> Self {
        PeerMetrics {
            connections: registry.add(
                MetricInfo::new("peer_connections", "Open connections to peers, by purpose")
                    .by(&["link"])
                    .shows(&[SelfHealing])
                    .alert("below the number of other nodes for 5 minutes: a peer is not reached"),
            ),
            frames_sent: registry.add(
                MetricInfo::new("snapshot_frames_sent", "Frames of snapshots sent to peers")
                    .shows(&[SelfHealing]),
            ),
            frames_received: registry.add(
                MetricInfo::new(
                    "snapshot_frames_received",
                    "Frames of snapshots received from peers",
                )
                .shows(&[SelfHealing]),
            ),
            went_back: registry.add(
                MetricInfo::new(
                    "peers_went_back",
                    "Peers that lacked entries which they had acknowledged, and no longer count",
                )
                .shows(&[ZeroLoss, NoRollback])
                .alert("any increase: a node came back from an older copy of its disk"),
            ),
        }
    }

    /// Changes the number of connections for a purpose.
    pub(crate) fn connected(&self, link: &'static str, change: i64) {
        self.connections.get_or_create(&LinkLabel { link }).inc_by(change);
    }
}
