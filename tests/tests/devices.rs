//! Pairing, recovery passphrases, healing, large records and status lists on real clusters.

mod balancer;
mod connections;
mod healing;
mod links;
mod pairing;
mod passphrase;
mod passphrase_records;
mod restored;
mod resumption;
mod sessions;
mod slow_link;
mod system;
mod verification;

use client::{Endpoint, Wallet, tls::Trust};
use jepsen::inject::clock::Clock;
use tests::{ClusterPlan, PATIENCE, TestCluster};
use tonic::transport::Channel;

/// A connection for requests that the client does not make.
fn channel(cluster: &TestCluster) -> Channel {
    let trust = Trust::from_pem(cluster.settings().ca_pem.as_bytes()).unwrap();
    trust.channel(&Endpoint::parse(&cluster.endpoints()[0]).unwrap(), PATIENCE).unwrap()
}

/// Nodes whose clock the test can turn.
fn with_clock(nodes: usize) -> Option<(ClusterPlan, Clock)> {
    let plan = ClusterPlan::of(nodes).setting("limits.recoveries_per_code", 1000);
    let clock = testkit::available(Clock::right(plan.scratch().join("clock")))?;
    Some((plan.shell_prefix(&format!("exec env {}", clock.environment())), clock))
}

/// Restores the last backup into a new cluster.
async fn restore(lost: &TestCluster, plan: ClusterPlan, has_journal: bool) -> TestCluster {
    let target = plan.start_with_key_of(lost).await;
    lost.write_journal().await;
    match has_journal {
        true => target.restore_with_journal(lost, "").await.succeeded(),
        false => target.restore(lost, "--without-journal").await.succeeded(),
    };
    target
}

/// Replaces and destroys the current key epoch, which ends all sessions.
async fn end_sessions(cluster: &TestCluster, epoch: u32) {
    tests::admin(cluster, "keys rotate").await.succeeded();
    cluster.await_rewrap().await;
    tests::two_operators(cluster, &format!("keys destroy {epoch}")).await.succeeded();
}

fn names(wallet: &Wallet) -> Vec<String> {
    wallet.list().unwrap().into_iter().map(|info| info.record.unwrap().name).collect()
}
