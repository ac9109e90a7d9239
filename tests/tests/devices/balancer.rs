//! Clients whose only endpoint is a load balancer that forwards TCP.

use client::{Client, Deadlines, Event, Protection, Record, Wallet};
use futures::StreamExt;
use ops::cluster::{admin::operator_tls, nodes::Nodes};
use proto::admin::KeysRequest;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tests::{ClusterPlan, TestCluster, eventually, push_record, spawn_watch};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::timeout;

/// Relays connections to a node that serves, or to one that answers `unavailable` because it is in no cluster.
#[derive(Default)]
struct Balancer {
    /// The number of further connections that go to the second node.
    misses: Mutex<u32>,
    /// Makes the open connections silent, without closing them.
    freeze: Notify,
}

impl Balancer {
    async fn start() -> (TestCluster, Arc<Balancer>, Vec<String>, Wallet) {
        let mut cluster = ClusterPlan::of(3).with_metrics().create();
        cluster.form(&[0], 1).await;
        cluster.start_node(1).await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoints = vec![format!("https://{}", listener.local_addr().unwrap())];
        let balancer = Arc::new(Balancer::default());
        tokio::spawn(balancer.clone().relay(listener, cluster.endpoints()));
        let (wallet, _) = tests::create_wallet(cluster.settings_for(&endpoints), "phone").await;
        (cluster, balancer, endpoints, wallet)
    }

    async fn relay(self: Arc<Self>, listener: TcpListener, nodes: Vec<String>) {
        while let Ok((mut client, _)) = listener.accept().await {
            let misses = self.miss(0);
            self.miss(misses.saturating_sub(1));
            let address = nodes[usize::from(misses > 0)].trim_start_matches("https://");
            let (mut node, own) = (TcpStream::connect(address).await.unwrap(), self.clone());
            tokio::spawn(async move {
                tokio::select! {
                    biased;
                    () = own.freeze.notified() => std::future::pending().await,
                    _ = tokio::io::copy_bidirectional(&mut client, &mut node) => {}
                }
            });
        }
    }

    /// Returns the number before.
    fn miss(&self, connections: u32) -> u32 {
        std::mem::replace(&mut self.misses.lock().unwrap(), connections)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pushes_pulls_watches_and_operators_leave_an_unavailable_node() {
    let (cluster, balancer, endpoints, mut wallet) = Balancer::start().await;

    balancer.miss(1);
    wallet.reconnect(cluster.settings_for(&endpoints)).unwrap();
    push_record(&mut wallet, "licence", "B").await;
    assert_eq!(balancer.miss(1), 0, "the push met the unavailable node");

    wallet.reconnect(cluster.settings_for(&endpoints)).unwrap();
    wallet.pull().await.unwrap();
    assert_eq!(balancer.miss(1), 0, "the pull met the unavailable node");

    // Only the watch's own connection misses. Its pulls succeed, so it could go on polling.
    let (watch, _heads) = spawn_watch(wallet);
    eventually("a stream is open", async || cluster.metric(0, "holdfast_watches").await == 1.0)
        .await;
    watch.abort();
    assert_eq!(balancer.miss(1), 0, "the watch met the unavailable node");

    let nodes = Nodes::new(endpoints, operator_tls(&cluster.operator()).unwrap());
    nodes.ask_patiently(KeysRequest {}, async |mut node, it| node.keys(it).await).await.unwrap();
    assert_eq!(balancer.miss(0), 0, "the operator met the unavailable node");
}

#[tokio::test(flavor = "multi_thread")]
async fn pushes_and_pulls_leave_a_silent_connection() {
    let (_cluster, balancer, _, mut wallet) = Balancer::start().await;
    // Pings would notice the silence after 15 seconds.
    let [attempt, overall] = [2, 12].map(Duration::from_secs);
    wallet.set_deadlines(Deadlines { attempt, overall, ..Deadlines::default() }).unwrap();

    balancer.freeze.notify_waiters();
    let seq = push_record(&mut wallet, "licence", "B").await;
    balancer.freeze.notify_waiters();

    assert_eq!(wallet.pull().await.unwrap().seq, seq);
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_with_a_callers_timeout_and_their_watch_leave_a_silent_connection() {
    let (cluster, balancer, _, wallet) = Balancer::start().await;
    let wallet = wallet.into_shared();
    let direct = Client::from_settings(&cluster.settings_at(0)).unwrap();
    let writer = direct.load(&wallet.save().unwrap(), &Protection::FileMode).await.unwrap();
    let mut watch = wallet.watch();
    assert_eq!(watch.next().await.unwrap().unwrap(), Event::Online);

    balancer.freeze.notify_waiters();

    let mut failures = 0;
    while !matches!(timeout(Duration::from_millis(1500), wallet.pull()).await, Ok(Ok(_))) {
        failures += 1;
        assert!(failures <= 3, "reads still fail after 5 s");
    }
    writer.transact(|tx| tx.put(Record::new("opaque", "licence", "B"))).await.unwrap();
    let change =
        async { while !matches!(watch.next().await.unwrap().unwrap(), Event::Changed { .. }) {} };
    timeout(Duration::from_secs(8), change).await.expect("the watch moves before its pings fail");
}
