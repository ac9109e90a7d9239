//! Malformed messages, frames and numbers, sent to every method.

use std::time::{Duration, Instant};

use axum::body::{Body, to_bytes};
use futures::future::join_all;
use proto::admin::{NodeRequest, TransferRequest};
use proto::v1::{Commit, OpenSessionRequest, PullRequest, PushRequest, SignedLink};
use serde_json::json;
use services::methods::{Access, METHODS};
use types::WalletId;

use crate::support::authority::as_operator;
use crate::support::client::{WATCH, new_key, pull_all};
use crate::support::cluster::Cluster;
use crate::support::http::{
    by_operator, empty, frame, grpc, grpc_code, path_of, request, with_json,
};
use crate::support::{code, detail};

/// Attacks 27 and 28: every method rejects a body that is not exactly one valid message.
#[tokio::test(flavor = "multi_thread")]
async fn every_method_rejects_an_invalid_message() {
    let cluster = Cluster::single().await;
    let deep = (0..150).fold(vec![], |inner: Vec<u8>, _| {
        let mut outer = vec![0x0a];
        prost::encoding::encode_varint(inner.len() as u64, &mut outer);
        outer.extend(inner);
        outer
    });
    let huge_length = [&[0x0a][..], &[0xff; 9], &[0x01]].concat();
    let with_flag = |flag: u8| [&[flag][..], &frame(&[])[1..]].concat();
    // Methods that parse a request before they authenticate its client, and admin methods.
    let methods = METHODS.iter().filter(|method| {
        !method.is_probe && !matches!(method.access, Access::Session | Access::Account)
    });
    let is_for_operators = |rule: services::Rule| services::Role::Operator.has(rule.permission);
    for method in methods.filter(|method| method.rule.is_none_or(is_for_operators)) {
        let send = async |body: Vec<u8>| {
            let request = by_operator(grpc(method.path)).body(Body::from(body)).unwrap();
            cluster.grpc_code(request).await
        };
        for (what, body) in [
            ("cut in the middle of a field", frame(&[0x0a, 0x05, 1])),
            ("an unknown wire type", frame(&[0x0f])),
            ("field number zero", frame(&[0x02, 0x00])),
            ("a length larger than the message", frame(&huge_length)),
            ("a number without an end", frame(&[0xff; 11])),
            ("an end of a group without a beginning", frame(&[0x0c])),
            ("a compressed message", with_flag(1)),
            ("an unknown flag", with_flag(2)),
            ("all flags", with_flag(255)),
            ("half a prefix", vec![0, 0]),
            ("less than the length", frame(&[0; 9])[..9].to_vec()),
        ] {
            let found = send(body).await;
            let is_expected = matches!(found.as_str(), "malformed" | "unimplemented");
            assert!(is_expected, "{}: {what}: {found}", method.path);
        }
        assert_ne!(send(frame(&deep)).await, "internal", "{}", method.path);
        let gzip = by_operator(grpc(method.path)).header("grpc-encoding", "gzip");
        let gzip = gzip.body(Body::from(with_flag(1))).unwrap();
        assert_eq!(cluster.grpc_code(gzip).await, "unimplemented", "compression is not supported");
    }
}

/// Attack 27: a message that would expand in memory is rejected before it is decoded.
#[tokio::test(flavor = "multi_thread")]
async fn a_message_with_too_many_parts_is_rejected() {
    let cluster = Cluster::single().await;
    let parts = vec![bytes::Bytes::new(); 1_500_000];
    let link = SignedLink { signatures: parts.clone(), ..Default::default() };
    for commit in [
        Commit { removed: parts, ..Commit::default() },
        Commit { links: vec![link], ..Commit::default() },
    ] {
        let request = PushRequest { receipt: false, commit: Some(commit) };
        let error = detail(&cluster.wallets().push(request).await.unwrap_err());
        assert!(error.code == "too_large" && error.message.contains("parts"), "{error:?}");
    }
    let body = json!({"commit": {"removed": vec![""; 1_000_000]}});
    let answer = cluster.send(with_json(request("POST", "/v1/wallets"), &body)).await;
    assert_eq!(answer.error(), (400, "malformed"));
    assert!(answer.body["detail"].as_str().unwrap().contains("values"), "{answer:?}");
}

