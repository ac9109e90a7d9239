//! Nodes report the ends of their credentials for other servers, in the metric of `HoldfastCertificateExpiring`.

use crate::custody::text;
use std::fs;
use testkit::certificates::Subject;
use tests::{ClusterPlan, free_port};

#[tokio::test(flavor = "multi_thread")]
async fn authorities_session_tokens_and_entered_dates_have_their_ends_in_the_metric() {
    let (plan, closed) = (ClusterPlan::of(1).with_metrics(), free_port());
    let authority = plan.scratch().join("provider.pem");
    let certificate = Subject::named("provider").years(2020..2031).self_signed();
    fs::write(&authority, certificate.pem()).unwrap();
    let nowhere = format!("https://{}", closed.address());
    let bucket = format!("AWS_ENDPOINT={nowhere} AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b");
    let cluster = plan
        .shell_prefix(&format!("exec env {bucket} AWS_SESSION_TOKEN=planted"))
        .setting("backup.to", "s3://backups/all")
        .setting("oidc.issuer", nowhere)
        .setting("oidc.audience", "wallets")
        .setting("oidc.ca", text(&authority))
        .setting("telemetry.expires", vec!["hsm-pin=2030-01-01"])
        .start()
        .await;

    let metrics = cluster.metrics(0).await.unwrap();
    let ends_s = |name: &str| {
        let label = format!("expiry_timestamp_seconds{{certificate=\"{name}\"}} ");
        metrics.split_once(&label).unwrap().1.lines().next().unwrap().parse::<u64>().unwrap()
    };
    assert_eq!(ends_s("oidc.ca"), 1_924_992_000);
    assert_eq!(ends_s("telemetry.expires:hsm-pin"), 1_893_456_000);
    assert!(ends_s("AWS_SESSION_TOKEN") <= ops::clock::now_ms() / 1000 + 36 * 3600);
    cluster.await_log(0, "AWS_SESSION_TOKEN ends within 36 hours").await;
    assert!(!cluster.log(0).contains("planted"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_refuses_an_end_that_is_no_date() {
    for entry in ["pin", "pin=2030-02-30", "a\"b=2030-01-01", "pin=2030-01-01 pin=2031-01-01"] {
        let mut cluster = ClusterPlan::of(1).create();
        let table =
            toml::Table::from_iter([("expires".into(), Vec::from_iter(entry.split(' ')).into())]);
        crate::custody::set_table(&cluster, "telemetry", Some(table));
        let (code, log) = cluster.run_node(0).await;
        assert!(code == 2 && log.contains("NAME=YYYY-MM-DD"), "{entry}: {log}");
    }
}
