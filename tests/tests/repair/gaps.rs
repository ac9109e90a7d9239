//! Damage costs only the damaged rows, also on several nodes at once, and no file goes before its replacement is
//! verified.

use client::Record;
use jepsen::inject::disk::SmallDisk;
use proto::admin::StatusReply;
use std::{fs, ops::ControlFlow, os::unix::fs::FileExt, path::Path};
use store::{
    Column, EngineView, Reader,
    engine::{Direction, rocks::RocksEngine},
    keys::Key,
};
use tests::{
    ClusterPlan, GROUP, TestCluster, Writers, Written,
    damage::{blob_files, table_files},
    eventually, push_record, verify,
};
use types::{GroupId, Slot, WalletId};

/// Records of each wallet. Each fills a block of a table file.
const RECORDS: u32 = 5;
const RECORD_BYTES: usize = 17_000;

/// Three stopped nodes with three wallets, whose logs are too short to restore them.
async fn stopped_cluster() -> (TestCluster, Vec<Written>) {
    let plan = ClusterPlan::of(3).fixed_groups(1).setting("raft.snapshot_entries", 100);
    let mut cluster = plan.start().await;
    let writers = Writers::start_with(&cluster, 3, RECORD_BYTES, RECORDS).await;
    writers.await_pushes(240).await;
    let written = writers.stop().await;
    cluster.await_equal_state().await;
    cluster.stop().await;
    (cluster, written)
}

/// Flips a bit in the middle one of the values whose keys match.
fn damage_value(database: &Path, column: Column, matches: impl Fn(&[u8]) -> bool) {
    let mut values = Vec::new();
    let engine = RocksEngine::open(database, Default::default()).unwrap();
    let (from, to) = match column {
        Column::State => Reader::open(&engine, GroupId(GROUP)).unwrap().prefix().range(),
        _ => (GROUP.to_be_bytes().to_vec(), (GROUP + 1).to_be_bytes().to_vec()),
    };
    let mut collect = |key: &[u8], value: &[u8]| {
        values.extend(
            (matches(key) && value.len() > RECORD_BYTES).then(|| value[8000..8032].to_vec()),
        );
        ControlFlow::Continue(())
    };
    engine.scan(column, &from, &to, Direction::Forward, &mut collect).unwrap();
    // With all rows in one file, the neighbours of a block are known.
    store::Engine::compact(&engine, column, &from, &to).unwrap();
    drop(engine);
    let value = &values[values.len() / 2];
    let place =
        table_files(database, column).into_iter().chain(blob_files(database)).find_map(|file| {
            let at = memchr::memmem::find(&fs::read(&file).unwrap(), value)?;
            Some((file, at as u64))
        });
    let (file, at) = place.expect("a file has the value");
    fs::File::options().write(true).open(file).unwrap().write_all_at(&[value[0] ^ 1], at).unwrap();
}

fn damage_wallet(cluster: &TestCluster, node: usize, wallet: WalletId) {
    let is_body =
        |key: &[u8]| matches!(Key::decode(key), Ok((_, Key::Body(of, _))) if of.id() == wallet);
    damage_value(&cluster.database(node), Column::State, is_body);
}

/// Runs a node until its scrub has found the damage.
async fn find_damage(cluster: &mut TestCluster, node: usize) {
    // A node that cannot read its schedule scrubs at once.
    fs::write(cluster.data(node).join("scrub"), "").unwrap();
    let (code, log) = cluster.run_node(node).await;
    assert_eq!(code, 4, "{log}");
}

fn has_old_files(cluster: &TestCluster, node: usize) -> bool {
    RocksEngine::is_in(&cluster.data(node).join("db.damaged-1"))
}

async fn await_missing(cluster: &TestCluster, node: usize, wallet: WalletId) {
    let missing = format!("missing: wallets in slot {};", Slot::of(&wallet).get());
    let names_it = |status: &StatusReply| status.repair.contains(&missing);
    cluster.await_status(node, &missing, names_it).await;
}

async fn await_repaired(cluster: &TestCluster) {
    for node in 0..3 {
        let is_repaired =
            |status: &StatusReply| status.repair.is_empty() && status.nodes.len() == 3;
        cluster.await_status(node, "it is repaired under its old id", is_repaired).await;
        assert!(!has_old_files(cluster, node));
    }
    cluster.await_equal_state().await;
}

