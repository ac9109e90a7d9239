//! Browsers and Node.js reach the wallet API by gRPC-Web, and pages of allowed origins may read its answers.

use proto::v1::{ChallengeReply, ChallengeRequest, OpenSessionRequest, PullRequest};
use reqwest::{Client, Method, Response, Version};
use tests::{
    ClusterPlan,
    grpc_web::{Reply, WATCH, call, clients, watch},
    push_record,
};

const PAGE: &str = "https://app.example.org";
const CHALLENGE: &str = "/holdfast.v1.Devices/Challenge";
const ADMIN: &str = "/holdfast.admin.v1.Admin/Status";

#[tokio::test(flavor = "multi_thread")]
async fn grpc_web_serves_wallets_behind_the_gate_over_both_versions_of_http() {
    let cluster = ClusterPlan::of(1).setting("limits.watches_per_wallet", 1).start().await;
    let endpoint = &cluster.endpoints()[0];
    for (client, version) in clients(&cluster).iter().zip([Version::HTTP_11, Version::HTTP_2]) {
        let challenge = || call(client, endpoint, CHALLENGE, &ChallengeRequest {});
        let mut reply = Reply::to(challenge()).await;
        assert_eq!(reply.response.version(), version);
        assert!(reply.response.headers().contains_key("date"));
        assert!(!reply.next::<ChallengeReply>().await.unwrap().nonce.is_empty());
        assert_eq!(reply.code().await, "ok");

        // A watch delivers each change at once, counts against the limit, and ends with its reason in the trailers.
        let (mut phone, code) = cluster.create_wallet("phone").await;
        let mut tablet = cluster.add_device(&code, "tablet").await;
        let session = tablet.session().await.unwrap();
        let mut watching = Reply::to(watch(client, endpoint, &session)).await;
        watching.change().await.unwrap();
        phone.pull().await.unwrap();
        push_record(&mut phone, "news", "something").await;
        watching.change().await.unwrap();
        assert_eq!(Reply::to(watch(client, endpoint, &session)).await.code().await, "busy");
        phone.members_mut().revoke(tablet.device()).await.unwrap();
        assert_eq!(watching.code().await, "member_inactive");
        assert!(!watching.response.headers().contains_key("grpc-status"));

        let session = cluster.create_wallet("other").await.0.session().await.unwrap();
        let large = OpenSessionRequest { challenge: vec![0; 1 << 20].into(), ..Default::default() };
        for (request, code) in [
            (watch(client, endpoint, &session).header("grpc-timeout", "200m"), "deadline"),
            (call(client, endpoint, WATCH, &PullRequest::default()), "session"),
            (call(client, endpoint, "/holdfast.v1.Devices/OpenSession", &large), "too_large"),
            (call(client, endpoint, "/holdfast.v1.Devices/Other", &()), "unimplemented"),
            (challenge().header("grpc-timeout", "soon"), "malformed"),
            (challenge().body(vec![0, 0, 0]), "malformed"),
        ] {
            assert_eq!(Reply::to(request).await.code().await, code, "{version:?}");
        }
        for path in [ADMIN, "/holdfast.peer.v1.Forward/Call", "/grpc.health.v1.Health/Check"] {
            let response = call(client, endpoint, path, &()).send().await.unwrap();
            assert_eq!(response.status(), 404, "{path}");
        }
        // No origin is allowed by default.
        let response = preflight(client, &format!("{endpoint}{CHALLENGE}"), PAGE).await;
        assert_eq!(allowed_origin(&response), None);
    }
}

async fn preflight(client: &Client, url: &str, origin: &str) -> Response {
    let request = client.request(Method::OPTIONS, url).header("origin", origin);
    request.header("access-control-request-method", "POST").send().await.unwrap()
}

fn allowed_origin(response: &Response) -> Option<&str> {
    assert!(!response.headers().contains_key("access-control-allow-credentials"));
    Some(response.headers().get("access-control-allow-origin")?.to_str().unwrap())
}

#[track_caller]
fn assert_lists(response: &Response, header: &str, names: &str) {
    let listed: Vec<_> = response.headers()[header].to_str().unwrap().split(", ").collect();
    assert!(names.split(' ').all(|name| listed.contains(&name)), "{header}: {listed:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_allowed_origins_get_cors_headers_and_only_for_wallets() {
    let origins = vec!["http://localhost:5173", PAGE];
    let cluster = ClusterPlan::of(1).setting("listen.allowed_origins", origins).start().await;
    let (endpoint, [_, client]) = (&cluster.endpoints()[0], clients(&cluster));
    let url = |path: &str| format!("{endpoint}{path}");

    for path in [CHALLENGE, WATCH, "/v1/challenges", "/v1/wallets/AA/head", "/v1/accounts/wallets"]
    {
        let response = preflight(&client, &url(path), PAGE).await;
        assert_eq!((response.status().as_u16(), allowed_origin(&response)), (204, Some(PAGE)));
        assert_lists(&response, "access-control-allow-methods", "GET POST PUT");
        let sent = "authorization dpop grpc-timeout x-grpc-web content-type traceparent";
        assert_lists(&response, "access-control-allow-headers", sent);
        for other in ["http://app.example.org", "https://app.example.org.example", "null"] {
            assert_eq!(allowed_origin(&preflight(&client, &url(path), other).await), None);
        }
    }
    // Answers and refusals of both protocols.
    let json = || client.post(url("/v1/challenges")).header("content-type", "application/json");
    for (request, status, grpc_status) in [
        (call(&client, endpoint, CHALLENGE, &()), 200, None),
        (call(&client, endpoint, WATCH, &()), 200, Some("16")),
        (json().body("{}"), 200, None),
        (json().body("{"), 400, None),
        (client.get(url("/v1/wallets/AA")), 401, None),
    ] {
        let foreign = request.try_clone().unwrap().header("origin", "https://other.example");
        assert_eq!(allowed_origin(&foreign.send().await.unwrap()), None);
        let response = request.header("origin", PAGE).send().await.unwrap();
        assert_eq!((response.status().as_u16(), allowed_origin(&response)), (status, Some(PAGE)));
        assert_eq!(
            response.headers().get("grpc-status").map(|it| it.to_str().unwrap()),
            grpc_status
        );
        assert_lists(&response, "vary", "origin");
        let read = "date dpop-nonce grpc-status grpc-message holdfast-error-bin etag retry-after";
        assert_lists(&response, "access-control-expose-headers", read);
    }
    let staff = "/v1/admin/status /v1/admin/wallets/AA/erasure /audit/index /metrics /console /support/log.txt";
    for path in staff.split(' ').chain([ADMIN]) {
        let read = client.get(url(path)).header("origin", PAGE).send().await.unwrap();
        assert_eq!(allowed_origin(&read), None, "{path}");
        assert_eq!(allowed_origin(&preflight(&client, &url(path), PAGE).await), None, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_start_with_an_invalid_origin() {
    let plan = ClusterPlan::of(1).setting("listen.allowed_origins", vec![PAGE, "*"]);
    let (code, log) = plan.create().run_node(0).await;
    assert!(code == 2 && log.contains("listen.allowed_origins has \"*\""), "{code}: {log}");
}
