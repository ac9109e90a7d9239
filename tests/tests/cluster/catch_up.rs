//! A node that was away for longer than the log is kept catches up with a snapshot, even if it dies while it
//! receives one.

use crate::cluster::readiness::await_readyz;
use ops::cluster::{Signal, admin::operator_tls, nodes::Nodes};
use proto::admin::StatusReply;
use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tests::{ClusterPlan, GROUP, TestCluster, Writers, Written, eventually, verify};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{TcpListener, TcpStream},
};
use types::Slot;

const AWAY: usize = 2;
const FRAMES: &str = "holdfast_snapshot_frames_received_total";
const INSTALLED: &str = "holdfast_raft_snapshots_installed_total";

/// Forwards connections. While `slow` is set, each stops after 2 MB.
async fn forward(listener: TcpListener, to: SocketAddr, slow: Arc<AtomicBool>) {
    while let Ok((from, _)) = listener.accept().await {
        let slow = slow.clone();
        tokio::spawn(async move {
            let (mut from_read, mut from_write) = from.into_split();
            let (mut to_read, mut to_write) = TcpStream::connect(to).await?.into_split();
            tokio::spawn(async move { copy(&mut to_read, &mut from_write).await });
            let mut buffer = vec![0; 10_000];
            let mut carried = 0;
            loop {
                match from_read.read(&mut buffer).await? {
                    0 => return Ok::<(), io::Error>(()),
                    length => {
                        to_write.write_all(&buffer[..length]).await?;
                        carried += length;
                    }
                }
                while carried > 2_000_000 && slow.load(Relaxed) {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            }
        });
    }
}

/// Lets a node miss ten times as many pushes as its group keeps in its log. Returns when the snapshot that it then
/// receives is held between its first and its last frame.
async fn begin_snapshot(slow: &Arc<AtomicBool>) -> (TestCluster, Vec<Written>) {
    let link = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = link.local_addr().unwrap().to_string();
    let plan = ClusterPlan::of(3).setting("raft.snapshot_entries", 100).with_metrics();
    // With seeds, the other nodes would find a way around the slow link.
    let plan = plan.setting("seeds", Vec::<String>::new());
    let mut cluster = plan.node_setting(AWAY, "advertise.peer", address).create();
    tokio::spawn(forward(link, cluster.nodes()[AWAY].peer.parse().unwrap(), slow.clone()));
    cluster.form(&[0, 1, 2], 2).await;

    let writers = Writers::start(&cluster, 8, 9_000).await;
    writers.await_pushes(16).await;
    // The other group stays idle, so the node can serve that one at once.
    let nodes = Nodes::new(cluster.endpoints(), operator_tls(&cluster.operator()).unwrap());
    for wallet in &writers.wallets {
        nodes.move_slot(Slot::of(wallet).get().into(), GROUP, drop).await.unwrap();
    }
    cluster.await_status(0, "all replicas are level", tests::is_healthy).await;
    cluster.kill(AWAY);
    writers.await_pushes(1_000).await;
    let written = writers.stop().await;

    slow.store(true, Relaxed);
    cluster.spawn_node(AWAY);
    eventually("the first frames of a snapshot arrive", async || {
        cluster.metric(AWAY, FRAMES).await >= 2.0
    })
    .await;
    (cluster, written)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_snapshot_continues_after_its_leader_has_missed_its_majority() {
    let slow = Arc::default();
    let (mut cluster, _) = begin_snapshot(&slow).await;
    let leader = cluster.leader().await;
    let follower = 1 - leader;
    let begun = |cluster: &TestCluster| cluster.log(AWAY).matches("receiving a snapshot").count();
    let before = begun(&cluster);

    cluster.signal(follower, Signal::STOP);
    cluster.signal(AWAY, Signal::STOP);
    let is_alone = |status: &StatusReply| status.groups[GROUP as usize].leader.is_empty();
    cluster.await_status(leader, "the leader misses its majority", is_alone).await;
    // The follower stays paused, so no other node can take over.
    cluster.signal(AWAY, Signal::CONT);
    slow.store(false, Relaxed);

    eventually("a snapshot is installed", async || cluster.metric(AWAY, INSTALLED).await >= 1.0)
        .await;
    assert_eq!(begun(&cluster), before);
    cluster.signal(follower, Signal::CONT);
    cluster.await_equal_state().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_catches_up_by_a_snapshot_although_it_was_killed() {
    let slow = Arc::default();
    let (mut cluster, written) = begin_snapshot(&slow).await;
    let status = cluster.status(0).await.unwrap();
    assert_eq!(cluster.metric(AWAY, INSTALLED).await, 0.0, "the kill comes before the last frame");
    assert!(!status.self_healing.unwrap().held, "a voter lacks its snapshot");
    assert!(
        status.progress.iter().any(|line| line.contains("receiving group 2")),
        "{:?}",
        status.progress
    );
    await_readyz(&cluster, AWAY, "behind its peers").await;
    cluster.kill(AWAY);

    slow.store(false, Relaxed);
    cluster.start_node(AWAY).await;
    eventually("a snapshot is installed", async || cluster.metric(AWAY, INSTALLED).await >= 1.0)
        .await;
    cluster.await_equal_state().await;
    await_readyz(&cluster, AWAY, "ok").await;

    cluster.kill(cluster.leader().await);
    verify(&cluster, &written[..2]).await;
}
