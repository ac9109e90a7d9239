//! Output: all figures as JSON, a Markdown table for docs/performance.md, and a plot.

use crate::{
    compare::{COMPARED, ratios},
    embedding::Embedding,
    hardening::Hardening,
    holdfast::Alone,
    plan::{Plan, Round},
    presentations::Presentations,
    text::{commit, machine, number},
};
use serde_json::{Value, json};
use std::fmt::Write;
use time::OffsetDateTime;

/// Everything that was measured.
pub(crate) struct Results {
    pub(crate) plan: Plan,
    pub(crate) holdfast: Vec<Round>,
    /// Empty without etcd.
    pub(crate) etcd: Vec<Round>,
    pub(crate) etcd_version: Option<String>,
    /// Figures without a counterpart in etcd, unless they were left out.
    pub(crate) alone: Option<Alone>,
    /// The cost of HSM, audit export and signatures, unless it was left out.
    pub(crate) hardening: Option<Hardening>,
    /// The costs of a back end, unless they were left out.
    pub(crate) embedding: Option<Embedding>,
    /// The speed of verification, unless it was left out.
    pub(crate) credentials: Option<Presentations>,
}

impl Results {
    /// All figures, for `tests/bench/results.json`.
    pub(crate) fn json(&self) -> Value {
        let Plan { rounds, seconds, size, .. } = self.plan;
        json!({
            "date": OffsetDateTime::now_utc().date().to_string(),
            "commit": commit(),
            "machine": machine(),
            "settings": { "rounds": rounds, "seconds": seconds, "size": size },
            "etcd_version": self.etcd_version,
            "ratios": ratios(&self.holdfast, &self.etcd),
            "rounds": { "holdfast": self.holdfast, "etcd": self.etcd },
            "alone": self.alone,
            "hardening": self.hardening.as_ref().map(|hardening| hardening.json(&self.plan)),
            "embedding": self.embedding.as_ref().map(|embedding| embedding.json(&self.plan)),
            "credentials": self.credentials.as_ref().map(|figures| figures.json(&self.plan)),
        })
    }

    /// The section "Comparison with etcd" of docs/performance.md.
    pub(crate) fn markdown(&self) -> String {
        let Plan { rounds, seconds, size, .. } = self.plan;
        let etcd = self.etcd_version.as_deref().unwrap_or("(missing)");
        let mut text = format!(
            "`make bench ARGS=\"--rounds {rounds} --seconds {seconds} --size {size}\"`, {}, {}, {}.\n\n\
             | | Holdfast | etcd {etcd} | ratio |\n|---|---:|---:|---:|\n",
            machine(),
            OffsetDateTime::now_utc().date(),
            commit(),
        );
        let mut row = |label: &str, [ours, etcd, ratio]: [Option<f64>; 3]| {
            let [ours, etcd] = [ours, etcd].map(|value| value.map_or("–".into(), number));
            let ratio = ratio.map_or("–".into(), |ratio| format!("{ratio:.2}"));
            // Writing to a string cannot fail.
            let _ = writeln!(text, "| {label} | {ours} | {etcd} | {ratio} |");
        };
        for compared in &COMPARED {
            let [ours, etcd] = [&self.holdfast, &self.etcd].map(|rounds| compared.median(rounds));
            let ratio = compared.ratio(&self.holdfast, &self.etcd);
            row(compared.label, [ours, etcd, ratio]);
        }
        if let Some(alone) = &self.alone {
            for (label, value) in alone.rows() {
                row(&label, [value, None, None]);
            }
        }
        if let Some(hardening) = &self.hardening {
            text = text + "\n" + &hardening.markdown();
        }
        if let Some(embedding) = &self.embedding {
            text = text + "\n" + &embedding.markdown();
        }
        if let Some(credentials) = &self.credentials {
            text = text + "\n" + &credentials.markdown();
        }
        text + "\n![Holdfast and etcd](../tests/bench/results.svg)\n"
    }

    /// Bars of both systems for each compared figure, scaled to the longer one.
    pub(crate) fn svg(&self) -> String {
        const ROW: usize = 44;
        let mut text = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"760\" height=\"{}\" \
             font-family=\"sans-serif\" font-size=\"12\" fill=\"#777\">\n",
            COMPARED.len() * ROW
        );
        for (number_of_row, compared) in COMPARED.iter().enumerate() {
            let medians = [&self.holdfast, &self.etcd].map(|rounds| compared.median(rounds));
            let longest = medians.iter().flatten().fold(f64::MIN_POSITIVE, |a, b| a.max(*b));
            let top = number_of_row * ROW;
            let _ = writeln!(text, "<text x=\"0\" y=\"{}\">{}</text>", top + 22, compared.label);
            for (median, (offset, name, color)) in
                medians.into_iter().zip([(4, "Holdfast", "#2a7de1"), (20, "etcd", "#e1902a")])
            {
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

    fn results(etcd: Vec<Round>) -> Results {
        let plan = Plan { rounds: 1, seconds: 5, size: 512, wallet_groups: 0 };
        let etcd_version = (!etcd.is_empty()).then(|| "3.4.23".to_owned());
        Results {
            plan,
            holdfast: vec![round(1_500.0)],
            etcd,
            etcd_version,
            alone: None,
            hardening: None,
            embedding: None,
            credentials: None,
        }
    }

    #[test]
    fn the_table_and_the_plot_show_both_systems() {
        let results = results(vec![round(1_000.0)]);
        let row = "| pushes/s, 64 clients | 1,500 | 1,000 | 1.50 |\n";
        assert!(results.markdown().contains(row), "{}", results.markdown());
        assert!(results.svg().contains("etcd 1,000</text>"), "{}", results.svg());
        assert_eq!(results.json()["ratios"]["push_64"], 1.5);
    }

    #[test]
    fn without_etcd_the_table_says_so() {
        let results = results(Vec::new());
        let table = results.markdown();
        assert!(table.contains("| etcd (missing) |"), "{table}");
        assert!(table.contains("| pushes/s, 64 clients | 1,500 | – | – |"), "{table}");
        assert_eq!(results.json()["ratios"], json!({}));
    }
}
