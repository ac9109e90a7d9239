//! Output: all figures as JSON, and Markdown tables for docs/performance.md.

use crate::{
    compare::{COMPARED, Measured, median, range},
    embedding::Embedding,
    hardening::Hardening,
    key_value::KeyValueFigures,
    plan::Plan,
    presentations::Presentations,
    puts::Puts,
    slow_reads::SlowReads,
    text::{commit, machine, number},
    workload::Spread,
};
use ops::load::Figures;
use serde_json::{Value, json};
use std::fmt::Write;
use time::OffsetDateTime;

/// Everything that was measured.
pub(crate) struct Results {
    pub(crate) plan: Plan,
    pub(crate) spread: Spread,
    pub(crate) measured: Measured,
    /// The recovery of a wallet on a new device, unless it was left out.
    pub(crate) recovery: Option<Figures>,
    /// The cost of HSM, audit export and signatures, unless it was left out.
    pub(crate) hardening: Option<Hardening>,
    /// The costs of a back end, unless they were left out.
    pub(crate) embedding: Option<Embedding>,
    /// The key-value calls, unless they were left out.
    pub(crate) key_value: Option<KeyValueFigures>,
    /// The speed of verification, unless it was left out.
    pub(crate) credentials: Option<Presentations>,
    /// The concurrent puts to one wallet, unless they were left out.
    pub(crate) puts: Option<Puts>,
    /// The rates on disks with slow reads, unless they were left out.
    pub(crate) slow_reads: Option<SlowReads>,
}

impl Results {
    /// All figures, for `tests/bench/results.json`.
    pub(crate) fn json(&self) -> Value {
        let Plan { rounds, seconds, size, wallet_groups } = self.plan;
        let Results { spread: Spread { wallets, records }, measured, .. } = self;
        json!({
            "date": OffsetDateTime::now_utc().date().to_string(),
            "commit": commit(),
            "machine": machine(),
            "settings": { "rounds": rounds, "seconds": seconds, "size": size, "peer_size": measured.peer_size, "spread": wallets, "records": records, "wallet_groups": wallet_groups },
            "etcd_version": measured.etcd_version,
            "vault_version": measured.vault_version,
            "ratios": measured.ratios(),
            "rounds": { "holdfast": measured.holdfast, "etcd": measured.etcd, "vault": measured.vault, "baseline": measured.baseline },
            "recovery": self.recovery,
            "hardening": self.hardening.as_ref().map(|hardening| hardening.json(&self.plan)),
            "embedding": self.embedding.as_ref().map(|embedding| embedding.json(&self.plan)),
            "key_value": self.key_value.as_ref().map(|figures| figures.json(&self.plan)),
            "credentials": self.credentials.as_ref().map(|figures| figures.json(&self.plan)),
            "puts": self.puts.as_ref().map(|puts| puts.json(&self.plan)),
            "slow_reads": self.slow_reads.as_ref().map(SlowReads::json),
        })
    }

