//! Metrics of requests and services. No label names a wallet or a caller.
//!
//! A series that a shipped rule or dashboard reads exists from the start, with zero. Otherwise `rate()` would miss
//! everything that was counted before the first scrape of the series, such as a whole failover.

use std::ops::Range;
use std::sync::atomic::{AtomicI64, AtomicU64};
use std::time::Duration;

use net::metrics::Guarantee::{
    Audited, ClearErrors, Encrypted, Erased, ExactlyOnce, NoRollback, Recoverable, SelfHealing,
    Verified, ZeroLoss,
};
use net::metrics::{MetricInfo, Registry, Unit};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use proto::peer::SealHealth;
use types::GroupId;

use crate::activity::Activity;
use crate::error::{Class, Code};
use crate::methods::{Access, METHODS, Method};

/// The label `code` of a response without an error.
const OK: &str = "ok";
/// The methods that the dashboard of backups shows with every code.
const BACKUP_METHODS: [&str; 2] = ["Admin/Export", "Admin/Journal"];

type Label<T = &'static str> = (&'static str, T);
type IntGauge = Gauge<i64, AtomicI64>;
type FloatGauge = Gauge<f64, AtomicU64>;

/// Metrics of one node.
pub struct Metrics {
    requests: Family<[Label<String>; 2], Counter>,
    responses: Family<[Label<String>; 1], Counter>,
    request_seconds: Family<[Label; 1], Histogram>,
    /// Commits that were replicated and are about to be acknowledged.
    pub(crate) pushes: Counter,
    /// Repeated commits that were answered from the stored state.
    pub(crate) repeated: Counter,
    /// Stored data that could not be read back.
    pub(crate) unopened: Counter,
    sessions: Family<[Label; 1], Counter>,
    /// Open watches.
    pub watches: IntGauge,
    /// Pulls and listings of links in progress.
    pub pulls: IntGauge,
    forwarded: Family<[Label; 1], Counter>,
    pub(crate) locked: IntGauge,
    pub(crate) ready: IntGauge,
    pub(crate) voting: IntGauge,
    pub(crate) paused: IntGauge,
    pub(crate) export_unverified: IntGauge,
    pub(crate) level_held: IntGauge,
    pub(crate) self_healing: IntGauge,
    pub(crate) recoverable: IntGauge,
    pub(crate) journal_reach: FloatGauge,
    leaves: Family<[Label<u32>; 1], IntGauge>,
    expired_leaves: Family<[Label<u32>; 1], IntGauge>,
    wallets: Family<[Label<u32>; 1], IntGauge>,
    backup_taken: FloatGauge,
    backup_verified: FloatGauge,
    pub(crate) restore_estimate: FloatGauge,
    pub(crate) clock_offset: FloatGauge,
    seals: Family<[Label<String>; 1], IntGauge>,
    token_remaining: Family<[Label<String>; 1], FloatGauge>,
    token_lease: Family<[Label<String>; 1], FloatGauge>,
    token_failing: Family<[Label<String>; 1], IntGauge>,
    oldest_epoch: FloatGauge,
    pending_keys: IntGauge,
    pub(crate) cosigner_failures: Counter,
    pub(crate) activity: Activity,
}

