//! The spans of the SDK's calls, as a service's subscriber gets them.

use client::testing::Cluster;
use std::{fs, sync::Arc, time::Duration};
use tracing_subscriber::fmt::format::FmtSpan;

#[tokio::test(start_paused = true)]
async fn a_call_has_a_span_with_outcome_attempts_and_waiting_time_and_without_content() {
    let (cluster, log) = (Cluster::new(), tempfile::NamedTempFile::new().unwrap());
    let subscriber =
        tracing_subscriber::fmt().with_max_level(tracing::Level::TRACE).with_ansi(false);
    let subscriber =
        subscriber.with_span_events(FmtSpan::CLOSE).with_writer(Arc::new(log.reopen().unwrap()));
    let _guard = tracing::subscriber::set_default(subscriber.finish());
    let store = cluster.wallet().await.unwrap().key_value();

    cluster.lose_responses(1);
    store.put("secret", "secret").await.unwrap();
    store.put_if("secret", "secret", None).await.unwrap_err();
    store.get("holdfast/secret").await.unwrap_err();
    cluster.set_reachable(false);
    let _failed = tokio::join!(store.put("secret", ""), async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        store.delete("secret").await
    });

    let log = fs::read_to_string(log.path()).unwrap().replace('"', "");
    for span in [
        "put outcome=ok attempts=2 waited_ms=0",
        "put_if outcome=version_mismatch attempts=1",
        "get outcome=usage",
        "put outcome=unavailable",
        "delete outcome=unavailable attempts=1 waited_ms=150",
    ] {
        assert!(log.contains(span), "{span}: {log}");
    }
    assert!(!log.contains("secret"));
}