    /// The tables of docs/performance.md.
    pub(crate) fn markdown(&self) -> String {
        let Plan { rounds, seconds, size, wallet_groups } = self.plan;
        let Results { spread: Spread { wallets, records }, measured, .. } = self;
        let [etcd, vault] = [&measured.etcd_version, &measured.vault_version]
            .map(|version| version.as_deref().unwrap_or("(missing)"));
        let padding = if measured.peer_size > size { " --pad-peers" } else { "" };
        let mut text = format!(
            "`make bench ARGS=\"--rounds {rounds} --seconds {seconds} --size {size} --spread {wallets} \
             --records {records} --wallet-groups {wallet_groups}{padding}\"`, {}, {}, {}.\n\n\
             | | Holdfast | etcd {etcd} | Vault {vault} | ratio to etcd | ratio to Vault |\n\
             |---|---:|---:|---:|---:|---:|\n",
            machine(),
            OffsetDateTime::now_utc().date(),
            commit(),
        );
        let mut row = |label: &str, values: [Option<f64>; 3], ratios: [String; 2]| {
            let values = values.map(|value| value.map_or("–".into(), number));
            // Writing to a string cannot fail.
            let _ = writeln!(text, "| {label} | {} | {} |", values.join(" | "), ratios.join(" | "));
        };
        for compared in &COMPARED {
            if let medians @ [Some(_), ..] = measured.medians(compared) {
                let ratios = [&measured.etcd, &measured.vault]
                    .map(|peer| median_and_range(compared.ratios(&measured.holdfast, peer)));
                row(compared.label, medians, ratios);
            }
        }
        if let Some(recovery) = &self.recovery {
            let label = "p50 of a recovery of 100 credentials, ms";
            row(label, [Some(recovery.p50_ms), None, None], ["–"; 2].map(String::from));
        }
        if !measured.baseline.is_empty() {
            text = text + "\n" + &self.baseline_markdown();
        }
        if let Some(hardening) = &self.hardening {
            text = text + "\n" + &hardening.markdown();
        }
        if let Some(embedding) = &self.embedding {
            text = text + "\n" + &embedding.markdown();
        }
        if let Some(key_value) = &self.key_value {
            text = text + "\n" + &key_value.markdown();
        }
        if let Some(credentials) = &self.credentials {
            text = text + "\n" + &credentials.markdown();
        }
        if let Some(puts) = &self.puts {
            text = text + "\n" + &puts.markdown();
        }
        if let Some(slow_reads) = &self.slow_reads {
            text = text + "\n" + &slow_reads.markdown();
        }
        text
    }

    fn baseline_markdown(&self) -> String {
        let Measured { holdfast, baseline, .. } = &self.measured;
        let mut text =
            "| | baseline | median ratio to it | all rounds |\n|---|---:|---:|---:|\n".to_owned();
        for compared in &COMPARED {
            let ratios = || compared.ratios(holdfast, baseline);
            if let Some((value, ratio)) = compared.median(baseline).zip(median(ratios())) {
                let label = compared.label;
                let _ = writeln!(
                    text,
                    "| {label} | {} | {ratio:.2} | {} |",
                    number(value),
                    range(ratios())
                );
            }
        }
        text
    }
}

fn median_and_range(ratios: impl Iterator<Item = f64>) -> String {
    let ratios: Vec<f64> = ratios.collect();
    match median(ratios.iter().copied()) {
        Some(median) => format!("{median:.2} ({})", range(ratios.into_iter())),
        None => "–".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::tests::round;

    fn results(peers: Measured) -> Results {
        let plan = Plan { rounds: 1, seconds: 5, size: 512, wallet_groups: 0 };
        Results {
            plan,
            spread: Spread { wallets: 1_000, records: 10 },
            measured: Measured { holdfast: vec![round(1_500.0)], ..peers },
            recovery: None,
            hardening: None,
            embedding: None,
            key_value: None,
            credentials: None,
            slow_reads: None,
            puts: None,
        }
    }

    #[test]
    fn the_table_shows_all_systems() {
        let (etcd, vault) = (vec![round(1_000.0)], vec![round(500.0)]);
        let results = results(Measured { etcd, vault, ..Measured::default() });
        let row = "| pushes/s, 64 clients | 1,500 | 1,000 | 500 | 1.50 (1.5) | 3.00 (3.0) |\n";
        assert!(results.markdown().contains(row), "{}", results.markdown());
        let ratios = &results.json()["ratios"];
        for name in ["push_64", "node_cpu_device_pull", "p50_3ms", "p99_3ms"] {
            assert_eq!(ratios[name], 1.5, "{name}");
        }
        assert_eq!(ratios["push_64_vault"], 3.0);
    }

    #[test]
    fn a_baseline_gets_a_table_of_its_own() {
        let results = results(Measured { baseline: vec![round(2_000.0)], ..Measured::default() });

        let row = "| pushes/s, 64 clients | 2,000 | 0.75 | 0.8 |\n";
        assert!(results.markdown().contains(row), "{}", results.markdown());
        assert_eq!(results.json()["ratios"]["push_64_baseline"], 0.75);
    }

    #[test]
    fn without_etcd_the_table_says_so() {
        let results = results(Measured::default());
        let table = results.markdown();
        assert!(table.contains("| etcd (missing) |"), "{table}");
        assert!(table.contains("| pushes/s, 64 clients | 1,500 | – | – |"), "{table}");
        assert_eq!(results.json()["ratios"], json!({}));
    }
}
