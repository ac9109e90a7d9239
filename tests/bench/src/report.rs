//! Output: all figures as JSON, a Markdown table for docs/performance.md, and a plot.

use crate::{
    compare::{COMPARED, Measured, median, range},
    embedding::Embedding,
    hardening::Hardening,
    holdfast::Alone,
    key_value::KeyValueFigures,
    plan::Plan,
    presentations::Presentations,
    puts::Puts,
    slow_links::SlowLinks,
    slow_reads::SlowReads,
    text::{commit, machine, number},
    workload::Spread,
};
use serde_json::{Value, json};
use std::fmt::Write;
use time::OffsetDateTime;

/// Everything that was measured.
pub(crate) struct Results {
    pub(crate) plan: Plan,
    pub(crate) spread: Spread,
    pub(crate) measured: Measured,
    /// Figures without a counterpart in etcd, unless they were left out.
    pub(crate) alone: Option<Alone>,
    /// The cost of HSM, audit export and signatures, unless it was left out.
    pub(crate) hardening: Option<Hardening>,
    /// The costs of a back end, unless they were left out.
    pub(crate) embedding: Option<Embedding>,
    /// The key-value calls, unless they were left out.
    pub(crate) key_value: Option<KeyValueFigures>,
    /// The speed of verification, unless it was left out.
    pub(crate) credentials: Option<Presentations>,
    /// The transfers over slow links, unless they were left out.
    pub(crate) puts: Option<Puts>,
    pub(crate) slow_links: Option<SlowLinks>,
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
            "alone": self.alone,
            "hardening": self.hardening.as_ref().map(|hardening| hardening.json(&self.plan)),
            "embedding": self.embedding.as_ref().map(|embedding| embedding.json(&self.plan)),
            "key_value": self.key_value.as_ref().map(|figures| figures.json(&self.plan)),
            "credentials": self.credentials.as_ref().map(|figures| figures.json(&self.plan)),
            "puts": self.puts.as_ref().map(|puts| puts.json(&self.plan)),
            "slow_links": self.slow_links.as_ref().map(SlowLinks::json),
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
                    .map(|peer| range(compared.ratios(&measured.holdfast, peer)));
                row(compared.label, medians, ratios);
            }
        }
        if let Some(alone) = &self.alone {
            for (label, value) in alone.rows() {
                row(&label, [value, None, None], ["–"; 2].map(String::from));
            }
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
        if let Some(slow_links) = &self.slow_links {
            text = text + "\n" + &slow_links.markdown();
        }
        if let Some(slow_reads) = &self.slow_reads {
            text = text + "\n" + &slow_reads.markdown();
        }
        text + "\n![Holdfast, etcd and Vault](../tests/bench/results.svg)\n"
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

    /// Bars of all systems for each compared figure, scaled to the longest one.
    pub(crate) fn svg(&self) -> String {
        const ROW: usize = 60;
        const BARS: [(usize, &str, &str); 3] =
            [(4, "Holdfast", "#2a7de1"), (20, "etcd", "#e1902a"), (36, "Vault", "#8a8f98")];
        let mut text = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"760\" height=\"{}\" \
             font-family=\"sans-serif\" font-size=\"12\" fill=\"#777\">\n",
            COMPARED.len() * ROW
        );
        for (number_of_row, compared) in COMPARED.iter().enumerate() {
            let medians = self.measured.medians(compared);
            let longest = medians.iter().flatten().fold(f64::MIN_POSITIVE, |a, b| a.max(*b));
            let top = number_of_row * ROW;
            let _ = writeln!(text, "<text x=\"0\" y=\"{}\">{}</text>", top + 31, compared.label);
            for (median, (offset, name, color)) in medians.into_iter().zip(BARS) {
                let Some(median) = median else { continue };
                let (y, width) = (top + offset, 300.0 * median / longest);
                let _ = writeln!(
                    text,
                    "<rect x=\"290\" y=\"{y}\" width=\"{width:.0}\" height=\"14\" fill=\"{color}\"/>\
                     <text x=\"{:.0}\" y=\"{}\">{name} {}</text>",
                    296.0 + width,
                    y + 11,
                    number(median)
                );
            }
        }
        text + "</svg>\n"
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
            alone: None,
            hardening: None,
            embedding: None,
            key_value: None,
            credentials: None,
            slow_links: None,
            slow_reads: None,
            puts: None,
        }
    }

    #[test]
    fn the_table_and_the_plot_show_all_systems() {
        let (etcd, vault) = (vec![round(1_000.0)], vec![round(500.0)]);
        let results = results(Measured { etcd, vault, ..Measured::default() });
        let row = "| pushes/s, 64 clients | 1,500 | 1,000 | 500 | 1.5 | 3.0 |\n";
        assert!(results.markdown().contains(row), "{}", results.markdown());
        assert!(results.svg().contains("etcd 1,000</text>"), "{}", results.svg());
        assert!(results.svg().contains("Vault 500</text>"), "{}", results.svg());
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
