//! Signals at every moment of a node's life, including its start and the end of a whole cluster.
//!
//! To hold a node at a certain point, a test replaces a file with a named pipe. The node waits there until the test
//! writes the content.

use ops::cluster::Signal;
use rustix::process::{Pid, kill_process};
use std::{
    fs,
    io::Write,
    path::PathBuf,
    process::Command,
    time::{Duration, Instant},
};
use tests::{ClusterPlan, PATIENCE, TestCluster, push_record, until};

/// A file that was replaced by a named pipe.
struct HeldFile {
    file: PathBuf,
    content: Vec<u8>,
}

impl HeldFile {
    fn new(file: PathBuf) -> HeldFile {
        let content = fs::read(&file).unwrap();
        fs::remove_file(&file).unwrap();
        let created = Command::new("mkfifo").arg("--mode=600").arg(&file).status().unwrap();
        assert!(created.success());
        HeldFile { file, content }
    }

    /// Waits until the node opens the file, calls `act`, and lets the node read on.
    async fn release_after(self, act: impl FnOnce() + Send + 'static) {
        let opened = tokio::task::spawn_blocking(move || {
            // Blocks until the node opens the other end.
            let mut pipe = fs::File::options().write(true).open(&self.file).unwrap();
            act();
            // A node that has ended reads no more.
            let _ = pipe.write_all(&self.content);
        });
        tokio::time::timeout(PATIENCE, opened).await.expect("the node reads the file").unwrap();
    }
}

/// A function that sends a signal to the first node.
fn sender(cluster: &TestCluster, signal: Signal) -> impl FnOnce() + Send + 'static {
    let pid = Pid::from_raw(cluster.nodes()[0].pid().unwrap().cast_signed()).unwrap();
    move || kill_process(pid, signal).unwrap()
}

/// Waits until the first node handles SIGTERM. Before that, no code of the program has run, and a signal has its
/// default effect.
async fn await_signal_handler(cluster: &TestCluster) {
    let file = format!("/proc/{}/status", cluster.nodes()[0].pid().unwrap());
    until("the node handles signals", async || {
        let status = fs::read_to_string(&file).unwrap();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
        let mask = u64::from_str_radix(mask.trim(), 16).unwrap();
        (mask & 1 << (Signal::TERM.as_raw() - 1) != 0).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_starting_node_uses_renewed_certificates() {
    for with_signal in [true, false] {
        let mut cluster = ClusterPlan::of(1).create();
        cluster.start_node(0).await;
        cluster.stop_node(0).await;
        let dir = cluster.nodes()[0].dir.clone();
        let renewed = cluster.certify_node(0, 700);
        // The identity of the node, which it reads after the certificates.
        let identity = HeldFile::new(cluster.data(0).join("node"));
        cluster.spawn_node(0);
        let send = sender(&cluster, Signal::HUP);
        let renew = move || {
            renewed.write(&dir, "node");
            if with_signal {
                send();
            }
        };
        identity.release_after(renew).await;
        cluster.await_answer(0).await;
        cluster.await_log(0, "certificates reloaded").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sighup_never_ends_a_starting_node() {
    for _ in 0..10 {
        let mut cluster = ClusterPlan::of(1).create();
        cluster.spawn_node(0);
        await_signal_handler(&cluster).await;
        while !cluster.log(0).contains("serving") {
            cluster.signal(0, Signal::HUP);
            tokio::task::yield_now().await;
            assert_eq!(cluster.exit_code(0), None, "{}", cluster.log(0));
        }
        cluster.await_answer(0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_ends_cleanly_at_any_moment_of_its_start() {
    let mut cluster = ClusterPlan::of(1).create();
    for lines in 0.. {
        cluster.spawn_node(0);
        await_signal_handler(&cluster).await;
        let serves = until("the node has written so many lines", async || {
            let log = cluster.log(0);
            let serves = log.contains("serving");
            (serves || log.lines().count() >= lines).then_some(serves)
        })
        .await;
        cluster.signal(0, if lines % 2 == 0 { Signal::TERM } else { Signal::INT });
        let (code, log) = cluster.await_exit(0).await;
        assert_eq!(code, 0, "after {lines} lines: {log}");
        if serves {
            return;
        }
    }
}

/// With this timeout, a node that waits in vain does not end within the test.
fn with_long_drain(nodes: usize) -> ClusterPlan {
    ClusterPlan::of(nodes).setting("drain.timeout_ms", 3_600_000)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_nodes_of_a_stopping_cluster_do_not_wait_for_each_other() {
    for nodes in [3, 5] {
        let mut cluster = with_long_drain(nodes).wallet_groups(4).start().await;
        push_record(&mut cluster.create_wallet("phone").await.0, "licence", "in use").await;
        cluster.stop().await;
    }
}

/// A leader whose voters are dead ends at once. One whose followers are paused drains until its time limit, or until
/// a second SIGTERM.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_without_voters_can_be_stopped() {
    let mut cluster = with_long_drain(3).start().await;
    let leader = cluster.leader().await;
    let others: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
    others.iter().for_each(|node| cluster.signal(*node, Signal::STOP));
    cluster.signal(leader, Signal::TERM);
    cluster.await_log(leader, "a second signal ends this process at once").await;
    cluster.signal(leader, Signal::TERM);
    let start = Instant::now();
    let (code, log) = cluster.await_exit(leader).await;
    assert_eq!(code, 128 + 15, "{log}");
    assert!(start.elapsed() < Duration::from_secs(5), "after {:?}", start.elapsed());

    others.iter().for_each(|node| cluster.signal(*node, Signal::CONT));
    cluster.start_node(leader).await;
    // The others still name the restarted node, which no longer leads.
    cluster.await_leaders().await;
    let leader = cluster.leader().await;
    (0..3).filter(|node| *node != leader).for_each(|node| cluster.kill(node));
    cluster.stop_node(leader).await;
    let log = cluster.log(leader);
    assert!(log.contains("no other voter can take over"), "{log}");
}
