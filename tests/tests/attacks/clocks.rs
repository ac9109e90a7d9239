//! Clock jumps, and paused machines.

use client::{ClientError, Record};
use jepsen::inject::clock::Clock;
use ops::cluster::Signal;
use tests::{ClusterPlan, TestCluster, Writers, eventually, http, until};

/// Attack 97: a leader that was paused while another one was elected returns no old data when it continues.
#[tokio::test(flavor = "multi_thread")]
async fn a_paused_leader_returns_no_old_data() {
    let mut cluster = TestCluster::start(3).await;
    let (mut wallet, code) = cluster.create_wallet("phone").await;
    for round in 0..3 {
        let leader = cluster.leader().await;
        let mut reader = cluster.add_device_at(leader, &code, &format!("reader {round}")).await;
        reader.pull().await.unwrap();
        cluster.signal(leader, Signal::STOP);
        let name = format!("written meanwhile {round}");
        wallet.put(Record::new("opaque", &name, "new")).unwrap();
        until("the others acknowledge", async || match wallet.push().await {
            Ok(_) => Some(()),
            Err(ClientError::Unavailable(_)) => None,
            Err(error) => panic!("push: {error}"),
        })
        .await;
        cluster.signal(leader, Signal::CONT);
        let first = cluster.add_device_at(leader, &code, "first reader").await;
        reader.pull().await.unwrap();
        for device in [first, reader] {
            assert_eq!(device.get(&name).unwrap().body.as_slice(), b"new");
        }
    }
}

/// The clock of a node in Unix seconds, from a challenge, which expires after a minute.
async fn clock_s(cluster: &TestCluster) -> u64 {
    let ask = http::post("/v1/challenges", "content-length: 2\r\nconnection: close\r\n", "{}");
    http::send(cluster, ask).await.json()["expires"].as_u64().unwrap() - 60
}

/// Attack 96: the wall clock of the nodes jumps by hours and years, back and forth. No acknowledged write is lost,
/// none takes effect twice, and authorized devices can still read.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn jumps_of_a_wall_clock_lose_nothing() {
    let plan = ClusterPlan::of(3);
    let Some(clock) = testkit::available(Clock::right(plan.scratch().join("clock"))) else {
        return;
    };
    let cluster = plan.shell_prefix(&format!("exec env {}", clock.environment())).start().await;
    let writers = Writers::start(&cluster, 4, 500).await;
    let (mut reader, _) = cluster.create_wallet("reader").await;
    for hours in [1, -1, 10 * 365 * 24, -10 * 365 * 24, 1, 0] {
        clock.turn(hours * 3_600_000).unwrap();
        let system = ops::clock::now_ms() / 1000;
        let expected = system.saturating_add_signed(hours * 3_600);
        eventually("the node's clock has jumped", async || {
            clock_s(&cluster).await.abs_diff(expected) < 600
        })
        .await;
        writers.await_pushes(20).await;
        reader.pull().await.unwrap();
    }
    writers.stop_and_verify(&cluster).await;
}
