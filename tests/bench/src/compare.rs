//! Medians and ratios of the rounds.

use crate::plan::Round;
use ops::load::Figures;
use std::collections::BTreeMap;

/// A figure of both systems.
pub(crate) struct Compared {
    /// Name of the ratio.
    pub(crate) name: &'static str,
    /// Name in tables and plots.
    pub(crate) label: &'static str,
    workload: &'static str,
    figure: fn(&Figures) -> Option<f64>,
}

pub(crate) const COMPARED: [Compared; 8] = [
    Compared {
        name: "node_cpu_push_64",
        label: "node CPU per push, 64 clients, µs",
        workload: "push_64",
        figure: |figures| figures.cpu_us_nodes,
    },
    Compared {
        name: "client_cpu_push_64",
        label: "client CPU per push, 64 clients, µs",
        workload: "push_64",
        figure: |figures| figures.cpu_us_client,
    },
    Compared {
        name: "push_64",
        label: "pushes/s, 64 clients",
        workload: "push_64",
        figure: |figures| Some(figures.per_second),
    },
    Compared {
        name: "push_256",
        label: "pushes/s, 256 clients",
        workload: "push_256",
        figure: |figures| Some(figures.per_second),
    },
    Compared {
        name: "records16_64",
        label: "records/s, 16 in each push, 64 clients",
        workload: "records16_64",
        figure: |figures| Some(figures.per_second * 16.0),
    },
    Compared {
        name: "p50_1",
        label: "p50 of a push, 1 client, ms",
        workload: "push_1",
        figure: |figures| Some(figures.p50_ms),
    },
    Compared {
        name: "pull_64",
        label: "pulls/s of a changed record, 64 clients",
        workload: "pull_64",
        figure: |figures| Some(figures.per_second),
    },
    Compared {
        name: "node_cpu_pull_64",
        label: "node CPU per pull, 64 clients, µs",
        workload: "pull_64",
        figure: |figures| figures.cpu_us_nodes,
    },
];

impl Compared {
    fn of(&self, round: &Round) -> Option<f64> {
        (self.figure)(round.get(self.workload)?)
    }

    /// Median over the rounds of one system. `None` if it was not measured.
    pub(crate) fn median(&self, rounds: &[Round]) -> Option<f64> {
        median(rounds.iter().filter_map(|round| self.of(round)))
    }

    /// Median of the ratios of each round, ours divided by etcd's. Noise in a whole round cancels out.
    pub(crate) fn ratio(&self, ours: &[Round], etcd: &[Round]) -> Option<f64> {
        let pairs = ours.iter().zip(etcd);
        median(pairs.filter_map(|(ours, etcd)| Some(self.of(ours)? / self.of(etcd)?)))
    }
}

/// All ratios by name; empty without etcd.
pub(crate) fn ratios(ours: &[Round], etcd: &[Round]) -> BTreeMap<&'static str, f64> {
    let ratio = |compared: &Compared| Some((compared.name, compared.ratio(ours, etcd)?));
    COMPARED.iter().filter_map(ratio).collect()
}

/// The middle value, or the mean of the two in the middle.
pub(crate) fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let upper = *values.get(values.len() / 2)?;
    Some(if values.len() % 2 == 1 { upper } else { (values[values.len() / 2 - 1] + upper) / 2.0 })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::plan::WORKLOADS;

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
            memory_mib_nodes: None,
        };
        WORKLOADS.iter().map(|workload| (workload.name.to_owned(), figures.clone())).collect()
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
        let (ours, etcd) =
            ([round(200.0), round(100.0), round(220.0)], [100.0, 50.0, 100.0].map(round));
        let ratios: Vec<f64> = ratios(&ours, &etcd).into_values().collect();
        assert_eq!(ratios, [2.0; COMPARED.len()]);
    }
}
