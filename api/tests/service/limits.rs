//! Resource limits per client, per wallet and in total; priorities near a limit; and how long rejected clients wait.

use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use axum::body::Body;
use futures::{FutureExt, StreamExt, stream};
use http::{Request, Response};
use net::listener::PeerAddress;
use proto::admin::StatusRequest;
use proto::v1::pull_reply::Part;
use proto::v1::{ChallengeRequest, OpenSessionRequest};
use serde_json::json;
use services::{Rate, RequestLimits};
use store::Policy;
use testkit::wait::within;
use tonic::{Status, Streaming};

use crate::support::authority::as_operator;
use crate::support::client::pull_all;
use crate::support::cluster::Cluster;
use crate::support::http::{
    body_of, grpc_code, grpc_empty, grpc_endless, path_of, request, with_json,
};
use crate::support::owner::{Change, with_head};
use crate::support::{PATIENCE, code, detail};

const PUSH: &str = "/holdfast.v1.Wallets/Push";

type Pending = Pin<Box<dyn Future<Output = Response<Body>> + Send>>;

/// Sends a request whose body never arrives, and leaves it pending.
fn hold(cluster: &Cluster, path: &str, address: &str) -> Pending {
    let (service, request) = (cluster.routes.clone(), from(grpc_endless(path, "60S"), address));
    let mut held: Pending =
        Box::pin(async move { tower::ServiceExt::oneshot(service, request).await.unwrap() });
    let polled = held.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    assert!(matches!(polled, Poll::Pending), "it was answered at once");
    held
}

fn from(mut request: Request<Body>, address: &str) -> Request<Body> {
    let address: IpAddr = address.parse().unwrap();
    request.extensions_mut().insert(PeerAddress(SocketAddr::new(address, 40_000)));
    request
}

