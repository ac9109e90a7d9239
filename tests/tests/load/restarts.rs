//! Clients do not notice when every node restarts, one after the other, as for an upgrade.

use std::time::Duration;
use tests::{TestCluster, Writers, verify};

const ROUNDS: usize = 3;
const BOUND: Duration = Duration::from_millis(500);

/// SIGTERM transfers leadership before anything ends. The median of the slowest pushes counts.
#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_restart_delays_no_push_beyond_half_a_second() {
    let _alone = crate::run_alone().await;
    let mut cluster = TestCluster::start(3).await;
    crate::assert_median(ROUNDS, BOUND, async || {
        let writers = Writers::start(&cluster, 4, 500).await;
        writers.await_pushes(20).await;
        for node in 0..3 {
            cluster.stop_node(node).await;
            writers.await_pushes(20).await;
            cluster.start_node(node).await;
            cluster.await_leaders().await;
            writers.await_pushes(20).await;
        }
        let written = writers.stop().await;
        verify(&cluster, &written).await;
        written.iter().map(|client| client.longest).max().unwrap()
    })
    .await;
}
