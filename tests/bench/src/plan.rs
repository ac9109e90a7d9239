//! The workloads that both systems run.

use ops::cluster::{Options, Scratch};
use ops::load::Figures;
use std::{collections::BTreeMap, path::Path};

/// Settings that both systems share.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Plan {
    /// Number of rounds. Each measures both systems on new clusters.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(crate) rounds: u32,
    /// Duration of each measurement, in seconds.
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub(crate) seconds: u64,
    /// Size of a value, in bytes.
    #[arg(long, value_name = "B", default_value_t = 512, value_parser = clap::value_parser!(u32).range(1..=65_536))]
    pub(crate) size: u32,
    /// Number of wallet groups at bootstrap; 0 for the server's default.
    #[arg(long, value_name = "N", default_value_t = 0, conflicts_with = "scale")]
    pub(crate) wallet_groups: u32,
}

impl Plan {
    /// Options of a Holdfast cluster with three nodes.
    pub(crate) fn cluster(&self, program: &Path, scratch: &Scratch) -> anyhow::Result<Options> {
        let options = Options::dev(3, program.to_owned(), scratch.path().join("cluster"))?;
        Ok(Options { wallet_groups: self.wallet_groups, ..options })
    }
}

/// The operation that a client repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Holdfast: a push. etcd: a put, or a transaction of several.
    Write,
    /// A linearizable read of a value. Holdfast: a pull that returns a changed record.
    Read,
}

/// Operations of many clients at once.
#[derive(Debug)]
pub(crate) struct Workload {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) clients: u32,
    /// Values in one operation.
    pub(crate) records: u32,
}

pub(crate) const WORKLOADS: [Workload; 5] = [
    Workload { name: "push_1", kind: Kind::Write, clients: 1, records: 1 },
    Workload { name: "push_64", kind: Kind::Write, clients: 64, records: 1 },
    Workload { name: "push_256", kind: Kind::Write, clients: 256, records: 1 },
    Workload { name: "records16_64", kind: Kind::Write, clients: 64, records: 16 },
    Workload { name: "pull_64", kind: Kind::Read, clients: 64, records: 1 },
];

/// Figures of one system in one round, by the name of the workload.
pub(crate) type Round = BTreeMap<String, Figures>;
