//! Benchmark of the log writer: proposals to a cluster of one node, which answers when they are on disk and applied.
//!
//! The writer puts all waiting entries into one batch, so more of them share the time of a sync.
#![allow(clippy::unwrap_used, missing_docs, unreachable_pub)]

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use futures::future::join_all;
use raft::{NewCluster, Timing};
use tokio::runtime::Runtime;

/// Nodes of the tests.
#[allow(dead_code)]
#[path = "../tests/cluster/harness.rs"]
mod harness;

use harness::{Cluster, WALLETS, new_cluster, operation, set_policy};

async fn one_node() -> Cluster {
    let cluster = Cluster::fresh(&["a"], &Timing::default()).await;
    let new = NewCluster { allow_single_dc: true, ..new_cluster(&cluster.machines) };
    cluster.node(0).bootstrap(operation(), &new).await.unwrap();
    cluster.leader(WALLETS).await;
    cluster
}

fn log_writer(criterion: &mut Criterion) {
    let runtime = Runtime::new().unwrap();
    let mut cluster = runtime.block_on(one_node());
    let mut group = criterion.benchmark_group("log writer");
    for length in [1_u32, 16, 256] {
        group.throughput(Throughput::Elements(length.into()));
        group.bench_function(format!("{length} entries at once"), |timer| {
            timer.iter(|| {
                let commands: Vec<_> = (0..length).map(|n| set_policy(operation(), n)).collect();
                let proposals = commands.iter().map(|one| cluster.node(0).propose(WALLETS, one));
                for reply in runtime.block_on(join_all(proposals)) {
                    reply.unwrap();
                }
            });
        });
    }
    group.finish();
    runtime.block_on(cluster.stop());
}

criterion_group!(benches, log_writer);
criterion_main!(benches);
