//! Transfers over links that are narrow, distant or breaking.

use std::time::Duration;

use client::{Client, Deadlines, Keep, Record, RecoveryCode, SharedWallet, Storage};
use ops::cluster::Signal;
use tests::link::SlowLink;
use tests::{TestCluster, recover_options, until};

/// The node's first ping comes after 30 s, and waits behind the records for more than 10 s. The default deadline
/// of 30 s does not end the call.
#[tokio::test(flavor = "multi_thread")]
async fn a_download_outlasts_a_ping_that_waits_behind_it() {
    let cluster = TestCluster::start(1).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    for number in 0..100 {
        phone.put(Record::new("opaque", number.to_string(), vec![0; 60_000])).unwrap();
    }
    phone.push().await.unwrap();
    let link = SlowLink::to(&cluster).await;
    link.limit(100_000);
    let client = Client::from_settings(&link.settings).unwrap();

    let recovery = client.recovery(Storage::Memory, &code);
    let (new, _) = recovery.open(recover_options("new", Keep::None)).await.unwrap();

    assert_eq!(new.list().unwrap().len(), 100);
}

struct Scene {
    link: SlowLink,
    /// It is behind the link, and the other one is not.
    phone: SharedWallet,
    laptop: SharedWallet,
    code: RecoveryCode,
    cluster: TestCluster,
}

async fn scene(nodes: usize) -> Scene {
    let cluster = TestCluster::start(nodes).await;
    cluster.await_newest_level().await;
    let (laptop, code) = cluster.create_wallet("laptop").await;
    let (phone, link) =
        (cluster.add_device(&code, "phone").await.into_shared(), SlowLink::to(&cluster).await);
    phone.reconnect(link.settings.clone()).unwrap();
    Scene { link, phone, laptop: laptop.into_shared(), code, cluster }
}

async fn put(wallet: &SharedWallet, name: impl ToString, bytes: usize) {
    wallet.put(Record::new("opaque", name.to_string(), vec![7; bytes])).await.unwrap();
}

async fn assert_equal(one: &SharedWallet, other: &SharedWallet) {
    tokio::try_join!(one.pull(), other.pull()).unwrap();
    assert_eq!(one.list().unwrap(), other.list().unwrap());
}

async fn await_bytes(wallet: &SharedWallet, bytes: u64) -> client::Progress {
    until("progress", async || wallet.progress().into_iter().find(|it| it.bytes >= bytes)).await
}

/// The upload takes 42 s, which is longer than all default limits of the client.
#[tokio::test(flavor = "multi_thread")]
async fn a_large_record_is_sent_once_after_the_small_ones_and_other_calls_wait_for_it() {
    let Scene { link, phone, laptop, .. } = &scene(1).await;
    link.limit(25_000);
    put(phone, "scan", 1_000_000).await;
    put(phone, "note", 100).await;

    let (pushed, ()) = tokio::join!(phone.push(), async {
        let progress = await_bytes(phone, 50_000).await;
        assert!(progress.is_upload && progress.total_bytes > Some(1 << 20));
        assert_eq!(laptop.pull().await.unwrap().changed, ["note"]);
        phone.key_value().put("later", "").await.unwrap();
    });

    assert_eq!((pushed.unwrap().written, phone.progress()), (2, vec![]));
    assert!(link.uploaded() < 1_200_000, "{}", link.uploaded());
    assert_equal(phone, laptop).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_deadline_of_a_caller_ends_a_download_and_the_next_call_continues_it() {
    let Scene { link, phone, laptop, .. } = &scene(1).await;
    for name in 0..8 {
        put(laptop, name, 250_000).await;
    }
    laptop.push().await.unwrap();
    link.limit(200_000);
    phone
        .set_deadlines(Deadlines { overall: Duration::from_secs(6), ..Deadlines::default() })
        .unwrap();

    assert_eq!(phone.pull().await.unwrap_err().code(), "unavailable");
    assert!(phone.list().unwrap().is_empty(), "nothing is used before it is verified");

    // The first two records have arrived, and are outdated now.
    let mut records = laptop.list().unwrap();
    records.sort_by_key(|info| info.id);
    let [first, second] = [0, 1].map(|at| records[at].record.clone().unwrap().name);
    put(laptop, first, 1).await;
    laptop.delete(&second).await.unwrap();
    laptop.push().await.unwrap();
    link.limit(0);
    phone.set_deadlines(Deadlines::default()).unwrap();
    assert_equal(phone, laptop).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_and_a_recovery_finish_although_each_connection_breaks() {
    let Scene { link, phone, laptop, code, .. } = &scene(1).await;
    link.break_after(150_000);
    for name in 0..60 {
        put(phone, name, 5_000).await;
    }
    put(phone, "longer than a connection", 500_000).await;
    assert_eq!(phone.push().await.unwrap().written, 61);
    laptop.pull().await.unwrap();

    let recovery = Client::from_settings(&link.settings).unwrap().recovery(Storage::Memory, code);
    let (new, _) = recovery.open(recover_options("new", Keep::None)).await.unwrap();

    assert_eq!(new.list().unwrap(), laptop.list().unwrap());
    assert!(link.downloaded() < 1_500_000, "{} bytes for 1 MB", link.downloaded());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_and_a_recovery_finish_at_a_long_round_trip() {
    let Scene { link, phone, code, .. } = &scene(1).await;
    link.delay(1_100);
    put(phone, "note", 100).await;

    phone.push().await.unwrap();
    let recovery = Client::from_settings(&link.settings).unwrap().recovery(Storage::Memory, code);
    let (new, _) = recovery.open(recover_options("new", Keep::All)).await.unwrap();

    assert_eq!(new.list().unwrap(), phone.list().unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_leaves_a_node_that_freezes() {
    let Scene { link, laptop, cluster, code, .. } = &mut scene(3).await;
    // This device has no stored route, so it begins at the link.
    let endpoints = [&link.settings.endpoints, &cluster.endpoints()[1..]].concat();
    let phone = &cluster.add_device_at(0, code, "new").await.into_shared();
    phone.reconnect(cluster.settings_for(&endpoints)).unwrap();
    // At the slowest rate that the client accepts, this record would get eight minutes.
    phone
        .set_deadlines(Deadlines { overall: Duration::from_secs(30), ..Deadlines::default() })
        .unwrap();
    link.limit(50_000);
    put(phone, "scan", 1_000_000).await;

    let (pushed, ()) = tokio::join!(phone.push(), async {
        await_bytes(phone, 30_000).await;
        cluster.signal(0, Signal::STOP);
    });

    pushed.unwrap();
    cluster.kill(0);
    assert_equal(phone, laptop).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_is_uploaded_once_although_another_device_keeps_writing() {
    let Scene { link, phone, laptop, .. } = &scene(1).await;
    link.limit(125_000);
    put(phone, "pushed", 500_000).await;
    let writing = async {
        loop {
            laptop.key_value().put("busy", "").await.unwrap();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    let uploads = async {
        phone.push().await.unwrap();
        phone.key_value().put("by a transaction", vec![7; 500_000]).await.unwrap();
    };

    tokio::select! { () = uploads => {}, () = writing => {} }

    assert!(link.uploaded() < 1_200_000, "{}", link.uploaded());
    assert_eq!(laptop.key_value().get("pushed").await.unwrap().unwrap().value[..], [7; 500_000]);
}
