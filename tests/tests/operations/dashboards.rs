//! The dashboards get data from a real Prometheus, and the index template for OpenSearch fits the logs.

use crate::operations::{free_port, http};
use serde_json::{Value, json};
use std::fs;
use tests::{ClusterPlan, Writers, push_record, tools, until};

async fn send(request: reqwest::RequestBuilder) -> Option<Value> {
    serde_json::from_slice(&request.send().await.ok()?.bytes().await.ok()?).ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_index_template_has_every_field_of_the_logs() {
    let plan = ClusterPlan::of(1).setting("log.format", "json");
    let mut cluster = plan.setting("log.filter", "info,api=debug").start().await;
    push_record(&mut cluster.create_wallet("phone").await.0, "one", "logged").await;
    cluster.stop().await;
    let template =
        fs::read(tools::repository("deploy/monitoring/opensearch-template.json")).unwrap();
    let template: Value = serde_json::from_slice(&template).unwrap();

    let log = cluster.log(0);
    assert!(log.contains("event.duration"), "{log}");
    for line in log.lines() {
        for (field, value) in serde_json::from_str::<serde_json::Map<_, _>>(line).unwrap() {
            let kind = &template["template"]["mappings"]["properties"][&field]["type"];
            assert!(kind.is_string() || field.starts_with("labels."), "the template lacks {field}");
            assert_eq!(value.is_number(), kind == "long", "{field}");
        }
    }
}

mod system {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn every_panel_and_variable_gets_data() {
        let Some(mut prometheus) = tools::tool("prometheus") else { return };
        let files =
            testkit::files_below(&tools::repository("deploy/monitoring/dashboards")).unwrap();
        let (cluster, port) = (ClusterPlan::of(3).with_metrics().start().await, free_port());
        let targets: Vec<_> =
            (0..3).map(|node| cluster.metrics_address(node).to_string()).collect();
        let config = json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
            "rule_files": [tools::repository("deploy/monitoring/alerts.yml")],
            "scrape_configs": [{ "job_name": "holdfast", "static_configs": [{ "targets": targets }] }],
        });
        fs::write(cluster.scratch().join("prometheus.yml"), config.to_string()).unwrap();
        prometheus
            .current_dir(cluster.scratch())
            .arg(format!("--web.listen-address={}", port.address()));
        prometheus.args(["--config.file=prometheus.yml", "--storage.tsdb.path=samples"]);
        let _prometheus = tools::serve(prometheus, &cluster.scratch().join("prometheus.log"));
        let writers = Writers::start_with(&cluster, 1, 100, 1).await;
        writers.slow_down();
        cluster.add_device(&cluster.create_wallet("phone").await.1, "tablet").await;
        cluster.back_up().await;
        cluster.drill().await.succeeded();

        let mut queries = Vec::new();
        for file in files {
            let dashboard: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
            let text = |value: &Value| value.as_str().unwrap().to_owned();
            let list = |value: &Value| value.as_array().unwrap().clone();
            for panel in list(&dashboard["panels"]) {
                queries.extend(list(&panel["targets"]).iter().map(|target| text(&target["expr"])));
            }
            let variables = list(&dashboard["templating"]["list"]);
            for variable in variables.iter().filter(|variable| variable["type"] == "query") {
                let query = text(&variable["query"]);
                let arguments = query.strip_prefix("label_values(").unwrap().trim_end_matches(')');
                let (series, label) = arguments.rsplit_once(", ").unwrap();
                queries
                    .push(format!("count by ({label}) ({series}) unless on ({label}) vector(0)"));
            }
        }
        assert!(queries.len() > 30, "{queries:?}");
        let client = http();
        for query in queries {
            let query = query
                .replace("$job", "holdfast")
                .replace("$group", ".*")
                .replace("$instance", ".*")
                .replace("$__rate_interval", "1m");
            let api = format!("http://{}/api/v1/query", port.address());
            let url = reqwest::Url::parse_with_params(&api, [("query", &query)]).unwrap();
            let has_data = |answer: &Value| {
                answer["data"]["result"]
                    .as_array()
                    .is_some_and(|series| series.iter().any(|one| one["value"][1] != "NaN"))
            };
            until(&query, async || send(client.get(url.clone())).await.filter(has_data)).await;
        }
        writers.stop().await;
    }
}
