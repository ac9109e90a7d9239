//! HTTP/JSON: the same operations as over gRPC.

use std::time::Duration;

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use proto::v1::{ChallengeReply, Session};
use serde_json::{Value, json};
use types::ChallengeUse;

use crate::support::client::{Held, new_key, sign_invitation};
use crate::support::cluster::Cluster;
use crate::support::http::{
    Events, HOST, b64, body_of, by_operator, empty, path_of, request, with_json,
};
use crate::support::owner::{Change, Owner};

/// Opens a session over HTTP.
async fn open(cluster: &Cluster, owner: &Owner) -> Held {
    let invited = cluster.send(with_json(request("POST", "/v1/challenges"), &json!({}))).await;
    let bytes = |value: &Value| URL_SAFE_NO_PAD.decode(value.as_str().unwrap()).unwrap();
    let invitation = ChallengeReply {
        nonce: bytes(&invited.body["nonce"]).into(),
        cluster: bytes(&invited.body["cluster"]).into(),
        expires: invited.body["expires"].as_u64().unwrap(),
    };
    let (usage, key) = (ChallengeUse::Session, new_key());
    let (challenge, signature) =
        sign_invitation(&invitation, usage, owner.wallet(), &owner.phone, &key);
    let body = json!({"challenge": b64(challenge), "signature": b64(signature)});
    let opened = cluster.send(with_json(request("POST", "/v1/sessions"), &body)).await.body;
    let token = opened["token"].as_str().unwrap().to_owned();
    let (expires, wallet) = (opened["expires"].as_u64().unwrap(), bytes(&opened["wallet"]).into());
    Held { session: Session { token, expires, wallet, ..Session::default() }, key }
}

