//! A failed read starts a check. Only a file that stays unreadable on a working disk counts as damaged.

use std::{fs, path::PathBuf};
use store::Column;
use testkit::stall::{FOR_EVER, Stall};
use tests::{
    ClusterPlan, TestCluster, Writers, Written, binary,
    damage::{blob_files, table_files, write_ahead_log},
    eventually, verify,
};

/// A cluster whose nodes run on disks that the test controls, and scrub every second.
fn create(nodes: usize) -> (TestCluster, Vec<Stall>) {
    let mut cluster = ClusterPlan::of(nodes).setting("repair.scrub_s", 1).create();
    let install = |node| {
        let disk = Stall::new(&binary(), &cluster.data(node)).unwrap();
        cluster.install(node, disk.program());
        disk
    };
    let disks = (0..nodes).map(install).collect();
    (cluster, disks)
}

/// The scrubs that a node has finished since its last start.
fn count_scrubs(cluster: &TestCluster, node: usize) -> usize {
    cluster.log(node).matches("scrub finished").count()
}

fn log_of_all_runs(cluster: &TestCluster, node: usize) -> String {
    fs::read_to_string(cluster.nodes()[node].log()).unwrap()
}

/// The same cluster, stopped, with tables and blob files.
async fn stopped_cluster(nodes: usize) -> (TestCluster, Vec<Stall>, Vec<Written>) {
    let (mut cluster, disks) = create(nodes);
    cluster.form(&(0..nodes).collect::<Vec<_>>(), 1).await;
    cluster.await_newest_level().await;
    let writers = Writers::start_with(&cluster, 2, 5_000, 10).await;
    writers.await_pushes(60).await;
    let written = writers.stop().await;
    cluster.await_equal_state().await;
    // The collection turns blob files on, and runs more often than the scrub.
    for node in 0..nodes {
        let scrubs = count_scrubs(&cluster, node);
        eventually("the node scrubs", async || count_scrubs(&cluster, node) >= scrubs + 2).await;
    }
    cluster.stop().await;
    (cluster, disks, written)
}

/// Starts the nodes, and restarts them as a supervisor does, until each has finished a scrub and has no repair left.
async fn run_until_sound(cluster: &mut TestCluster, nodes: usize) {
    (0..nodes).for_each(|node| cluster.spawn_node(node));
    eventually("all nodes are sound", async || {
        let mut are_sound = true;
        for node in 0..nodes {
            if cluster.exit_code(node).is_some() {
                cluster.kill(node);
                cluster.spawn_node(node);
            }
            are_sound &= count_scrubs(cluster, node) >= 2
                && cluster.status(node).await.is_some_and(|status| status.repair.is_empty());
        }
        are_sound
    })
    .await;
}

