//! Malicious peers: hand-made frames over real connections.

use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use proto::peer::peer_client::PeerClient;
use proto::peer::{
    ControlFrame, ControlRequest, Hello, LogFrame, LogRequest, SnapshotEnd, SnapshotFrame,
    SnapshotStart, control_frame, log_frame, snapshot_frame, snapshot_reply,
};
use store::engine::memory::MemoryEngine;
use store::{Entry, Machine, Payload, Position};
use testkit::wait::within;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use types::{NodeId, NodeState};

use crate::harness::{Cluster, PATIENCE, WALLETS, operation, set_policy};

/// Offsets in the frozen start message of a snapshot, and the log position that it names.
const VOTE_TERM: usize = 1;
const MEMBERSHIP: usize = 1 + 17 + 25 + 25 + 4;
const LAST: Position = Position { term: 5, leader: 2, index: 9 };

/// A client from one machine to another, and the `Hello` message that opens its streams.
fn connect(cluster: &Cluster, from: usize, to: usize) -> (PeerClient<Channel>, Hello) {
    let id = cluster.id(to);
    let node = cluster.node(from);
    (PeerClient::new(node.channel(id).unwrap()), node.hello(id).unwrap())
}

fn control(frame: control_frame::Frame) -> ControlFrame {
    ControlFrame { frame: Some(frame) }
}

fn log(frame: log_frame::Frame) -> LogFrame {
    LogFrame { frame: Some(frame) }
}

fn snapshot(frame: snapshot_frame::Frame) -> SnapshotFrame {
    SnapshotFrame { frame: Some(frame) }
}

/// Sends these frames, and keeps the stream open.
fn open<T: Send + 'static>(frames: impl IntoIterator<Item = T>) -> impl Stream<Item = T> + Send {
    stream::iter(frames.into_iter().collect::<Vec<_>>()).chain(stream::pending())
}

/// A message from the frozen formats, with this number at some offsets.
fn frozen_with(name: &str, number: u64, offsets: &[usize]) -> Bytes {
    let mut bytes = frozen(name);
    for at in offsets {
        bytes[*at..*at + 8].copy_from_slice(&number.to_be_bytes());
    }
    bytes.into()
}

/// A message from the frozen formats.
fn frozen(name: &str) -> Vec<u8> {
    let formats = include_str!("../formats/v001_peer.hex");
    let named = |line: &'static str| line.strip_prefix(name)?.strip_prefix(' ');
    let hex = formats.lines().find_map(named).unwrap();
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    (0..hex.len()).step_by(2).map(byte).collect()
}

/// The snapshot frames of a state with this membership and these values.
fn frames(membership: &[u8], last: Position, values: &[u32]) -> Vec<Vec<u8>> {
    let mut machine = Machine::open(Arc::new(MemoryEngine::new()), WALLETS).unwrap();
    let mut payloads: Vec<_> = values
        .iter()
        .map(|value| Payload::Command(set_policy(operation(), *value).encode().unwrap().into()))
        .collect();
    payloads.push(Payload::Membership(membership.to_vec()));
    let first = last.index + 1 - payloads.len() as u64;
    let entries: Vec<_> = (first..)
        .zip(payloads)
        .map(|(index, payload)| Entry { position: Position { index, ..last }, payload })
        .collect();
    machine.apply(&entries).unwrap();
    let mut source = machine.snapshot().unwrap();
    std::iter::from_fn(|| source.next_frame().unwrap()).collect()
}

/// Sends a snapshot and returns why it was refused.
async fn refused(cluster: &Cluster, start: Bytes, frames: &[Vec<u8>]) -> String {
    let (mut client, hello) = connect(cluster, 1, 0);
    let start = SnapshotStart { group: WALLETS.0, meta: start };
    let mut all = vec![snapshot_frame::Frame::Hello(hello), snapshot_frame::Frame::Start(start)];
    all.extend(frames.iter().map(|frame| snapshot_frame::Frame::Data(frame.clone().into())));
    all.push(snapshot_frame::Frame::End(SnapshotEnd {}));
    let all: Vec<_> = all.into_iter().map(snapshot).collect();
    let mut replies = client.snapshot(stream::iter(all)).await.unwrap().into_inner();
    let greeting = replies.message().await.unwrap().unwrap().reply;
    assert!(matches!(greeting, Some(snapshot_reply::Reply::Hello(_))), "{greeting:?}");
    match replies.message().await.unwrap().unwrap().reply {
        Some(snapshot_reply::Reply::Error(reason)) => reason,
        other => panic!("expected a refusal: {other:?}"),
    }
}

