//! A pairing that is interrupted during its download.

use super::*;
use client::{Client, JoinOptions, Protection, Record, Scope, Storage};
use jepsen::net::link::{LinkShape, ShapedLink};

#[tokio::test(flavor = "multi_thread")]
async fn pull_finishes_the_download_of_an_admitted_device() {
    let world = World::start().await;
    let phone = world.cluster.create_wallet("phone").await.0.into_shared();
    phone.put(Record::new("opaque", "scan", vec![7; 1 << 20])).await.unwrap();
    phone.push().await.unwrap();
    let mut link = ShapedLink::new(LinkShape { kbit_per_s: 200, ..LinkShape::default() });
    let slow = Client::from_settings(&link.route(world.cluster.settings()).await.unwrap()).unwrap();
    let tablet = Device(world.cluster.scratch().join("tablet"));
    let options = JoinOptions {
        device_name: "tablet".into(),
        protection: Protection::FileMode,
        scope: Scope::All,
        by_digits: false,
    };
    let mut joining = slow.join(Storage::Directory(tablet.0.clone()), options).unwrap();
    let invitation = joining.invitation().to_owned();
    let (request, _) =
        tokio::try_join!(phone.pairing_request(&invitation), joining.connect()).unwrap();
    tokio::select! {
        paired = phone.pair(request) => assert!(paired.is_ok()),
        _ = joining.open() => panic!("the download takes longer than the admission"),
    }
    tablet.run(&["list"]).await.failed(2, "a pull finishes it");

    let pulled = tablet.json(&["pull", "--endpoints", &world.cluster.endpoints().join(",")]).await;

    assert_eq!(pulled["changed"][0], "scan");
    tablet.json(&["list"]).await;
}