impl Metrics {
    /// Registers all metrics, at zero.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self {
            requests: MetricInfo::new("requests", "Requests answered, by gRPC method and error code, or ok")
                .by(&["method", "code"])
                .shows(&[Verified, ClearErrors])
                .alert("code=\"internal\": any increase; code=\"unavailable\": above 1 % for 5 minutes")
                .register(registry),
            responses: MetricInfo::new("responses", "Requests of all methods answered, by error code, or ok")
                .by(&["code"])
                .register(registry),
            request_seconds: registry.show(
                MetricInfo::new(
                    "request",
                    "Time from the first byte of a request's headers to its response; for streams, to the first frame",
                )
                .by(&["method"])
                .in_unit(Unit::Seconds)
                .alert("99th percentile of Push above 0.5 s for 10 minutes"),
                // From 100 µs to about 13 s.
                Family::new_with_constructor(|| Histogram::new(exponential_buckets(0.000_1, 2.0, 18))),
            ),
            pushes: MetricInfo::new(
                "pushes_acknowledged",
                "Commits that this node replicated as leader and acknowledged",
            )
            .shows(&[ZeroLoss])
            .register(registry),
            repeated: MetricInfo::new(
                "pushes_repeated",
                "Repeated commits, answered from the stored state without a further effect",
            )
            .shows(&[ExactlyOnce])
            .alert("a steep rise: answers are lost on the way to clients")
            .register(registry),
            unopened: MetricInfo::new(
                "stored_unopened",
                "Pulls and listings that ended because stored data is missing or cannot be decrypted",
            )
            .shows(&[Encrypted, Verified])
            .alert("any increase: stored data on this node is damaged")
            .register(registry),
            sessions: MetricInfo::new("sessions_opened", "Sessions opened, by kind of member")
                .by(&["kind"])
                .register(registry),
            watches: MetricInfo::new("watches", "Open watches").register(registry),
            pulls: MetricInfo::new("pulls", "Pulls and listings of links in progress")
                .register(registry),
            forwarded: MetricInfo::new("forwarded", "Requests forwarded to another node, by outcome")
                .by(&["outcome"])
                .alert("outcome=\"lost\": a rise; nodes do not reach each other")
                .register(registry),
            locked: MetricInfo::new("locked", "1 while the node lacks its epoch key")
                .shows(&[Encrypted, SelfHealing])
                .alert("holdfast_locked == 1 for 5 minutes: an operator has to unlock it")
                .register(registry),
            ready: MetricInfo::new("ready", "1 while this node can serve a wallet request, as /readyz says")
                .shows(&[SelfHealing])
                .register(registry),
            voting: MetricInfo::new("voting", "1 while this node is ready, or this witness follows its groups, as /readyz?voting says")
                .shows(&[SelfHealing])
                .register(registry),
            paused: MetricInfo::new("background_paused", "1 while an operator has paused the background work")
                .alert("1 for a day: the cluster does not grow, rewrap, drill or scrub")
                .register(registry),
            export_unverified: MetricInfo::new("audit_export_unverified", "1 while old leaves of a group that this node leads cannot be read back from the export")
                .alert("1 for 15 minutes: the export is incomplete, and leaves do not expire")
                .register(registry),
            level_held: MetricInfo::new("format_level_held", "1 while an operator holds the format level")
                .alert("1 for a week: finish the upgrade, or go back")
                .register(registry),
            self_healing: MetricInfo::new(
                "self_healing",
                "1 while the cluster survives a node failure without an operator; 0 also if this node cannot tell",
            )
            .shows(&[SelfHealing])
            .alert("holdfast_self_healing == 0 for 15 minutes; admin status says why")
            .register(registry),
            recoverable: MetricInfo::new("recoverable", "1 while the newest backup, the journal and the current key restore every wallet")
                .shows(&[Recoverable])
                .alert("holdfast_recoverable == 0 on all nodes for 15 minutes; admin status says why")
                .register(registry),
            journal_reach: MetricInfo::new("journal_reach_timestamp", "Up to when the journal is complete, in Unix time; 0 if none is known")
                .in_unit(Unit::Seconds)
                .shows(&[NoRollback, Recoverable])
                .register(registry),
            leaves: MetricInfo::new("audit_leaves", "Leaves of the group's audit log")
                .by(&["group"])
                .shows(&[Audited])
                .alert("it decreases, or differs between idle nodes")
                .register(registry),
            expired_leaves: MetricInfo::new(
                "audit_expired_leaves",
                "Leaves of the group's audit log that only its export has",
            )
            .by(&["group"])
            .register(registry),
            wallets: MetricInfo::new("wallets", "Wallets of the group")
                .by(&["group"])
                .register(registry),
            backup_taken: MetricInfo::new(
                "backup_taken_timestamp",
                "When the last backup was taken and read back, in Unix time; 0 if none is known",
            )
            .in_unit(Unit::Seconds)
            .shows(&[NoRollback])
            .alert("more than 26 hours ago")
            .register(registry),
            backup_verified: MetricInfo::new(
                "backup_verified_timestamp",
                "When a backup was last restored elsewhere and compared, in Unix time; 0 if none is known",
            )
            .in_unit(Unit::Seconds)
            .shows(&[NoRollback])
            .alert("more than 8 days ago")
            .register(registry),
            restore_estimate: MetricInfo::new(
                "restore_estimate",
                "Time for a restore of the last backup, at the rate of the last drill; 0 if no drill tells",
            )
            .in_unit(Unit::Seconds)
            .shows(&[Recoverable])
            .alert("more than 4 hours")
            .register(registry),
            clock_offset: MetricInfo::new("clock_offset", "How far this node's clock is ahead of the median of all nodes")
                .in_unit(Unit::Seconds)
                .shows(&[SelfHealing])
                .alert("more than 2 s in either direction for 5 minutes")
                .register(registry),
            token_remaining: MetricInfo::new("seal_token_remaining", "Time until the token of this seal expires, unless it is renewed")
                .by(&["seal"])
                .in_unit(Unit::Seconds)
                .shows(&[SelfHealing])
                .alert("below a third of holdfast_seal_token_lease_seconds: replace the token")
                .register(registry),
            token_lease: MetricInfo::new("seal_token_lease", "The life that the token of this seal had when it was new")
                .by(&["seal"])
                .in_unit(Unit::Seconds)
                .register(registry),
            token_failing: MetricInfo::new("seal_token_failing", "1 while this seal's token cannot be renewed, or its login fails")
                .by(&["seal"])
                .shows(&[SelfHealing])
                .alert("1: replace the credential before the node restarts")
                .register(registry),
            seals: MetricInfo::new("seal_up", "1 while the last call to this seal has succeeded")
                .by(&["seal"])
                .shows(&[Encrypted])
                .alert("holdfast_seal_up == 0 for 5 minutes; admin keys status says why")
                .register(registry),
            oldest_epoch: MetricInfo::new("oldest_epoch_timestamp", "When the oldest key epoch that is not destroyed began, in Unix time; 0 while no schedule, rotation or erasure waits for its destruction")
                .in_unit(Unit::Seconds)
                .shows(&[Erased])
                .alert("more than 29 days ago: erasures do not become final in time")
                .register(registry),
            pending_keys: MetricInfo::new("keys_pending", "At most so many keys wait for their rewrap in the groups that this node leads")
                .shows(&[Erased])
                .register(registry),
            cosigner_failures: MetricInfo::new("audit_witness_failures", "Checkpoints that a cosigner has not cosigned")
                .shows(&[Audited])
                .alert("a steady rise: a cosigner is down, or has seen another log")
                .register(registry),
            activity: Activity::default(),
        };
        metrics.create_series();
        metrics
    }

    /// Creates the series that rules and dashboards read. All pairs of a method and a code would be over 6,000.
    fn create_series(&self) {
        let create_requests = |method: &str, code: &str| {
            let labels = [("method", method.to_owned()), ("code", code.to_owned())];
            drop(self.requests.get_or_create(&labels));
        };

        let methods = METHODS.iter().chain([&Method::READ_PUBLIC_LOG]);
        for method in methods.filter(|method| !method.is_probe && method.access != Access::Operator)
        {
            drop(self.request_seconds.get_or_create(&[("method", method.name())]));
            create_requests(method.name(), OK);
            for code in Code::ALL.iter().filter(|code| code.class() == Class::Cluster) {
                create_requests(method.name(), code.name());
            }
        }

        for code in Code::ALL.iter().map(|code| code.name()).chain([OK]) {
            drop(self.responses.get_or_create(&[("code", code.to_owned())]));
            for method in BACKUP_METHODS {
                create_requests(method, code);
            }
        }

        for kind in ["device", "recovery"] {
            drop(self.sessions.get_or_create(&[("kind", kind)]));
        }
        for outcome in ["answered", "lost"] {
            drop(self.forwarded.get_or_create(&[("outcome", outcome)]));
        }
    }

    /// Counts a response and its latency; `code` is an error code or `ok`.
    pub fn answered(&self, method: &'static str, code: String, latency: Duration) {
        self.responses.get_or_create(&[("code", code.clone())]).inc();
        self.requests.get_or_create(&[("method", method.to_owned()), ("code", code)]).inc();
        self.request_seconds.get_or_create(&[("method", method)]).observe(latency.as_secs_f64());
    }

    /// Counts a session of a `device` or by `recovery`.
    pub(crate) fn session_opened(&self, kind: &'static str) {
        self.sessions.get_or_create(&[("kind", kind)]).inc();
    }

    /// Counts a request that was forwarded to another node.
    pub fn forwarded(&self, is_answered: bool) {
        let outcome = if is_answered { "answered" } else { "lost" };
        self.forwarded.get_or_create(&[("outcome", outcome)]).inc();
    }

    /// Sets when the last backups were taken and verified, in Unix milliseconds.
    pub(crate) fn backups(&self, [taken, verified]: [Option<u64>; 2]) {
        let seconds = |time_ms: Option<u64>| time_ms.unwrap_or_default() as f64 / 1_000.0;
        self.backup_taken.set(seconds(taken));
        self.backup_verified.set(seconds(verified));
    }

    pub(crate) fn lease(&self, seal: &str, lease: Option<kms::Lease>, is_failing: bool) {
        let label = [("seal", seal.to_owned())];
        self.token_failing.get_or_create(&label).set(is_failing.into());
        let times = [lease.map(|lease| lease.remaining), lease.map(|lease| lease.full)];
        for (gauges, time) in [&self.token_remaining, &self.token_lease].into_iter().zip(times) {
            match time {
                Some(time) => drop(gauges.get_or_create(&label).set(time.as_secs_f64())),
                None => drop(gauges.remove(&label)),
            }
        }
    }

    pub(crate) fn keys(&self, seals: &[SealHealth], oldest_epoch_ms: Option<u64>, pending: u64) {
        for seal in seals {
            self.seals
                .get_or_create(&[("seal", seal.name.clone())])
                .set(seal.error.is_empty().into());
        }
        self.oldest_epoch.set(oldest_epoch_ms.unwrap_or_default() as f64 / 1_000.0);
        self.pending_keys.set(pending.try_into().unwrap_or(i64::MAX));
    }

    /// Sets the stored audit leaves and the number of wallets of a group on this node.
    pub(crate) fn group_size(&self, group: GroupId, leaves: Range<u64>, wallets: u64) {
        for (gauge, count) in [
            (&self.expired_leaves, leaves.start),
            (&self.leaves, leaves.end),
            (&self.wallets, wallets),
        ] {
            gauge.get_or_create(&[("group", group.0)]).set(count.try_into().unwrap_or(i64::MAX));
        }
    }

    /// Removes the sizes of a group that this node does not hold.
    pub(crate) fn remove_group(&self, group: GroupId) {
        for gauge in [&self.expired_leaves, &self.leaves, &self.wallets] {
            gauge.remove(&[("group", group.0)]);
        }
    }
}

/// Adds one to a gauge until it is dropped.
pub struct StreamCount(IntGauge);

impl StreamCount {
    /// Counts one more stream.
    pub fn new(gauge: &IntGauge) -> Self {
        gauge.inc();
        Self(gauge.clone())
    }
}

impl Drop for StreamCount {
    fn drop(&mut self) {
        self.0.dec();
    }
}
