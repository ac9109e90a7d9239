//! The bytes that a node writes to its disk.

use tests::{ClusterPlan, push_record};

/// Each push replaces the same record, so flushes of the state write next to nothing.
#[tokio::test(flavor = "multi_thread")]
async fn most_log_entries_are_written_only_to_the_write_ahead_log() {
    const PUSHES: usize = 1_000;
    const PADDED_BYTES: usize = 128 << 10;
    let plan = ClusterPlan::of(1).setting("memory.write_buffer_mib", 96);
    let cluster = plan.setting("raft.log_mib", 32).start().await;
    let (mut wallet, _) = cluster.create_wallet("phone").await;

    for number in 0..PUSHES {
        push_record(&mut wallet, "scan", vec![number as u8; PADDED_BYTES - 500]).await;
    }

    let pid = cluster.nodes()[0].pid().unwrap();
    let counters = std::fs::read_to_string(format!("/proc/{pid}/io")).unwrap();
    let written = counters.lines().find_map(|line| line.strip_prefix("wchar: ")).unwrap();
    let times = written.parse::<f64>().unwrap() / (PUSHES * PADDED_BYTES) as f64;
    assert!((1.0..1.3).contains(&times), "each entry was written {times} times");
}
