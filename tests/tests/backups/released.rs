//! This version opens data of released versions: a cluster's directory, the profiles of two devices, and a backup
//! with its journal.
//!
//! `tests/released/FORMAT-COMMIT.tar.gz` has the files that the nodes of that commit, two `wallet` profiles and `admin
//! backup` left. `expected.json` has the SHA-256 of each file in the wallet, and the recovery code.
//! Before the start, certificates are renewed and ports replaced, as an operator would do. The data is unchanged.

use crate::custody::retention;
use audit::evidence::Evidence;
use client::{Client, Protection, SavedState, Wallet};
use crypto::RecoveryCode;
use ops::cluster::{
    Cluster, Description, NodeDescription, Scratch, extend_root, ports::ReservedPort, renew,
};
use ops::cluster::{admin::operator_tls, nodes::Nodes};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    fs, iter,
    path::{Path, PathBuf},
    process::Command,
};
use store::formats::{FIRST_LEVEL, LEVEL};
use testkit::wait::block_until;
use tests::{
    TestCluster, Writers, admin, binary, damage::blob_files, free_port, push_record,
    recover_options, tools::repository,
};

const FORMAT_1: &str = "format1-c073768.tar.gz";
/// Records of that archive that have no hash in `expected.json`.
const UNLISTED: [&str; 3] = ["cmw-mdl.b64url", "cmw-sd-jwt-arrays.holder.jwk", "eu-pid-python.txt"];

/// An unpacked archive, with a running cluster on its data.
struct Released {
    cluster: TestCluster,
    dir: PathBuf,
    expected: Value,
    unlisted: &'static [&'static str],
}

impl Released {
    async fn start(archive: &str) -> Released {
        let scratch = Scratch::new("holdfast-test").unwrap();
        let dir = scratch.path().to_owned();
        let file = repository("tests/released").join(archive);
        let unpacked = Command::new("tar").arg("xzf").arg(file).arg("-C").arg(&dir).status();
        assert!(unpacked.unwrap().success(), "{archive}");
        let home = dir.join("D");
        testkit::copy_directory(&home, &dir.join("unopened"));
        let _reserved = move_to(&home);
        // Six nodes would add groups, and their replicas would then differ for minutes.
        set(&home, "raft", "group_mib", 0);
        renew(&home, &[], true).unwrap();
        extend_root(&home).unwrap();
        let opened = Cluster::reopen(&home, binary()).await;
        let opened = opened.unwrap_or_else(|error| panic!("{archive}: {error}"));
        let cluster = TestCluster::new(opened, scratch, Vec::new());
        let expected = serde_json::from_slice(&fs::read(dir.join("expected.json")).unwrap());
        let unlisted = if archive == FORMAT_1 { &UNLISTED[..] } else { &[] };
        Released { cluster, dir, expected: expected.unwrap(), unlisted }
    }

    /// A device whose profile is in the archive, connected to the cluster's new ports.
    #[allow(deprecated, reason = "covers the calls of released programs")]
    fn device(&self, name: &str) -> Wallet {
        let dir = self.dir.join(name);
        // The first command after an update may only read, like `wallet list`.
        Wallet::snapshot(&dir, None).unwrap().list().unwrap();
        let mut wallet = Wallet::open(dir, None).unwrap();
        wallet.reconnect(self.cluster.settings()).unwrap();
        wallet
    }

    fn code(&self) -> RecoveryCode {
        RecoveryCode::parse(self.expected["recovery_code"].as_str().unwrap()).unwrap()
    }

    /// Checks that the reader of the archive, if it has one, reads on this cluster and does not write.
    async fn check_reader(&self, cluster: &TestCluster) {
        let Some(state) = self.expected["reader"].as_str() else { return };
        let state = SavedState::parse(&hex::decode(state).unwrap()).unwrap();
        let client = Client::from_settings(&cluster.settings()).unwrap();
        let reader = client.load(&state, &Protection::FileMode).await.unwrap();
        let licence = Sha256::digest(&*reader.get("licence").unwrap().body);
        assert_eq!(hex::encode(licence), self.expected["records"]["licence"]);
        assert!(reader.delete("licence").await.is_err());
    }

    /// Checks that a wallet holds exactly the expected records.
    fn check(&self, wallet: &Wallet, added: &[&str]) {
        let records = wallet.list().unwrap().into_iter().map(|info| info.record.unwrap());
        let files: BTreeMap<_, _> =
            records.map(|record| (record.name, record.body.to_vec())).collect();
        let mut names: Vec<&str> = [self.unlisted, added].concat();
        for (name, hash) in self.expected["records"].as_object().unwrap() {
            let file = files.get(name).unwrap_or_else(|| panic!("{name} is missing"));
            assert_eq!(hex::encode(Sha256::digest(file)), hash.as_str().unwrap(), "{name}");
            names.push(name);
        }
        names.sort_unstable();
        assert_eq!(files.keys().map(String::as_str).collect::<Vec<_>>(), names);
    }
}

