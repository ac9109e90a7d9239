//! Admin operations and status.

use proto::admin::{
    BootstrapRequest, GroupsRequest, JoinRequest, NodeRequest, NodesRequest, StatusReply,
    StatusRequest, TransferRequest, UnlockRequest,
};
use testkit::wait::within;
use types::GroupId;

use crate::support::authority::as_operator;
use crate::support::cluster::{Cluster, Setup};
use crate::support::owner::Owner;
use crate::support::{PATIENCE, code};

async fn status(cluster: &Cluster, local: bool) -> StatusReply {
    cluster.admin().status(as_operator(StatusRequest { local })).await.unwrap().into_inner()
}

#[tokio::test(flavor = "multi_thread")]
async fn status_shows_promises_with_reasons_and_replicas_with_digests() {
    let cluster = Cluster::start(3, Setup::default()).await;
    let owner = Owner::new(1);
    cluster.create(&owner.first).await.unwrap();
    let group = cluster.node.group_of(&owner.wallet()).unwrap();
    within(PATIENCE, "both promises hold", async || {
        let status = status(&cluster, false).await;
        status.zero_loss.unwrap().held && status.self_healing.unwrap().held
    })
    .await;
    let reply = status(&cluster, false).await;
    assert!(reply.bootstrapped && !reply.locked);
    assert_eq!((reply.node.as_str(), reply.cluster.len(), reply.groups.len()), ("n0", 16, 4));
    let nodes: Vec<_> = reply
        .nodes
        .iter()
        .map(|node| (&*node.dc, &*node.state, &*node.role, node.reachable))
        .collect();
    assert_eq!(nodes, ["dc0", "dc1", "dc2"].map(|dc| (dc, "active", "data", true)));
    within(PATIENCE, "all replicas are level and have the same digest", async || {
        let groups = cluster.admin().groups(as_operator(GroupsRequest { local: false })).await;
        let mut groups = groups.unwrap().into_inner().groups.into_iter();
        let found = groups.find(|found| found.id == group.0).unwrap();
        let first = (&found.replicas[0].digest, found.replicas[0].digest_index);
        let is_level = found.replicas.iter().all(|replica| {
            (&replica.digest, replica.digest_index) == first
                && (replica.kind.as_str(), replica.lag) == ("voter", Some(0))
        });
        is_level
            && !first.0.is_empty()
            && found.replicas.len() == 3
            && found.zero_loss
            && !found.leader.is_empty()
    })
    .await;

    let single = status(&Cluster::single().await, true).await;
    let (zero_loss, self_healing) = (single.zero_loss.unwrap(), single.self_healing.unwrap());
    assert!(!zero_loss.held && !zero_loss.reason.is_empty());
    assert!(!self_healing.held && self_healing.reason.contains("1 voters"), "{self_healing:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_an_operator_must_unlock_is_not_self_healing() {
    let cluster = Cluster::start(3, Setup { locked: vec![1], ..Setup::default() }).await;
    within(PATIENCE, "another node reports it", async || {
        let promise = status(&cluster, false).await.self_healing.unwrap();
        !promise.held && promise.reason.contains("n1")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_moves_and_a_node_is_removed_unless_a_promise_would_break() {
    let cluster = Cluster::start(3, Setup::default()).await;
    let transfer = async |group, to: &str| {
        let request = TransferRequest { group, to: to.to_owned() };
        code(cluster.admin().transfer(as_operator(request)).await)
    };
    let leads = |at: usize| cluster.nodes[at].node.is_leader(GroupId(2));
    for (name, at) in [("n2", 2), ("n1", 1)] {
        assert_eq!(transfer(2, name).await, "ok");
        within(PATIENCE, "the named node leads", async || leads(at)).await;
    }
    assert_eq!(transfer(2, "").await, "ok");
    within(PATIENCE, "another node leads", async || !leads(1)).await;
    assert_eq!(transfer(2, "unknown").await, "no_such_node");
    assert_eq!(transfer(99, "n1").await, "no_such_group");

    let node = |name: &str, request: u8| {
        as_operator(NodeRequest { name: name.to_owned(), request_id: vec![request; 32] })
    };
    for _ in 0..2 {
        assert_eq!(code(cluster.admin().remove(node("n2", 1)).await), "ok");
    }
    let nodes = cluster.admin().nodes(as_operator(NodesRequest {})).await.unwrap().into_inner();
    let states: Vec<_> = nodes.nodes.iter().map(|node| node.state.as_str()).collect();
    assert_eq!(states, ["active", "active", "removed"]);
    let refused = code(cluster.admin().drain(node("n1", 2)).await);
    assert_eq!(refused, "refused", "one data centre would be left");
    assert_eq!(code(cluster.admin().remove(node("unknown", 3)).await), "no_such_node");
}

#[tokio::test(flavor = "multi_thread")]
async fn impossible_operations_are_rejected() {
    let cluster = Cluster::single().await;
    let bootstrap = async |peer: &str, region| {
        let peers = vec![peer.to_owned()];
        let request = BootstrapRequest { peers, region, ..BootstrapRequest::default() };
        code(cluster.admin().bootstrap(as_operator(request)).await)
    };
    let join = async |peer: &str, request_id| {
        let request = JoinRequest { peer: peer.to_owned(), request_id };
        code(cluster.admin().join(as_operator(request)).await)
    };
    assert_eq!(bootstrap("127.0.0.1:1", 0).await, "refused", "a cluster exists");
    assert_eq!(bootstrap("127.0.0.1:1", 256).await, "malformed");
    assert_eq!(join("127.0.0.1:1", vec![1; 31]).await, "malformed");
    assert_eq!(join("127.0.0.1:1", vec![]).await, "unknown", "no node answers there");
    for peer in
        ["", "nowhere", "10.0.0.1", "10.0.0.1:0", "10.0.0.1:99999", "a@b:1", "https://a:1", "a:1/x"]
    {
        assert_eq!(join(peer, vec![]).await, "malformed", "{peer}");
        assert_eq!(bootstrap(peer, 0).await, "malformed", "{peer}");
    }
    let unlock = UnlockRequest { passphrase: b"anything".to_vec() };
    assert_eq!(code(cluster.admin().unlock(as_operator(unlock)).await), "refused", "not locked");
}
