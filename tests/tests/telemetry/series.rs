//! Every series of a counter or histogram that the shipped rules and dashboards can select exists from the start.
//!
//! `rate()` and `increase()` miss everything that a series counted before its first scrape.

use credentials::verify::Reason;
use net::metrics::Known;
use regex::Regex;
use services::error::Code;
use services::methods::{METHODS, Method};
use std::{collections::BTreeSet, fs};
use tests::{ClusterPlan, tools::repository};

/// The labels of one series, in the order in which a process shows them.
type Labels = Vec<(&'static str, String)>;

/// The rules and the dashboards as one text.
fn queries() -> String {
    let mut queries = fs::read_to_string(repository("deploy/monitoring/alerts.yml")).unwrap();
    for file in testkit::files_below(&repository("deploy/monitoring/dashboards")).unwrap() {
        queries += &fs::read_to_string(file).unwrap().replace("\\\"", "\"");
    }
    queries
}

/// All series that a metric can get on a node with the groups 0 to 2, or on a verifier.
fn possible_series(metric: &Known) -> Vec<Labels> {
    let methods = METHODS.iter().chain([&Method::READ_LOG]).map(Method::name).chain(["unknown"]);
    let codes = Code::ALL.iter().map(|code| code.name()).chain(["ok"]);
    let values: Vec<Vec<&str>> = match metric.name().as_str() {
        _ if metric.about.labels.is_empty() => vec![vec![]],
        _ if metric.about.labels == ["group"] => vec![vec!["0"], vec!["1"], vec!["2"]],
        "holdfast_requests_total" => {
            methods.flat_map(|method| codes.clone().map(move |code| vec![method, code])).collect()
        }
        "holdfast_request_seconds" => methods.map(|method| vec![method]).collect(),
        "holdfast_responses_total" => codes.map(|code| vec![code]).collect(),
        "holdfast_sessions_opened_total" => vec![vec!["device"], vec!["recovery"]],
        "holdfast_forwarded_total" => vec![vec!["answered"], vec!["lost"]],
        "holdfast_verifier_results_total" => {
            let reasons = Reason::ALL.iter();
            reasons.map(|reason| vec![reason.outcome().as_str(), reason.code()]).collect()
        }
        name => panic!("a rule or dashboard reads {name}; list the values of its labels here"),
    };
    let with_names = |values: Vec<&str>| {
        metric.about.labels.iter().copied().zip(values.into_iter().map(str::to_owned)).collect()
    };
    values.into_iter().map(with_names).collect()
}

/// The series of a metric that the matchers of a selector accept. A variable of a dashboard accepts every value.
fn selected_series(metric: &Known, matchers: &str) -> Vec<Labels> {
    let mut series = possible_series(metric);
    let matcher = Regex::new(r#"(\w+)\s*(=~|!~|!=|=)\s*"([^"$]*)""#).unwrap();
    for found in matcher.captures_iter(matchers) {
        let (_, [label, operator, text]) = found.extract();
        let pattern = if operator.ends_with('~') { text.to_owned() } else { regex::escape(text) };
        let pattern = Regex::new(&format!("^(?:{pattern})$")).unwrap();
        let must_match = operator.starts_with('=');
        series.retain(|labels| {
            labels
                .iter()
                .all(|(name, value)| *name != label || pattern.is_match(value) == must_match)
        });
    }
    series
}

/// The beginning of the line of each series that the queries read from these counters and histograms.
fn series_read(queries: &str, metrics: &[Known]) -> BTreeSet<String> {
    let mut read = BTreeSet::new();
    for metric in metrics.iter().filter(|metric| metric.kind != "gauge") {
        let name = metric.name();
        let selector = Regex::new(&format!(r"\b{name}(?:_bucket|_count|_sum)?\b(\{{[^}}]*\}})?"));
        // The series of a histogram with the same labels appear together.
        let suffix = if metric.kind == "histogram" { "_count" } else { "" };
        for found in selector.unwrap().captures_iter(queries) {
            let matchers = found.get(1).map_or("", |matchers| matchers.as_str());
            let series = selected_series(metric, matchers);
            assert!(!series.is_empty(), "{} selects nothing", &found[0]);
            for labels in series {
                let pairs: Vec<String> =
                    labels.iter().map(|(name, value)| format!("{name}=\"{value}\"")).collect();
                read.insert(format!("{name}{suffix}{{{}}}", pairs.join(",")).replace("{}", ""));
            }
        }
    }
    read
}

/// Asserts that a scrape has every series that the queries read. `example` must be among those.
fn assert_complete(scrape: &str, metrics: &[Known], example: &str) {
    let shown: BTreeSet<String> =
        scrape.lines().filter_map(|line| Some(line.rsplit_once(' ')?.0.to_owned())).collect();
    let read = series_read(&queries(), metrics);

    assert!(read.contains(example), "no query reads {example}");
    let missing: Vec<&String> = read.difference(&shown).collect();
    assert!(missing.is_empty(), "create these series at the start, or read fewer: {missing:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_has_every_series_that_rules_and_dashboards_read() {
    let cluster = ClusterPlan::of(1).fixed_groups(1).with_metrics().start().await;

    let scrape = cluster.metrics(0).await.unwrap();

    let failed_pushes = r#"holdfast_requests_total{method="Wallets/Push",code="unavailable"}"#;
    assert_complete(&scrape, node::metrics::all().known(), failed_pushes);
    let series = scrape.lines().filter(|line| !line.starts_with('#')).count();
    assert!(series < 2_000, "a new node has {series} series");
}

#[tokio::test]
async fn a_new_verifier_has_every_series_that_rules_and_dashboards_read() {
    let verifier = verifier::Verifier::new(Default::default()).unwrap();

    let scrape = verifier.metrics().prometheus().unwrap();

    let stale = r#"holdfast_verifier_results_total{result="unknown",reason="status_list_stale"}"#;
    assert_complete(&scrape, verifier.metrics().known(), stale);
}