/// A snapshot that is damaged, or does not match its announcement, is refused with the reason and leaves
/// the receiver unchanged.
#[tokio::test(flavor = "multi_thread")]
async fn bad_snapshots_are_refused() {
    let mut cluster = Cluster::three().await;
    let honest = Bytes::from(frozen("snapshot_start"));
    let membership = honest[MEMBERSHIP..].to_vec();
    let (one, other) =
        (frames(&membership, LAST, &[101, 102]), frames(&membership, LAST, &[101, 103]));
    let mut damaged = one.clone();
    damaged[1][20] ^= 1;
    let older = frozen_with("snapshot_start", LAST.term - 1, &[VOTE_TERM]);
    let cases = [
        (&honest, [&one[..1], &other[1..]].concat(), "do not have the digest"),
        (&honest, one[..one.len() - 1].to_vec(), "ended before its last frame"),
        (&honest, damaged, "frame 1 is invalid"),
        (
            &honest,
            frames(&membership, Position { index: 8, ..LAST }, &[101]),
            "not the one that its sender announced",
        ),
        (&honest, frames(&membership[1..], LAST, &[101]), "membership, byte 0"),
        (&older, one, "a later leader than its sender"),
    ];
    for (start, frames, expected) in cases {
        let reason = refused(&cluster, start.clone(), &frames).await;
        assert!(reason.contains(expected), "{expected}: {reason}");
    }

    cluster.set(WALLETS, 77).await;
    for at in 0..3 {
        assert_eq!(cluster.get(at, WALLETS).await, 77);
    }
    assert_eq!(cluster.machines[0].metric("holdfast_raft_snapshots_installed_total"), 0.0);
    cluster.agree().await;
    cluster.stop().await;
}

/// Attacks 6 and 7: a peer is ignored, even with a higher term, if its `Hello` is missing or claims to be
/// another node or a node of another cluster. A message before the `Hello` is ignored too.
#[tokio::test(flavor = "multi_thread")]
async fn terms_without_a_valid_greeting_are_ignored() {
    let mut cluster = Cluster::three().await;
    let leader = cluster.leader(WALLETS).await;
    let term = cluster.machines[leader].metric("holdfast_raft_term");
    let (mut client, honest) = connect(&cluster, (leader + 1) % 3, leader);
    let flipped = |bytes: &Bytes| Bytes::from([&[bytes[0] ^ 1], &bytes[1..]].concat());
    let greetings = [
        ("no greeting", None),
        ("another cluster", Some(Hello { cluster: flipped(&honest.cluster), ..honest.clone() })),
        ("no cluster", Some(Hello { cluster: Vec::new().into(), ..honest.clone() })),
        ("another directory", {
            let from_incarnation = flipped(&honest.from_incarnation);
            Some(Hello { from_incarnation, ..honest.clone() })
        }),
        ("another node's name", Some(Hello { from: honest.to, ..honest.clone() })),
        ("a node that is not there", Some(Hello { from: 99, ..honest.clone() })),
        ("for another node", Some(Hello { to: honest.from, ..honest.clone() })),
        ("for another directory", {
            let to_incarnation = flipped(&honest.to_incarnation);
            Some(Hello { to_incarnation, ..honest.clone() })
        }),
    ];
    let huge = |name: &str| frozen_with(name, u64::MAX - 1, &[VOTE_TERM]);
    for (what, greeting) in greetings {
        let requests = (1..=3).map(|kind| {
            let (id, body) = (kind.into(), huge("vote_request"));
            let request = ControlRequest { id, group: WALLETS.0, kind, body };
            control_frame::Frame::Request(request)
        });
        let greeted = greeting.clone().map(control_frame::Frame::Hello).into_iter();
        let frames: Vec<_> = greeted.chain(requests).map(control).collect();
        let refused = client.control(stream::iter(frames)).await.map(drop).unwrap_err();
        assert!(!refused.message().is_empty(), "{what}");

        let body = huge("append_request");
        let request = LogRequest { session: 1, group: WALLETS.0, body };
        let greeted = greeting.clone().map(log_frame::Frame::Hello).into_iter();
        let frames: Vec<_> = greeted.chain([log_frame::Frame::Request(request)]).map(log).collect();
        assert!(client.log(stream::iter(frames)).await.is_err(), "{what}");

        let start = SnapshotStart { group: WALLETS.0, meta: huge("snapshot_start") };
        let greeted = greeting.map(snapshot_frame::Frame::Hello).into_iter();
        let frames: Vec<_> =
            greeted.chain([snapshot_frame::Frame::Start(start)]).map(snapshot).collect();
        assert!(client.snapshot(stream::iter(frames)).await.is_err(), "{what}");
    }
    cluster.set(WALLETS, 88).await;
    assert!(cluster.node(leader).is_leader(WALLETS));
    assert!(cluster.machines[leader].metric("holdfast_raft_term") - term < 1000.0);
    cluster.stop().await;
}

