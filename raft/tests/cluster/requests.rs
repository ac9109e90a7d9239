//! Proposals and reads while leaders change.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use raft::{ProposeError, ReadError, Timing};
use store::Reply;
use testkit::wait::within;
use tokio_util::sync::CancellationToken;
use types::GroupId;

use crate::harness::{Cluster, PATIENCE, WALLETS, operation, set_policy};

/// Every replica reads all acknowledged writes. A follower refuses a proposal and names the leader.
#[tokio::test(flavor = "multi_thread")]
async fn followers_serve_reads_and_refuse_proposals() {
    let mut cluster = Cluster::three().await;
    for value in 100..140 {
        for group in cluster.node(0).groups() {
            cluster.set(group, value).await;
        }
        for at in 0..3 {
            for group in cluster.node(at).groups() {
                let reader = cluster.node(at).read(group).await.unwrap();
                assert_eq!(reader.policy().unwrap().tombstones, value, "node {at}, group {group}");
            }
        }
    }
    cluster.agree().await;

    let leader = cluster.leader(WALLETS).await;
    let command = set_policy(operation(), 0);
    let before = cluster.node(leader).status().await.groups[2].last;
    let refused = cluster.node((leader + 1) % 3).propose(WALLETS, &command).await;
    assert_eq!(refused, Err(ProposeError::NotLeader(Some(cluster.id(leader)))));
    assert_eq!(cluster.node(leader).status().await.groups[2].last, before, "nothing is proposed");
    assert_eq!(cluster.node(0).propose(GroupId(99), &command).await, Err(ProposeError::Stopped));
    cluster.stop().await;
}

/// Without a majority no write is acknowledged and no new read is answered. A recent read is answered while the
/// last fresh one is young enough.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_without_a_majority_answers_recent_reads_only() {
    let mut cluster = Cluster::three().await;
    cluster.set(WALLETS, 111).await;
    let kept = cluster.leader(WALLETS).await;
    let node = cluster.node(kept).clone();
    node.read(WALLETS).await.unwrap();
    for at in (0..3).filter(|at| *at != kept) {
        cluster.machines[at].stop(Duration::ZERO).await;
    }
    let (began, outage) = (Instant::now(), Timing::default().outage_max());
    match node.propose(WALLETS, &set_policy(operation(), 0)).await.unwrap_err() {
        // As soon as the others may have another leader, long before the deadline of the proposal.
        ProposeError::Unknown => {
            assert!(began.elapsed() < 3 * outage, "after {:?}", began.elapsed());
        }
        // The leader noticed the loss before it was asked.
        ProposeError::NotLeader(None) => {}
        other => panic!("{other}"),
    }
    assert_eq!(node.read(WALLETS).await.err(), Some(ReadError::Unavailable));
    let stale = node.read_recent(WALLETS, Duration::from_millis(1)).await;
    assert_eq!(stale.err(), Some(ReadError::Unavailable));
    let recent = node.read_recent(WALLETS, Duration::from_secs(600)).await.unwrap();
    assert_eq!(recent.policy().unwrap().tombstones, 111);
    drop((recent, node));
    cluster.stop().await;
}

/// During a transfer, a proposer is sent to the successor only when the successor leads.
#[tokio::test(flavor = "multi_thread")]
async fn a_proposer_is_sent_to_a_successor_that_leads() {
    let mut cluster = Cluster::three().await;
    for _ in 0..6 {
        let from = cluster.leader(WALLETS).await;
        let to = (from + 1) % 3;
        let node = cluster.node(from).clone();
        let proposing = tokio::spawn(async move {
            loop {
                let command = set_policy(operation(), 0);
                if let Err(ProposeError::NotLeader(Some(named))) =
                    node.propose(WALLETS, &command).await
                {
                    // The successor's own report may lag: it sends its first entries before it reports.
                    break (named, node.leader(WALLETS).map(|leader| leader.id));
                }
            }
        });
        cluster.node(from).transfer(WALLETS, cluster.id(to)).await.unwrap();
        assert_eq!(proposing.await.unwrap(), (cluster.id(to), Some(cluster.id(to))));
    }
    cluster.stop().await;
}

