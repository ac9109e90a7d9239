//! Metrics and log lines of the garbage collection.

use tests::{ClusterPlan, admin, push_record, until};

#[tokio::test(flavor = "multi_thread")]
async fn garbage_is_shown_during_a_pause_and_collected_after_it() {
    let plan = ClusterPlan::of(1).setting("memory.write_buffer_mib", 4);
    let cluster = plan.setting("disk.reserve_mib", 0).with_metrics().start().await;
    cluster.await_newest_level().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    let garbage = async || cluster.metric(0, "holdfast_garbage_possible_bytes").await;
    admin(&cluster, "background pause").await.succeeded();

    for number in 0..48_u8 {
        push_record(&mut phone, &format!("scan {}", number % 8), vec![number; 700_000]).await;
    }

    until("the garbage is shown", async || (garbage().await > 10e6).then_some(())).await;
    assert!(!cluster.log(0).contains("garbage collection"));
    admin(&cluster, "background resume").await.succeeded();
    cluster.await_log(0, "garbage collection started").await;
    cluster.await_log(0, "garbage collection ended").await;
    until("the garbage is gone", async || (garbage().await < 5e6).then_some(())).await;
}
