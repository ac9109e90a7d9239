//! Medians and ratios of the rounds.

use crate::workload::{Round, Sample};
use std::collections::BTreeMap;

/// A figure of each system.
pub(crate) struct Compared {
    /// Name of the ratio.
    pub(crate) name: &'static str,
    /// Name in tables.
    pub(crate) label: &'static str,
    workload: &'static str,
    figure: fn(&Sample) -> Option<f64>,
}

pub(crate) const COMPARED: [Compared; 17] = [
    Compared {
        name: "node_cpu_push_64",
        label: "node CPU per push, 64 clients, µs",
        workload: "push_64",
        figure: |sample| sample.figures.cpu_us_nodes,
    },
    Compared {
        name: "client_cpu_push_64",
        label: "client CPU per push, 64 clients, µs",
        workload: "push_64",
        figure: |sample| sample.figures.cpu_us_client,
    },
    Compared {
        name: "push_64",
        label: "pushes/s, 64 clients",
        workload: "push_64",
        figure: |sample| Some(sample.figures.per_second),
    },
    Compared {
        name: "records16_64",
        label: "records/s, 16 in each push, 64 clients",
        workload: "records16_64",
        figure: |sample| Some(sample.figures.per_second * 16.0),
    },
    Compared {
        name: "p50_1",
        label: "p50 of a push, 1 client, ms",
        workload: "push_1",
        figure: |sample| Some(sample.figures.p50_ms),
    },
    Compared {
        name: "pull_64",
        label: "pulls/s of a changed record, 64 clients",
        workload: "pull_64",
        figure: |sample| Some(sample.figures.per_second),
    },
    Compared {
        name: "node_cpu_pull_64",
        label: "node CPU per pull, 64 clients, µs",
        workload: "pull_64",
        figure: |sample| sample.figures.cpu_us_nodes,
    },
    Compared {
        name: "device_pull",
        label: "devices/s that connect and pull",
        workload: "device_pull",
        figure: |sample| Some(sample.figures.per_second),
    },
    Compared {
        name: "node_cpu_device_pull",
        label: "node CPU per device that pulls, µs",
        workload: "device_pull",
        figure: |sample| sample.figures.cpu_us_nodes,
    },
    Compared {
        name: "device_push",
        label: "devices/s that connect and push",
        workload: "device_push",
        figure: |sample| Some(sample.figures.per_second),
    },
    Compared {
        name: "node_cpu_device_push",
        label: "node CPU per device that pushes, µs",
        workload: "device_push",
        figure: |sample| sample.figures.cpu_us_nodes,
    },
    Compared {
        name: "p50_3ms",
        label: "p50 at 500 pushes/s, 3 ms between nodes, ms",
        workload: "push_3ms",
        figure: |sample| Some(sample.figures.p50_ms),
    },
    Compared {
        name: "p99_3ms",
        label: "p99 at 500 pushes/s, 3 ms between nodes, ms",
        workload: "push_3ms",
        figure: |sample| Some(sample.figures.p99_ms),
    },
    Compared {
        name: "memory_push_64",
        label: "memory of a node, 64 clients push, MiB",
        workload: "push_64",
        figure: memory_mib,
    },
    Compared {
        name: "written_push_64",
        label: "written to three disks per push, KB",
        workload: "push_64",
        figure: |sample| Some(sample.written_bytes? as f64 / 1e3),
    },
    Compared {
        name: "disk_push_64",
        label: "disk of a node, MiB",
        workload: "push_64",
        figure: |sample| Some(sample.disk_bytes? as f64 / f64::from(1 << 20)),
    },
    Compared {
        name: "idle_cpu",
        label: "CPU of three idle nodes, % of one core",
        workload: "idle",
        figure: cpu_percent,
    },
];

/// Resident memory of the node with most of it.
pub(crate) fn memory_mib(sample: &Sample) -> Option<f64> {
    sample.figures.memory_mib_nodes.iter().flatten().copied().reduce(f64::max)
}

/// CPU time of all nodes, in percent of one core.
pub(crate) fn cpu_percent(sample: &Sample) -> Option<f64> {
    Some(
        sample.figures.cpu_us_nodes? * sample.figures.operations as f64
            / sample.figures.seconds
            / 1e4,
    )
}

impl Compared {
    fn of(&self, round: &Round) -> Option<f64> {
        (self.figure)(round.get(self.workload)?)
    }

    /// Median over the rounds of one system. `None` if it was not measured.
    pub(crate) fn median(&self, rounds: &[Round]) -> Option<f64> {
        median(rounds.iter().filter_map(|round| self.of(round)))
    }

