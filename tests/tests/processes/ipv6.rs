//! A cluster without IPv4 addresses.

use std::net::TcpListener;
use tests::{ClusterPlan, push_record};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn nodes_and_devices_talk_over_ipv6() {
    if TcpListener::bind("[::1]:0").is_err() {
        return testkit::skip("loopback has no IPv6 address");
    }
    let mut plan = ClusterPlan::of(3);
    plan.options.nodes.iter_mut().for_each(|node| node.host = "::1".into());
    let mut cluster = plan.start().await;
    assert!(cluster.nodes().iter().all(|node| node.peer.contains("[::1]:")));
    let (mut phone, code) = cluster.create_wallet("phone").await;

    cluster.kill(cluster.leader().await);
    push_record(&mut phone, "licence", "body").await;

    assert_eq!(*cluster.add_device(&code, "tablet").await.get("licence").unwrap().body, b"body");
}