/// Attack 28: a unary request has one response. Data after its message and invalid metadata have no effect.
#[tokio::test(flavor = "multi_thread")]
async fn a_second_message_or_invalid_metadata_has_no_effect() {
    let cluster = Cluster::single().await;
    for path in ["/holdfast.v1.Devices/Challenge", "/holdfast.v1.Recovery/Challenge"] {
        let twice = grpc(path).body(Body::from([frame(&[]), frame(&[])].concat())).unwrap();
        let response = cluster.call(twice).await;
        if grpc_code(&response) == "ok" {
            let body = to_bytes(response.into_body(), 1 << 16).await.unwrap();
            let length = u32::from_be_bytes(body[1..5].try_into().unwrap()) as usize;
            assert_eq!(body.len(), 5 + length, "{path}");
        }
        let metadata = grpc(path).header("x-bin", "=====");
        let metadata = metadata.header("holdfast-error-bin", "!!! not base64 !!!");
        let metadata = metadata.body(Body::from(frame(&[]))).unwrap();
        assert_eq!(cluster.grpc_code(metadata).await, "ok");
    }
}

/// Attack 36: the smallest and largest numbers get an answer, and cause no fault.
#[tokio::test(flavor = "multi_thread")]
async fn extreme_numbers_cause_no_fault() {
    let (cluster, mut owner, held) = Cluster::with_wallet().await;
    cluster.add_record(&mut owner, b"one").await;
    for seq in [0, 1, 2, 3, u64::from(u32::MAX), i64::MAX as u64, u64::MAX - 1, u64::MAX] {
        for links in [0, 1, 2, 3, i32::MAX as u32, u32::MAX] {
            for at_least in [false, true] {
                let head = vec![7; if seq == 0 { 0 } else { 32 }].into();
                let request = PullRequest { seq, head, links, at_least, ..pull_all(&held) };
                let found = code(cluster.pull_since(&held, request.clone()).await);
                assert!(matches!(found.as_str(), "ok" | "unavailable"), "{request:?}: {found}");
            }
        }
    }
    for from in [0, 1, u32::MAX - 1, u32::MAX] {
        cluster.links(&held, from).await.unwrap();
    }
    let (seq, head, links) = (u64::MAX, vec![7; 32].into(), u32::MAX);
    let request = PullRequest { seq, head, links, ..pull_all(&held) };
    let watch = cluster.wallets().watch(cluster.with_session(&held, WATCH, request)).await;
    assert!(watch.unwrap().into_inner().message().await.unwrap().is_some());
    for group in [2_u32.pow(31), u32::MAX] {
        let request = as_operator(TransferRequest { group, to: String::new() });
        assert_eq!(code(cluster.admin().transfer(request).await), "no_such_group");
    }
    let path = path_of(&owner.wallet());
    for query in ["seq=-1", "seq=18446744073709551616", "seq=1e3", "links=4294967296", "seq="] {
        let request = cluster.in_session(&held, &format!("{path}?{query}"));
        assert_eq!(cluster.send(empty(request)).await.error(), (400, "malformed"), "{query}");
    }
    for last in ["", "1", "1.2.3", "18446744073709551615", "-1.AAAA.0"] {
        let request = cluster.in_session(&held, &format!("{path}/watch"));
        let status = cluster.call(empty(request.header("last-event-id", last))).await.status();
        assert_eq!(status.as_u16(), if last.is_empty() { 200 } else { 400 }, "{last:?}");
    }
}

