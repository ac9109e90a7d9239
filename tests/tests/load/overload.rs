//! At ten times its capacity a cluster refuses requests and says how long to wait. Its other work goes on, and
//! within ten seconds after the overload it is as fast as before.

use ops::cluster::admin::channel;
use proto::{
    convert::detail_of,
    v1::{
        Commit, OpenSessionRequest, PushRequest, devices_client::DevicesClient,
        wallets_client::WalletsClient,
    },
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use tests::{ClusterPlan, Writers, http};
use tokio::{task::JoinSet, time::sleep};

/// Offered load as a multiple of the cluster's capacity.
const TIMES: u64 = 10;
/// Minimum duration in seconds.
const SECONDS: u64 = 3;
/// Connections, and parallel requests on each: more than the nodes accept.
const CONNECTIONS: usize = 16;
const REQUESTS_PER_CONNECTION: usize = 100;
const SLOW_MAX: Duration = Duration::from_secs(10);
const ROUNDS: usize = 3;

#[derive(Default)]
struct Overload {
    requests: AtomicU64,
    refused_busy: AtomicU64,
    stop: AtomicBool,
}

async fn rate(writers: &Writers) -> u64 {
    let before = writers.acknowledged();
    sleep(Duration::from_secs(1)).await;
    writers.acknowledged() - before
}

/// Sends requests as fast as they are answered, and ignores all requests to wait.
async fn overload(endpoint: String, tls: Arc<rustls::ClientConfig>, overload: Arc<Overload>) {
    let Ok(channel) = channel(&endpoint, tls).await else { return };
    let mut clients = JoinSet::new();
    for client in 0..REQUESTS_PER_CONNECTION {
        let (channel, overload) = (channel.clone(), overload.clone());
        clients.spawn(async move {
            let mut wallets = WalletsClient::new(channel.clone());
            let mut devices = DevicesClient::new(channel);
            // An invalid push with as much data as a usual one.
            let commit = Commit { envelopes: vec![vec![7; 2_000].into()], ..Commit::default() };
            while !overload.stop.load(Relaxed) {
                overload.requests.fetch_add(1, Relaxed);
                let answer = if client % 2 == 0 {
                    let push = PushRequest { receipt: false, commit: Some(commit.clone()) };
                    wallets.push(push).await.map(drop)
                } else {
                    devices.open_session(OpenSessionRequest::default()).await.map(drop)
                };
                let detail = answer.err().as_ref().and_then(detail_of);
                if let Some(detail) = detail.filter(|detail| detail.code == "busy") {
                    assert!(detail.retry_after_ms > 0, "a refusal says how long to wait");
                    overload.refused_busy.fetch_add(1, Relaxed);
                }
            }
        });
    }
    clients.join_all().await;
}

/// Attack 51: no metastable failure. The median of three overloads counts.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_fast_again_within_ten_seconds_after_an_overload() {
    let _alone = crate::run_alone().await;
    let cluster = ClusterPlan::of(3).setting("limits.requests_per_address", 256).start().await;
    let tls = http::tls(&cluster, &["h2"]);
    crate::assert_median(ROUNDS, SLOW_MAX, async || {
        let writers = Writers::start_with(&cluster, 8, 1_000, 64).await;
        rate(&writers).await;
        let mut rates = [rate(&writers).await, rate(&writers).await, rate(&writers).await];
        rates.sort_unstable();
        let before = rates[1];

        let counters = Arc::new(Overload::default());
        let mut connections = JoinSet::new();
        for connection in 0..CONNECTIONS {
            let endpoint = cluster.nodes()[connection % 3].endpoint.clone();
            connections.spawn(overload(endpoint, tls.clone(), counters.clone()));
        }
        let start = Instant::now();
        let is_enough = || counters.requests.load(Relaxed) >= TIMES * SECONDS * before;
        while !is_enough() || start.elapsed() < Duration::from_secs(SECONDS) {
            assert!(start.elapsed() < Duration::from_secs(120), "too few requests");
            sleep(Duration::from_millis(50)).await;
        }
        counters.stop.store(true, Relaxed);
        let end = Instant::now();
        while rate(&writers).await * 10 < before * 8 {
            assert!(end.elapsed() < 6 * SLOW_MAX, "slower than {before}/s, the rate before");
        }
        let slow_for = end.elapsed();
        connections.join_all().await;

        let busy = counters.refused_busy.load(Relaxed);
        assert!(busy > 0, "no request was too many: this was no overload");
        writers.stop_and_verify(&cluster).await;
        slow_for
    })
    .await;
}
