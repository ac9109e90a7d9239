//! Acknowledged writes survive the death of every process, and no read returns stale data.

use client::Class;
use tests::{TestCluster, push_record, until};

/// All nodes are killed at one moment, right after an acknowledgement, again and again. The first read afterwards
/// returns the acknowledged write.
#[tokio::test(flavor = "multi_thread")]
async fn the_first_read_after_a_total_crash_is_not_stale() {
    let mut cluster = TestCluster::start(3).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    for round in 0..3 {
        let body = format!("value {round}");
        push_record(&mut phone, "changing", body.as_str()).await;
        cluster.kill_all();
        (0..3).for_each(|node| cluster.spawn_node(node));
        let reader = until("a node serves", async || {
            match cluster.try_add_device(&code, "reader", &cluster.endpoints()).await {
                Ok(wallet) => Some(wallet),
                Err(error) => {
                    assert_eq!(error.class(), Class::Unavailable, "{error}");
                    None
                }
            }
        })
        .await;
        assert_eq!(reader.get("changing").unwrap().body.as_slice(), body.as_bytes());
        phone.pull().await.unwrap();
    }
    cluster.await_equal_state().await;
}