/// Attack 35: strange names and ids are invalid or unknown, and are never taken for lines, paths or commands.
#[tokio::test(flavor = "multi_thread")]
async fn strange_names_are_unknown_and_escaped() {
    let cluster = Cluster::single().await;
    let long = "n".repeat(10_000);
    for name in [
        "",
        "n0\0",
        "n0\n",
        "../n0",
        "n0/..",
        "\u{202e}0n",
        "N0",
        " n0",
        "n\u{ff10}",
        "n0\r\nx: y",
        &long,
    ] {
        let request = NodeRequest { name: name.to_owned(), request_id: vec![1; 32] };
        let error = detail(&cluster.admin().drain(as_operator(request)).await.unwrap_err());
        assert_eq!(error.code, "no_such_node", "{name:?}");
        assert!(!error.message.contains(['\n', '\r', '\0', '\u{202e}']), "{error:?}");
        assert!(error.message.len() < 1_000, "{} bytes", error.message.len());
    }
    for name in ["..%2fn0", "n0%0a", "%00", "n0%2f..", "%e2%80%ae0n"] {
        let request = request("DELETE", &format!("/v1/admin/nodes/{name}"));
        let answer = cluster.send(empty(by_operator(request.header("idempotency-key", "k")))).await;
        assert!(matches!(answer.error().1, "no_such_node" | "malformed"), "{name}: {answer:?}");
    }
    for key in ["", &"k".repeat(256)] {
        let request = request("DELETE", "/v1/admin/nodes/unknown").header("idempotency-key", key);
        assert_eq!(cluster.send(empty(by_operator(request))).await.error(), (400, "malformed"));
    }
}

mod speed {
    use super::*;

    /// Attack 10: the latency of a denial does not reveal whether a wallet exists.
    ///
    /// Two samples of one distribution exceed this bound once in a thousand times (Kolmogorov and Smirnov, 0.1 %). The
    /// best of three runs counts, because the machine has other work too.
    #[tokio::test(flavor = "multi_thread")]
    async fn the_latency_of_a_denial_is_the_same_for_unknown_wallets() {
        const SAMPLES: usize = 500;
        // A denial mostly waits, so several clients ask at once. Half of them begin with each wallet, so that a pause of
        // the machine delays both samples alike.
        const CLIENTS: usize = 4;
        let (cluster, mut owner, _) = Cluster::with_wallet().await;
        let (stranger, key) = (owner.device(), new_key());
        let mut unknown = *owner.wallet().as_bytes();
        unknown[31] ^= 1;
        let wallets = [owner.wallet(), WalletId::from_bytes(unknown)];
        let bound = 1.95 * (2.0 / SAMPLES as f64).sqrt();
        let client = async |first: usize| {
            // A denial does not use up its challenge. So no client signs while another one measures.
            let mut requests = Vec::new();
            for wallet in wallets {
                let (challenge, signature) = cluster.answer(wallet, &stranger, &key).await;
                requests.push(OpenSessionRequest {
                    challenge: challenge.into(),
                    signature: signature.into(),
                });
            }
            let mut times = [Vec::new(), Vec::new()];
            for turn in first..first + 2 * SAMPLES / CLIENTS {
                let (request, began) = (requests[turn % 2].clone(), Instant::now());
                let result = cluster.devices().open_session(request).await;
                times[turn % 2].push(began.elapsed());
                assert_eq!(code(result), "denied");
            }
            times
        };

        let mut distances = Vec::new();
        while distances.len() < 3 {
            let by_client = join_all((0..CLIENTS).map(client)).await;
            let times = [0, 1]
                .map(|at| Vec::from_iter(by_client.iter().flat_map(|times| times[at].clone())));
            assert!(
                times.iter().flatten().all(|time| time.as_millis() >= 20),
                "a denial was early"
            );
            distances.push(distance(times));
            if distances.last() <= Some(&bound) {
                return;
            }
        }
        panic!("the distributions differ by {distances:?}, and the bound is {bound}");
    }

    /// The greatest distance between the two empirical distributions.
    fn distance([mut first, mut second]: [Vec<Duration>; 2]) -> f64 {
        first.sort_unstable();
        second.sort_unstable();
        let below = |sample: &[Duration], time| {
            sample.partition_point(|taken| *taken <= time) as f64 / sample.len() as f64
        };
        let all = first.iter().chain(second.iter());
        all.map(|time| (below(&first, *time) - below(&second, *time)).abs()).fold(0.0, f64::max)
    }
}
