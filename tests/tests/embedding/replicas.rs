//! Replicas without a disk act as one device.

use client::{Client, ClientError, Protection, Record, Storage, TransactionError, Wallet};
use futures::future::join_all;
use tests::{ClusterPlan, TestCluster};

use crate::embedding::{connect, create, data_key, read, write};

#[tokio::test(flavor = "multi_thread")]
async fn a_later_write_on_another_replica_wins_and_no_device_is_added() {
    let cluster = TestCluster::start(1).await;
    let (a, _) = create(&connect(&cluster), Storage::Memory, data_key()).await;
    let (saved, client) = (a.save().unwrap(), connect(&cluster));
    let b = client.load(&saved, &data_key()).await.unwrap();

    write(&a, "licence", "v1").await;
    write(&b, "licence", "v2").await;

    assert_eq!([read(&a, "licence").await, read(&b, "licence").await], ["v2", "v2"]);
    // A wallet has at most 255 members.
    for _ in 0..256 {
        let again = client.load(&saved, &data_key()).await.unwrap();
        assert_eq!(*again.get("licence").unwrap().body, b"v2");
    }
    let members = a.present_devices().await.unwrap();
    assert_eq!(members.len(), 2, "the device and the recovery code");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_transactions_count_exactly_while_the_leader_is_killed() {
    const EACH: u32 = 15;
    let mut cluster = TestCluster::start(3).await;
    let (first, _) = create(&connect(&cluster), Storage::Memory, data_key()).await;
    write(&first, "count", "0").await;
    let second = connect(&cluster).load(&first.save().unwrap(), &data_key()).await.unwrap();
    let (is_halfway, mut halfway) = tokio::sync::mpsc::unbounded_channel();
    let tasks = [&first, &first, &second, &second].map(|wallet| {
        let (wallet, is_halfway) = (wallet.clone(), is_halfway.clone());
        tokio::spawn(async move {
            for round in 0..EACH {
                let counted = wallet.transact(|tx| {
                    let count = String::from_utf8(tx.get("count")?.unwrap().body.to_vec());
                    let next = (count.unwrap().parse::<u32>().unwrap() + 1).to_string();
                    tx.put(Record::new("opaque", "copy", next.clone()))?;
                    tx.put(Record::new("opaque", "count", next))
                });
                counted.await.unwrap();
                if round == EACH / 3 {
                    is_halfway.send(()).unwrap();
                }
            }
        })
    });

    let leader = cluster.leader().await;
    halfway.recv().await.unwrap();
    cluster.kill(leader);

    join_all(tasks).await.into_iter().for_each(Result::unwrap);
    for name in ["count", "copy"] {
        assert_eq!(read(&second, name).await, (4 * EACH).to_string());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_report_a_restore_and_continue_only_when_told_to() {
    let lost = TestCluster::start(1).await;
    let (old, code) = create(&connect(&lost), Storage::Memory, data_key()).await;
    write(&old, "licence", "in the backup").await;
    lost.back_up().await;
    let mut stolen = lost.add_device(&code, "stolen").await;
    let device = stolen.device();
    old.revoke(device).await.unwrap();
    let (young, _) = create(&connect(&lost), Storage::Memory, data_key()).await;
    lost.write_journal().await;
    let target = ClusterPlan::of(1).start_with_key_of(&lost).await;
    target.restore_with_journal(&lost, "").await.succeeded();
    let client = connect(&target);

    for (wallet, records) in [(old, 1), (young, 0)] {
        let saved = wallet.save().unwrap();
        assert_eq!(client.load(&saved, &data_key()).await.unwrap_err().code(), "rollback");
        let wallet = client.load(&saved.without_head(), &data_key()).await.unwrap();
        assert_eq!(wallet.list().unwrap().len(), records);
        write(&wallet, "later", "works").await;
    }
    stolen.reconnect(target.settings()).unwrap();
    assert_eq!(stolen.pull().await.unwrap_err().code(), "member_inactive");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_replica_is_refused_and_others_follow_the_new_key() {
    let cluster = TestCluster::start(1).await;
    let (service, code) = create(&connect(&cluster), Storage::Memory, data_key()).await;
    let (mut phone, lost) =
        (cluster.add_device(&code, "phone").await, cluster.add_device(&code, "lost").await);
    phone.members_mut().revoke(lost.device()).await.unwrap();
    write(&service, "licence", "new key").await;
    phone.pull().await.unwrap();
    assert_eq!(*phone.get("licence").unwrap().body, b"new key");

    phone.members_mut().revoke(service.device()).await.unwrap();
    let refused = service.transact(|tx| tx.delete("licence")).await;
    assert!(matches!(refused, Err(TransactionError::Failed(ClientError::Refused(_)))));
}

#[test]
#[allow(deprecated, reason = "covers the calls of released programs")]
fn clients_and_wallets_open_without_a_runtime_and_outlive_one() {
    let runtime = || tokio::runtime::Runtime::new().unwrap();
    let servers = runtime();
    let cluster = servers.block_on(TestCluster::start(1));
    let (client, dir): (Client, _) = (connect(&cluster), cluster.scratch().join("profile"));
    let created = create(&client, Storage::Directory(dir.clone()), Protection::FileMode);
    let (wallet, _) = runtime().block_on(created);

    runtime().block_on(write(&wallet, "licence", "on another runtime"));
    runtime().block_on(wallet.close()).unwrap();

    assert!(Wallet::snapshot(&dir, None).unwrap().get("licence").is_ok());
    assert!(Wallet::open(&dir, None).unwrap().get("licence").is_ok());
    let _servers = servers.enter();
    drop(cluster);
}

/// The distant instance writes through each node, so also through those that forward.
#[tokio::test(flavor = "multi_thread")]
async fn a_distant_instance_gets_its_turn_beside_a_busy_one() {
    use jepsen::net::link::{LinkShape, ShapedLink};
    let cluster = TestCluster::start(3).await;
    let (near, _) = create(&connect(&cluster), Storage::Memory, data_key()).await;
    let far = connect(&cluster).load(&near.save().unwrap(), &data_key()).await.unwrap();
    let mut link = ShapedLink::new(LinkShape { round_trip_ms: 300, ..LinkShape::default() });
    let busy = async {
        loop {
            near.key_value().put("near", "").await.unwrap();
        }
    };
    let distant = async {
        for endpoint in cluster.endpoints() {
            far.reconnect(link.route(cluster.settings_for(&[endpoint])).await.unwrap()).unwrap();
            far.key_value().put("far", "").await.unwrap();
        }
    };

    tokio::select! { () = distant => {}, () = busy => {} }

    assert_eq!(far.info("far").unwrap().version, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn more_instances_than_a_member_has_watches_all_watch_and_write() {
    use futures::StreamExt;
    let cluster = tests::ClusterPlan::of(1).setting("limits.reads_per_member", 2).start().await;
    let (first, _) = create(&connect(&cluster), Storage::Memory, data_key()).await;
    let mut watches = Vec::new();
    for _ in 0..4 {
        let instance = connect(&cluster).load(&first.save().unwrap(), &data_key()).await.unwrap();
        let mut watch = instance.key_value().watch("");
        watch.next().await.unwrap().unwrap();
        watches.push(watch);
    }

    first.key_value().put("k", "").await.unwrap();

    for mut watch in watches {
        while !matches!(watch.next().await.unwrap().unwrap(), client::KeyValueEvent::Put(_)) {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_puts_of_many_replicas_stand_in_line_instead_of_racing() {
    const REPLICAS: usize = 4;
    const EACH: usize = 15;
    let cluster = ClusterPlan::of(3).with_metrics().start().await;
    let (first, _) = create(&connect(&cluster), Storage::Memory, data_key()).await;
    let saved = first.save().unwrap();
    let replicas = (0..REPLICAS).map(async |number| {
        let of_one_node = Client::from_settings(&cluster.settings_at(number % 3)).unwrap();
        let store = of_one_node.load(&saved, &data_key()).await.unwrap().key_value();
        for _ in 0..EACH {
            store.put(&number.to_string(), "value").await.unwrap();
        }
    });

    join_all(replicas).await;

    let conflicts = (0..3).map(|node| {
        cluster.metric(node, r#"holdfast_requests_total{method="Wallets/Push",code="conflict"}"#)
    });
    let conflicts: f64 = join_all(conflicts).await.into_iter().sum();
    assert!(conflicts < (REPLICAS * EACH / 2) as f64, "{conflicts} commits have lost a race");
}
