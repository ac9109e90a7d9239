//! Bars reach every method, and requests that have begun already.

use std::time::Duration;

use axum::body::Body;
use proto::admin::{BarReply, BarRequest, ExportRequest, IdentityRequest, RoleRequest};
use services::methods::METHODS;
use tokio::sync::oneshot;
use tonic::{Request, Status};

use crate::support::authority::operator;
use crate::support::cluster::{Cluster, Member, Setup};
use crate::support::code;
use crate::support::http::{frame, grpc, grpc_empty};

fn by<T>(name: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(operator(name));
    request
}

async fn bar(node: &Member, caller: &str, name: &str) -> Result<BarReply, Status> {
    let request = BarRequest { names: vec![name.into()], ..BarRequest::default() };
    Ok(node.admin().bar(by(caller, request)).await?.into_inner())
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_operators_who_bar_each_other_one_loses_every_method_on_every_node() {
    let setup = Setup { witness: Some(2), ..Setup::default() };
    let cluster = Cluster::start(3, setup).await;

    let (ada, bob) =
        tokio::join!(bar(&cluster.nodes[0], "ada", "bob"), bar(&cluster.nodes[1], "bob", "ada"));

    let (winner, loser) = match (code(ada).as_str(), code(bob).as_str()) {
        ("ok", "forbidden") => ("ada", "bob"),
        ("forbidden", "ok") => ("bob", "ada"),
        codes => panic!("{codes:?}"),
    };
    for node in &cluster.nodes {
        node.admin().identity(by(winner, IdentityRequest {})).await.unwrap();
        for method in METHODS.iter().filter(|method| method.rule.is_some()) {
            let mut request = grpc_empty(method.path);
            request.extensions_mut().insert(operator(loser));
            assert_eq!(node.grpc_code(request).await, "forbidden", "{}", method.path);
        }
    }
    assert_eq!(code(bar(&cluster, winner, winner).await), "refused");
    assert_eq!(code(bar(&cluster, winner, "line\nbreak").await), "malformed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_whose_body_arrives_after_the_bar_is_refused() {
    let cluster = Cluster::single().await;
    let (admit, admitted) = oneshot::channel();
    let (release, released) = oneshot::channel();
    let body = Body::from_stream(futures::stream::once(async move {
        admit.send(()).unwrap();
        released.await.map(|()| frame(&[]))
    }));
    let request = grpc("/holdfast.admin.v1.Admin/Roles").extension(operator("eve"));

    let (answer, ()) = tokio::join!(cluster.grpc_code(request.body(body).unwrap()), async {
        admitted.await.unwrap();
        bar(&cluster, "ada", "eve").await.unwrap();
        release.send(()).unwrap();
    });

    assert_eq!(answer, "forbidden");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_tells_whether_its_first_attempt_has_changed_anything() {
    let cluster = Cluster::single().await;
    let role = |id: u8| RoleRequest {
        subject: "eve".into(),
        role: "auditor".into(),
        issuer: "https://id.example".into(),
        request_id: vec![id; 32],
    };
    cluster.admin().grant_role(by("ada", role(9))).await.unwrap();

    for (id, expected) in [(1, true), (1, true), (2, false), (2, false)] {
        let revoked = cluster.admin().revoke_role(by("ada", role(id))).await.unwrap();
        assert_eq!(revoked.into_inner().changed, Some(expected));
        let request =
            BarRequest { names: vec!["eve".into()], only: String::new(), request_id: vec![id; 32] };
        let barred = cluster.admin().bar(by("ada", request)).await.unwrap();
        assert_eq!(barred.into_inner().changed, expected);
    }
}

mod speed {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_bar_ends_a_running_export_within_a_second() {
        let cluster = Cluster::single().await;
        let export = async |name: &str| {
            cluster.admin().export(by(name, ExportRequest { group: 1 })).await.unwrap().into_inner()
        };
        let (mut of_ada, mut of_eve) = (export("ada").await, export("eve").await);

        bar(&cluster, "ada", "eve").await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;

        assert_eq!(code(of_eve.message().await), "forbidden");
        assert!(of_ada.message().await.unwrap().is_some());
    }
}
