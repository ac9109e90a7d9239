//! Attacks across wallets: credentials and data of one wallet, member, method or cluster are useless for another.
//! The tables of methods and routes provide the cases, so that new ones are covered automatically.

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use prost::Message;
use proto::v1::{LinksRequest, PullRequest};
use serde_json::json;
use services::methods::{Access, METHODS};
use types::Commit;
use types::commit::RecordHeader;

use crate::support::client::{Held, PULL, new_key};
use crate::support::cluster::Cluster;
use crate::support::code;
use crate::support::http::{b64, body_of, empty, frame, grpc, path_of, request, with_json};
use crate::support::owner::{Change, Owner, with_head};

/// A cluster with two wallets, and a session of each.
async fn two_wallets() -> (Cluster, [Owner; 2], [Held; 2]) {
    let (cluster, own, own_session) = Cluster::with_wallet().await;
    let other = Owner::new(2);
    cluster.create(&other.first).await.unwrap();
    let other_session = cluster.open(other.wallet(), &other.phone).await.unwrap();
    (cluster, [own, other], [own_session, other_session])
}

/// Reads a wallet by a method that needs a session. Returns the code of the error, or `ok`.
async fn read(cluster: &Cluster, held: &Held, path: &str, wallet: &[u8]) -> String {
    let wallet = wallet.to_vec().into();
    let message = match path {
        "/holdfast.v1.Devices/Links" => LinksRequest { wallet, from: 0 }.encode_to_vec(),
        "/holdfast.v1.Wallets/Pull" | "/holdfast.v1.Wallets/Watch" => {
            PullRequest { wallet, ..PullRequest::default() }.encode_to_vec()
        }
        "/holdfast.v1.Audit/History" => {
            proto::v1::HistoryRequest { wallet, from: 0 }.encode_to_vec()
        }
        "/holdfast.v1.Audit/Prove" => {
            proto::v1::ProveRequest { wallet, ..Default::default() }.encode_to_vec()
        }
        "/holdfast.v1.Audit/Writers" => {
            proto::v1::WritersRequest { wallet, records: Vec::new() }.encode_to_vec()
        }
        other => panic!("{other} takes a session: add how it names a wallet"),
    };
    let mut request = grpc(path).body(Body::from(frame(&message))).unwrap();
    let credentials = cluster.with_session(held, path, ()).into_parts().0;
    request.headers_mut().extend(credentials.into_headers());
    cluster.grpc_code(request).await
}

/// Attacks 14, 16, 18 and 20: a session reads only its own wallet, by its exact id.
#[tokio::test(flavor = "multi_thread")]
async fn a_session_reads_only_its_own_wallet_by_every_method() {
    let (cluster, owners, [own_session, other_session]) = two_wallets().await;
    let [own, other] = owners.map(|owner| *owner.wallet().as_bytes());
    let mut unknown = own;
    unknown[31] ^= 1;
    let longer = [&own[..], &[0]].concat();
    // These name no wallet: they count against that of the session.
    let is_read = |path: &str| !path.ends_with("Approvals/Open") && !path.ends_with("Registration");
    let methods: Vec<_> = METHODS
        .iter()
        .filter(|method| method.access == Access::Session && is_read(method.path))
        .collect();
    assert_eq!(methods.len(), 6);
    for method in methods {
        for (wallet, expected) in [
            (&own[..], if method.path.ends_with("/Prove") { "not_found" } else { "ok" }),
            (&other, "other_wallet"),
            (&unknown, "other_wallet"),
            (&own[..31], "malformed"),
            (&longer, "malformed"),
            (&[], "malformed"),
        ] {
            let found = read(&cluster, &own_session, method.path, wallet).await;
            assert_eq!(found, expected, "{}: {wallet:?}", method.path);
        }
    }
    // A valid token with a valid proof of another session.
    let mixed = Held { session: own_session.session, key: other_session.key };
    assert_eq!(read(&cluster, &mixed, PULL, &own).await, "proof");
}

