//! The workloads of the comparison, and the order in which they use the wallets.

use ops::load::Figures;
use rand::Rng;
use std::{
    collections::BTreeMap,
    ops::Range,
    sync::atomic::{AtomicUsize, Ordering},
};

/// The operation that a client repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A write of this number of values. Holdfast: a push. etcd: a put, or a transaction of several.
    Write(usize),
    /// A read of a value. Holdfast: a pull that returns a changed record.
    Read,
    /// A write of one value on a new connection.
    DeviceWrite,
    /// A read on a new connection, without a session.
    DeviceRead,
    /// No connections and no requests.
    Idle,
}

impl Kind {
    pub(crate) fn writes(self) -> bool {
        matches!(self, Kind::Write(_) | Kind::DeviceWrite)
    }
}

/// Operations of many clients at once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) clients: usize,
    /// Operations per second; `None` for a closed loop.
    pub(crate) rate: Option<u32>,
    /// Whether the nodes reach each other through delaying proxies.
    pub(crate) is_delayed: bool,
    /// Its duration, as a multiple of `--seconds`.
    pub(crate) length: u64,
}

const fn closed_loop(name: &'static str, kind: Kind, clients: usize) -> Workload {
    Workload { name, kind, clients, rate: None, is_delayed: false, length: 1 }
}

pub(crate) const PUSH_64: Workload = closed_loop("push_64", Kind::Write(1), 64);

pub(crate) const WORKLOADS: [Workload; 8] = [
    // Its written bytes must include flushes and compactions.
    Workload { length: 4, ..PUSH_64 },
    closed_loop("records16_64", Kind::Write(16), 64),
    closed_loop("push_1", Kind::Write(1), 1),
    closed_loop("device_push", Kind::DeviceWrite, 64),
    closed_loop("pull_64", Kind::Read, 64),
    closed_loop("device_pull", Kind::DeviceRead, 64),
    closed_loop("idle", Kind::Idle, 0),
    // Its slowest pushes must include those beside flushes and compactions.
    Workload { name: "push_3ms", rate: Some(500), is_delayed: true, length: 6, ..PUSH_64 },
];

/// The data over which the comparison spreads its operations.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Spread {
    /// Number of wallets in the comparison.
    #[arg(id = "spread", long = "spread", value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(256..))]
    pub(crate) wallets: u32,
    /// Records in each of them. The other systems get as many keys.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u8).range(1..))]
    pub(crate) records: u8,
}

/// One run of a workload.
#[derive(Clone, serde::Serialize)]
pub(crate) struct Sample {
    #[serde(flatten)]
    pub(crate) figures: Figures,
    /// By all nodes, for each operation.
    pub(crate) written_bytes: Option<u64>,
    /// Of the largest node, at the end.
    pub(crate) disk_bytes: Option<u64>,
}

/// Figures of one system in one round, by the name of the workload.
pub(crate) type Round = BTreeMap<String, Sample>;

/// Chooses the wallet of each operation in turn, across all workloads and rounds, and its records at random.
///
/// A pull always returns one record. So writes of several records have further wallets of their own, and so do devices
/// that pull into an old copy.
pub(crate) struct RoundRobin {
    pub(crate) wallets: usize,
    records: usize,
    /// The operations so far, for each of the three sets of wallets.
    turns: [AtomicUsize; 3],
}

impl RoundRobin {
    pub(crate) fn new(spread: Spread) -> Self {
        let wallets = spread.wallets as usize;
        Self { wallets, records: spread.records.into(), turns: Default::default() }
    }

    /// Number of wallets to create.
    pub(crate) fn total(&self) -> usize {
        self.wallets + 2 * self.further()
    }

    fn further(&self) -> usize {
        (self.wallets / 20).max(PUSH_64.clients)
    }

    pub(crate) fn next_wallet(&self, kind: Kind) -> usize {
        let turn = |set: usize| self.turns[set].fetch_add(1, Ordering::Relaxed);
        match kind {
            Kind::Write(2..) => self.wallets + turn(1) % self.further(),
            Kind::DeviceRead => self.wallets + self.further() + turn(2) % self.further(),
            _ => turn(0) % self.wallets,
        }
    }

    /// The numbers of so many records. If the wallet has fewer, a write adds the rest.
    pub(crate) fn random_records(&self, count: usize) -> Range<usize> {
        let first = rand::random_range(0..=self.records.saturating_sub(count));
        first..first + count
    }
}

pub(crate) fn random_bytes(size: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    rand::rng().fill_bytes(&mut bytes);
    bytes
}

#[test]
fn wallets_take_turns_and_some_operations_have_their_own() {
    let order = RoundRobin::new(Spread { wallets: 2_000, records: 10 });

    for (kind, wallets) in [
        (Kind::Write(1), 0..2_000),
        (Kind::Write(16), 2_000..2_100),
        (Kind::DeviceRead, 2_100..order.total()),
    ] {
        let chosen = (0..4_000).map(|_| order.next_wallet(kind));
        assert!(chosen.eq(wallets.cycle().take(4_000)), "{kind:?}");
    }
}

#[test]
fn writes_choose_among_all_records() {
    let order = RoundRobin::new(Spread { wallets: 2_000, records: 10 });

    let chosen: std::collections::BTreeSet<usize> =
        (0..1_000).flat_map(|_| order.random_records(1)).collect();

    assert!(chosen.into_iter().eq(0..10));
    assert_eq!(order.random_records(16), 0..16);
}