/// Messages of a removed node are ignored, even on connections that are still open.
#[tokio::test(flavor = "multi_thread")]
async fn messages_of_a_removed_node_are_ignored() {
    let mut cluster = Cluster::begun(&["a", "b", "c", "d"], &raft::Timing::default()).await;
    let (mut client, hello) = connect(&cluster, 3, 0);
    let (asking, asked) = mpsc::channel(4);
    asking.send(control(control_frame::Frame::Hello(hello.clone()))).await.unwrap();
    let mut answers = client.control(ReceiverStream::new(asked)).await.unwrap().into_inner();
    let (sending, sent) = mpsc::channel(4);
    sending.send(log(log_frame::Frame::Hello(hello))).await.unwrap();
    let mut outcomes = client.log(ReceiverStream::new(sent)).await.unwrap().into_inner();
    answers.message().await.unwrap().unwrap();
    outcomes.message().await.unwrap().unwrap();

    // A request for the state of a group, and an append to a group that does not exist.
    let status = || {
        let request = ControlRequest { id: 1, group: WALLETS.0, kind: 8, body: Vec::new().into() };
        control(control_frame::Frame::Request(request))
    };
    let append = || {
        let request = LogRequest { session: 1, group: 99, body: frozen("append_request").into() };
        log(log_frame::Frame::Request(request))
    };
    asking.send(status()).await.unwrap();
    sending.send(append()).await.unwrap();
    assert!(answers.message().await.unwrap().is_some(), "a member is answered");
    assert!(outcomes.message().await.unwrap().is_some(), "a member is answered");

    cluster.node(0).remove(operation(), NodeId(4), PATIENCE).await.unwrap();
    let removed = async || {
        cluster.node(0).node(NodeId(4)).is_some_and(|node| node.state == NodeState::Removed)
    };
    within(PATIENCE, "the removal is known", removed).await;
    // The streams may have ended already.
    let _ = asking.send(status()).await;
    let _ = sending.send(append()).await;
    assert!(!matches!(answers.message().await, Ok(Some(_))), "a removed node is not answered");
    assert!(!matches!(outcomes.message().await, Ok(Some(_))), "a removed node is not answered");
    cluster.stop().await;
}