async fn overwrite_records(written: &mut Written) {
    for (name, body) in &mut written.records {
        *body = vec![7; RECORD_BYTES];
        push_record(&mut written.wallet, name, body.clone()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn three_damaged_nodes_fetch_only_their_lost_rows_from_each_other() {
    let (mut cluster, written) = stopped_cluster().await;
    for (node, client) in written.iter().enumerate() {
        damage_wallet(&cluster, node, client.wallet.id());
        find_damage(&mut cluster, node).await;
    }

    // The first node waits for its peers, also after a kill.
    for _ in 0..2 {
        cluster.start_node(0).await;
        await_missing(&cluster, 0, written[0].wallet.id()).await;
        assert!(has_old_files(&cluster, 0));
        cluster.kill(0);
    }
    (0..3).for_each(|node| cluster.spawn_node(node));

    await_repaired(&cluster).await;
    for (node, client) in written.iter().enumerate() {
        let log = cluster.log(node);
        assert!(log.contains("lost rows fetched") && !log.contains("state fetched"), "{log}");
        client.verify(&cluster, &[cluster.nodes()[node].endpoint.clone()]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn all_nodes_lose_their_small_newest_tables_and_fetch_nothing() {
    let (mut cluster, mut written) = stopped_cluster().await;
    (0..3).for_each(|node| cluster.spawn_node(node));
    let Written { wallet, records, .. } = &mut written[0];
    let (name, body) = records.iter_mut().next().unwrap();
    *body = vec![7; 100];
    push_record(wallet, name, body.clone()).await;
    cluster.await_equal_state().await;
    cluster.stop().await;
    for node in 0..3 {
        let database = cluster.database(node);
        for tables in Column::ALL.map(|column| table_files(&database, column)) {
            fs::remove_file(tables.iter().max().unwrap()).unwrap();
        }
        find_damage(&mut cluster, node).await;
    }

    (0..3).for_each(|node| cluster.spawn_node(node));

    await_repaired(&cluster).await;
    for node in 0..3 {
        assert!(!cluster.log(node).contains(" fetched"), "{}", cluster.log(node));
        written[0].verify(&cluster, &[cluster.nodes()[node].endpoint.clone()]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_start_that_cannot_read_the_cluster_metadata_leads_to_a_repair() {
    let (mut cluster, _) = stopped_cluster().await;
    let tables = table_files(&cluster.database(0), Column::Meta);
    tables.iter().for_each(|table| testkit::flip_bit(table, 0));

    let (code, log) = cluster.run_node(0).await;
    assert!(code == 4 && log.contains("cluster metadata"), "{code}: {log}");
    (0..3).for_each(|node| cluster.spawn_node(node));

    await_repaired(&cluster).await;
    assert!(cluster.log(0).contains("replaced by its spare"), "{}", cluster.log(0));
}

/// The second node is ahead and takes unchanged rows from the first. The first needs rows that were overwritten since,
/// and then copies the whole group. The third stays off.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn two_damaged_nodes_at_different_positions_repair_each_other() {
    let (mut cluster, mut written) = stopped_cluster().await;
    damage_wallet(&cluster, 0, written[0].wallet.id());
    find_damage(&mut cluster, 0).await;
    (1..3).for_each(|node| cluster.spawn_node(node));
    overwrite_records(&mut written[0]).await;
    cluster.await_equal_state().await;
    cluster.stop().await;
    damage_wallet(&cluster, 1, written[1].wallet.id());
    find_damage(&mut cluster, 1).await;

    for node in 0..2 {
        cluster.start_node(node).await;
    }

    for (node, way) in [(1, "lost rows fetched"), (0, "state fetched")] {
        cluster.await_log(node, "repair finished").await;
        assert!(cluster.log(node).contains(way), "{}", cluster.log(node));
    }
    verify(&cluster, &written).await;
    cluster.restart_node(0).await;
    cluster.start_node(2).await;
    await_repaired(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn rows_that_all_replicas_lost_are_named_while_the_other_wallets_are_served() {
    let (mut cluster, mut written) = stopped_cluster().await;
    let mut lost = written.remove(0);
    for node in 0..3 {
        damage_wallet(&cluster, node, lost.wallet.id());
        find_damage(&mut cluster, node).await;
    }

    (0..3).for_each(|node| cluster.spawn_node(node));

    cluster.await_leaders().await;
    // No replica could apply this push. The client keeps trying meanwhile.
    let id = lost.wallet.id();
    for name in lost.records.keys() {
        lost.wallet.put(Record::new("opaque", name, vec![1])).unwrap();
    }
    let others = async {
        for node in 0..3 {
            await_missing(&cluster, node, id).await;
        }
        overwrite_records(&mut written[0]).await;
        verify(&cluster, &written).await;
    };
    tokio::select! {
        Ok(_) = lost.wallet.push() => panic!("a push into lost rows was acknowledged"),
        () = others => {}
    }
    assert!((0..3).all(|node| has_old_files(&cluster, node)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn damaged_log_entries_on_all_nodes_cost_no_node_its_id() {
    let (mut cluster, written) = stopped_cluster().await;
    for node in 0..3 {
        damage_value(&cluster.database(node), Column::Log, |_| true);
        find_damage(&mut cluster, node).await;
    }

    (0..3).for_each(|node| cluster.spawn_node(node));

    await_repaired(&cluster).await;
    verify(&cluster, &written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "make test-faults"]
async fn a_repair_that_lacks_room_begins_when_there_is_some() {
    let mounts = ops::cluster::Scratch::new("holdfast-test").unwrap();
    let Some(disk) = testkit::available(SmallDisk::mount(mounts.path(), 256)) else { return };
    let (mut cluster, written) = stopped_cluster().await;
    damage_wallet(&cluster, 0, written[0].wallet.id());
    find_damage(&mut cluster, 0).await;
    let data = disk.path().join("data");
    testkit::copy_directory(&cluster.data(0), &data);
    fs::remove_dir_all(cluster.data(0)).unwrap();
    std::os::unix::fs::symlink(data, cluster.data(0)).unwrap();
    disk.ballast().fill_up().unwrap();
    cluster.start_node(0).await;
    let asks_for_room = |status: &StatusReply| status.repair.contains("MiB of free space");
    cluster.await_status(0, "it says what it needs", asks_for_room).await;

    disk.ballast().free().unwrap();

    await_missing(&cluster, 0, written[0].wallet.id()).await;
    (1..3).for_each(|node| cluster.spawn_node(node));
    await_repaired(&cluster).await;
    verify(&cluster, &written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_that_restarts_more_often_than_it_scrubs_still_scrubs() {
    let mut cluster = ClusterPlan::of(3).setting("repair.scrub_s", 5).start().await;
    eventually("a scrub ends", async || {
        cluster.restart_node(0).await;
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        cluster.log(0).contains("scrub finished")
    })
    .await;
}