/// While leadership moves, every read on every replica has at least the writes that were acknowledged
/// when it began, and never goes back.
#[tokio::test(flavor = "multi_thread")]
async fn reads_are_never_stale_while_leadership_wanders() {
    let mut cluster = Cluster::three().await;
    cluster.set(WALLETS, 100).await;
    let acknowledged = Arc::new(AtomicU32::new(100));
    let done = CancellationToken::new();
    let readers: Vec<_> = (0..3)
        .map(|at| {
            let (node, acknowledged, done) =
                (cluster.node(at).clone(), acknowledged.clone(), done.clone());
            tokio::spawn(async move {
                let (mut reads, mut seen) = (0, 0);
                while !done.is_cancelled() {
                    let floor = acknowledged.load(Ordering::SeqCst);
                    if let Ok(reader) = node.read(WALLETS).await {
                        let value = reader.policy().unwrap().tombstones;
                        assert!(value >= floor, "node {at} read {value}, {floor} was acknowledged");
                        assert!(value >= seen, "node {at} read {value} after {seen}");
                        seen = value;
                        reads += 1;
                    }
                }
                reads
            })
        })
        .collect();
    for value in 101..160 {
        cluster.set(WALLETS, value).await;
        acknowledged.store(value, Ordering::SeqCst);
        if value % 10 == 0 {
            let to = cluster.id(value as usize / 10 % 3);
            cluster.node(0).transfer(WALLETS, to).await.unwrap();
        }
    }
    done.cancel();
    for reads in readers {
        assert!(reads.await.unwrap() > 10, "too few reads to show anything");
    }
    cluster.stop().await;
}

/// Clients repeat a command with the same request id until it is answered, while three leaders are lost.
/// Each command takes effect exactly once.
#[tokio::test(flavor = "multi_thread")]
async fn retries_through_lost_leaders_have_one_effect() {
    const CLIENTS: usize = 8;
    let mut cluster = Cluster::three().await;
    let counted = |cluster: &Cluster, at: usize| {
        cluster.node(at).replica(WALLETS).unwrap().requests().unwrap()
    };
    // Only after a read barrier is this replica certain to have applied the group's bootstrap.
    cluster.get(0, WALLETS).await;
    let before = counted(&cluster, 0);
    let done = CancellationToken::new();
    // Nodes stop and start; clients use the ones that run.
    let nodes: Vec<_> =
        (0..3).map(|at| Arc::new(Mutex::new(Some(cluster.node(at).clone())))).collect();
    let clients: Vec<_> = (0..CLIENTS)
        .map(|_| {
            let (nodes, done) = (nodes.clone(), done.clone());
            tokio::spawn(async move {
                let mut answered = 0_u64;
                while !done.is_cancelled() {
                    let (operation, mut at) = (operation(), 0);
                    loop {
                        let command = set_policy(operation, 100);
                        let node = nodes[at % 3].lock().unwrap().clone();
                        at += 1;
                        if let Some(node) = node
                            && let Ok(reply) = node.propose(WALLETS, &command).await
                        {
                            assert!(matches!(reply, Reply::System(_)), "{reply:?}");
                            break;
                        }
                        tokio::time::sleep(Duration::from_millis(2)).await;
                    }
                    answered += 1;
                }
                answered
            })
        })
        .collect();
    for _ in 0..3 {
        let lost = cluster.leader(WALLETS).await;
        let reached = counted(&cluster, lost) + 50;
        within(PATIENCE, "some progress", async || counted(&cluster, lost) > reached).await;
        nodes[lost].lock().unwrap().take();
        cluster.machines[lost].stop(Duration::ZERO).await;
        cluster.leader(WALLETS).await;
        cluster.machines[lost].start().await.unwrap();
        *nodes[lost].lock().unwrap() = Some(cluster.node(lost).clone());
    }
    done.cancel();
    let mut answered = 0;
    for client in clients {
        answered += client.await.unwrap();
    }
    drop(nodes);
    cluster.get(0, WALLETS).await;
    assert_eq!(counted(&cluster, 0) - before, answered, "one effect for each that was answered");
    cluster.agree().await;
    cluster.stop().await;
}
