//! The transit engine of a real Vault: keys, tokens and logins.

use crate::custody::hsm::{await_failure, rotate_and_destroy};
use crate::custody::serve;
use axum::{Router, http::Uri, response::Redirect};
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use testkit::certificates::Certificate;
use tests::{ClusterPlan, TestCluster, until, vault::Vault};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn the_transit_engine_of_vault_wraps_rotates_and_destroys() {
    let Some((vault, plan)) = Vault::start(ClusterPlan::of(1)).await else { return };
    vault.hand_out("planted-root\n");
    let mut cluster = plan.start().await;
    let [old, new] = rotate_and_destroy(&mut cluster).await;
    assert_eq!(vault.ask(&format!("transit/keys/{old}"), Value::Null).await, None);
    let kept = vault.ask(&format!("transit/keys/{new}"), Value::Null).await.unwrap();
    assert_eq!(kept["data"]["exportable"], false);

    vault.hand_out("planted-expired");
    await_failure(&cluster, &["403", "permission denied"]).await;
    vault.hand_out("planted-root");
    cluster.create_wallet("with a renewed token").await;
    assert!(!cluster.log(0).contains("planted-"));
}

/// Vault's documentation, "High availability": a standby without forwarding answers 307.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_periodic_token_is_renewed_also_through_a_standby() {
    let Some((vault, plan)) = Vault::start(ClusterPlan::of(1)).await else { return };
    let active = vault.origin();
    let redirect = async move |uri: Uri| Redirect::temporary(&format!("{active}{uri}"));
    let standby = serve(Router::new().fallback(redirect)).await;
    vault.hand_out_token(json!({})).await;
    let cluster = plan.setting("epoch_key.url", format!("{standby}/v1/transit")).start().await;

    let token = vault.hand_out_token(json!({ "period": "16s" })).await;

    until("it has outlived its first period", async || {
        let found =
            vault.ask("auth/token/lookup", json!({ "token": token })).await.expect("it is valid");
        let [created, renewed] =
            ["creation_time", "last_renewal_time"].map(|time| found["data"][time].as_u64());
        (renewed? > created? + 16).then_some(())
    })
    .await;
    cluster.create_wallet("later").await;
    assert!(!cluster.log(0).contains(&token));
}

/// Waits for the second token of a login, and revokes them all.
async fn assert_logs_in_again(vault: &Vault, cluster: &TestCluster, path: &str) {
    cluster.create_wallet("first").await;
    let mut tokens = BTreeSet::new();
    until("a second login", async || {
        let listed =
            vault.ask(&format!("sys/leases/lookup/{path}/login?list=true"), Value::Null).await?;
        tokens.extend(listed["data"]["keys"].as_array()?.iter().map(Value::to_string));
        (tokens.len() > 1).then_some(())
    })
    .await;
    assert!(!cluster.log(0).contains("seal failed"), "{}", cluster.log(0));

    vault.ask(&format!("sys/leases/revoke-prefix/{path}"), json!({})).await.unwrap();

    cluster.create_wallet("after the revocation").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_node_logs_in_by_approle_whenever_its_token_ends() {
    let Some((vault, plan)) = Vault::start(ClusterPlan::of(1).with_metrics()).await else { return };
    let role = json!({ "role_id": "wallets", "token_policies": "holdfast", "token_period": "12s" });
    vault.ask("sys/auth/machines", json!({ "type": "approle" })).await.unwrap();
    // A second attempt with a wrong secret would lock the role.
    let lockout = json!({ "user_lockout_config": { "lockout_threshold": "2" } });
    vault.ask("sys/auth/machines/tune", lockout).await.unwrap();
    vault.ask("auth/machines/role/node", role).await.unwrap();
    let secret = vault.ask("auth/machines/role/node/secret-id", json!({})).await.unwrap();
    let secret = secret["data"]["secret_id"].as_str().unwrap();
    vault.hand_out(secret);
    let plan = plan.setting("epoch_key.login", "approle").setting("epoch_key.role", "wallets");
    let cluster = plan.setting("epoch_key.login_path", "auth/machines").start().await;

    assert_logs_in_again(&vault, &cluster, "auth/machines").await;

    vault.hand_out("planted-wrong");
    cluster.await_log(0, "check the setting role").await;
    assert_eq!(cluster.metric(0, "holdfast_seal_token_failing").await, 1.0);
    vault.ask("sys/leases/revoke-prefix/auth/machines", json!({})).await.unwrap();
    await_failure(&cluster, &["check the setting role"]).await;
    vault.hand_out(secret);
    cluster.create_wallet("with the right secret").await;
    assert!(!cluster.log(0).contains(secret) && !cluster.log(0).contains("planted-"));
}

/// The Kubernetes API reference, `TokenReview`, says what Vault expects of the API server.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_node_logs_in_with_the_token_of_its_service_account() {
    let Some((vault, plan)) = Vault::start(ClusterPlan::of(1)).await else { return };
    let user = json!({ "username": "system:serviceaccount:wallets:holdfast", "uid": "1" });
    let review =
        json!({ "status": { "authenticated": true, "user": user, "audiences": ["vault"] } });
    let api = serve(Router::new().fallback(async move || review.to_string())).await;
    let role = json!({
        "bound_service_account_names": "holdfast", "bound_service_account_namespaces": "wallets", "audience": "vault",
        "token_policies": "holdfast", "token_ttl": "12s", "token_max_ttl": "12s",
    });
    let authority = Certificate::authority("Kubernetes");
    let settings = json!({ "kubernetes_host": api, "kubernetes_ca_cert": authority.pem(), "disable_local_ca_jwt": true });
    vault.ask("sys/auth/kubernetes", json!({ "type": "kubernetes" })).await.unwrap();
    vault.ask("auth/kubernetes/config", settings).await.unwrap();
    vault.ask("auth/kubernetes/role/node", role).await.unwrap();
    let claims = json!({
        "aud": ["vault"], "iat": 1, "exp": 4_000_000_000_u64, "sub": user["username"],
        "kubernetes.io": { "namespace": "wallets", "serviceaccount": { "name": "holdfast", "uid": "1" } },
    });
    let parts = [json!({ "alg": "RS256" }), claims, json!("signature")];
    vault.hand_out(&parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join("."));
    let cluster = plan
        .setting("epoch_key.login", "kubernetes")
        .setting("epoch_key.role", "node")
        .start()
        .await;

    assert_logs_in_again(&vault, &cluster, "auth/kubernetes").await;
}