    /// The ratio of each round, ours divided by the peer's. Noise in a whole round cancels out.
    pub(crate) fn ratios(&self, ours: &[Round], peer: &[Round]) -> impl Iterator<Item = f64> {
        ours.iter().zip(peer).filter_map(|(ours, peer)| Some(self.of(ours)? / self.of(peer)?))
    }
}

/// The rounds of each system. A missing peer has none, and no version.
#[derive(Default)]
pub(crate) struct Measured {
    pub(crate) holdfast: Vec<Round>,
    pub(crate) etcd: Vec<Round>,
    pub(crate) vault: Vec<Round>,
    /// Another build of Holdfast.
    pub(crate) baseline: Vec<Round>,
    /// Size of a value of etcd and Vault, in bytes.
    pub(crate) peer_size: u32,
    pub(crate) etcd_version: Option<String>,
    pub(crate) vault_version: Option<String>,
}

impl Measured {
    /// The medians of Holdfast, etcd and Vault.
    pub(crate) fn medians(&self, compared: &Compared) -> [Option<f64>; 3] {
        [&self.holdfast, &self.etcd, &self.vault].map(|rounds| compared.median(rounds))
    }

    /// The medians of all ratios, by name. The names of those to Vault and the baseline end in `_vault` and `_baseline`.
    pub(crate) fn ratios(&self) -> BTreeMap<String, f64> {
        let mut ratios = BTreeMap::new();
        for compared in &COMPARED {
            for (peer, suffix) in
                [(&self.etcd, ""), (&self.vault, "_vault"), (&self.baseline, "_baseline")]
            {
                let ratio = median(compared.ratios(&self.holdfast, peer));
                ratios.extend(ratio.map(|ratio| (format!("{}{suffix}", compared.name), ratio)));
            }
        }
        ratios
    }
}

/// The middle value, or the mean of the two in the middle.
pub(crate) fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let upper = *values.get(values.len() / 2)?;
    Some(if values.len() % 2 == 1 { upper } else { (values[values.len() / 2 - 1] + upper) / 2.0 })
}

/// The lowest and the highest ratio. Rounds differ too much for a single figure, or for more digits.
pub(crate) fn range(ratios: impl Iterator<Item = f64>) -> String {
    let mut ratios = Vec::from_iter(ratios);
    ratios.sort_by(f64::total_cmp);
    let (Some(lowest), Some(highest)) = (ratios.first(), ratios.last()) else {
        return "–".into();
    };
    let [lowest, highest] = [lowest, highest].map(|ratio| format!("{ratio:.1}"));
    if lowest == highest { lowest } else { format!("{lowest}–{highest}") }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::workload::WORKLOADS;
    use ops::load::Figures;

    /// A round in which every workload has this rate, latency and CPU time.
    pub(crate) fn round(value: f64) -> Round {
        let figures = Figures {
            seconds: 10.0,
            operations: 1,
            per_second: value,
            p50_ms: value,
            p99_ms: value,
            max_ms: value,
            missed: 0,
            cpu_us_nodes: Some(value),
            cpu_us_client: Some(value),
            memory_mib_nodes: Some(vec![1.0, value]),
        };
        let bytes = Some(value as u64);
        let sample = Sample { figures, written_bytes: bytes, disk_bytes: bytes };
        WORKLOADS.iter().map(|workload| (workload.name.to_owned(), sample.clone())).collect()
    }

    #[test]
    fn half_a_second_of_cpu_time_in_ten_is_five_percent() {
        assert_eq!(cpu_percent(&round(500_000.0)["idle"]), Some(5.0));
    }

    #[test]
    fn the_median_is_in_the_middle() {
        for (values, expected) in [
            (&[][..], None),
            (&[3.0], Some(3.0)),
            (&[9.0, 1.0], Some(5.0)),
            (&[100.0, 1.0, 3.0], Some(3.0)),
            (&[4.0, 2.0, 100.0, 1.0], Some(3.0)),
        ] {
            assert_eq!(median(values.iter().copied()), expected, "{values:?}");
        }
    }

    #[test]
    fn ratios_compare_systems_round_by_round() {
        // The second round had half of the machine.
        let [holdfast, etcd] =
            [[200.0, 100.0, 220.0], [100.0, 50.0, 100.0]].map(|values| values.map(round).into());
        let measured = Measured { holdfast, etcd, ..Measured::default() };
        let ratios: Vec<f64> = measured.ratios().into_values().collect();
        assert_eq!(ratios, [2.0; COMPARED.len()]);
    }
}