fn challenge() -> Request<Body> {
    with_json(request("POST", "/v1/challenges"), &json!({}))
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_and_revocation_come_before_pushes_and_pushes_before_pulls() {
    let (cluster, mut owner, session) =
        Cluster::limited_with_wallet(|limits| limits.requests = 16).await;
    let (tablet, id) = (owner.device(), owner.record());
    cluster.push(&owner.change(Change::add(&tablet))).await.unwrap();
    let pull = async || cluster.pull(&session).await;
    let hold = |path| hold(&cluster, path, "192.0.2.1");

    let mut held: Vec<_> = (0..11).map(|_| hold("/holdfast.v1.Devices/OpenSession")).collect();
    pull().await.expect("reads may take twelve of sixteen permits");
    held.push(hold(PUSH));
    let busy = detail(&pull().await.unwrap_err());
    assert_eq!((busy.code.as_str(), busy.retry_after_ms), ("busy", 200));
    assert_eq!(code(cluster.devices().challenge(ChallengeRequest {}).await), "busy");

    cluster.push(&owner.put(id, b"one")).await.expect("pushes may take fourteen");
    held.extend((0..2).map(|_| hold(PUSH)));
    let push = owner.draft(Change::put(id, b"two"));
    assert_eq!(code(cluster.push(&push).await), "busy");

    let revoke = owner.change(Change::revoke(&tablet));
    cluster.push(&revoke).await.expect("revocations may take fifteen");
    held.push(hold(PUSH));
    assert_eq!(code(cluster.push(&push).await), "busy");
    let recovery = async || cluster.recovery().challenge(ChallengeRequest {}).await;
    recovery().await.expect("recovery may take all");
    held.push(hold("/holdfast.v1.Recovery/Open"));
    assert_eq!(code(recovery().await), "busy");
    let status = cluster.admin().status(as_operator(StatusRequest { local: true })).await;
    status.expect("operators have permits of their own");

    drop(held);
    pull().await.expect("permits are returned");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_clients_wait_longer_the_more_there_are() {
    let cluster = Cluster::limited(|limits| limits.requests = 1).await;
    let _held = hold(&cluster, PUSH, "192.0.2.1");
    for (at, header, wait_ms) in [(0, "1", 200), (30, "5", 5_000)] {
        for _ in 0..at {
            cluster.send(challenge()).await;
        }
        let busy = cluster.send(challenge()).await;
        assert_eq!(busy.error(), (429, "busy"));
        assert_eq!(busy.header("retry-after"), header);
        assert_eq!(busy.body["retry_after_ms"], wait_ms);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn request_bodies_use_limited_memory() {
    let (cluster, mut owner, _) =
        Cluster::limited_with_wallet(|limits| limits.request_bytes = 1 << 20).await;
    let change = owner.new_records(2, 250_000);
    let large = owner.draft(change);
    let busy = detail(&cluster.push(&large).await.unwrap_err());
    assert!(busy.code == "busy" && busy.retry_after_ms > 0, "{busy:?}");
    let path = format!("{}/head", path_of(&owner.wallet()));
    let busy = cluster.send(with_json(request("PUT", &path), &body_of(&large))).await;
    assert_eq!((busy.error(), busy.header("retry-after")), ((429, "busy"), "1"));
    let id = owner.record();
    for _ in 0..5 {
        cluster.push(&owner.put(id, &[7; 20_000])).await.expect("memory is returned");
    }
    let mut announced = grpc_endless("/v1/sessions", "60S");
    announced.headers_mut().insert("content-type", "application/json".parse().unwrap());
    announced.headers_mut().insert("content-length", "20000000".parse().unwrap());
    assert_eq!(cluster.send(announced).await.error(), (413, "too_large"), "before it arrives");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_address_has_its_own_limits() {
    let cluster = Cluster::limited(|limits| {
        limits.requests_per_address = 2;
        limits.refusals_per_address = Rate { burst: 3, every: Duration::from_secs(3600) };
    })
    .await;
    let challenge = async |address| cluster.send(from(challenge(), address)).await.status.as_u16();
    let held = ["2001:db8::1", "2001:db8::ffff:1"].map(|address| hold(&cluster, PUSH, address));
    assert_eq!(challenge("2001:db8::2").await, 429, "in the same /64 network");
    assert_eq!(challenge("2001:db8:0:1::1").await, 200);
    drop(held);
    assert_eq!(challenge("2001:db8::2").await, 200);

    // After three errors, an address waits before the node verifies another signature for it.
    let open = async |address: &str| {
        let request = with_json(request("POST", "/v1/sessions"), &json!({"challenge": "AAAA"}));
        cluster.send(from(request, address)).await
    };
    for _ in 0..3 {
        assert_eq!(open("192.0.2.1").await.error(), (400, "malformed"));
    }
    let busy = open("192.0.2.1").await;
    assert_eq!(busy.error(), (429, "busy"));
    let wait_s: u64 = busy.header("retry-after").parse().unwrap();
    assert!((3500..=3600).contains(&wait_s), "{wait_s} s");
    assert_eq!(open("192.0.2.2").await.error(), (400, "malformed"));
    assert_eq!(challenge("192.0.2.1").await, 200, "a challenge needs no verification");
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_are_limited_per_node_wallet_and_member() {
    let (full, _, held) = Cluster::limited_with_wallet(|limits| {
        (limits.pulls, limits.watches) = (0, 0);
    })
    .await;
    let results = [full.pull(&held).await.map(drop), full.links(&held, 0).await.map(drop)];
    assert_eq!(results.map(code), ["busy", "busy"]);
    assert_eq!(code(full.watch(&held).await), "busy");

    let (cluster, mut owner, phone) = Cluster::limited_with_wallet(|limits| {
        (limits.watches_per_wallet, limits.reads_per_member) = (1, 1);
    })
    .await;
    let tablet = cluster.add_device(&mut owner).await;
    let tablet = cluster.open(owner.wallet(), &tablet).await.unwrap();
    let watch = cluster.watch(&phone).await.unwrap();
    assert_eq!(code(cluster.pull(&phone).await), "ok", "watches take no places of pulls");
    assert!(cluster.watch(&phone).await.unwrap_err().message().contains("watches of this member"));
    assert_eq!(code(cluster.watch(&tablet).await), "busy");
    drop(watch);
    within(PATIENCE, "the watch has ended", async || cluster.watch(&tablet).await.is_ok()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pushes_are_limited_per_wallet_except_for_membership_changes() {
    let (cluster, mut owner, _) =
        Cluster::limited_with_wallet(|limits| limits.pushes_per_wallet = 0).await;
    let (tablet, id) = (owner.device(), owner.record());
    let push = owner.draft(Change::put(id, &[1]));
    assert_eq!(code(cluster.push(&push).await), "busy");
    let by_stranger = with_head(&push, &tablet, |_| {});
    assert_eq!(code(cluster.push(&by_stranger).await), "denied", "strangers take no permit");
    for change in [Change::add(&tablet), Change::revoke(&tablet)] {
        cluster.push(&owner.change(change)).await.unwrap();
    }
}

/// Reads a stream to its error, which must come before its end.
async fn error_of(mut frames: Streaming<proto::v1::PullReply>) -> String {
    loop {
        match frames.message().await {
            Ok(Some(frame)) => assert!(!matches!(frame.part, Some(Part::End(_))), "it is complete"),
            Ok(None) => panic!("no reason"),
            Err(status) => return detail(&status).code,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pull_ends_when_its_client_reads_too_slowly() {
    let changes: [fn(&mut RequestLimits); 2] = [
        |limits| limits.stall_max = Duration::from_millis(100),
        |limits| limits.pull_max = Duration::from_millis(50),
    ];
    for change in changes {
        let (cluster, mut owner, held) = Cluster::limited_with_wallet(change).await;
        let records = owner.new_records(12, 250_000);
        cluster.push(&owner.change(records)).await.unwrap();
        let frames = cluster.begin_pull(&held, pull_all(&held)).await.unwrap();
        within(PATIENCE, "the pull has ended", async || {
            cluster.metrics().await.contains("\nholdfast_pulls 0\n")
        })
        .await;
        assert_eq!(error_of(frames).await, "deadline");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_use_limited_memory() {
    let (cluster, mut owner, held) = Cluster::limited_with_wallet(|limits| {
        limits.stream_bytes = 512 << 10;
        limits.stall_max = Duration::from_millis(300);
    })
    .await;
    let records = owner.new_records(12, 250_000);
    cluster.push(&owner.change(records)).await.unwrap();
    let unread = cluster.begin_pull(&held, pull_all(&held)).await.unwrap();
    let mut waiting = cluster.begin_pull(&held, pull_all(&held)).await.unwrap();
    let early = tokio::time::timeout(Duration::from_millis(100), waiting.message()).await;
    assert!(early.is_err(), "there is memory for one of them at a time");
    let mut last = None;
    while let Some(frame) = waiting.message().await.unwrap() {
        last = frame.part;
    }
    assert!(matches!(last, Some(Part::End(_))), "{last:?}");
    assert_eq!(error_of(unread).await, "deadline");
}

#[tokio::test(flavor = "multi_thread")]
async fn health_watches_are_limited_per_address() {
    let cluster = Cluster::single().await;
    let watch = async |address| {
        cluster.call(from(grpc_empty("/grpc.health.v1.Health/Watch"), address)).await
    };
    let mut held = Vec::new();
    for _ in 0..16 {
        held.push(watch("192.0.2.1").await);
    }
    assert_eq!(grpc_code(&watch("192.0.2.1").await), "busy");
    assert!(Status::from_header_map(watch("192.0.2.2").await.headers()).is_none());
    held.pop();
    assert!(Status::from_header_map(watch("192.0.2.1").await.headers()).is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn challenges_and_proofs_are_limited_until_they_expire() {
    let (cluster, owner, held) = Cluster::limited_with_wallet(|limits| {
        (limits.challenges, limits.proofs) = (1, 1);
    })
    .await;
    assert_eq!(code(cluster.open(owner.wallet(), &owner.phone).await), "busy");
    assert_eq!(code(cluster.pull(&held).await), "ok");
    assert_eq!(code(cluster.pull(&held).await), "busy");
    cluster.advance_clock(Duration::from_secs(141));
    assert_eq!(code(cluster.pull(&held).await), "ok");
}

/// Rejected requests add no entry to any log.
#[tokio::test(flavor = "multi_thread")]
async fn requests_that_are_too_large_are_rejected_before_replication() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let group = cluster.node.group_of(&owner.wallet()).unwrap();
    let applied = || *cluster.node.applied(group).unwrap().borrow();
    let before = applied();
    assert!(Policy::default().wallet_records >= 1_025, "so the limit of the commit applies");
    for (count, bytes) in [(1_025, 1), (37, 260_000)] {
        let change = owner.new_records(count, bytes);
        assert_eq!(code(cluster.push(&owner.draft(change)).await), "too_large");
    }
    let challenge = vec![0; 64 << 10].into();
    let request = OpenSessionRequest { challenge, ..Default::default() };
    assert_eq!(code(cluster.devices().open_session(request).await), "too_large");
    assert_eq!(applied(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wallet_without_a_budget_for_heads_can_still_revoke() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    cluster.limit(&owner.wallet(), Policy { wallet_bytes: 1 << 20, ..Policy::default() }).await;
    let stolen = cluster.add_device(&mut owner).await;
    for lost in [65_536, 32_766] {
        cluster.push(&owner.heal(lost)).await.unwrap();
    }

    cluster.push(&owner.change(Change::revoke(&stolen))).await.unwrap();

    let error = detail(&cluster.push(&owner.heal(1_000)).await.unwrap_err());
    assert!(error.code == "busy" && error.retry_after_ms > 1_000_000, "{error:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wallet_cannot_exceed_its_quota_but_always_shrink() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let policy = Policy { wallet_records: 16, wallet_bytes: 1 << 20, ..Policy::default() };
    cluster.limit(&owner.wallet(), policy).await;
    let change = owner.new_records(16, 5);
    let ids: Vec<_> = change.put.iter().map(|(id, _)| *id).collect();
    cluster.push(&owner.change(change)).await.unwrap();
    let write = |ids: &[types::RecordId]| {
        let put = ids.iter().map(|id| (*id, vec![1; 260_000])).collect();
        Change { put, ..Change::default() }
    };
    let one_more = owner.new_records(1, 5);
    let too_many = owner.draft(one_more);
    let error = detail(&cluster.push(&too_many).await.unwrap_err());
    assert!(error.code == "quota_full" && error.message.contains("16 records"), "{error:?}");
    cluster.push(&owner.change(write(&ids[..3]))).await.unwrap();
    let too_large = owner.draft(write(&ids[3..5]));
    let error = detail(&cluster.push(&too_large).await.unwrap_err());
    assert!(error.code == "quota_full" && error.message.contains("bytes"), "{error:?}");
    cluster.push(&owner.change(Change::remove(&ids[..3]))).await.unwrap();
    let reused = owner.draft(Change::put(ids[0], b"again"));
    assert_eq!(code(cluster.push(&reused).await), "record_refused", "ids are never used again");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_passes_when_other_addresses_hold_all_requests_or_bytes() {
    let changes: [fn(&mut RequestLimits); 2] =
        [|limits| limits.requests = 64, |limits| limits.request_bytes = 64 << 10];
    for change in changes {
        let (cluster, mut owner, _) = Cluster::limited_with_wallet(change).await;
        let tablet = cluster.add_device(&mut owner).await;
        let mut held = Vec::new();
        for _ in 0..200 {
            // The start of a message of 4 KiB, whose rest never comes.
            let start = [&[0_u8, 0, 0, 16, 0][..], &[0; 200]].concat();
            let body = stream::iter([Ok::<_, Status>(start)]).chain(stream::pending());
            let open =
                grpc_endless("/holdfast.v1.Recovery/Open", "60S").map(|_| Body::from_stream(body));
            let mut call = Box::pin(cluster.call(from(open, "192.0.2.1")));
            if (&mut call).now_or_never().is_none() {
                held.push(call);
            }
        }
        let revocation = body_of(&owner.change(Change::revoke(&tablet)));
        let path = format!("{}/head", path_of(&owner.wallet()));
        let push = |address| from(with_json(request("PUT", &path), &revocation), address);

        assert_eq!(cluster.send(push("192.0.2.1")).await.error(), (429, "busy"));
        assert_eq!(cluster.send(push("192.0.2.2")).await.status.as_u16(), 200);
        drop(held);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pull_in_progress_ends_when_its_device_is_revoked() {
    // Only the revocation can end the pull.
    let patient = |limits: &mut RequestLimits| limits.stall_max = 10 * PATIENCE;
    let (cluster, mut owner, _) = Cluster::limited_with_wallet(patient).await;
    let tablet = cluster.add_device(&mut owner).await;
    let records = owner.new_records(12, 250_000);
    cluster.push(&owner.change(records)).await.unwrap();
    let held = cluster.open(owner.wallet(), &tablet).await.unwrap();
    let frames = cluster.begin_pull(&held, pull_all(&held)).await.unwrap();

    cluster.push(&owner.change(Change::revoke(&tablet))).await.unwrap();

    within(PATIENCE, "the pull has ended", async || {
        cluster.metrics().await.contains("\nholdfast_pulls 0\n")
    })
    .await;
    assert_eq!(error_of(frames).await, "member_inactive");
}
