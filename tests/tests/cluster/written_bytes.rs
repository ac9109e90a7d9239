//! The bytes that a node writes to its disk, and those that stay there.

use tests::{ClusterPlan, GROUP, TestCluster, admin, damage::blob_files, eventually, push_record};

/// Each push replaces the same record, so flushes of the state write next to nothing.
async fn writes_of_each_entry(cluster: &TestCluster) -> f64 {
    const PUSHES: usize = 1_000;
    const PADDED_BYTES: usize = 128 << 10;
    let (mut wallet, _) = cluster.create_wallet("phone").await;
    for number in 0..PUSHES {
        push_record(&mut wallet, "scan", vec![number as u8; PADDED_BYTES - 500]).await;
    }
    // The count of a leader includes the entries that it has sent.
    let written = cluster.nodes().iter().filter_map(|node| {
        let counters = std::fs::read_to_string(format!("/proc/{}/io", node.pid()?)).ok()?;
        counters.lines().find_map(|line| line.strip_prefix("wchar: "))?.parse::<u64>().ok()
    });
    written.min().unwrap() as f64 / (PUSHES * PADDED_BYTES) as f64
}

#[tokio::test(flavor = "multi_thread")]
async fn most_log_entries_are_written_only_to_the_write_ahead_log() {
    let plan = ClusterPlan::of(1).setting("memory.write_buffer_mib", 96);
    let cluster = plan.setting("raft.log_mib", 32).start().await;

    let times = writes_of_each_entry(&cluster).await;

    assert!((1.0..1.3).contains(&times), "each entry was written {times} times");
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_that_are_kept_for_an_absent_node_are_flushed_but_not_compacted() {
    let plan = ClusterPlan::of(3).fixed_groups(1).setting("memory.write_buffer_mib", 8);
    let mut cluster = plan.start().await;
    cluster.await_equal_state().await;
    cluster.stop_node(2).await;

    let times = writes_of_each_entry(&cluster).await;

    assert!((1.8..2.3).contains(&times), "each entry was written {times} times");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_frees_the_state_that_it_replaces_and_sizes_count_blob_files() {
    let plan = ClusterPlan::of(3).fixed_groups(1).setting("raft.snapshot_entries", 100);
    let mut cluster = plan.start().await;
    let (mut wallet, _) = cluster.create_wallet("phone").await;
    for number in 0..48 {
        push_record(&mut wallet, &number.to_string(), vec![number; 250 << 10]).await;
    }
    cluster.await_equal_state().await;
    cluster.stop_node(2).await;
    let database = cluster.database(2);
    let replaced = blob_files(&database);
    assert!(!replaced.is_empty());
    for number in 0..350 {
        push_record(&mut wallet, "note", number.to_string()).await;
    }

    cluster.start_node(2).await;

    eventually("the old files are gone", async || !replaced.iter().any(|file| file.exists())).await;
    cluster.await_equal_state().await;
    let group = admin(&cluster, "slots").await.succeeded()["groups"][0].take();
    assert_eq!((&group["group"], group["bytes"].as_u64().unwrap() >> 20), (&GROUP.into(), 12));
}
