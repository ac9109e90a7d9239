//! Clusters of more than five nodes, in which each node holds only some of the wallet groups.

use ops::cluster::{admin, group_of};
use proto::admin::{Group, StatusReply, TransferRequest};
use proto::v1::{LinksRequest, devices_client::DevicesClient};
use tests::{
    ClusterPlan, GROUP, TestCluster, Writers, is_healthy, push_record, spawn_watch, until, verify,
    voters,
};
use tokio_stream::StreamExt;
use tonic::Request;

/// Nodes that take turns in three data centres.
pub(crate) fn plan(nodes: usize, wallet_groups: u32) -> ClusterPlan {
    let dcs: Vec<_> = ["a", "b", "c"].into_iter().cycle().take(nodes).collect();
    // So many nodes on one machine wait for a processor for longer than the default timeouts.
    ClusterPlan::in_dcs(&dcs)
        .fixed_groups(wallet_groups)
        .setting("raft.heartbeat_ms", 200)
        .setting("raft.election_min_ms", 1000)
        .setting("raft.election_max_ms", 1300)
}

/// Waits until each of these nodes votes in this many wallet groups, and has the state of no others.
pub(crate) async fn await_share(
    cluster: &TestCluster,
    nodes: impl IntoIterator<Item = usize>,
    share: usize,
) {
    for node in nodes {
        let name = cluster.nodes()[node].plan.name.as_str();
        let votes = |group: &Group| voters(group).contains(&name);
        cluster
            .await_status(node, &format!("{name} holds {share} groups"), |status| {
                let groups = || status.groups.iter().filter(|group| group.id >= GROUP);
                groups().filter(|group| votes(group)).count() == share
                    && groups().all(|group| votes(group) != group.digest.is_empty())
                    && is_healthy(status)
            })
            .await;
    }
}

/// The first node without a replica of the group.
async fn outsider(cluster: &TestCluster, group: u32) -> usize {
    let status = cluster.status(0).await.unwrap();
    let voters = voters(&status.groups[group as usize]);
    cluster.nodes().iter().position(|node| !voters.contains(&node.plan.name.as_str())).unwrap()
}