fn set(dir: &Path, table: &str, key: &str, value: i64) {
    for node in Description::load(dir).unwrap().nodes {
        let file = dir.join(node.name).join("config.toml");
        let mut config: toml::Table = fs::read_to_string(&file).unwrap().parse().unwrap();
        let table = config.entry(table).or_insert(toml::Table::new().into());
        table.as_table_mut().unwrap().insert(key.into(), value.into());
        fs::write(file, config.to_string()).unwrap();
    }
}

/// Adapts a cluster's directory to its present path and to free ports. They stay reserved as long as the result
/// lives.
fn move_to(dir: &Path) -> Vec<ReservedPort> {
    let before = Description::load(dir).unwrap();
    let old_dir = before.ca.parent().unwrap().to_str().unwrap().to_owned();
    let mut changes = vec![(old_dir, dir.to_str().unwrap().to_owned())];
    let of = |node: &NodeDescription| [node.endpoint.replace("https://", ""), node.peer.clone()];
    let addresses: Vec<String> = before.nodes.iter().flat_map(of).collect();
    // A new address that is also an old one would be replaced twice.
    let is_new = |port: &ReservedPort| !addresses.contains(&port.address().to_string());
    let mut free = iter::repeat_with(free_port);
    let mut ports = Vec::new();
    for address in &addresses {
        let port = free.find(is_new).unwrap();
        changes.push((address.clone(), port.address().to_string()));
        ports.push(port);
    }
    let configs = before.nodes.iter().map(|node| dir.join(&node.name).join("config.toml"));
    for file in configs.chain([dir.join("cluster.json")]) {
        let text = fs::read_to_string(&file).unwrap();
        let text = changes.iter().fold(text, |text, (old, new)| text.replace(old, new));
        fs::write(file, text).unwrap();
    }
    ports
}

#[tokio::test(flavor = "multi_thread")]
async fn data_and_backups_of_every_format_level_are_read() {
    let files = testkit::files_below(&repository("tests/released")).unwrap();
    for level in FIRST_LEVEL..=LEVEL {
        let mut names = files.iter().filter_map(|file| file.file_name()?.to_str());
        let archive = names.find(|name| name.starts_with(&format!("format{level}-")));
        read(archive.unwrap_or_else(|| panic!("tests/released has no archive of level {level}")))
            .await;
    }
}

