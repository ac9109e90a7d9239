//! Metrics of groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use net::metrics::Guarantee::{Linearizable, SelfHealing, ZeroLoss};
use net::metrics::{MetricInfo, Registry};
use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use types::GroupId;

use crate::membership::rule::is_majority;
use crate::node::status::GroupView;
use crate::raft_types::Metrics as RaftMetrics;

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct GroupLabel {
    group: u32,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct FollowerLabel {
    group: u32,
    node: u64,
}

type PerGroup<M> = Family<GroupLabel, M>;

/// The metrics of all groups, by group.
pub(crate) struct GroupFamilies {
    term: PerGroup<Gauge>,
    leads: PerGroup<Gauge>,
    last: PerGroup<Gauge>,
    committed: PerGroup<Gauge>,
    applied: PerGroup<Gauge>,
    purged: PerGroup<Gauge>,
    lag: Family<FollowerLabel, Gauge>,
    pub(crate) snapshots_built: PerGroup<Counter>,
    pub(crate) snapshots_installed: PerGroup<Counter>,
    pub(crate) leader_changes: PerGroup<Counter>,
    pub(crate) read_rounds: PerGroup<Counter>,
    pub(crate) read_rounds_unconfirmed: PerGroup<Counter>,
}

#[derive(Clone)]
pub(crate) struct GroupMetrics {
    families: Arc<GroupFamilies>,
    label: GroupLabel,
    /// The nodes whose lag was last reported.
    followers: Arc<Mutex<Vec<u64>>>,
}

impl GroupFamilies {
    pub(super) fn register(registry: &mut Registry) -> Self {
        let mut position = |name, help| registry.add(MetricInfo::new(name, help).by(&["group"]));
        let (last, committed, applied, purged) = (
            position("raft_last_index", "Index of the last entry in the log; -1 for none"),
            position("raft_committed_index", "Index of the last committed entry; -1 for none"),
            position("raft_applied_index", "Index of the last applied entry; -1 for none"),
            position("raft_purged_index", "Index of the last purged entry; -1 for none"),
        );
        GroupFamilies {
            last,
            committed,
            applied,
            purged,
            term: registry.add(
                MetricInfo::new("raft_term", "Term of the group")
                    .by(&["group"])
                    .shows(&[SelfHealing]),
            ),
            leads: registry.add(
                MetricInfo::new(
                    "raft_leader",
                    "1 while this node leads the group, and a majority has answered it within 3 s",
                )
                .by(&["group"])
                .shows(&[SelfHealing])
                .alert("the sum over all nodes is 0 for a group for 10 s: it takes no writes"),
            ),
            lag: registry.add(
                MetricInfo::new(
                    "raft_follower_lag",
                    "Entries that a follower is behind, as its leader sees it",
                )
                .by(&["group", "node"])
                .shows(&[ZeroLoss, SelfHealing])
                .alert("above 1,000 for 10 minutes: a replica does not catch up"),
            ),
            snapshots_built: registry
                .add(MetricInfo::new("raft_snapshots_built", "Snapshots built").by(&["group"])),
            snapshots_installed: registry.add(
                MetricInfo::new("raft_snapshots_installed", "Snapshots installed")
                    .by(&["group"])
                    .shows(&[SelfHealing]),
            ),
            leader_changes: registry.add(
                MetricInfo::new("raft_leader_changes", "Leader changes")
                    .by(&["group"])
                    .shows(&[SelfHealing])
                    .alert("more than 5 within 10 minutes: leadership does not settle"),
            ),
            read_rounds: registry.add(
                MetricInfo::new(
                    "raft_read_rounds",
                    "Read indexes that a majority confirmed; each serves all waiting reads",
                )
                .by(&["group"])
                .shows(&[Linearizable]),
            ),
            read_rounds_unconfirmed: registry.add(
                MetricInfo::new(
                    "raft_read_rounds_unconfirmed",
                    "Read indexes that no majority confirmed in time; the waiting reads failed",
                )
                .by(&["group"])
                .shows(&[Linearizable])
                .alert("any increase for 5 minutes: this leader is cut off from its majority"),
            ),
        }
    }
}

impl GroupMetrics {
    pub(super) fn new(families: Arc<GroupFamilies>, group: GroupId) -> Self {
        let label = GroupLabel { group: group.0 };
        // Alerts read these counters, and `rate()` misses the first increase of a series that did not begin at zero.
        for counter in [&families.leader_changes, &families.read_rounds_unconfirmed] {
            drop(counter.get_or_create(&label));
        }
        GroupMetrics { families, label, followers: Arc::default() }
    }

    /// Increments one of the group's counters.
    pub(crate) fn count(&self, counter: fn(&GroupFamilies) -> &PerGroup<Counter>) {
        counter(&self.families).get_or_create(&self.label).inc();
    }

    /// Number of installed snapshots.
    #[cfg(test)]
    pub(crate) fn installs(&self) -> u64 {
        self.families.snapshots_installed.get_or_create(&self.label).get()
    }

    /// Updates the gauges from openraft's metrics and the index of the last applied entry.
    pub(crate) fn report(&self, metrics: &RaftMetrics, applied: Option<u64>) {
        let families = &self.families;
        let index = |gauge: &PerGroup<Gauge>, index: Option<u64>| {
            gauge.get_or_create(&self.label).set(index.map_or(-1, |index| index as i64));
        };
        families.term.get_or_create(&self.label).set(metrics.current_term as i64);
        let heard = GroupView::of(metrics).lag;
        let leads = metrics.state.is_leader()
            && is_majority(metrics.membership_config.membership(), |id| heard.contains_key(&id));
        families.leads.get_or_create(&self.label).set(leads.into());
        index(&families.last, metrics.last_log_index);
        index(&families.committed, metrics.local_committed.map(|id| id.index));
        index(&families.applied, applied);
        index(&families.purged, metrics.purged.map(|id| id.index));
        let end = metrics.last_log_index.map_or(0, |index| index + 1);
        let lags = metrics.replication.iter().flatten().map(|(node, matched)| {
            (*node, end.saturating_sub(matched.map_or(0, |id| id.index + 1)))
        });
        self.set_lags(lags.collect());
    }

    /// Removes the gauges of a group that has left this node.
    pub(crate) fn remove_gauges(&self) {
        let GroupFamilies { term, leads, last, committed, applied, purged, .. } = &*self.families;
        for gauge in [term, leads, last, committed, applied, purged] {
            gauge.remove(&self.label);
        }
        self.set_lags(BTreeMap::new());
    }

    /// Reports the lag of these nodes, and of no others.
    fn set_lags(&self, lags: BTreeMap<u64, u64>) {
        let label = |node: u64| FollowerLabel { group: self.label.group, node };
        let mut followers = self.followers.lock();
        for node in followers.drain(..).filter(|node| !lags.contains_key(node)) {
            self.families.lag.remove(&label(node));
        }
        for (node, lag) in lags {
            self.families.lag.get_or_create(&label(node)).set(lag as i64);
            followers.push(node);
        }
    }
}
