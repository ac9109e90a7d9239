//! One of exactly two data centres is lost during pushes. Two operators force a quorum in the other one, no
//! acknowledged write is lost, and the machines that come back join the cluster again.

use ops::cluster::{admin::OperatorFiles, operator};
use proto::admin::{Group, StatusReply};
use serde_json::Value;
use tests::{ClusterPlan, Finished, TestCluster, Writers, run, until, voters};

const WALLET_GROUPS: u32 = 4;
const DATA_CENTRES: [(&str, [usize; 2]); 2] = [("a", [0, 1]), ("b", [2, 3])];

async fn start(dcs: &[&str]) -> (TestCluster, [OperatorFiles; 2]) {
    let cluster = ClusterPlan::in_dcs(dcs).fixed_groups(WALLET_GROUPS).start().await;
    let operators = [cluster.operator(), operator(cluster.dir(), "ben").unwrap()];
    (cluster, operators)
}

async fn force_quorum(cluster: &TestCluster, by: &OperatorFiles, arguments: &[&str]) -> Finished {
    run(cluster.admin_command(by, &[&["force-quorum"][..], arguments].concat())).await
}

/// Name of the plan for these survivors, once the lost nodes have been silent for long enough.
async fn await_plan(cluster: &TestCluster, by: &OperatorFiles, surviving: &str) -> String {
    until("there is a plan", async || {
        let shown = force_quorum(cluster, by, &["--surviving", surviving]).await;
        if shown.code != 0 {
            assert!(shown.err.contains("in the last few seconds"), "{shown:?}");
            return None;
        }
        let plan = shown.succeeded();
        assert_eq!(plan["approved_by"], Value::Array(Vec::new()));
        assert!(plan["groups"].as_array().unwrap().len() >= 2 + WALLET_GROUPS as usize);
        Some(plan["plan"].as_str().unwrap().to_owned())
    })
    .await
}

/// Waits until only survivors vote and lead, and the lost nodes are fenced.
async fn await_forced_quorum(cluster: &TestCluster, survivors: [usize; 2], lost: [usize; 2]) {
    let names = survivors.map(|node| cluster.nodes()[node].plan.name.as_str());
    let lost = lost.map(|node| cluster.nodes()[node].id);
    let is_led = |group: &Group| !group.leader.is_empty() && voters(group) == names;
    let is_forced = |status: &StatusReply| {
        let fenced = status.nodes.iter().filter(|node| node.state == "fenced").map(|node| node.id);
        fenced.eq(lost)
            && status.groups.iter().all(is_led)
            && !status.zero_loss.as_ref().unwrap().held
            && status.repair.contains("recovery without nodes")
    };
    cluster.await_status(survivors[0], "the survivors are the cluster", is_forced).await;
}

