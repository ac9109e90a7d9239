//! Backups and journals from the directories of stopped nodes.

use crate::backups::{bodies, rotate};
use client::{ClientError, Record, Refusal, Wallet};
use std::{fs, path::Path, path::PathBuf, process::Command};
use store::command::{SystemCommand, TransferStep};
use store::engine::rocks::RocksEngine;
use store::{Batch, Column, Durability, Engine, Machine, Payload};
use tests::damage::{table_files, write_ahead_log};
use tests::{ClusterPlan, Finished, GROUP, TestCluster, admin, binary, push_record, text};
use types::{GroupId, Slot};

/// Rescues into the archive of the cluster. The command gets no endpoints.
pub(crate) async fn rescue(lost: &TestCluster, data: &[PathBuf], options: &[&str]) -> Finished {
    tests::run(rescue_command(lost, data, options)).await
}

fn rescue_command(lost: &TestCluster, data: &[PathBuf], options: &[&str]) -> Command {
    let (mut command, operator) = (Command::new(binary()), lost.operator());
    command.args(["--json", "admin", "backup", "rescue", "--to"]).arg(lost.archive()).args(options);
    command
        .arg("--ca")
        .arg(operator.ca)
        .arg("--cert")
        .arg(operator.cert)
        .arg("--key")
        .arg(operator.key);
    command.args(data.iter().flat_map(|directory| ["--data", text(directory)]));
    command
}

async fn restore(lost: &TestCluster) -> TestCluster {
    let target = TestCluster::start_for_restore(lost, 1).await;
    let restored = target.restore_with_journal(lost, "").await;
    assert!(restored.err.contains("the journal is from a rescue"), "{restored:?}");
    restored.succeeded();
    target
}

async fn assert_revoked(device: &mut Wallet, cluster: &TestCluster) {
    device.reconnect(cluster.settings()).unwrap();
    let refused = device.pull().await.unwrap_err();
    assert!(matches!(refused, ClientError::Refused(Refusal::NotActive(_))), "{refused}");
}

fn contents(directory: &Path) -> Vec<(Vec<u8>, PathBuf)> {
    let files = testkit::files_below(directory).unwrap();
    files.into_iter().map(|file| (fs::read(&file).unwrap(), file)).collect()
}

/// A copy of the first node's database in a directory of this name.
fn copy(cluster: &TestCluster, name: &str) -> PathBuf {
    let directory = cluster.scratch().join(name);
    testkit::copy_directory(&cluster.database(0), &directory.join("db"));
    directory
}

fn delete_entries(engine: &RocksEngine, group: u32, from: u64, to: u64) {
    let key = |index: u64| [&group.to_be_bytes()[..], &[3], &index.to_be_bytes()].concat();
    let mut batch = Batch::new();
    batch.delete_range(Column::Log, &key(from), &key(to));
    engine.write(batch, Durability::Synced).unwrap();
}

