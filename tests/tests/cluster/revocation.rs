//! Every node refuses a revoked device, from the acknowledgement of the revocation on.

use client::{Class, ClientError, Record, Refusal};
use ops::cluster::Signal;
use std::time::Duration;
use tests::{TestCluster, push_record, spawn_watch};

fn is_refusal(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused(Refusal::NotActive(_)))
        || error.refusal_code() == Some("member_inactive")
}

/// An open watch of the revoked device ends, and leader and followers refuse its pulls and pushes.
#[tokio::test(flavor = "multi_thread")]
async fn every_node_refuses_a_revoked_device() {
    let cluster = TestCluster::start(3).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let mut tablet = cluster.add_device(&code, "tablet").await;
    let watching = cluster.add_device(&code, "watching tablet").await;
    let (revoked, also_revoked) = (tablet.device(), watching.device());
    let (watch, mut changes) = spawn_watch(watching);
    phone.pull().await.unwrap();
    let seq = push_record(&mut phone, "news", "something").await;
    while changes.recv().await.unwrap() < seq {}

    phone.members_mut().revoke(also_revoked).await.unwrap();
    let ended = tokio::time::timeout(Duration::from_secs(10), watch).await;
    let error = ended.expect("the watch ends").unwrap().unwrap_err();
    assert!(is_refusal(&error), "{error}");

    phone.members_mut().revoke(revoked).await.unwrap();
    tablet.put(Record::new("opaque", "late", "never sent")).unwrap();
    for endpoint in cluster.endpoints() {
        tablet.reconnect(cluster.settings_for(std::slice::from_ref(&endpoint))).unwrap();
        for error in [tablet.pull().await.unwrap_err(), tablet.push().await.unwrap_err()] {
            assert!(is_refusal(&error) && error.class() == Class::Refused, "{endpoint}: {error}");
        }
    }
    phone.pull().await.unwrap();
    assert!(phone.get("late").is_err(), "nothing of a revoked device is stored");
}

/// A paused follower misses the revocation. The revoked device sends it a request over an existing session, which
/// waits until the follower continues. The follower then serves neither a full read nor, once the permitted lag of
/// one second has passed, a weaker one.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_paused_follower_refuses_a_revoked_device() {
    let mut cluster = TestCluster::start(3).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    for (round, weak) in [false, true, false, true].into_iter().enumerate() {
        let follower = (cluster.leader().await + 1 + round % 2) % 3;
        let mut tablet = cluster.add_device_at(follower, &code, &format!("tablet {round}")).await;
        let revoked = tablet.device();
        tablet.pull().await.unwrap();
        tablet.put(Record::new("opaque", "late", "never sent")).unwrap();
        let mut others = cluster.endpoints();
        others.remove(follower);
        phone.reconnect(cluster.settings_for(&others)).unwrap();
        phone.pull().await.unwrap();

        cluster.signal(follower, Signal::STOP);
        phone.members_mut().revoke(revoked).await.unwrap();
        for number in 0..10 {
            push_record(&mut phone, "changing", format!("{round} {number}")).await;
        }
        if weak {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let pull = tokio::spawn(async move {
            let pull = if weak { tablet.pull_at_least().await } else { tablet.pull().await };
            (tablet, pull)
        });
        // Enough time for the request to reach the node's socket.
        tokio::time::sleep(Duration::from_millis(200)).await;
        assert!(!pull.is_finished(), "no other node answers for it");
        cluster.signal(follower, Signal::CONT);
        let (mut tablet, pull) = pull.await.unwrap();
        for error in [pull.unwrap_err(), tablet.push().await.unwrap_err()] {
            assert!(is_refusal(&error), "round {round}, weak {weak}: {error}");
        }
    }
    phone.pull().await.unwrap();
    assert!(phone.get("late").is_err(), "nothing of a revoked device is stored");
}
