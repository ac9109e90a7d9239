//! Three nodes: each one forwards requests to the leader, once, and a locked leader hands over.

use prost::Message;
use proto::admin::{TransferRequest, UnlockRequest};
use proto::convert::quota_of;
use proto::peer::forward_client::ForwardClient;
use proto::peer::forward_reply::Outcome;
use proto::peer::{DescribeRequest, ForwardRequest};
use proto::v1::{CreateRequest, ErrorDetail, QuotaDetail};
use store::Policy;
use testkit::wait::within;
use tonic::{Code, Request};

use crate::support::authority::as_operator;
use crate::support::client::new_key;
use crate::support::cluster::{Cluster, Member, PASSPHRASE, Setup};
use crate::support::http::{body_of, path_of, request, with_json};
use crate::support::owner::{Change, Owner, forged};
use crate::support::{PATIENCE, code};

const CREATE: &str = "/holdfast.v1.Wallets/Create";

#[tokio::test(flavor = "multi_thread")]
async fn any_node_accepts_a_push_and_names_the_leader() {
    let cluster = Cluster::start(3, Setup::default()).await;
    let mut owner = Owner::new(1);
    let (leader, follower) = cluster.leader_and_follower(&owner.wallet()).await;
    let reply = follower.create(&owner.first).await.unwrap();
    assert_eq!(reply.leader, leader.node.config().endpoint);
    let id = owner.record();
    let commit = owner.put(id, b"one");
    assert_eq!(follower.push(&commit).await.unwrap().seq, 2);
    assert_eq!(leader.push(&commit).await.unwrap().leader, "", "the leader itself answered");
    let invalid = forged(&owner.draft(Change::default()));
    assert_eq!(code(follower.push(&invalid).await), "bad_signature", "errors are unchanged");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_names_an_exceeded_limit_in_fields_over_grpc_and_http() {
    let cluster = Cluster::start(3, Setup::default()).await;
    let mut owner = Owner::new(1);
    let (leader, follower) = cluster.leader_and_follower(&owner.wallet()).await;
    leader.create(&owner.first).await.unwrap();
    cluster.limit(&owner.wallet(), Policy { wallet_records: 16, ..Policy::default() }).await;
    let records = owner.new_records(17, 5);
    let commit = owner.draft(records);
    let path = format!("{}/head", path_of(&owner.wallet()));

    for node in [leader, follower] {
        let status = node.push(&commit).await.unwrap_err();
        let answer = node.send(with_json(request("PUT", &path), &body_of(&commit))).await;

        assert_eq!(quota_of(&status), Some(QuotaDetail { limit: 16, unit: "records".into() }));
        assert_eq!(answer.error(), (409, "quota_full"));
        assert_eq!(answer.body["limit"], 16);
        assert_eq!(answer.body["unit"], "records");
        let message = crate::support::detail(&status).message;
        assert!(message.contains("limit of 16 records "), "released clients parse this: {message}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_opens_sessions_and_serves_reads() {
    let cluster = Cluster::start(3, Setup::default()).await;
    let owner = Owner::new(1);
    cluster.create(&owner.first).await.unwrap();
    // Only one node accepts the answer to a challenge, and once. The others forward it.
    let (wallet, key) = (owner.wallet(), new_key());
    let signed = cluster.nodes[0].answer(wallet, &owner.phone, &key).await;
    let held = cluster.nodes[1].exchange(signed.clone(), key).await.unwrap();
    let again = cluster.nodes[2].exchange(signed, new_key()).await;
    assert_eq!(code(again), "challenge");
    for node in &cluster.nodes {
        assert_eq!(code(node.pull(&held).await), "ok");
    }
}

/// A former leader that leads again knows what the others have changed in between.
#[tokio::test(flavor = "multi_thread")]
async fn every_leader_continues_from_the_stored_head() {
    let cluster = Cluster::start(3, Setup::default()).await;
    let mut owner = Owner::new(1);
    let (first, second) = cluster.leader_and_follower(&owner.wallet()).await;
    let group = cluster.node.group_of(&owner.wallet()).unwrap();
    let lead = async |member: &Member| {
        let to = member.node.config().name.clone();
        let request = TransferRequest { group: group.0, to };
        cluster.admin().transfer(as_operator(request)).await.unwrap();
        within(PATIENCE, "the named node leads", async || member.node.is_leader(group)).await;
        member.await_quorum(group).await;
    };
    let (id, tablet) = (owner.record(), owner.device());
    first.create(&owner.first).await.unwrap();
    first.push(&owner.change(Change::add(&tablet))).await.unwrap();
    let late = owner.draft(Change::put(id, b"late"));
    lead(second).await;
    second.push(&owner.put(id, b"one")).await.unwrap();
    second.push(&owner.change(Change::revoke(&tablet))).await.unwrap();
    lead(first).await;
    assert_eq!(code(first.push(&late).await), "conflict");
    let revoked = owner.draft(Change { signer: Some(&tablet), ..Change::put(id, b"tablet") });
    assert_eq!(code(first.push(&revoked).await), "member_inactive");
    let pushed = first.push(&owner.put(id, b"two")).await.unwrap();
    assert_eq!((pushed.seq, pushed.leader.as_str()), (5, ""), "the first leader answered");
}

#[tokio::test(flavor = "multi_thread")]
async fn forwarded_requests_have_a_limit_of_their_own() {
    let mut setup = Setup::default();
    setup.policy.limits.forwarded = 0;
    let (cluster, owner) = (Cluster::start(3, setup).await, Owner::new(1));
    let (leader, follower) = cluster.leader_and_follower(&owner.wallet()).await;
    assert_eq!(code(follower.create(&owner.first).await), "busy");
    assert_eq!(code(leader.create(&owner.first).await), "ok");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_nodes_may_forward_and_only_once() {
    let cluster = Cluster::start(3, Setup::default()).await;
    let owner = Owner::new(1);
    let (leader, follower) = cluster.leader_and_follower(&owner.wallet()).await;
    let (to, from) = (follower.node.identity().assignment.unwrap().node, &leader.node);
    let request =
        CreateRequest { commit: Some((&owner.first).into()), registration_token: String::new() };
    let forward = |method: &str| ForwardRequest {
        hello: Some(from.hello(to).unwrap()),
        method: method.to_owned(),
        body: request.encode_to_vec().into(),
        timeout_ms: 5_000,
    };
    let mut client = ForwardClient::new(from.channel(to).unwrap());
    for (method, expected) in
        [(CREATE, "not_leader"), ("/holdfast.admin.v1.Admin/Status", "unimplemented")]
    {
        let reply = client.call(forward(method)).await.unwrap().into_inner();
        let Some(Outcome::Refusal(refusal)) = reply.outcome else { panic!("{method}") };
        assert_eq!(ErrorDetail::decode(refusal.detail).unwrap().code, expected);
    }
    let without_hello = ForwardRequest { hello: None, ..forward(CREATE) };
    let mut stranger = ForwardClient::new(follower.service.peer_routes());
    let describe = DescribeRequest { hello: Some(from.hello(to).unwrap()) };
    for status in [
        client.call(without_hello).await.unwrap_err(),
        stranger.call(forward(CREATE)).await.unwrap_err(),
        stranger.describe(describe).await.unwrap_err(),
    ] {
        assert_eq!(status.code(), Code::PermissionDenied, "{status:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_locked_node_leads_no_group_and_serves_no_wallets() {
    let cluster = Cluster::start(3, Setup { locked: vec![0], ..Setup::default() }).await;
    let locked = &cluster.nodes[0].node;
    within(PATIENCE, "the locked node leads no group", async || {
        !locked.groups().iter().any(|group| locked.is_leader(*group))
    })
    .await;
    let owner = Owner::new(1);
    assert_eq!(code(cluster.create(&owner.first).await), "locked");
    let other = &cluster.nodes[1];
    within(PATIENCE, "another node leads", async || other.create(&owner.first).await.is_ok()).await;
    let held = other.open(owner.wallet(), &owner.phone).await.unwrap();
    assert_eq!(code(cluster.pull(&held).await), "locked");
    let group = locked.group_of(&owner.wallet()).unwrap();
    within(PATIENCE, "the locked node has replicated the wallet", async || {
        locked.replica(group).unwrap().wallet(owner.wallet()).unwrap().is_some()
    })
    .await;

    let passphrase = |text: &[u8]| UnlockRequest { passphrase: text.to_vec() };
    let mut admin = cluster.admin();
    let wrong = admin.unlock(as_operator(passphrase(b"battery staple"))).await;
    assert_eq!(code(wrong), "passphrase");
    assert_eq!(code(admin.unlock(Request::new(passphrase(PASSPHRASE))).await), "operator");
    admin.unlock(as_operator(passphrase(PASSPHRASE))).await.unwrap();
    assert_eq!(code(cluster.pull(&held).await), "ok");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_witness_serves_no_wallets() {
    let cluster = Cluster::start(3, Setup { witness: Some(2), ..Setup::default() }).await;
    let (owner, witness) = (Owner::new(1), &cluster.nodes[2]);
    within(PATIENCE, "a data node leads", async || cluster.create(&owner.first).await.is_ok())
        .await;
    let held = cluster.open(owner.wallet(), &owner.phone).await.unwrap();
    assert_eq!(code(witness.create(&owner.first).await), "unavailable");
    assert_eq!(code(witness.open(owner.wallet(), &owner.phone).await), "unavailable");
    assert_eq!(code(witness.pull(&held).await), "unavailable");
}