/// The same over HTTP, with the routes of the OpenAPI document. Responses must not be cached (attack 22).
#[tokio::test(flavor = "multi_thread")]
async fn a_session_reads_only_its_own_wallet_by_every_route() {
    let (cluster, [own, other], [held, _]) = two_wallets().await;
    let document = cluster.send(empty(request("GET", "/openapi.json"))).await;
    let (own, other) = (b64(own.wallet().as_bytes()), b64(other.wallet().as_bytes()));
    let paths = document.body["paths"].as_object().unwrap();
    let paths = paths.iter().filter(|(_, verbs)| verbs["get"]["security"][0]["session"].is_array());
    let paths: Vec<_> = paths.map(|(path, _)| path).collect();
    assert_eq!(paths.len(), 5);
    let (foreign, invalid) = ((403, "other_wallet"), (400, "malformed"));
    for path in paths {
        let get = |wallet: &str, query: &str| {
            let path =
                path.replace("{wallet}", wallet).replace("{seq}/{id}", &format!("1/{other}"))
                    + query;
            empty(cluster.in_session(&held, &path))
        };
        for (wallet, query, expected) in [
            (other.clone(), "", foreign),
            (format!("{own}="), "", invalid),
            (format!("{}B", &own[..42]), "", invalid),
            (format!("+{}", &own[1..]), "", invalid),
            (format!("{own}%20"), "", invalid),
            (format!("{own}%00"), "", invalid),
            (format!("{}%2f{}", &own[..20], &own[20..]), "", invalid),
            ("%EF%BC%A1".repeat(43), "", invalid),
            // A second value of a name is rejected; neither the first nor the last one wins.
            (own.clone(), "?wallet=", invalid),
            (own.clone(), "?seq=1&seq=1", invalid),
            (own.clone(), "?seq=1&at_least=true&seq=2", invalid),
            (own.clone(), "?nothing=1", invalid),
        ] {
            let answer = cluster.send(get(&wallet, query)).await;
            assert_eq!(answer.error(), expected, "{path}: {wallet}{query}");
            assert_eq!(answer.header("cache-control"), "no-store");
        }
        // In another case, the text is another id, or no id at all.
        let answer = cluster.send(get(&own.to_ascii_uppercase(), "")).await;
        assert!([foreign, invalid].contains(&answer.error()), "{path}: {answer:?}");
        let valid = cluster.call(get(&own, "")).await;
        assert_eq!(valid.status().as_u16(), if path.ends_with("{id}") { 404 } else { 200 });
        assert_eq!(valid.headers()["cache-control"], "no-store");
    }
}

/// Attacks 13, 15 and 17: one foreign part makes the whole commit fail.
#[tokio::test(flavor = "multi_thread")]
async fn a_commit_with_a_foreign_part_changes_nothing() {
    let (cluster, [mut own, mut other], _) = two_wallets().await;
    let (id, shared, stranger) = (own.record(), own.record(), own.device());
    let foreign = other.put(shared, b"theirs");
    cluster.push(&foreign).await.unwrap();
    let put = vec![(id, b"mine".to_vec()), (shared, b"mine too".to_vec())];
    let good = own.draft(Change { put, ..Change::default() });
    let is_shared = |envelope: &Bytes| RecordHeader::parse(envelope).unwrap().header.id == shared;
    let mut envelopes = good.envelopes.clone();
    envelopes[good.envelopes.iter().position(is_shared).unwrap()] = foreign.envelopes[0].clone();
    let links = other.draft(Change::add(&stranger)).links;
    for (what, commit, expected) in [
        ("a record", Commit { envelopes, ..good.clone() }, "other_wallet"),
        ("a removal", Commit { removed: vec![shared], ..good.clone() }, "malformed"),
        ("a link", Commit { links, ..good.clone() }, "other_wallet"),
        ("the head", Commit { head: other.head, ..good.clone() }, "request_reused"),
        ("the signer", with_head(&good, &stranger, |_| {}), "denied"),
    ] {
        assert_eq!(code(cluster.push(&commit).await), expected, "{what}");
    }
    assert_eq!(code(cluster.open(own.wallet(), &stranger).await), "denied");
    // The path or the body names another wallet than the signed head.
    let [own_path, other_path] = [&own, &other].map(|owner| path_of(&owner.wallet()) + "/head");
    let mut both = body_of(&good);
    both["wallet"] = json!(b64(other.wallet().as_bytes()));
    for (path, body, expected) in
        [(other_path, body_of(&good), (403, "other_wallet")), (own_path, both, (400, "malformed"))]
    {
        let response = cluster.send(with_json(request("PUT", &path), &body)).await;
        assert_eq!(response.error(), expected);
    }
    assert_eq!(cluster.push(&good).await.unwrap().seq, 2, "nothing had changed");
}

/// Attack 18: a challenge of one cluster is invalid in another, even with the same epoch key.
#[tokio::test(flavor = "multi_thread")]
async fn a_challenge_is_for_one_cluster() {
    let (one, owner, _) = Cluster::with_wallet().await;
    let (other, _, _) = Cluster::with_wallet().await;
    let signed = one.answer(owner.wallet(), &owner.phone, &new_key()).await;
    assert_eq!(code(other.exchange(signed, new_key()).await), "challenge");
}

/// Attack 9: public responses reveal no wallet, no key, no data of a node and no counts.
#[tokio::test(flavor = "multi_thread")]
async fn public_responses_reveal_nothing() {
    let (cluster, owner, _) = Cluster::with_wallet().await;
    let wallet = owner.wallet();
    let hex: String = wallet.as_bytes().iter().map(|byte| format!("{byte:02x}")).collect();
    let secrets =
        [wallet.to_string(), b64(wallet.as_bytes()), hex, "n0".into(), "holdfast_".into()];
    for path in ["/livez", "/readyz", "/openapi.json", "/metrics", "/v1/admin/status", "/nothing"] {
        let (head, body) = cluster.call(empty(request("GET", path))).await.into_parts();
        let body = to_bytes(body, 1 << 20).await.unwrap();
        let shown = format!("{:?} {}", head.headers, String::from_utf8_lossy(&body));
        for secret in &secrets {
            assert!(!shown.contains(secret.as_str()), "{path} shows {secret}");
        }
        assert!(head.headers.get("server").is_none(), "{path}");
    }
}