fn file_of_kind(cluster: &TestCluster, node: usize, kind: &str) -> PathBuf {
    let database = cluster.database(node);
    match kind {
        "table" => table_files(&database, Column::State).remove(0),
        "table of the log" => table_files(&database, Column::Log).remove(0),
        "blob file" => blob_files(&database).remove(0),
        "write-ahead log" => write_ahead_log(&database),
        "manifest" => database.join(fs::read_to_string(database.join("CURRENT")).unwrap().trim()),
        name => cluster.data(node).join(name),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn passing_errors_of_any_file_on_all_nodes_cost_nothing() {
    let (mut cluster, disks, written) = stopped_cluster(3).await;
    for kind in ["table", "table of the log", "blob file", "manifest", "log-marks", "node"] {
        let failed_before = disks[0].failed_reads();
        for (node, disk) in disks.iter().enumerate() {
            disk.fail_reads_of(&file_of_kind(&cluster, node, kind), node as u32 + 2);
        }

        run_until_sound(&mut cluster, 3).await;

        assert_eq!(disks[0].failed_reads(), failed_before + 2, "{kind}");
        verify(&cluster, &written).await;
        cluster.stop().await;
    }
    for log in (0..3).map(|node| log_of_all_runs(&cluster, node)) {
        assert!(!log.contains("repairing the damage") && !log.contains("quarantine"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn errors_that_end_during_the_copy_cost_a_single_node_no_row() {
    // The check needs about 30 reads, and the search for the end of the damage hundreds.
    const FAILED_READS: u32 = 200;
    let (mut cluster, disks, written) = stopped_cluster(1).await;
    let blob_file = file_of_kind(&cluster, 0, "blob file");
    disks[0].fail_reads_of(&blob_file, FAILED_READS);

    run_until_sound(&mut cluster, 1).await;

    assert!(log_of_all_runs(&cluster, 0).contains("repairing the damage"));
    assert_eq!(disks[0].failed_reads(), u64::from(FAILED_READS));
    verify(&cluster, &written).await;
}

/// Returns the log of the node that had the unreadable file.
async fn heal_unreadable(kind: &str, prepare_disk: fn(&Stall)) -> String {
    let (mut cluster, disks, written) = stopped_cluster(3).await;
    prepare_disk(&disks[0]);
    disks[0].fail_reads_of(&file_of_kind(&cluster, 0, kind), FOR_EVER);

    run_until_sound(&mut cluster, 3).await;

    cluster.await_equal_state().await;
    written[0].verify(&cluster, &cluster.endpoints()[..1]).await;
    log_of_all_runs(&cluster, 0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn unreadable_files_of_the_state_are_replaced_under_the_same_id() {
    for kind in ["table", "blob file"] {
        let log = heal_unreadable(kind, |_| {}).await;

        assert!(log.contains("repairing the damage") && !log.contains("quarantine"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_unreadable_file_is_replaced_on_a_disk_without_hard_links() {
    let log = heal_unreadable("blob file", Stall::refuse_links).await;

    assert!(log.contains("repairing the damage") && !log.contains("quarantine"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_unreadable_file_that_rocksdb_writes_again_costs_nothing() {
    let log = heal_unreadable("db/IDENTITY", |_| {}).await;

    assert!(!log.contains("repairing the damage") && !log.contains("quarantine"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_killed_node_with_an_unreadable_write_ahead_log_returns_under_a_new_id() {
    let (mut cluster, disks, _) = stopped_cluster(3).await;
    run_until_sound(&mut cluster, 3).await;
    let writers = Writers::start_with(&cluster, 2, 5_000, 10).await;
    writers.await_pushes(20).await;
    let written = writers.stop().await;
    cluster.await_equal_state().await;
    (0..3).for_each(|node| cluster.kill(node));
    disks[0].fail_reads_of(&file_of_kind(&cluster, 0, "write-ahead log"), FOR_EVER);

    run_until_sound(&mut cluster, 3).await;

    assert!(log_of_all_runs(&cluster, 0).contains("returns as node 4"));
    verify(&cluster, &written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_finished_scrub_ends_the_suspicion() {
    let (mut cluster, disks, _) = stopped_cluster(1).await;
    disks[0].fail_reads_of(&file_of_kind(&cluster, 0, "table"), FOR_EVER);
    assert_eq!(cluster.run_node(0).await.0, 4);
    assert!(cluster.data(0).join("suspect").exists());
    disks[0].fail_reads(0);

    run_until_sound(&mut cluster, 1).await;

    assert!(!cluster.data(0).join("suspect").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_that_cannot_read_its_promises_returns_under_a_new_id() {
    for kind in ["write-ahead log", "manifest", "log-marks", "node"] {
        let log = heal_unreadable(kind, |_| {}).await;

        assert!(log.contains("returns as node 4"), "{kind}: {log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_whose_whole_disk_fails_exits_and_changes_nothing() {
    let (mut cluster, disks, written) = stopped_cluster(1).await;
    disks[0].fail_reads_of(&file_of_kind(&cluster, 0, "table"), FOR_EVER);
    assert_eq!(cluster.run_node(0).await.0, 4);
    let data = cluster.data(0);
    let read = |file: PathBuf| (fs::read(&file).unwrap(), file);
    let files =
        || -> Vec<_> { testkit::files_below(&data).unwrap().into_iter().map(read).collect() };
    let before = files();

    disks[0].fail_reads(FOR_EVER);
    let (code, log) = cluster.run_node(0).await;

    assert!(code == 3 && log.contains("Input/output error"), "{code}: {log}");
    assert!(files() == before);
    disks[0].fail_reads(0);
    cluster.start_node(0).await;
    verify(&cluster, &written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_file_system_without_hard_links_is_refused_unless_the_node_has_run_on_it() {
    let (mut cluster, disks, written) = stopped_cluster(1).await;
    disks[0].refuse_links();

    run_until_sound(&mut cluster, 1).await;

    assert!(cluster.log(0).contains("has no hard links"));
    verify(&cluster, &written).await;
    cluster.stop().await;
    fs::remove_dir_all(cluster.data(0)).unwrap();
    let (code, log) = cluster.run_node(0).await;
    assert!(code == 2 && log.contains("has no hard links; put data_dir on"), "{code}: {log}");
}