/// A node never forgets a term that it has accepted. If a member names a term that no election led to,
/// the last possible one or one far ahead, every message type is refused, and the cluster keeps its
/// terms.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_does_not_use_up_the_terms() {
    let mut cluster = Cluster::three().await;
    cluster.set(WALLETS, 55).await;
    let leader = cluster.leader(WALLETS).await;
    for term in [u64::MAX, u64::MAX - 1, 1 << 61, 1 << 40] {
        let named = |name: &str, offsets: &[usize]| frozen_with(name, term, offsets);
        let logged = VOTE_TERM + 18;
        let requests = [
            (1, named("vote_request", &[VOTE_TERM])),
            (1, named("vote_request", &[VOTE_TERM, logged])),
            (1, named("vote_request", &[logged])),
            (2, named("vote_request", &[VOTE_TERM, logged])),
            (3, named("append_request", &[VOTE_TERM])),
            (5, named("transfer", &[VOTE_TERM])),
        ];
        for to in 0..3 {
            let (mut client, hello) = connect(&cluster, (to + 1) % 3, to);
            let asked = requests.clone().into_iter().zip(1..).map(|((kind, body), id)| {
                let request = ControlRequest { id, group: WALLETS.0, kind, body };
                control_frame::Frame::Request(request)
            });
            let greeting = control_frame::Frame::Hello(hello.clone());
            let frames = [greeting].into_iter().chain(asked).map(control);
            let mut answers = client.control(open(frames)).await.unwrap().into_inner();
            answers.message().await.unwrap().unwrap();
            for _ in &requests {
                let answer = answers.message().await.unwrap().unwrap().frame;
                let Some(control_frame::Frame::Response(answer)) = answer else {
                    panic!("{answer:?}")
                };
                assert!(!answer.error.is_empty(), "request {} with term {term}", answer.id);
            }

            let body = named("append_request", &[VOTE_TERM]);
            let request = LogRequest { session: 1, group: WALLETS.0, body };
            let frames = [log_frame::Frame::Hello(hello), log_frame::Frame::Request(request)];
            let mut answers = client.log(open(frames.map(log))).await.unwrap().into_inner();
            answers.message().await.unwrap().unwrap();
            let answer = answers.message().await.unwrap().and_then(|answer| answer.frame);
            assert!(matches!(answer, None | Some(log_frame::Frame::Close(_))), "{answer:?}");
        }
        let reason = refused(&cluster, named("snapshot_start", &[VOTE_TERM]), &[]).await;
        let expected = ["ahead of term", "below 2^62"];
        assert!(expected.iter().any(|expected| reason.contains(expected)), "{reason}");
    }
    cluster.set(WALLETS, 56).await;
    assert!(cluster.node(leader).is_leader(WALLETS), "nothing has happened");
    for machine in &cluster.machines {
        assert!(machine.metric("holdfast_raft_term") < 1000.0);
    }
    cluster.stop().await;
}

/// An old copy of a directory is consistent in itself. The leader remembers that the node had
/// acknowledged more, and no longer counts it. The others continue without it.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_an_older_directory_is_fenced() {
    let mut cluster = Cluster::three().await;
    cluster.set(WALLETS, 100).await;
    cluster.agree().await;
    cluster.stop().await;
    let mut copies = Vec::new();
    for machine in &mut cluster.machines {
        copies.push(Some(machine.copy_when_stopped().await));
    }
    cluster.start().await;
    // The first leader after the restart may not last until the write.
    cluster.set(WALLETS, 200).await;
    let leader = cluster.leader(WALLETS).await;
    let back = (leader + 1) % 3;
    let id = cluster.id(back);
    within(PATIENCE, "the leader has heard that the node has it", async || {
        let status = cluster.node(leader).status().await;
        let group = status.groups.iter().find(|group| group.group == WALLETS).unwrap();
        group.replicas.iter().any(|replica| replica.node == id && replica.lag == Some(0))
    })
    .await;

    cluster.machines[back].stop(std::time::Duration::ZERO).await;
    cluster.machines[back].put_back(copies[back].take().unwrap());
    cluster.machines[back].start().await.unwrap();
    // The leader of another group may notice first, and have the node fenced before this one reaches it.
    within(PATIENCE, "a leader notices", async || {
        cluster
            .machines
            .iter()
            .any(|machine| machine.metric("holdfast_peers_went_back_total") >= 1.0)
    })
    .await;
    cluster.set(WALLETS, 300).await;
    assert_eq!(cluster.get(leader, WALLETS).await, 300);
    assert!(cluster.node(leader).is_leader(WALLETS), "nothing else has happened");
    let stale = cluster.node(back).replica(WALLETS).unwrap().policy().unwrap().tombstones;
    assert_eq!(stale, 100, "it is sent nothing");
    within(PATIENCE, "it is fenced", async || {
        let known = cluster.node(leader).node(id);
        known.is_some_and(|node| node.state == NodeState::Fenced)
    })
    .await;
    cluster.stop().await;
}