/// Deletes the state of a group, and its log from the first entry that `is_lost` accepts.
fn rewind(directory: &Path, group: u32, is_lost: impl Fn(Option<&TransferStep>) -> bool) {
    let engine = RocksEngine::open(&directory.join("db"), Default::default()).unwrap();
    let entries = raft::offline::entries(&engine, GroupId(group), 0).unwrap();
    let first = entries.iter().find(|entry| {
        if let Payload::Command(bytes) = &entry.payload
            && let store::Command::System(_, command) = store::Command::decode(bytes).unwrap()
            && let SystemCommand::Transfer(_, step) = &*command
        {
            return is_lost(Some(step));
        }
        is_lost(None)
    });
    if let Some(first) = first {
        delete_entries(&engine, group, first.position.index, u64::MAX);
    }
    Machine::open(std::sync::Arc::new(engine), GroupId(group)).unwrap().delete().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_disk_of_a_killed_witness_restores_its_last_writes_and_revocations() {
    let mut lost = ClusterPlan::of(3).node_setting(2, "role", "witness").start().await;
    let (mut phone, code) = lost.create_wallet("phone").await;
    push_record(&mut phone, "deleted", "in the tables").await;
    let mut tablet = lost.add_device(&code, "tablet").await;
    let nightly = lost.scratch().join("nightly");
    lost.run_admin(&["backup", "--to", text(&nightly)]).await.succeeded();
    lost.stop_node(2).await;
    lost.start_node(2).await;
    let data = [lost.data(2)];
    rescue(&lost, &data, &[]).await.failed(1, "stop the node");
    lost.write_journal().await;
    rotate(&lost).await;
    phone.pull().await.unwrap();
    phone.members_mut().revoke(tablet.device()).await.unwrap();
    phone.delete("deleted").unwrap();
    push_record(&mut phone, "last", "only in the log").await;
    lost.await_equal_state().await;
    lost.kill_all();
    let before = contents(&data[0]);
    rescue(&lost, &data, &[]).await.failed(1, "the cluster's journal");
    fs::remove_dir_all(lost.archive()).unwrap();
    rescue(&lost, &[lost.key_file(0)], &[]).await.failed(2, "name the data_dir");
    let inside = format!("backup rescue --data {0} --to {0}/out", text(&data[0]));
    admin(&lost, &inside).await.failed(2, "inside a node's directory");
    // A rescue that ends in the middle: its journal is written, and its rows are not.
    fs::write(lost.archive().join("rows"), "").unwrap();
    rescue(&lost, &data, &[]).await.failed(3, "rows/");
    fs::remove_file(lost.archive().join("rows")).unwrap();

    let rescued = rescue(&lost, &data, &[]).await;

    assert!(rescued.err.contains("later writes and revocations may be missing"), "{rescued:?}");
    let rescued = rescued.succeeded();
    let group = &rescued["groups"][GROUP as usize];
    assert!(
        group["replayed"].as_u64() > Some(0) && group["reaches_ms"].as_u64() > Some(0),
        "{group}"
    );
    assert!(contents(&data[0]) == before, "the directory was changed");
    rescue(&lost, &data, &[]).await.failed(1, "holds a backup already");
    let target = restore(&lost).await;
    assert_revoked(&mut tablet, &target).await;
    phone.reconnect(target.settings()).unwrap();
    push_record(&mut phone, "after", "on the new cluster").await;
    assert_eq!(bodies(&target.add_device(&code, "laptop").await), bodies(&phone));

    // The journal also continues the backup from before the rotation and the revocation.
    let (older, journal, ca) =
        (TestCluster::start_for_restore(&lost, 1).await, lost.archive(), lost.ca());
    let from = [
        "restore",
        "--from",
        text(&nightly),
        "--journal",
        text(&journal),
        "--backup-ca",
        text(&ca),
    ];
    older.run_admin(&from).await.succeeded();
    assert_revoked(&mut tablet, &older).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moving_slot_is_rescued_once_whichever_group_is_behind() {
    let mut lost = ClusterPlan::of(1).fixed_groups(2).start().await;
    let (mut phone, code) = lost.create_wallet("phone").await;
    push_record(&mut phone, "before", "the move").await;
    let (source, early) = (lost.owner(phone.id()).await, bodies(&phone));
    lost.move_wallet(phone.id()).await;
    push_record(&mut phone, "after", "the move").await;
    lost.kill_all();
    let [twice, nowhere, without] = ["twice", "nowhere", "without"].map(|name| copy(&lost, name));
    rewind(&twice, source, |step| step == Some(&TransferStep::Release));
    rewind(&nowhere, source, |_| false);
    rewind(&nowhere, source ^ 1, |step| matches!(step, Some(TransferStep::Accept(_))));
    rewind(&without, source, |_| true);

    let missing = format!("no directory has group {source}");
    rescue(&lost, std::slice::from_ref(&without), &[]).await.failed(4, &missing);
    for (data, options, expected) in [
        (vec![twice], &[][..], bodies(&phone)),
        (vec![nowhere.clone()], &[], early),
        (vec![nowhere, without.clone()], &[], bodies(&phone)),
        (vec![without], &["--partial"], bodies(&phone)),
    ] {
        let rescued = rescue(&lost, &data, options).await.succeeded();

        assert_eq!(rescued["contents"]["wallets"], 1, "{data:?}");
        assert_eq!(
            bodies(&restore(&lost).await.add_device(&code, "tablet").await),
            expected,
            "{data:?}"
        );
        fs::remove_dir_all(lost.archive()).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_killed_during_a_resize_is_rescued() {
    let mut lost = TestCluster::start(1).await;
    let (mut phone, code) = lost.create_wallet("phone").await;
    push_record(&mut phone, "licence", "B").await;
    admin(&lost, "resize-groups 2").await.succeeded();
    lost.await_slots(GROUP + 1, 3).await;
    lost.kill_all();
    let torn = copy(&lost, "torn");
    testkit::flip_bit(&write_ahead_log(&torn.join("db")), 990);

    for (data, options) in [(lost.data(0), &[][..]), (torn, &["--partial"])] {
        let rescued = rescue(&lost, &[data], options).await.succeeded();

        assert_eq!(rescued["contents"]["wallet_groups"], 2);
        assert_eq!(bodies(&restore(&lost).await.add_device(&code, "tablet").await), bodies(&phone));
        fs::remove_dir_all(lost.archive()).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_table_costs_only_its_slots_and_needs_consent() {
    let mut lost = TestCluster::start(1).await;
    // Large bodies would go to a blob file. These rows fill the middle of the table.
    let (mut large, _) = lost.create_wallet("large").await;
    for number in 0..600 {
        large.put(Record::new("opaque", number.to_string(), "small")).unwrap();
    }
    large.push().await.unwrap();
    let (mut phone, code) = loop {
        let created = lost.create_wallet("phone").await;
        if Slot::of(&created.0.id()) != Slot::of(&large.id()) {
            break created;
        }
    };
    push_record(&mut phone, "licence", "B").await;
    lost.stop().await;
    let table = &table_files(&lost.database(0), Column::State)[0];
    let lacking = copy(&lost, "lacking");
    fs::remove_file(lacking.join("db").join(table.file_name().unwrap())).unwrap();
    assert_eq!(
        rescue(&lost, &[lacking], &["--partial"]).await.succeeded()["contents"]["wallets"],
        2
    );
    fs::remove_dir_all(lost.archive()).unwrap();
    testkit::flip_bit(table, 500);
    let data = [lost.data(0)];
    let whole = rescue(&lost, &data, &[]).await.succeeded();
    assert_eq!(whole["contents"]["wallets"], 2, "the log still has every entry");
    fs::remove_dir_all(lost.archive()).unwrap();
    delete_entries(&RocksEngine::open(&lost.database(0), Default::default()).unwrap(), GROUP, 0, 2);

    rescue(&lost, &data, &[]).await.failed(4, table.file_name().unwrap().to_str().unwrap());
    assert!(testkit::files_below(&lost.archive()).unwrap().is_empty());
    let rescued = rescue(&lost, &data, &["--partial"]).await.succeeded();

    assert_eq!(rescued["lost_slots"], serde_json::json!([Slot::of(&large.id()).get()]));
    let target = restore(&lost).await;
    assert_eq!(bodies(&target.add_device(&code, "tablet").await), bodies(&phone));
    target.write_journal().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_tables_with_spares_cost_no_record() {
    let mut lost = TestCluster::start(1).await;
    let (mut phone, code) = lost.create_wallet("phone").await;
    for number in 0..900 {
        phone.put(Record::new("opaque", number.to_string(), "small")).unwrap();
    }
    phone.push().await.unwrap();
    lost.stop().await;
    lost.start_node(0).await;
    push_record(&mut phone, "licence", "B").await;
    lost.stop().await;
    for tables in [Column::State, Column::Log].map(|of| table_files(&lost.database(0), of)) {
        let newest = tables.iter().max().unwrap();
        assert!(newest.with_extension("spare").exists(), "{newest:?}");
        testkit::flip_bit(newest, 0);
    }
    let mut without_links = rescue_command(&lost, &[lost.data(0)], &[]);
    without_links.env("TMPDIR", lost.scratch().join("missing"));

    tests::run(without_links).await.failed(1, "set TMPDIR");
    rescue(&lost, &[lost.data(0)], &[]).await.succeeded();

    assert_eq!(bodies(&restore(&lost).await.add_device(&code, "tablet").await), bodies(&phone));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_lost_its_end_needs_consent() {
    let mut lost = TestCluster::start(1).await;
    let (mut phone, _) = lost.create_wallet("phone").await;
    lost.restart_node(0).await;
    push_record(&mut phone, "last", vec![7; 100_000]).await;
    lost.kill_all();
    testkit::truncate(&write_ahead_log(&lost.database(0)), 500);
    let data = [lost.data(0)];

    rescue(&lost, &data, &[]).await.failed(4, "but once reached");

    assert_eq!(rescue(&lost, &data, &["--partial"]).await.succeeded()["contents"]["wallets"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_wallet_costs_no_other_its_revocation() {
    let mut lost = TestCluster::start(1).await;
    let (mut phone, code) = lost.create_wallet("phone").await;
    let mut tablet = lost.add_device(&code, "tablet").await;
    let nightly = lost.scratch().join("nightly");
    lost.run_admin(&["backup", "--to", text(&nightly)]).await.succeeded();
    lost.stop_node(0).await;
    let stale = copy(&lost, "stale");
    lost.start_node(0).await;
    let unreadable = loop {
        let id = lost.create_wallet("other").await.0.id();
        if Slot::of(&id) != Slot::of(&phone.id()) {
            break id;
        }
    };
    phone.pull().await.unwrap();
    phone.members_mut().revoke(tablet.device()).await.unwrap();
    lost.stop().await;
    let engine = RocksEngine::open(&lost.database(0), Default::default()).unwrap();
    let prefix = store::Reader::open(&engine, GroupId(GROUP)).unwrap().prefix();
    engine.add_gaps(&prefix.slot_range(Slot::of(&unreadable)).into()).unwrap();
    delete_entries(&engine, GROUP, 0, 2);
    drop(engine);
    let data = [lost.data(0), stale];

    rescue(&lost, &data, &[]).await.failed(4, "1 of 4096 slots are missing");
    let rescued = rescue(&lost, &data, &["--partial"]).await;

    assert!(rescued.err.contains(&format!("the journal lacks wallet {unreadable}")), "{rescued:?}");
    let target = TestCluster::start_for_restore(&lost, 1).await;
    let [from, journal, ca] =
        [nightly, lost.archive(), lost.ca()].map(|path| text(&path).to_owned());
    admin(&target, &format!("restore --from {from} --journal {journal} --backup-ca {ca}"))
        .await
        .succeeded();
    assert_revoked(&mut tablet, &target).await;
}
