//! A cut between two data centres beside a witness, in which the leaders do not gather.

use crate::PATIENCE;
use client::{
    AccessError, Client, CreateOptions, JoinOptions, Protection, Record, Scope, Settings,
    SharedWallet, Storage,
};
use jepsen::{
    cluster::{FIRST_GROUP, TestCluster},
    net::{Harm, Net, shapes::Links},
    setup::Equipment,
};
use ops::cluster::{Options, Scratch};
use proto::admin::{GroupsRequest, TransferRequest};
use std::{fs, path::Path, sync::Arc};
use testkit::wait::within;
use tokio::{runtime::Runtime, time::timeout};

const NORTH: usize = 0;
const SOUTH: usize = 1;
const WITNESS: usize = 2;

#[test]
#[ignore = "make test-faults"]
fn a_device_is_paired_while_a_cut_keeps_its_group_apart_from_group_1() {
    let net = Arc::new(Net::start(3, false));
    let Some(()) = testkit::available(net.can_harm()) else { return };
    let scratch = Scratch::new("holdfast-test").unwrap();

    let test = async || {
        let mut cluster = start(net.clone(), scratch.path()).await;
        let client = client_of(&cluster);
        let options = CreateOptions::new("phone", Protection::FileMode);
        let new_wallet = client.new_wallet(Storage::Memory, options).await.unwrap();
        let phone = new_wallet.create().await.unwrap();
        phone.put(Record::new("opaque", "ticket", "for the tablet")).await.unwrap();
        phone.push().await.unwrap();

        // A witness that restarts after it has passed a group on gets no further one for ten minutes.
        split_leaders(&cluster).await;
        within(PATIENCE, "the leaders gather", async || leads(&cluster, NORTH, FIRST_GROUP).await)
            .await;
        net.heal().unwrap();
        cluster.take_down(&[WITNESS], 0).unwrap();
        cluster.release(&[WITNESS], 0).unwrap();
        split_leaders(&cluster).await;

        let tablet = timeout(PATIENCE, Box::pin(pair(&client, &phone))).await.unwrap().unwrap();

        assert_eq!(tablet.get("ticket").unwrap().body[..], *b"for the tablet");
        assert!(leads(&cluster, NORTH, 1).await && leads(&cluster, SOUTH, FIRST_GROUP).await);
    };
    net.inside_clients(|| Runtime::new().unwrap().block_on(Box::pin(test()))).unwrap();
}

async fn start(net: Arc<Net>, dir: &Path) -> TestCluster {
    let mut options = Options::dev(3, testkit::server(), dir.join("cluster")).unwrap();
    options.wallet_groups = 1;
    options.nodes[WITNESS].overrides.insert("role".to_owned(), "witness".into());
    let equipment = Equipment { disks: false, small_disks: false, clocks: false, stalls: false };
    TestCluster::start(net, options, equipment).await.unwrap()
}

fn client_of(cluster: &TestCluster) -> Client {
    let endpoints = cluster.cluster.endpoints()[..WITNESS].to_vec();
    let ca_pem = fs::read_to_string(cluster.cluster.ca()).unwrap();
    Client::from_settings(&Settings { endpoints, ca_pem }).unwrap()
}

/// Moves groups 0 and 1 to the north and the wallets to the south. Then cuts the link between them.
async fn split_leaders(cluster: &TestCluster) {
    for (group, node) in [(0, NORTH), (1, NORTH), (FIRST_GROUP, SOUTH)] {
        within(PATIENCE, "the transfer", async || {
            let request = TransferRequest { group, to: cluster.name(node) };
            // Only the group's leader accepts the request.
            for asked in [NORTH, SOUTH] {
                let mut admin = cluster.operator.connect(&cluster.name(asked)).await.unwrap();
                let _ = admin.transfer(request.clone()).await;
            }
            leads(cluster, node, group).await
        })
        .await;
    }
    cluster.net.harm(Harm::Dropped, &Links::from([(NORTH, SOUTH), (SOUTH, NORTH)])).unwrap();
}

/// Whether the witness follows this node in a group.
async fn leads(cluster: &TestCluster, node: usize, group: u32) -> bool {
    let Ok(mut admin) = cluster.operator.connect(&cluster.name(WITNESS)).await else {
        return false;
    };
    let Ok(reply) = admin.groups(GroupsRequest { local: true }).await else { return false };
    reply
        .get_ref()
        .groups
        .iter()
        .any(|found| found.id == group && found.leader == cluster.name(node))
}

async fn pair(client: &Client, first: &SharedWallet) -> Result<SharedWallet, AccessError> {
    let options = JoinOptions {
        device_name: "tablet".to_owned(),
        protection: Protection::FileMode,
        scope: Scope::Synced,
        by_digits: false,
    };
    let mut joining = client.join(Storage::Memory, options)?;
    let invitation = joining.invitation().to_owned();
    let (request, _) = tokio::try_join!(first.pairing_request(&invitation), joining.connect())?;
    let (_, wallet) = tokio::try_join!(first.pair(request), joining.open())?;
    Ok(wallet)
}
