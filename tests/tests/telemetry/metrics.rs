//! Every metric of a node is documented, and scrapers can read it.
//!
//! `docs/metrics.md` is generated from the registered metrics: run this test with `HOLDFAST_BLESS=1` to
//! write it again.

use net::metrics::{Guarantee, Known};
use std::{
    collections::BTreeSet,
    env, fs,
    io::Write,
    path::PathBuf,
    process::{Child, Stdio},
};
use tests::{ClusterPlan, push_record, until};

const INTRODUCTION: &str = "# Metrics

<!-- Generated: HOLDFAST_BLESS=1 cargo test -p holdfast-tests --test clusters telemetry:: -->

All metrics of a node, by the [guarantee](guarantees.md) that they measure. The format is Prometheus text 0.0.4, or
OpenMetrics 1.0 if the client accepts it. [Monitoring](operating/monitoring.md#alerts) says how to read them.

No label names a wallet, a member or a caller. Group 0 is the cluster's own; wallets are in groups from 2 on. Counters
start at zero with the process. Each series of a counter or histogram that the shipped alerts and dashboards read exists
from the start, so `rate()` sees its first increase. Other series with labels appear with their first value. Servers
cannot count what clients detect (G5); `code` is the [error code](errors.md) of refused requests.
";

fn row(metric: &Known) -> String {
    let or_dash = |text: String| if text.is_empty() { "–".to_owned() } else { text };
    let cell = |text: &str| or_dash(text.replace('|', "\\|"));
    let labels: Vec<String> =
        metric.about.labels.iter().map(|label| format!("`{label}`")).collect();
    let others: Vec<&str> = metric.about.shows.iter().skip(1).map(|other| number(*other)).collect();
    let others =
        if others.is_empty() { others.concat() } else { format!(" (also {})", others.join(", ")) };
    format!(
        "| `{}` | {} | {} | {} | {}{others} | {} |\n",
        metric.name(),
        metric.kind,
        cell(metric.about.unit.as_ref().map_or("", |unit| unit.as_str())),
        or_dash(labels.join(", ")),
        cell(metric.about.help),
        cell(metric.about.alert),
    )
}

fn number(guarantee: Guarantee) -> &'static str {
    guarantee.name().split(' ').next().unwrap()
}

fn verifier_metrics() -> Vec<Known> {
    verifier::Verifier::new(Default::default()).unwrap().metrics().known().to_vec()
}

fn page(known: &[Known]) -> String {
    let mut page = INTRODUCTION.to_owned();
    let mut section = |title: &str, known: &[Known], guarantee: Option<Guarantee>| {
        let rows = known.iter().filter(|metric| metric.about.shows.first() == guarantee.as_ref());
        let rows: String = rows.map(row).collect();
        if !rows.is_empty() {
            let head =
                "| name | type | unit | labels | meaning | alert |\n|---|---|---|---|---|---|\n";
            page += &format!("\n## {title}\n\n{head}{rows}");
        }
    };
    Guarantee::ALL
        .into_iter()
        .for_each(|guarantee| section(guarantee.name(), known, Some(guarantee)));
    section("Load", known, None);
    section("Verifiers, on their port `metrics_listen`", &verifier_metrics(), None);
    page
}

/// A sample of every metric, also of those that appear in rare cases only.
fn samples(known: &[Known]) -> String {
    let sample = |metric: &Known| {
        let (name, kind) = (metric.name(), metric.kind);
        let values = match kind {
            "histogram" => {
                format!("{name}_bucket{{le=\"+Inf\"}} 1\n{name}_sum 1\n{name}_count 1\n")
            }
            _ => format!("{name} 1\n"),
        };
        format!("# HELP {name} {}\n# TYPE {name} {kind}\n{values}", metric.about.help)
    };
    known.iter().map(sample).collect()
}

#[test]
fn the_page_describes_all_metrics() {
    let registry = node::metrics::all();
    for guarantee in Guarantee::ALL.into_iter().filter(|guarantee| *guarantee != Guarantee::Erased)
    {
        let is_measured = registry.known().iter().any(|one| one.about.shows.contains(&guarantee));
        assert!(is_measured, "no metric for {}", guarantee.name());
    }
    let file = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../docs/metrics.md");
    let expected = page(registry.known());
    if env::var_os("HOLDFAST_BLESS").is_some() {
        fs::write(&file, &expected).unwrap();
    }
    let bless = "run HOLDFAST_BLESS=1 cargo test -p holdfast-tests --test clusters telemetry::, then read the diff";
    assert_eq!(fs::read_to_string(file).unwrap_or_default(), expected, "{bless}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_show_the_described_metrics() {
    let cluster = ClusterPlan::of(3).with_metrics().start().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    push_record(&mut phone, "one", "to be counted").await;
    cluster.add_device(&code, "tablet").await.pull().await.unwrap();

    let registry = node::metrics::all();
    let find = |name: &str| registry.known().iter().find(|metric| metric.name() == name);
    let mut seen = BTreeSet::new();
    for node in 0..3 {
        let text = until("the node has measured its guarantees", async || {
            let expected =
                ["holdfast_zero_loss 1", "holdfast_self_healing 1", "holdfast_audit_leaves{"];
            let text = cluster.metrics(node).await?;
            expected.iter().all(|line| text.contains(&format!("\n{line}"))).then_some(text)
        })
        .await;
        for sample in text.lines().filter(|line| !line.starts_with('#')) {
            let (series, _value) = sample.rsplit_once(' ').unwrap();
            let (name, labels) = series.split_once('{').unwrap_or((series, ""));
            let part = ["_bucket", "_sum", "_count"].iter().find_map(|end| name.strip_suffix(end));
            let metric = find(name).or_else(|| find(part?));
            let metric = metric.unwrap_or_else(|| panic!("{name} is not described"));
            let (name, help, kind) = (metric.name(), metric.about.help, metric.kind);
            let head = format!("# HELP {name} {help}.\n# TYPE {name} {kind}\n");
            assert!(text.contains(&head), "no {head}");
            let labels = labels.split("\",").filter_map(|label| Some(label.split_once('=')?.0));
            let labels: Vec<&str> = labels.filter(|label| *label != "le").collect();
            assert_eq!(labels, metric.about.labels, "{name}");
            seen.insert(name);
        }
    }
    for name in
        ["holdfast_pushes_acknowledged_total", "holdfast_certificate_expiry_timestamp_seconds"]
    {
        assert!(seen.contains(name), "{name} was not shown");
    }
}

fn assert_accepted(mut promtool: Child, text: &str) {
    promtool.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let output = promtool.wait_with_output().unwrap();
    let findings = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success() && findings.is_empty(), "promtool: {findings}\n{text}");
}

mod system {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn promtool_accepts_the_metrics() {
        let Some(mut promtool) = tests::tools::tool("promtool") else { return };
        let cluster = ClusterPlan::of(1).with_metrics().start().await;
        push_record(&mut cluster.create_wallet("phone").await.0, "one", "counted").await;
        promtool.args(["check", "metrics"]).stdin(Stdio::piped());
        promtool.stdout(Stdio::piped()).stderr(Stdio::piped());
        for text in [
            samples(node::metrics::all().known()),
            samples(&verifier_metrics()),
            cluster.metrics(0).await.unwrap(),
        ] {
            assert_accepted(promtool.spawn().unwrap(), &text);
        }
    }
}