/// The entity tag of the held head.
fn tag(owner: &Owner) -> String {
    format!("\"{}\"", b64(owner.head.hash().as_bytes()))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wallet_is_created_changed_and_read() {
    let (cluster, mut owner) = (Cluster::single().await, Owner::new(1));
    let path = path_of(&owner.wallet());
    for _ in 0..2 {
        let create = with_json(request("POST", "/v1/wallets"), &body_of(&owner.first));
        let created = cluster.send(create).await;
        assert_eq!(created.status, 201, "{created:?}");
        assert_eq!((created.header("location"), created.header("etag")), (&*path, &*tag(&owner)));
    }

    // A push succeeds only if `if-match` names the head that it follows.
    let (before, id) = (tag(&owner), owner.record());
    let push = body_of(&owner.put(id, b"one"));
    let put = async |tag: &str| {
        let request = request("PUT", &format!("{path}/head")).header("if-match", tag);
        cluster.send(with_json(request, &push)).await
    };
    assert_eq!(put(&tag(&owner)).await.error(), (412, "precondition"));
    for _ in 0..2 {
        let pushed = put(&before).await;
        assert_eq!((pushed.status.as_u16(), &pushed.body["seq"]), (200, &json!(2)), "{pushed:?}");
        assert_eq!(pushed.header("etag"), tag(&owner));
    }

    let held = open(&cluster, &owner).await;
    let read = cluster.send(empty(cluster.in_session(&held, &path))).await;
    assert_eq!((read.status.as_u16(), read.header("etag")), (200, &*tag(&owner)), "{read:?}");
    let parts = read.body.as_array().unwrap();
    assert!(parts[0]["start"]["head"]["head"].is_string());
    assert!(parts.last().unwrap()["end"].is_object());
    assert_eq!(parts.iter().filter(|part| part["envelope"].is_string()).count(), 1);
    for tags in [tag(&owner), format!("{before}, W/{}", tag(&owner)), "*".to_owned()] {
        let request = cluster.in_session(&held, &path).header("if-none-match", &tags);
        let unchanged = cluster.send(empty(request)).await;
        assert_eq!((unchanged.status.as_u16(), &unchanged.body), (304, &Value::Null), "{tags}");
        assert_eq!(unchanged.header("etag"), tag(&owner));
    }
    let links = cluster.in_session(&held, &format!("{path}/links?from=0"));
    assert_eq!(cluster.send(empty(links)).await.body.as_array().unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_names_the_stored_head_and_may_fail_a_precondition() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let (before, id) = (tag(&owner), owner.record());
    let stale = owner.draft(Change::put(id, b"two"));
    cluster.push(&owner.put(id, b"one")).await.unwrap();
    let (stored, never) = (tag(&owner), json!("never"));
    let path = format!("{}/head", path_of(&owner.wallet()));
    for (name, tags, status) in [
        ("x-none", String::new(), 409),
        ("if-match", "*".to_owned(), 409),
        ("if-match", format!("{before}, {stored}"), 409),
        ("if-match", before.clone(), 412),
        ("if-match", format!("W/{before}"), 412),
        ("if-none-match", "*".to_owned(), 412),
        ("if-none-match", stored, 412),
    ] {
        let request = request("PUT", &path).header(name, &tags);
        let answer = cluster.send(with_json(request, &body_of(&stale))).await;
        assert_eq!(answer.status, status, "{name}: {tags}");
        if answer.error().1 == "conflict" {
            assert_eq!((&answer.body["found_seq"], &answer.body["retry"]), (&json!(2), &never));
            assert_eq!(answer.body["found_head"], b64(owner.head.hash().as_bytes()));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn events_show_every_change_and_resume_after_the_last_one() {
    let (cluster, mut owner, held) = Cluster::with_wallet().await;
    let path = format!("{}/watch", path_of(&owner.wallet()));
    let watch = || cluster.in_session(&held, &path);
    let response = cluster.call(empty(watch())).await;
    assert_eq!(response.headers()["x-accel-buffering"], "no", "a proxy passes events on at once");
    let mut events = Events::of(response);
    let (name, _, data) = events.next().await.unwrap();
    assert!(name == "start" && data["head"]["signature"].is_string(), "{name} {data}");
    events.change().await;
    let (id, mut last) = (owner.record(), String::new());
    for value in ["one", "two"] {
        cluster.push(&owner.put(id, value.as_bytes())).await.unwrap();
        last = events.change().await.1;
    }
    let head = owner.head.head();
    assert_eq!(last, format!("{}.{}.{}", head.seq, b64(owner.head.hash().as_bytes()), head.links));
    cluster.push(&owner.put(id, b"three")).await.unwrap();
    let resumed = cluster.call(empty(watch().header("last-event-id", last))).await;
    let mut events = Events::of(resumed);
    assert_eq!(events.change().await.0, ["start", "head_hashes", "envelope", "end"]);

    cluster.advance_clock(Duration::from_secs(901));
    let mut last = events.next().await.unwrap();
    while last.0 == "idle" {
        last = events.next().await.unwrap();
    }
    assert_eq!((last.0.as_str(), last.2["code"].as_str()), ("error", Some("session")));
    assert!(events.next().await.is_none());
}

/// Calls every route of the OpenAPI document without credentials.
#[tokio::test(flavor = "multi_thread")]
async fn only_challenges_are_answered_without_credentials() {
    let cluster = Cluster::single().await;
    let document = cluster.send(empty(request("GET", "/openapi.json"))).await;
    let mut count = 0;
    for (path, verbs) in document.body["paths"].as_object().unwrap() {
        let path = path.replace("{wallet}", &b64([0; 32])).replace("{group}", "2");
        let path =
            path.replace("{seq}", "1").replace("{id}", &b64([1; 32])).replace("{epoch}", "1");
        for (verb, operation) in verbs.as_object().unwrap() {
            let request = request(&verb.to_ascii_uppercase(), &path.replace("{name}", "n0"));
            let request = match verb.as_str() {
                "post" | "put" => with_json(request, &json!({})),
                _ => empty(request),
            };
            let answer = cluster.send(request).await;
            let security = operation["security"][0].as_object();
            let scheme = security.and_then(|schemes| schemes.keys().next()).map(String::as_str);
            match scheme {
                Some("session") => assert_eq!(answer.error(), (401, "session"), "{verb} {path}"),
                Some("operator") => assert_eq!(answer.error(), (403, "operator"), "{verb} {path}"),
                Some("oidc") => assert_eq!(answer.error(), (401, "token"), "{verb} {path}"),
                _ if path.ends_with("/provider") => {
                    assert_eq!(answer.error(), (409, "refused"), "{path}")
                }
                _ if path.starts_with("/v1/erasures") => {
                    assert_eq!(answer.error(), (404, "not_found"), "{path}")
                }
                _ if path.ends_with("/challenges") => assert_eq!(answer.status, 200, "{path}"),
                _ => assert_eq!(answer.error(), (400, "malformed"), "{verb} {path}"),
            }
            count += 1;
        }
    }
    assert_eq!(count, 70);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proof_is_for_one_request_to_one_method_and_uri() {
    let (cluster, owner, held) = Cluster::with_wallet().await;
    let path = path_of(&owner.wallet());
    let send = async |scheme: &str, proof: &str| {
        let token = format!("{scheme} {}", held.session.token);
        let request = request("GET", &path).header("authorization", token).header("dpop", proof);
        cluster.send(empty(request)).await
    };
    for (verb, uri) in [
        ("POST", format!("https://{HOST}{path}")),
        ("GET", format!("http://{HOST}{path}")),
        ("GET", format!("https://other.example{path}")),
        ("GET", format!("https://{HOST}{path}/links")),
        ("GET", "/holdfast.v1.Wallets/Pull".to_owned()),
    ] {
        let answer = send("DPoP", &held.proof(verb, &uri, cluster.now_s())).await;
        assert_eq!(answer.error(), (401, "proof"), "{verb} {uri}");
        assert!(answer.header("www-authenticate").starts_with("DPoP"));
    }
    // Scheme and host are compared without case, and the query does not count.
    let uri = format!("HTTPS://{}{path}?seq=1", HOST.to_uppercase());
    for scheme in ["DPoP", "dpop", "DPOP", "DPoP "] {
        let proof = held.proof("GET", &uri, cluster.now_s());
        assert_eq!(send(scheme, &proof).await.status, 200, "{scheme}");
        assert_eq!(send(scheme, &proof).await.error(), (401, "proof"), "a second time");
    }
}

/// Attack 12: only the exact path of a route matches.
#[tokio::test(flavor = "multi_thread")]
async fn only_the_exact_path_and_method_of_a_route_is_served() {
    let cluster = Cluster::single().await;
    for path in [
        "/v1/admin/status/",
        "/v1//admin/status",
        "//v1/admin/status",
        "/v1/./admin/status",
        "/v1/admin/../admin/status",
        "/v1/admin/%73tatus",
        "/v1/admin;x=1/status",
        "/V1/admin/status",
        "/v1/Admin/status",
        "/v1/wallets/%2e%2e/admin/status",
        "/v1",
        "/",
    ] {
        let answer = cluster.send(empty(by_operator(request("GET", path)))).await;
        assert_eq!(answer.error(), (404, "unimplemented"), "{path}");
    }
    let status = "/v1/admin/status";
    for verb in ["POST", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE"] {
        let answer = cluster.send(empty(by_operator(request(verb, status)))).await;
        assert_eq!((answer.status.as_u16(), answer.header("allow")), (405, "GET"), "{verb}");
        assert!(!answer.headers.keys().any(|name| name.as_str().starts_with("access-control")));
    }
    let disguised = request("GET", status)
        .header("x-http-method-override", "DELETE")
        .header("x-original-url", "/livez")
        .header("x-forwarded-for", "127.0.0.1")
        .header("forwarded", "for=127.0.0.1");
    assert_eq!(cluster.send(empty(disguised)).await.error(), (403, "operator"));
}

/// Attacks 24, 35 and 80: a body is one JSON object of the schema, sent as JSON.
#[tokio::test(flavor = "multi_thread")]
async fn only_a_json_object_of_the_schema_is_accepted() {
    let cluster = Cluster::single().await;
    let (deep, long) = ("[".repeat(100_000), "A".repeat(8 << 20));
    let with_length = |length: usize| format!("{{\"challenge\": \"{}\"}}", &long[..length]);
    let (json, form) = ("application/json", "application/x-www-form-urlencoded");
    let (malformed, too_large) = ((400, "malformed"), (413, "too_large"));
    for (kind, body, expected) in [
        (json, "", malformed),
        (json, "[]", malformed),
        (json, "{\"challenge\": 1}", malformed),
        (json, "{\"role\": \"owner\"}", malformed),
        (json, "{\"challenge\": \"\", \"challenge\": \"\"}", malformed),
        (json, &deep, malformed),
        (json, &with_length(8 << 20), too_large),
        (json, &with_length(32 << 10), too_large),
        ("text/plain", "{}", (415, "malformed")),
        (form, "{}", (415, "malformed")),
        ("multipart/form-data", "{}", (415, "malformed")),
    ] {
        let request = request("POST", "/v1/sessions").header("content-type", kind);
        let answer = cluster.send(request.body(Body::from(body.to_owned())).unwrap()).await;
        assert_eq!(answer.error(), expected, "{kind}: {}", &body[..body.len().min(30)]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_sees_the_status_and_names_operations() {
    let cluster = Cluster::single().await;
    let status = by_operator(request("GET", "/v1/admin/status?local=true"));
    let status = cluster.send(empty(status)).await.body;
    assert_eq!((&status["node"], &status["zero_loss"]["held"]), (&json!("n0"), &json!(false)));
    assert!(status["groups"].as_array().unwrap().len() > 1);
    let drain = || by_operator(request("POST", "/v1/admin/nodes/unknown/drain"));
    let unnamed = cluster.send(with_json(drain(), &json!({}))).await;
    assert!(unnamed.body["detail"].as_str().unwrap().contains("idempotency-key"), "{unnamed:?}");
    let named = with_json(drain().header("idempotency-key", "first"), &json!({}));
    assert_eq!(cluster.send(named).await.error(), (404, "no_such_node"));
}
