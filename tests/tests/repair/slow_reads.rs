//! Slow reads overlap, and do not make a supervisor end a node.

use futures::future::join_all;
use std::{os::unix::net::UnixDatagram, time::Duration};
use testkit::stall::{Call, Stall};
use tests::http::{connect_tcp, exchange};
use tests::{ClusterPlan, PATIENCE, binary, eventually, push_record, write_script};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_starting_node_is_alive_and_not_ready_and_asks_systemd_for_time() {
    let mut cluster = ClusterPlan::of(1).with_metrics().start().await;
    cluster.stop_node(0).await;
    let [path, script] = ["notify", "holdfast"].map(|name| cluster.scratch().join(name));
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let disk = Stall::new(&binary(), &cluster.database(0)).unwrap();
    let (path, program) = (path.display(), disk.program());
    write_script(&script, &format!("NOTIFY_SOCKET={path} exec {} \"$@\"", program.display()));
    cluster.install(0, script);
    disk.hang(&[Call::Sync]);

    cluster.spawn_node(0);

    let mut notice = [0; 64];
    socket.recv(&mut notice).unwrap();
    assert!(notice.starts_with(b"EXTEND_TIMEOUT_USEC="));
    for (path, status) in [("/livez", 200), ("/readyz?voting", 503)] {
        let stream = connect_tcp(None, cluster.metrics_address(0)).await.unwrap();
        assert_eq!(exchange(stream, tests::http::get(path)).await.statuses(), [status]);
    }
    disk.release();
    eventually("the node has its port back", async || cluster.metrics(0).await.is_some()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_follower_reads_the_rows_of_several_pushes_at_once() {
    let mut cluster = ClusterPlan::of(3).fixed_groups(1).start().await;
    let mut phones = join_all((0..24).map(|_| cluster.create_wallet("phone"))).await;
    cluster.await_equal_state().await;
    cluster.stop_node(2).await;
    join_all(phones.iter_mut().map(|(phone, _)| push_record(phone, "new", "record"))).await;
    let disk = Stall::new(&binary(), &cluster.data(2)).unwrap();
    disk.set_read_latency(Duration::from_millis(2));
    cluster.install(2, disk.program());

    cluster.start_node(2).await;

    let threads = format!("/proc/{}/task", cluster.nodes()[2].pid().unwrap());
    eventually("several threads read for it", async || {
        let threads = std::fs::read_dir(&threads).unwrap().flatten();
        let names = threads.flat_map(|thread| std::fs::read_to_string(thread.path().join("comm")));
        names.filter(|name| name == "apply-read\n").count() > 1
    })
    .await;
    cluster.await_equal_state().await;
}

/// Each arena keeps its own free memory, so many of them double the memory of a busy leader.
#[cfg(target_env = "gnu")]
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_threads_of_a_node_share_few_arenas() {
    const ARENA_ALIGNMENT: u64 = 64 << 20;
    let cluster = ClusterPlan::of(1).start().await;
    cluster.create_wallet("phone").await;

    let maps = format!("/proc/{}/maps", cluster.nodes()[0].pid().unwrap());
    let maps = std::fs::read_to_string(maps).unwrap();

    // An arena ends with its unused part, which is not accessible.
    let unused = maps.lines().filter(|line| line.contains(" ---p "));
    let ends =
        unused.filter_map(|line| u64::from_str_radix(line.split(['-', ' ']).nth(1)?, 16).ok());
    let arenas = ends.filter(|end| end % ARENA_ALIGNMENT == 0).count();
    assert!(arenas <= 4, "{arenas}");
}
