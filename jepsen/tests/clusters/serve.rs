//! `jepsen serve`: a cluster under faults for a client in another process.

use crate::{PATIENCE, Running, jepsen};
use client::{Client, CreateOptions, Protection, Record, Settings, SharedWallet, Storage};
use jepsen::{
    faults::faults,
    history::{History, State},
    net::Net,
};
use ops::cluster::{Description, Scratch, Signal};
use std::{
    fs::{self, File},
    path::Path,
};
use testkit::wait::within;

struct Served {
    process: Running,
    cluster: Description,
    scratch: Scratch,
}

impl Served {
    async fn start(arguments: &str) -> Served {
        let scratch = Scratch::new("holdfast-test").unwrap();
        let [out, log] = ["out", "log"].map(|name| scratch.path().join(name));
        let mut command = jepsen(&format!("serve {arguments}"));
        command.arg("--program").arg(testkit::server());
        command.stdout(File::create(&out).unwrap()).stderr(File::create(&log).unwrap());
        let mut process = Running(command.env("TMPDIR", scratch.path()).spawn().unwrap());
        let read = |file| fs::read_to_string(file).unwrap();
        within(PATIENCE, "the description", async || {
            assert!(process.0.try_wait().unwrap().is_none(), "{}", read(&log));
            read(&out).ends_with('\n')
        })
        .await;
        Served { process, cluster: serde_json::from_str(&read(&out)).unwrap(), scratch }
    }

    fn has_logged(&self, text: &str) -> bool {
        fs::read_to_string(self.scratch.path().join("log")).unwrap().contains(text)
    }

    async fn create_wallet(&self) -> SharedWallet {
        let ca_pem = fs::read_to_string(&self.cluster.ca).unwrap();
        let settings = Settings { endpoints: self.cluster.endpoints.clone(), ca_pem };
        let options = CreateOptions::new("outside", Protection::FileMode);
        let cluster = Client::from_settings(&settings).unwrap();
        cluster.new_wallet(Storage::Memory, options).await.unwrap().create().await.unwrap()
    }

    /// Stops it, asserts that no node and no file remains, and returns its events.
    async fn stop(mut self, signal: Signal) -> History {
        assert_eq!(self.process.stop(signal).await, Some(0));
        for node in &self.cluster.nodes {
            assert!(!Path::new(&format!("/proc/{}", node.pid.unwrap())).exists());
        }
        assert_eq!(fs::read_dir(self.scratch.path()).unwrap().count(), 2);
        History::read(&self.scratch.path().join("log")).unwrap()
    }
}

async fn push(wallet: &SharedWallet) {
    wallet.put(Record::new("opaque", "name", rand::random::<[u8; 16]>().to_vec())).await.unwrap();
    wallet.push().await.unwrap();
}

#[tokio::test]
#[ignore = "make test-faults"]
async fn outside_clients_reach_partitioned_nodes_and_an_interrupt_removes_the_cluster() {
    if testkit::available(Net::start(1, false).can_harm()).is_none() {
        return;
    }
    let served = Served::start("--nemesis partition --seed 7").await;
    let wallet = served.create_wallet().await;

    within(PATIENCE, "a partition", async || served.has_logged("cut-isolated")).await;
    push(&wallet).await;

    let faults = faults(&served.stop(Signal::INT).await);
    assert_eq!((faults[0].state, faults[0].targets.len()), (State::Installed, 4));
}

#[tokio::test]
#[ignore = "make test-faults"]
async fn outside_clients_get_two_distant_data_centres_with_a_witness_and_a_firewall() {
    if testkit::available(Net::start(1, false).can_harm()).is_none() {
        return;
    }
    let served =
        Served::start("--witness --round-trip-ms 30 --nemesis firewall --seconds 10").await;

    within(PATIENCE, "the end of the faults", async || served.has_logged("healed")).await;
    push(&served.create_wallet().await).await;

    let Description { endpoints, nodes, .. } = &served.cluster;
    assert!(nodes.len() == 3 && *endpoints == [&*nodes[0].endpoint, &*nodes[1].endpoint]);
    let faults = faults(&served.stop(Signal::INT).await);
    assert!(faults[0].name == "firewall-incoming" && faults[0].felt > 0, "{faults:?}");
}

#[tokio::test]
async fn links_of_clients_are_harmed_without_namespaces_and_the_healed_cluster_keeps_serving() {
    let served = Served::start("--network loopback --client-faults half-close --seconds 5").await;
    let wallet = served.create_wallet().await;

    within(PATIENCE, "the fault", async || served.has_logged("client-half-close")).await;
    push(&wallet).await;
    within(PATIENCE, "the end of the faults", async || served.has_logged("healed")).await;
    push(&wallet).await;

    let faults = faults(&served.stop(Signal::TERM).await);
    assert!(matches!(&faults[..], [fault] if fault.felt > 0), "{faults:?}");
}

#[test]
fn a_partition_that_cannot_be_injected_is_refused() {
    let mut command = jepsen("serve --nemesis partition --network loopback --program");
    let output = command.arg(testkit::server()).output().unwrap();

    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(2) && said.contains("run as root"), "{said}");
}