/// Starts the machines of the lost data centre, and waits until they take part as other nodes.
async fn await_return(cluster: &mut TestCluster, survivors: [usize; 2], lost: [usize; 2]) {
    for node in lost {
        cluster.start_node(node).await;
    }
    let former = lost.map(|node| cluster.nodes()[node].id);
    let is_complete = |group: &Group| {
        let mut replicas = group.replicas.iter();
        voters(group).len() == 4 && replicas.all(|replica| !former.contains(&replica.node))
    };
    let is_whole = |status: &StatusReply| {
        let zero_loss = status.zero_loss.as_ref().unwrap().held;
        status.groups.iter().all(is_complete) && zero_loss && status.repair.is_empty()
    };
    cluster.await_status(survivors[0], "both data centres vote again", is_whole).await;
    until("the notes about the forced quorum are removed", async || {
        let is_noted = |node: &usize| cluster.data(*node).join("recovery").exists();
        (!survivors.iter().any(is_noted)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_centre_continues_after_the_loss_of_the_one_with_the_leader() {
    let (mut cluster, [ann, ben]) = start(&["a", "a", "b", "b"]).await;
    let writers = Writers::start(&cluster, 6, 500).await;
    writers.await_pushes(100).await;
    let leader = cluster.leader().await;
    let first_is_lost = DATA_CENTRES[0].1.contains(&leader);
    let [(_, lost), (surviving, survivors)] =
        if first_is_lost { DATA_CENTRES } else { [DATA_CENTRES[1], DATA_CENTRES[0]] };
    lost.iter().for_each(|node| cluster.kill(*node));
    writers.slow_down();
    let plan = await_plan(&cluster, &ann, surviving).await;
    let approve = ["--surviving", surviving, "--approve", plan.as_str()];
    for _ in 0..2 {
        let approved = force_quorum(&cluster, &ann, &approve).await.succeeded();
        assert_eq!(approved["begun"], false, "one operator is not enough: {approved}");
    }
    let approved = force_quorum(&cluster, &ben, &approve).await.succeeded();
    assert_eq!(approved["begun"], true, "{approved}");
    await_forced_quorum(&cluster, survivors, lost).await;
    writers.await_pushes(100).await;
    // The survivors have restarted since the approval.
    let event = "operator ben: Recover".to_owned();
    let is_recorded =
        async || cluster.events(survivors[0], 0).await?.contains(&event).then_some(());
    until("the audit log names the second operator", is_recorded).await;

    await_return(&mut cluster, survivors, lost).await;
    writers.await_pushes(50).await;
    writers.stop_and_verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn forcing_a_quorum_continues_after_a_kill_at_any_step() {
    let (mut cluster, [ann, ben]) = start(&["a", "a", "b", "b"]).await;
    let writers = Writers::start(&cluster, 2, 500).await;
    writers.await_pushes(40).await;
    let [(surviving, survivors), (_, lost)] = DATA_CENTRES;
    lost.iter().for_each(|node| cluster.kill(*node));
    writers.slow_down();
    let plan = await_plan(&cluster, &ann, surviving).await;
    let approve = ["recover", "--surviving", surviving, "--approve", plan.as_str()];
    cluster.run_admin(&approve).await.succeeded();
    let second = tokio::spawn(run(cluster.admin_command(&ben, &approve)));
    // Recorded by the first survivor, then by the second; decided by the first, then by the second.
    let mut undecided = 0;
    for (node, decided) in [(0, false), (1, false), (0, true), (1, true)] {
        let file = cluster.data(node).join("recovery");
        let length = until("the next step is on disk", async || {
            let length = std::fs::metadata(&file).ok()?.len();
            (!decided || length > undecided).then_some(length)
        })
        .await;
        undecided = if decided { undecided } else { length };
        survivors.iter().for_each(|node| cluster.kill(*node));
        survivors.iter().for_each(|node| cluster.spawn_node(*node));
    }
    // The command may have lost the node that it asked.
    drop(second.await.unwrap());
    await_forced_quorum(&cluster, survivors, lost).await;
    writers.await_pushes(40).await;
    writers.stop_and_verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_centre_continues_with_groups_that_some_of_its_nodes_lack() {
    let (mut cluster, operators) = start(&["a", "a", "a", "b", "b", "b"]).await;
    let writers = Writers::start(&cluster, 3, 100).await;
    writers.slow_down();
    let is_spread = |status: &StatusReply| {
        let groups = &status.groups[2..];
        groups.iter().all(|group| group.replicas.len() == 4)
            && groups.iter().any(|group| group.digest.is_empty())
    };
    cluster.await_status(0, "groups have four replicas, and some have left n1", is_spread).await;
    writers.await_pushes(20).await;

    (3..6).for_each(|node| cluster.kill(node));
    let plan = await_plan(&cluster, &operators[0], "a").await;
    for operator in &operators {
        force_quorum(&cluster, operator, &["--surviving", "a", "--approve", &plan])
            .await
            .succeeded();
    }

    let is_complete =
        |group: &Group| voters(group) == ["n1", "n2", "n3"] && group.replicas.len() == 3;
    cluster
        .await_status(0, "the survivors hold all groups", |status| {
            status.groups.iter().all(is_complete)
        })
        .await;
    writers.await_pushes(20).await;
    writers.stop_and_verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unnecessary_or_unsafe_forced_quorum_is_refused() {
    let mut cluster = TestCluster::start(3).await;
    let ann = cluster.operator();
    let refused = async |cluster: &TestCluster, surviving: &str, reason: &str| {
        until(reason, async || {
            let refused = force_quorum(cluster, &ann, &["--surviving", surviving]).await;
            assert_ne!(refused.code, 0, "{refused:?}");
            refused.err.contains(reason).then_some(())
        })
        .await;
    };
    refused(&cluster, "nowhere", "no node is in data centre nowhere").await;
    refused(&cluster, "dc1,dc2,dc3", "no data centre would be lost").await;
    refused(&cluster, "dc1", "answers: its data centre is not lost").await;
    cluster.kill(2);
    refused(&cluster, "dc1,dc2", "there is no quorum to force").await;
    cluster.kill(1);
    refused(&cluster, "dc1", "they may have acknowledged writes that no other node has").await;
    let approve = ["--surviving", "dc1", "--approve", "12"];
    force_quorum(&cluster, &ann, &approve).await.failed(2, "64 hexadecimal digits");
    assert!(!cluster.data(0).join("recovery").exists(), "nothing was written");
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_that_were_starting_when_a_data_centre_was_lost_get_their_slots() {
    let (mut cluster, operators) = start(&["a", "a", "b", "b"]).await;
    cluster.run_admin(&["resize-groups", "6"]).await.succeeded();
    cluster.await_log(0, "new groups started").await;

    (2..4).for_each(|node| cluster.kill(node));
    let plan = await_plan(&cluster, &operators[0], "a").await;
    for operator in &operators {
        force_quorum(&cluster, operator, &["--surviving", "a", "--approve", &plan])
            .await
            .succeeded();
    }

    await_forced_quorum(&cluster, [0, 1], [2, 3]).await;
    cluster.await_slots(7, 5).await;
}