/// Bytes in the files of a node's database.
fn stored_bytes(cluster: &TestCluster, node: usize) -> u64 {
    let files = std::fs::read_dir(cluster.database(node)).unwrap();
    files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_become_nine_under_load_and_each_keeps_a_third() {
    const GROUPS: u32 = 9;
    const PHOTOS: u64 = 5;
    const PHOTO_BYTES: u64 = 200_000;
    // On disk: a photo with its padding, and a small push in state and log together.
    const PADDED_BYTES: u64 = 256 << 10;
    const PUSH_BYTES: u64 = 3_000;
    let mut cluster = plan(9, GROUPS).create();
    cluster.form(&[0, 1, 2], GROUPS).await;
    let mut filled = std::collections::BTreeSet::new();
    while filled.len() < GROUPS as usize {
        let (mut wallet, _) = cluster.create_wallet("phone").await;
        if filled.insert(group_of(&wallet.id(), GROUPS)) {
            for photo in 0..PHOTOS {
                push_record(&mut wallet, &format!("photo {photo}"), vec![7; PHOTO_BYTES as usize])
                    .await;
            }
        }
    }
    let all_bytes = u64::from(GROUPS) * PHOTOS * PADDED_BYTES;
    let writers = Writers::start_with(&cluster, 3, 16, 50).await;
    writers.slow_down();

    for node in 3..9 {
        cluster.join(node).await;
        writers.await_pushes(10).await;
    }
    await_share(&cluster, 0..9, 3).await;
    let pushed_bytes = writers.acknowledged() * PUSH_BYTES;
    let written = writers.stop().await;

    verify(&cluster, &written).await;
    cluster.await_equal_state().await;
    cluster
        .await_status(0, "no node leads more than two groups", |status| {
            let groups = &status.groups[GROUP as usize..];
            groups
                .iter()
                .all(|one| groups.iter().filter(|other| other.leader == one.leader).count() <= 2)
        })
        .await;
    for node in 0..3 {
        // State and log each had all photos, and keep a third of them. A node may hold the groups of all writers.
        let is_free =
            async || (stored_bytes(&cluster, node) < all_bytes + pushed_bytes).then_some(());
        until("the space of deleted replicas is free", is_free).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_return_after_a_drain_and_survive_kills_while_they_move() {
    let mut cluster = plan(7, 6).create();
    cluster.form(&[0, 1, 2, 3, 4, 5], 6).await;
    let writers = Writers::start(&cluster, 3, 100).await;
    writers.slow_down();
    await_share(&cluster, 0..6, 3).await;

    cluster.join(6).await;
    cluster.kill_all();
    (0..7).for_each(|node| cluster.spawn_node(node));
    await_share(&cluster, [0, 3, 6], 2).await;
    writers.await_pushes(20).await;

    // The other node of this data centre gets the groups back that it has deleted.
    cluster.remove("n5").await;
    cluster.kill(4);
    await_share(&cluster, [1], 6).await;
    // Without the third data centre, every write needs those replicas.
    [2, 5].into_iter().for_each(|node| cluster.kill(node));
    writers.await_pushes(20).await;
    writers.stop_and_verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_replica_serves_devices_and_operators() {
    let mut cluster = plan(6, 2).start().await;
    await_share(&cluster, 0..6, 1).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    push_record(&mut phone, "licence", "of the phone").await;
    let group = group_of(&phone.id(), 2);
    let node = outsider(&cluster, group).await;

    let mut tablet = cluster.add_device_at(node, &code, "tablet").await;
    assert_eq!(tablet.get("licence").unwrap().body.as_slice(), b"of the phone");
    push_record(&mut tablet, "ticket", "of the tablet").await;
    let session = tablet.session().await.unwrap();
    let mut request =
        Request::new(LinksRequest { wallet: phone.id().as_bytes().to_vec().into(), from: 0 });
    let proof = session.proof("POST", "/holdfast.v1.Devices/Links").unwrap();
    for (name, value) in [("authorization", format!("DPoP {}", session.token)), ("dpop", proof)] {
        request.metadata_mut().insert(name, value.parse().unwrap());
    }
    let channel =
        admin::channel(&cluster.nodes()[node].endpoint, tests::http::tls(&cluster, &["h2"]))
            .await
            .unwrap();
    let links = DevicesClient::new(channel).links(request).await.unwrap().into_inner();
    assert_eq!(
        links.map(Result::unwrap).collect::<Vec<_>>().await.len(),
        4,
        "genesis, key, tablet, next key"
    );

    let device = tablet.device();
    let (watch, mut heads) = spawn_watch(tablet);
    let seq = push_record(&mut phone, "pass", "watched").await;
    while heads.recv().await.unwrap() < seq {}
    phone.members_mut().revoke(device).await.unwrap();
    let ended = watch.await.unwrap().unwrap_err();
    assert_eq!(ended.class(), client::Class::Refused, "{ended}");

    let status = cluster.status(node).await.unwrap().groups.swap_remove(group as usize);
    let to = voters(&status).into_iter().find(|name| *name != status.leader).unwrap().to_owned();
    cluster.admin(node).await.transfer(TransferRequest { group, to }).await.unwrap();

    // A machine that lost its disk returns under a new id, although no node holds all groups.
    cluster.kill(5);
    std::fs::remove_dir_all(cluster.data(5)).unwrap();
    cluster.start_node(5).await;
    await_share(&cluster, (0..6).rev(), 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_taken_and_restored_through_nodes_that_lack_groups() {
    let mut cluster = plan(6, 2).start().await;
    await_share(&cluster, 0..6, 1).await;
    let writers = Writers::start(&cluster, 4, 100).await;
    writers.await_pushes(20).await;
    let written = writers.stop().await;
    cluster.back_up().await;
    cluster.write_journal().await;
    cluster.kill_all();
    let target = plan(6, 2).start_with_key_of(&cluster).await;
    await_share(&target, 0..6, 1).await;
    target.restore_with_journal(&cluster, "").await.succeeded();

    verify(&target, &written).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_nodes_open_sessions_while_only_the_wallet_group_has_a_majority() {
    let mut cluster = plan(6, 1).start().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    let counts =
        |status: &StatusReply| status.groups.iter().map(|it| voters(it).len()).eq([5, 5, 3]);
    cluster.await_status(0, "the replicas are placed", counts).await;
    cluster.await_equal_state().await;
    let status = cluster.status(0).await.unwrap();
    let names = voters(&status.groups[GROUP as usize]);
    let survivors = [names[0], names[1]]
        .map(|name| cluster.nodes().iter().position(|node| node.plan.name == name).unwrap());
    let to = voters(&status.groups[1]).into_iter().find(|name| !names[..2].contains(name)).unwrap();
    cluster.run_admin(&["transfer", "--group", "1", "--to", to]).await.succeeded();

    (0..6).filter(|node| !survivors.contains(node)).for_each(|node| cluster.kill(node));
    // No kill, after which a node needs the majority of group 0 to apply its log.
    cluster.stop().await;
    survivors.into_iter().for_each(|node| cluster.spawn_node(node));

    phone.reconnect(cluster.settings()).unwrap();
    assert!(phone.pull().await.unwrap().unchanged);
}
