//! The gate of the gRPC methods, and the endpoints for monitoring.

use axum::body::to_bytes;
use http::StatusCode;
use net::{ConnectionIdentity, IdentityKind};
use proto::admin::UnlockRequest;
use services::methods::{Access, METHODS, Method};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus::{NotServing, Serving};
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

use crate::support::authority::{as_operator, operator};
use crate::support::cluster::{Cluster, PASSPHRASE, Setup};
use crate::support::http::{by_operator, empty, grpc, grpc_empty, grpc_endless, request};

#[tokio::test(flavor = "multi_thread")]
async fn only_challenges_and_probes_need_no_credentials() {
    let cluster = Cluster::single().await;
    let (kind, cluster_name) = (IdentityKind::Node, "another".to_owned());
    let identities = [
        None,
        Some(ConnectionIdentity { kind, dc: "dc0".to_owned(), ..operator("n0") }),
        Some(ConnectionIdentity { cluster: cluster_name, ..operator("ada") }),
    ];
    for identity in identities {
        for method in METHODS.iter().filter(|method| method.access != Access::Anyone) {
            let mut request = grpc_empty(method.path);
            if let Some(identity) = &identity {
                request.extensions_mut().insert(identity.clone());
            }
            let expected = match method.access {
                Access::Signed => "malformed",
                Access::Session => "session",
                Access::Account => "token",
                _ => "operator",
            };
            assert_eq!(cluster.grpc_code(request).await, expected, "{} {identity:?}", method.path);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_exact_path_of_a_method_is_served() {
    let cluster = Cluster::single().await;
    for path in [
        "/holdfast.v1.Wallets/Nothing",
        "/holdfast.v1.Wallets//Push",
        "//holdfast.v1.Wallets/Push",
        "/holdfast.v1.wallets/Push",
        "/holdfast.v1.Wallets/Push/",
        "/./holdfast.admin.v1.Admin/Status",
        "/holdfast.peer.v1.Forward/Call",
        "/holdfast.peer.v1.Peer/Identify",
    ] {
        assert_eq!(Method::of(path), None);
        assert_eq!(cluster.grpc_code(grpc_empty(path)).await, "unimplemented", "{path}");
    }
    let not_grpc = empty(request("POST", "/holdfast.v1.Wallets/Push"));
    assert_eq!(cluster.send(not_grpc).await.error(), (404, "unimplemented"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_ends_at_its_deadline() {
    let cluster = Cluster::single().await;
    for timeout in ["", "S", "10", "123456789S", "-1S", "1.5S", "1X", "ten S"] {
        let request = grpc("/holdfast.v1.Devices/Challenge").header("grpc-timeout", timeout);
        assert_eq!(cluster.grpc_code(empty(request)).await, "malformed", "{timeout:?}");
    }
    for (path, expected) in
        [("/holdfast.v1.Wallets/Push", "unknown"), ("/holdfast.v1.Devices/OpenSession", "deadline")]
    {
        assert_eq!(cluster.grpc_code(grpc_endless(path, "50m")).await, expected, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn probes_show_whether_the_node_serves() {
    let cluster = Cluster::start(1, Setup { locked: vec![0], ..Setup::default() }).await;
    let get = async |path| {
        let response = cluster.call(empty(request("GET", path))).await;
        let status = response.status().as_u16();
        (status, to_bytes(response.into_body(), 100).await.unwrap())
    };
    let mut health = HealthClient::new(cluster.routes.clone());
    let mut check = async |service: &str| {
        let reply = health.check(HealthCheckRequest { service: service.to_owned() }).await;
        reply.map(|reply| reply.into_inner().status())
    };
    assert_eq!(get("/livez").await, (200, "ok\n".into()));
    assert_eq!(get("/readyz").await, (503, "locked\n".into()));
    while check("").await.unwrap() != NotServing {
        tokio::task::yield_now().await;
    }
    let unlock = UnlockRequest { passphrase: PASSPHRASE.to_vec() };
    cluster.admin().unlock(as_operator(unlock)).await.unwrap();
    while check("holdfast.v1.Wallets").await.unwrap() != Serving {
        tokio::task::yield_now().await;
    }
    assert_eq!(get("/readyz").await, (200, "ok\n".into()));
    assert_eq!(check("unknown").await.unwrap_err().code(), tonic::Code::NotFound);
    cluster.service.leave();
    assert_eq!(get("/readyz").await, (503, "leaving\n".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_are_for_operators_and_name_no_wallet() {
    let (cluster, owner, _) = Cluster::with_wallet().await;
    let strange = cluster.call(empty(request("GET", "/metrics"))).await;
    assert_eq!(strange.status(), StatusCode::FORBIDDEN);
    let response = cluster.call(empty(by_operator(request("GET", "/metrics")))).await;
    assert_eq!(response.status(), StatusCode::OK);
    let text = to_bytes(response.into_body(), 1 << 20).await.unwrap();
    for text in [String::from_utf8(text.to_vec()).unwrap(), cluster.metrics().await] {
        for line in [
            "holdfast_requests_total{method=\"Wallets/Create\",code=\"ok\"} 1",
            "holdfast_pushes_acknowledged_total 1",
            "holdfast_locked 0",
            "holdfast_request_seconds_bucket",
        ] {
            assert!(text.contains(line), "no {line} in\n{text}");
        }
        assert!(!text.contains(&owner.wallet().to_string()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reflection_shows_the_public_services_unless_it_is_switched_off() {
    let list = async |cluster: &Cluster| {
        let message_request = Some(MessageRequest::ListServices(String::new()));
        let request = ServerReflectionRequest { host: String::new(), message_request };
        let mut client = ServerReflectionClient::new(cluster.routes.clone());
        let replies = client.server_reflection_info(futures::stream::iter([request])).await;
        replies?.into_inner().message().await
    };
    let reply = list(&Cluster::single().await).await.unwrap().unwrap().message_response.unwrap();
    let MessageResponse::ListServicesResponse(listed) = reply else { panic!("{reply:?}") };
    let names: Vec<_> = listed.service.iter().map(|service| service.name.as_str()).collect();
    for name in ["Wallets", "Devices", "Recovery"] {
        assert!(names.contains(&format!("holdfast.v1.{name}").as_str()), "{names:?}");
    }
    assert!(names.contains(&"grpc.health.v1.Health"), "{names:?}");
    assert!(!names.iter().any(|name| name.contains("admin") || name.contains("peer")), "{names:?}");

    let quiet = Cluster::single_with(|policy| policy.reflection = false).await;
    assert_eq!(list(&quiet).await.unwrap_err().code(), tonic::Code::Unimplemented);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_awaits_a_restore_serves_only_staff_and_probes() {
    let cluster = Cluster::single_with(|policy| policy.awaits_restore = true).await;

    for path in METHODS.iter().map(|method| method.path) {
        let is_refused = cluster.grpc_code(grpc_empty(path)).await == "restoring";

        let is_public = path.starts_with("/holdfast.v1.");
        assert_eq!(is_refused, is_public && path != "/holdfast.v1.Accounts/Provider", "{path}");
    }
}
