//! Watches as streams.

use std::time::Duration;

use client::{Deadlines, Event, Record, Storage, Watch};
use futures::{StreamExt, future::join_all};
use tests::{PATIENCE, TestCluster};

use crate::embedding::{connect, create, data_key, write};

async fn next(watch: &mut Watch) -> Event {
    tokio::time::timeout(PATIENCE, watch.next()).await.unwrap().unwrap().unwrap()
}

fn changed(seq: u64, changed: &[&str], deleted: &[&str]) -> Event {
    let owned = |names: &[&str]| names.iter().map(ToString::to_string).collect();
    Event::Changed { seq, changed: owned(changed), deleted: owned(deleted) }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_names_changes_reports_an_outage_and_ends_at_a_revocation() {
    let mut cluster = TestCluster::start(1).await;
    let (wallet, code) = create(&connect(&cluster), Storage::Memory, data_key()).await;
    let other = connect(&cluster).load(&wallet.save().unwrap(), &data_key()).await.unwrap();
    let mut watch = wallet.watch();
    assert_eq!(next(&mut watch).await, Event::Online);

    write(&wallet, "own", "one").await;
    assert_eq!(next(&mut watch).await, changed(2, &["own"], &[]));
    let renamed =
        other.transact(|tx| tx.delete("own").and(tx.put(Record::new("opaque", "new", "two"))));
    renamed.await.unwrap();
    assert_eq!(next(&mut watch).await, changed(3, &["new"], &["own"]));
    assert_eq!(*wallet.get("new").unwrap().body, b"two");

    cluster.kill(0);
    assert!(matches!(next(&mut watch).await, Event::Offline(_)));
    cluster.start_node(0).await;
    assert_eq!(next(&mut watch).await, Event::Online);

    cluster.add_device(&code, "phone").await.members_mut().revoke(wallet.device()).await.unwrap();
    assert_eq!(watch.next().await.unwrap().unwrap_err().code(), "member_inactive");
    assert!(watch.next().await.is_none());
}

/// A node serves 128 calls on one connection.
#[tokio::test(flavor = "multi_thread")]
async fn hundreds_of_unread_and_dropped_watches_block_no_request() {
    let cluster = TestCluster::start(1).await;
    let deadlines = Deadlines { overall: Duration::from_secs(20), ..Deadlines::default() };
    let client = connect(&cluster).with_deadlines(deadlines);
    let (wallet, _) = create(&client, Storage::Memory, data_key()).await;
    let mut watches = Vec::new();
    for _ in 0..30 {
        let (other, _) = create(&client, Storage::Memory, data_key()).await;
        // The watches of one handle share a stream, so 150 streams need as many handles.
        for _ in 0..5 {
            let replica = client.load(&other.save().unwrap(), &data_key()).await.unwrap();
            watches.extend((0..2).map(|_| (replica.clone(), replica.watch())));
        }
    }
    let online = join_all(watches.iter_mut().map(|(_, watch)| next(watch))).await;
    assert!(online.iter().all(|event| *event == Event::Online));

    write(&wallet, "licence", "beside 300 watches").await;

    watches.drain(..150).for_each(drop);
    for (other, _) in watches.iter().step_by(10) {
        write(other, "licence", "watched").await;
    }
    for (_, watch) in &mut watches {
        assert_eq!(next(watch).await, changed(2, &["licence"], &[]));
    }
}
