//! Logins, and the checks of access tokens and their proofs.

use crate::custody::provider::{
    AUDIENCE, Provider, admin_as, call, code, complete, proof, send, steal,
};
use crate::custody::{admin, cli, secret_file};
use client::Login;
use serde_json::json;
use std::os::unix::fs::PermissionsExt;
use tests::{ClusterPlan, until};

const IDENTITY: &str = "/holdfast.admin.v1.Admin/Identity";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn people_log_in_by_device_flow_or_browser_and_back_ends_by_secret() {
    let Some((provider, cluster)) = Provider::start(ClusterPlan::of(1)).await else { return };
    admin(&cluster, "roles grant ada auditor").await.succeeded();
    let ada = complete(&cluster, "admin login", "ada").await.succeeded();
    assert_eq!(ada, json!({ "subject": "ada", "issuer": provider.issuer(), "roles": ["auditor"] }));
    let mode = cluster.scratch().join("ada").metadata().unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    admin_as(&cluster, "ada", "status").await.succeeded();
    let (node, ca) = (&cluster.endpoints()[0], cluster.ca());
    let log = format!("audit verify --from {node}/audit --ca {}", ca.display());
    cli(&cluster, &format!("{log} --login ada")).await.succeeded();
    cli(&cluster, &log).await.failed(1, "is not public");

    let bob = complete(&cluster, "admin login --browser", "bob").await.succeeded();
    assert_eq!(bob["roles"], json!([]));
    admin_as(&cluster, "bob", "status").await.failed(1, "needs the permission observe");
    cli(&cluster, &format!("{log} --login bob")).await.failed(1, "read_audit");
    complete(&cluster, "admin login --browser", "unwilling").await.failed(1, "access_denied");
    admin_as(&cluster, "unwilling", "status").await.failed(2, "log in first");

    admin(&cluster, "roles grant shop backend").await.succeeded();
    let back_end = "admin login --client-id shop --client-secret-file secret";
    secret_file(cluster.scratch(), "secret", "wrong");
    complete(&cluster, back_end, "shop").await.failed(1, "invalid_client");
    secret_file(cluster.scratch(), "secret", "planted client secret");
    assert_eq!(complete(&cluster, back_end, "shop").await.succeeded()["roles"], json!(["backend"]));
}

/// Attacks 73 and 95.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_proof_is_accepted_once_and_by_one_node() {
    let Some((provider, mut cluster)) = Provider::start(ClusterPlan::of(3)).await else { return };
    let ada = provider.staff("ada", false).await;
    let (token, used) = (format!("DPoP {}", *ada.token), proof(&cluster, 0, IDENTITY, &ada).await);
    for (node, expected) in [(0, "ok"), (0, "proof"), (1, "nonce"), (2, "nonce")] {
        assert_eq!(code(&send(&cluster, node, IDENTITY, &token, &used).await), expected);
    }
    let fresh = proof(&cluster, 1, IDENTITY, &ada).await;
    for (path, token, expected) in [
        ("/holdfast.admin.v1.Admin/Status", &token, "proof"),
        (IDENTITY, &token.replacen("DPoP", "Bearer", 1), "token"),
    ] {
        assert_eq!(code(&send(&cluster, 1, path, token, &fresh).await), expected);
    }
    cluster.restart_node(0).await;
    assert_eq!(code(&send(&cluster, 0, IDENTITY, &token, &used).await), "nonce");

    let thief = steal(&ada);
    let refusal = call(&cluster, IDENTITY, &thief).await.unwrap_err();
    assert!(refusal.message().contains("not bound to the key"), "{refusal}");
}

/// Attacks 82 to 84.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn keys_are_cached_and_rotated_and_other_audiences_and_algorithms_are_refused() {
    let plan = ClusterPlan::of(1)
        .setting("oidc.algorithms", vec!["ES256", "EdDSA", "PS256"])
        .setting("limits.refusals_per_second", 10_000);
    let Some((mut provider, cluster)) = Provider::start(plan).await else { return };
    let refusal = async |login: &Login| {
        call(&cluster, IDENTITY, login).await.unwrap_err().message().to_owned()
    };
    let first = provider.staff("ada", false).await;
    for _ in 0..5 {
        call(&cluster, IDENTITY, &first).await.unwrap();
    }
    assert_eq!(provider.count("keys fetched"), 1);
    let other = provider.log_in("holdfast", &format!("{AUDIENCE}/other"), "ada", false).await;
    assert!(refusal(&other).await.contains("its aud"));
    provider.stop().await;
    call(&cluster, IDENTITY, &first).await.unwrap();

    for algorithm in ["EdDSA", "PS256"] {
        provider.restart(algorithm).await;
        let login = provider.staff("ada", false).await;
        until("the node has the new keys", async || call(&cluster, IDENTITY, &login).await.ok())
            .await;
        assert_eq!(provider.count("keys fetched"), 1);
    }
    assert!(refusal(&first).await.contains("no key of the provider"));
    provider.restart("RS256").await;
    assert!(refusal(&provider.staff("ada", false).await).await.contains("oidc.algorithms"));
}
