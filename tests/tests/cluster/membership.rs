//! Operators add nodes, and lose any data centre of 2 + 2 + 1, without a lost or repeated write.

use tests::{ClusterPlan, Writers, create_wallet, push_record};

/// Writes that a single node acknowledged without zero loss are there when five nodes keep every guarantee.
#[tokio::test(flavor = "multi_thread")]
async fn one_node_becomes_three_and_five_under_load() {
    // The nodes are in data centres 1, 1, 2, 2 and 3. One of each comes first.
    let mut cluster = ClusterPlan::of(5).create();
    cluster.form(&[0], 1).await;
    let zero_loss = cluster.status(0).await.unwrap().zero_loss.unwrap();
    assert!(!zero_loss.held, "one node can be lost");
    let writers = Writers::start(&cluster, 4, 500).await;
    writers.await_pushes(20).await;

    // A client whose first endpoint is a node outside the cluster goes on to the next.
    cluster.start_node(2).await;
    let endpoints = cluster.endpoints();
    let settings = cluster.settings_for(&[endpoints[2].clone(), endpoints[0].clone()]);
    push_record(&mut create_wallet(settings, "phone").await.0, "first", "one").await;

    for (joining, voters) in
        [([2, 4], &["n1", "n3", "n5"][..]), ([1, 3], &["n1", "n2", "n3", "n4", "n5"][..])]
    {
        for node in joining {
            cluster.join(node).await;
        }
        cluster.await_voters(voters).await;
        writers.await_pushes(20).await;
    }
    writers.stop_and_verify(&cluster).await;
}

/// Two data nodes in each of two data centres, and a witness that votes and never serves.
#[tokio::test(flavor = "multi_thread")]
async fn writes_continue_after_the_loss_of_any_data_centre_beside_a_witness() {
    let mut cluster = ClusterPlan::of(5).node_setting(4, "role", "witness").start().await;
    cluster.await_voters(&["n1", "n2", "n3", "n4", "n5"]).await;
    let writers = Writers::start(&cluster, 4, 500).await;
    writers.await_pushes(20).await;
    for dc in [&[0, 1][..], &[2, 3], &[4]] {
        dc.iter().for_each(|node| cluster.kill(*node));
        writers.await_pushes(40).await;
        assert_ne!(cluster.leader().await, 4, "a witness serves no clients");
        for node in dc {
            cluster.start_node(*node).await;
        }
        cluster.await_leaders().await;
    }
    writers.stop_and_verify(&cluster).await;
}