/// The wallet of this archive has real credentials, which are large enough to move.
#[tokio::test(flavor = "multi_thread")]
async fn kills_while_released_bodies_move_to_blob_files_lose_nothing() {
    let mut released = Released::start(FORMAT_1).await;
    let cluster = &mut released.cluster;
    cluster
        .await_status(0, "the level rises", |status| status.format_level == u32::from(LEVEL))
        .await;
    set(cluster.dir(), "memory", "write_buffer_mib", 4);
    cluster.restart_node(0).await;
    let (writers, database) =
        (Writers::start_with(cluster, 2, 200_000, 12).await, cluster.database(0));

    // Flushes write some of the new files, and compactions the others.
    for new_files in 1..=4 {
        for _ in 0..new_files {
            let before = blob_files(&database);
            let has_new_file = || blob_files(&database).iter().any(|file| !before.contains(file));
            block_until(has_new_file, || "the node writes no blob file".to_owned());
        }
        cluster.kill(0);
        cluster.start_node(0).await;
    }

    writers.stop_and_verify(cluster).await;
    let log = fs::read_to_string(cluster.nodes()[0].log()).unwrap();
    assert!(!log.contains("damaged"), "{log}");
    released.check(&released.cluster.add_device(&released.code(), "new phone").await, &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_of_an_upgraded_cluster_expires_once_two_operators_choose_a_time() {
    let released = Released::start(FORMAT_1).await;
    let (mut phone, mut tablet) = (released.device("phone"), released.device("tablet"));
    let last = retention::overwrite(&mut phone, 40).await;

    retention::set_retention(&released.cluster, "1s").await;

    retention::await_expiry(&mut phone, last - 1).await;
    tablet.pull().await.unwrap();
    released.check(&tablet, &["count"]);
}

#[allow(deprecated, reason = "covers the calls of released programs")]
async fn read(archive: &str) {
    let released = Released::start(archive).await;
    let cluster = &released.cluster;
    let pair =
        |name: &str| released.expected[name][0].as_str().zip(released.expected[name][1].as_str());
    if let Some((handle, words)) = pair("passphrase") {
        let handle = client::Handle::parse(handle).unwrap();
        let access =
            client::PassphraseAccess::open(cluster.settings(), &handle, words).await.unwrap();
        let options = recover_options("new", client::Keep::All);
        access.plan(client::Storage::Memory, &options).await.unwrap();
    }
    if let Some(bars) = released.expected.get("bars") {
        assert_eq!(cluster.run_admin(&["bars"]).await.succeeded(), *bars);
    }
    if let Some((file, password)) = pair("export") {
        let (mut empty, _) = cluster.create_wallet("empty").await;
        empty.transfer_mut().import(&hex::decode(file).unwrap(), password).unwrap();
        released.check(&empty, &[]);
    }
    if let Some(schedule) = released.expected.get("schedule") {
        assert_eq!(cluster.run_admin(&["status"]).await.succeeded()["backup_schedule"], *schedule);
        let verify =
            format!("backup verify --scheduled --from {}/scheduled", released.dir.display());
        admin(cluster, &verify).await.succeeded();
    }
    let (mut phone, mut tablet) = (released.device("phone"), released.device("tablet"));
    phone.pull().await.unwrap();
    if let Some(custody) = released.expected.get("custody") {
        check_custody(cluster, &mut phone, custody).await;
    }
    released.check(&phone, &[]);
    push_record(&mut phone, "new", "written by this release").await;
    tablet.pull().await.unwrap();
    released.check(&tablet, &["new"]);
    assert_eq!(tablet.get("new").unwrap().body.as_slice(), b"written by this release");
    tablet.delete("new").unwrap();
    tablet.push().await.unwrap();

    let recovered = cluster.add_device(&released.code(), "new phone").await;
    released.check(&recovered, &[]);
    released.check_reader(cluster).await;
    cluster.await_equal_state().await;

    // Only a cluster that began at the level of the expiry has a retention time. A restore brings the same.
    let retention_s = released.expected.get("history_s").cloned().unwrap_or(0.into());
    assert_eq!(admin(cluster, "limits").await.succeeded()["history_s"], retention_s);

    // The backup, on a new cluster.
    let target = TestCluster::start_for_restore(cluster, 0).await;
    fs::rename(released.dir.join("backup"), cluster.archive()).unwrap();
    target.restore_with_journal(cluster, "").await.succeeded();
    released.check(&target.add_device(&released.code(), "new phone").await, &[]);
    released.check_reader(&target).await;
    assert_eq!(admin(&target, "limits").await.succeeded()["history_s"], retention_s);

    // One wallet from that backup.
    let file = target.extract(cluster, phone.id()).await;
    let phone = phone.into_shared();
    let name = released.expected["records"].as_object().unwrap().keys().next_back().unwrap();
    phone.delete(name).await.unwrap();
    assert_eq!(phone.list_extract(&file).await.unwrap().deleted, [name.as_str()], "{archive}");

    // A rescue from the directories as that release left them.
    fs::remove_dir_all(cluster.archive()).unwrap();
    let nodes = fs::read_dir(released.dir.join("unopened")).unwrap();
    let data = nodes.map(|node| node.unwrap().path().join("data")).filter(|data| data.exists());
    crate::backups::rescue::rescue(cluster, &Vec::from_iter(data), &[]).await.succeeded();
    let target = TestCluster::start_for_restore(cluster, 0).await;
    target.restore_with_journal(cluster, "").await.succeeded();
    released.check(&target.add_device(&released.code(), "new phone").await, &[]);
}

/// Roles, the history of a wallet, the key of the log, and an erasure.
async fn check_custody(cluster: &TestCluster, phone: &mut Wallet, expected: &Value) {
    assert_eq!(cluster.run_admin(&["roles"]).await.succeeded()["subjects"][0], expected["role"]);
    assert_eq!(phone.audit().history().await.unwrap()[0].id, expected["action"]);
    let nodes = Nodes::new(cluster.endpoints(), operator_tls(&cluster.operator()).unwrap());
    let key = ops::audit::Source::Node(nodes).index(None).await.unwrap().key;
    let erased = expected["erased"].as_str().unwrap().parse().unwrap();
    let today = client::erasure_certificate(&cluster.settings(), erased).await.unwrap();
    let [old, new] = [expected["certificate"].as_str().unwrap(), &today]
        .map(|text| Evidence::verify(text, &key, &[]).unwrap());
    assert_eq!(old, new);
}
