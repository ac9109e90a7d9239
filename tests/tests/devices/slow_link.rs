//! Downloads over a narrow link.

use std::time::Duration;

use client::{Client, Deadlines, Keep, Record, Storage};
use tests::link::SlowLink;
use tests::{TestCluster, recover_options};

/// The node's first ping comes after 30 s, and waits behind the records for more than 10 s.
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
    let deadlines = Deadlines { overall: Duration::from_secs(100), ..Deadlines::default() };
    let client = Client::builder().settings(&link.settings).deadlines(deadlines).build().unwrap();

    let recovery = client.recovery(Storage::Memory, &code);
    let (new, _) = recovery.open(recover_options("new", Keep::None)).await.unwrap();

    assert_eq!(new.list().unwrap().len(), 100);
}
