//! The dashboards get data from a real Prometheus, and a real OpenSearch takes the logs with the index template.

use crate::{free_port, http};
use serde_json::{Value, json};
use std::fs;
use tests::{ClusterPlan, Writers, push_record, run, tools, until};

async fn send(request: reqwest::RequestBuilder) -> Option<Value> {
    serde_json::from_slice(&request.send().await.ok()?.bytes().await.ok()?).ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_panel_and_variable_gets_data() {
    let (Some(mut prometheus), Some(mut python)) =
        (tools::tool("prometheus"), tools::tool("python3"))
    else {
        return;
    };
    let files = testkit::files_below(&tools::repository("deploy/monitoring/dashboards")).unwrap();
    python.arg(tools::repository("tests/deploy/dashboards.py")).args(&files);
    run(python).await.succeeded();
    let (cluster, port) = (ClusterPlan::of(3).with_metrics().start().await, free_port());
    let targets: Vec<_> = (0..3).map(|node| cluster.metrics_address(node).to_string()).collect();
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
    cluster.add_device(&cluster.create_wallet("phone").await.1, "tablet").await;
    let archive = cluster.scratch().join("archive").display().to_string();
    cluster.run_admin(&["backup", "--to", &archive]).await.succeeded();
    cluster.run_admin(&["backup", "verify", "--from", &archive]).await.succeeded();

    let mut queries = Vec::new();
    for file in files {
        let dashboard: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        queries.extend(
            dashboard["panels"]
                .as_array()
                .unwrap()
                .iter()
                .flat_map(|panel| panel["targets"].as_array().unwrap())
                .map(|target| text(&target["expr"])),
        );
        for variable in dashboard["templating"]["list"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|variable| variable["type"] == "query")
        {
            let query = text(&variable["query"]);
            let (series, label) = query
                .strip_prefix("label_values(")
                .unwrap()
                .trim_end_matches(')')
                .rsplit_once(", ")
                .unwrap();
            queries.push(format!("count by ({label}) ({series}) unless on ({label}) vector(0)"));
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
        let url = reqwest::Url::parse_with_params(
            &format!("http://{}/api/v1/query", port.address()),
            [("query", &query)],
        )
        .unwrap();
        let has_data = |answer: &Value| {
            answer["data"]["result"]
                .as_array()
                .is_some_and(|series| series.iter().any(|one| one["value"][1] != "NaN"))
        };
        until(&query, async || send(client.get(url.clone())).await.filter(has_data)).await;
    }
    writers.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn opensearch_maps_every_field_of_the_logs_by_the_template() {
    if !tools::has_conda() {
        return;
    }
    let Some(mut java) = tools::tool("java") else { return };
    let mut cluster = ClusterPlan::of(1)
        .setting("log.format", "json")
        .setting("log.filter", "info,api=debug")
        .start()
        .await;
    push_record(&mut cluster.create_wallet("phone").await.0, "one", "logged").await;
    cluster.stop().await;
    let (installed, home, ports) = (
        tools::home("opensearch"),
        cluster.scratch().join("opensearch"),
        [free_port(), free_port()],
    );
    testkit::copy_directory(&installed.join("config"), &home.join("config"));
    testkit::copy_directory(
        &installed.join("modules/transport-netty4"),
        &home.join("modules/transport-netty4"),
    );
    std::os::unix::fs::symlink(installed.join("lib"), home.join("lib")).unwrap();
    ["plugins", "bin"].iter().for_each(|name| fs::create_dir(home.join(name)).unwrap());
    // OpenSearch refuses to run as root.
    let mut server = tools::tool("unshare").unwrap();
    java.args([
        "-Xmx512m",
        "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC",
        "-Djava.security.manager=allow",
        "-Dlog4j2.disable.jmx=true",
        "-cp",
        "lib/*",
    ]);
    java.args([
        "-Dopensearch.path.home=.",
        "-Dopensearch.path.conf=config",
        "-Dopensearch.distribution.type=tar",
    ]);
    java.args([
        "org.opensearch.bootstrap.OpenSearch",
        "-Ediscovery.type=single-node",
        "-Enetwork.host=127.0.0.1",
        "-Ecluster.routing.allocation.disk.threshold_enabled=false",
    ]);
    java.arg(format!("-Ehttp.port={}", ports[0].address().port()))
        .arg(format!("-Etransport.port={}", ports[1].address().port()));
    server.arg("--map-user=1000").arg(java.get_program()).args(java.get_args()).current_dir(&home);
    let mut server = tools::serve(server, &home.join("output"));
    let (client, url) = (http(), |path: &str| format!("http://{}/{path}", ports[0].address()));
    let put = async |path: &str, body: String| {
        send(client.put(url(path)).header("content-type", "application/json").body(body)).await
    };
    let template =
        fs::read_to_string(tools::repository("deploy/monitoring/opensearch-template.json"))
            .unwrap();
    let stored = until("OpenSearch answers", async || {
        assert_eq!(
            server.try_wait().unwrap(),
            None,
            "{}",
            fs::read_to_string(home.join("output")).unwrap()
        );
        put("_index_template/holdfast", template.clone()).await
    });
    assert_eq!(stored.await, json!({ "acknowledged": true }));

    let lines: String =
        cluster.log(0).lines().map(|line| format!("{{\"index\":{{}}}}\n{line}\n")).collect();
    let indexed = put("holdfast-today/_bulk?refresh=true", lines).await.unwrap();

    assert_eq!(indexed["errors"], false, "{indexed}");
    let found = send(
        client.get(url("holdfast-today/_count?q=service.node.name:n1%20AND%20event.duration:%3E0")),
    )
    .await
    .unwrap();
    assert!(found["count"].as_u64() > Some(0), "{found}");
    let fields = send(client.get(url("holdfast-today/_field_caps?fields=*"))).await.unwrap();
    for (field, kinds) in fields["fields"]
        .as_object()
        .unwrap()
        .iter()
        .filter(|(field, kinds)| !field.starts_with('_') && kinds["object"].is_null())
    {
        let is_label = field.starts_with("labels.") && kinds["keyword"].is_object();
        assert!(
            is_label || template.contains(&format!("\"{field}\"")),
            "the template lacks {field}: {kinds}"
        );
    }
}
