//! Floods of frames, connections and single bytes.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};
use tests::{ClusterPlan, PATIENCE, TestCluster, http};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    task::JoinSet,
    time::{sleep, timeout},
};

/// Connections per address that a node of these tests accepts.
const PER_ADDRESS: usize = 200;
/// Connections of an attack.
const CONNECTIONS: usize = 10_000;

/// Share of a processor that a node uses, measured over a second.
async fn load(cluster: &TestCluster) -> f64 {
    let (before, start) = (cluster.cpu(0), Instant::now());
    sleep(Duration::from_secs(1)).await;
    (cluster.cpu(0) - before).as_secs_f64() / start.elapsed().as_secs_f64()
}

async fn is_alive(cluster: &TestCluster) -> bool {
    http::send(cluster, http::get("/livez")).await.statuses() == [200]
}

/// Attack 38: 100,000 requests that are cancelled at once, and as many frames without a request. Within two
/// seconds the node is as idle as before.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_idle_again_after_a_flood_of_frames() {
    let cluster = TestCluster::start(1).await;
    let before = load(&cluster).await;
    let request = [0x82, 0x84, 0x87, 0x41, 0x01, b'a'];
    for kind in ["rapid reset", "ping"] {
        let stream = http::connect(&cluster, http::tls(&cluster, &["h2"])).await.unwrap();
        let (mut from, mut into) = tokio::io::split(stream);
        let read = tokio::spawn(async move {
            let mut part = [0; 16 << 10];
            while from.read(&mut part).await.is_ok_and(|count| count > 0) {}
        });
        into.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
        for turn in 0..1_000_u32 {
            let mut frames = Vec::new();
            for step in 0..100 {
                let id = (2 * (100 * turn + step) + 1).to_be_bytes();
                if kind == "ping" {
                    frames.extend([0, 0, 8, 6, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8]);
                } else {
                    let headers = [&[0, 0, 6, 1, 5][..], &id, &request].concat();
                    frames.extend([&headers[..], &[0, 0, 4, 3, 0], &id, &[0, 0, 0, 8]].concat());
                }
            }
            if into.write_all(&frames).await.is_err() {
                break;
            }
        }
        timeout(PATIENCE, read).await.expect("the node ends the connection").unwrap();
        sleep(Duration::from_secs(1)).await;
        let after = load(&cluster).await;
        assert!(after < before + 0.25, "{kind}: {after:.2} of a processor, {before:.2} before");
        assert!(is_alive(&cluster).await, "{kind}");
    }
}

/// Attack 41: ten thousand connections, half of them without a handshake, are held or rejected. Other addresses can
/// still connect.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn addresses_with_many_connections_do_not_block_others() {
    if !may_open_files() {
        return testkit::skip(format!("this user may not open {CONNECTIONS} files"));
    }
    let cluster = ClusterPlan::of(1)
        .setting("limits.connections", CONNECTIONS as i64 + 1_000)
        .setting("limits.connections_per_address", PER_ADDRESS as i64)
        .start()
        .await;
    let (to, tls) = (http::address(&cluster.endpoints()[0]), http::tls(&cluster, &["http/1.1"]));
    let (mut half_open, mut idle, mut opening) = (Vec::new(), Vec::new(), JoinSet::new());
    for number in 0..CONNECTIONS / 2 {
        half_open.push(http::connect_tcp(source(number), to).await.unwrap());
        opening.spawn(http::connect_from(source(number), to, tls.clone()));
        if opening.len() >= 64 {
            idle.extend(opening.join_next().await.unwrap().unwrap().ok());
        }
    }
    idle.extend(opening.join_all().await.into_iter().flatten());
    assert!(idle.len() * 20 >= CONNECTIONS * 9, "{} were accepted", idle.len());

    let start = Instant::now();
    assert!(is_alive(&cluster).await, "another address is served");
    assert!(start.elapsed() < Duration::from_secs(5), "after {:?}", start.elapsed());
    // The connections of this address came last, so none has reached its deadline.
    let mut further = http::connect_tcp(source(CONNECTIONS / 2 - 1), to).await.unwrap();
    let read = timeout(Duration::from_secs(5), further.read(&mut [0])).await;
    assert!(matches!(read, Ok(Ok(0) | Err(_))), "one more is refused: {read:?}");
}

/// Source address of two connections. No address exceeds its limit.
fn source(number: usize) -> Option<SocketAddr> {
    let last = u8::try_from(2 + 2 * number / PER_ADDRESS).unwrap();
    Some(SocketAddr::from(([127, 0, 0, last], 0)))
}

/// Whether this process, and the node that it starts, may open that many connections. Raises the limit.
fn may_open_files() -> bool {
    let limit = getrlimit(Resource::Nofile);
    let enough = limit.maximum.is_none_or(|most| most >= CONNECTIONS as u64 + 1_000);
    enough && setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).is_ok()
}

/// Attack 40: a body that arrives a byte at a time ends at its request's deadline, and delays no other client.
#[tokio::test(flavor = "multi_thread")]
async fn a_slow_body_ends_at_its_deadline() {
    let cluster = ClusterPlan::of(1).setting("limits.request_ms", 2_000).start().await;
    let mut slow = http::connect(&cluster, http::tls(&cluster, &["http/1.1"])).await.unwrap();
    let head = http::post("/v1/sessions", "content-length: 10000\r\n", "");
    slow.write_all(head.as_bytes()).await.unwrap();
    let start = Instant::now();
    let (mut from, mut into) = tokio::io::split(slow);
    let body = tokio::spawn(async move {
        while into.write_all(b" ").await.is_ok() {
            sleep(Duration::from_millis(100)).await;
        }
    });
    assert!(is_alive(&cluster).await);
    let mut answer = Vec::new();
    let _ = timeout(PATIENCE, from.read_buf(&mut answer)).await.expect("an answer");
    assert!(answer.starts_with(b"HTTP/1.1 504"), "{}", String::from_utf8_lossy(&answer));
    assert!(start.elapsed() >= Duration::from_millis(1_900));
    body.abort();
}
