//! The recipes of docs/operating/access.md, each against an imitation of its product.

use crate::custody::provider::{admin_as, complete_with};
use crate::custody::{cli, secret_file, target};
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use ops::cluster::ports::ReservedPort;
use serde_json::json;
use std::{fs, process::Stdio};
use tests::{ClusterPlan, Finished, TestCluster, free_port, tools};
use tokio::io::{AsyncBufReadExt, BufReader};

pub(crate) struct Product {
    pub(crate) issuer: String,
    redirect: ReservedPort,
    _process: tokio::process::Child,
}

/// The settings of a product on the page.
pub(crate) fn recipe(name: &str) -> toml::Table {
    let page = fs::read_to_string(tools::repository("docs/operating/access.md")).unwrap();
    let page =
        page.split("\n### ").find(|section| section.to_lowercase().starts_with(name)).unwrap();
    page.split_once("```toml\n").unwrap().1.split_once("```").unwrap().0.parse().unwrap()
}

impl Product {
    pub(crate) async fn start(name: &str) -> Option<Product> {
        let mut script = tokio::process::Command::from(tools::interop("products.py")?);
        let redirect = free_port();
        script.args([name, &redirect.address().port().to_string()]);
        let mut process = script.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let issuer = lines.next_line().await.unwrap().unwrap();
        Some(Product { issuer, redirect, _process: process })
    }

    pub(crate) fn configure(&self, plan: ClusterPlan, settings: toml::Table) -> ClusterPlan {
        let set = |plan: ClusterPlan, (key, value)| plan.setting(&format!("oidc.{key}"), value);
        settings.into_iter().fold(plan, set).setting("oidc.issuer", self.issuer.as_str())
    }

    pub(crate) async fn cluster(&self, nodes: usize, settings: toml::Table) -> TestCluster {
        let cluster = self.configure(ClusterPlan::of(nodes), settings).start().await;
        cluster.await_newest_level().await;
        cluster
    }

    /// Runs a command that logs in. `--browser` gets the port that the provider knows.
    pub(crate) async fn log_in(&self, cluster: &TestCluster, command: &str) -> Finished {
        let command = command
            .replace("--browser", &format!("--browser --port {}", self.redirect.address().port()));
        complete_with(cluster, &command, "ada", |page| {
            let mut curl = tools::tool("curl").unwrap();
            curl.args(["--silent", "--location", "--noproxy", "*", page]);
            curl
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn staff_log_in_get_roles_and_step_up_at_each_product() {
    for name in ["keycloak", "entra", "okta", "auth0", "dex", "zitadel", "authentik"] {
        let Some(product) = Product::start(name).await else { return };
        let cluster = product.cluster(1, recipe(name)).await;

        let login = product.log_in(&cluster, "admin login").await.succeeded();
        assert_eq!(login["roles"], json!(["operator"]), "{name}");
        if ["keycloak", "okta", "auth0", "authentik"].contains(&name) {
            admin_as(&cluster, "ada", "keys rotate").await.failed(1, "--mfa");
        }
        if name == "keycloak" {
            product.log_in(&cluster, "admin login --mfa").await.failed(1, "--browser");
        }
        product.log_in(&cluster, "admin login --browser --mfa").await.succeeded();
        admin_as(&cluster, "ada", "keys rotate").await.succeeded();
        product.log_in(&cluster, "doctor --log-in --browser --mfa").await.succeeded();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_bar_ends_a_login_with_a_group_and_a_stored_role() {
    let Some(dex) = Product::start("dex").await else { return };
    let cluster = dex.cluster(1, recipe("dex")).await;
    let login = dex.log_in(&cluster, "admin login --browser --mfa").await.succeeded();
    let subject = login["subject"].as_str().unwrap();
    cluster.run_admin(&["roles", "grant", subject, "auditor"]).await.succeeded();
    let revoked = cluster.run_admin(&["roles", "revoke", subject, "operator"]).await;
    assert!(revoked.err.contains("members of admins"), "{revoked:?}");
    assert_eq!(revoked.succeeded()["changed"], false);
    assert_eq!(admin_as(&cluster, "ada", "bar admin").await.succeeded()["kinds"], json!(["login"]));

    cluster.run_admin(&["bar", subject]).await.succeeded();

    for command in ["limits", "roles", "keys rotate"] {
        admin_as(&cluster, "ada", command).await.failed(1, "is barred");
    }
    assert_eq!(cluster.run_admin(&["roles"]).await.succeeded()["subjects"][0]["barred"], true);
    cluster.run_admin(&["unbar", subject]).await.succeeded();
    admin_as(&cluster, "ada", "limits").await.succeeded();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_back_end_names_its_scope() {
    let Some(okta) = Product::start("okta").await else { return };
    let cluster = okta.cluster(1, recipe("okta")).await;
    secret_file(cluster.scratch(), "secret", "of-the-shop");
    let login = "admin login --client-id shop --client-secret-file secret";

    okta.log_in(&cluster, login).await.failed(1, "default scopes");
    okta.log_in(&cluster, &format!("{login} --scope wallets")).await.succeeded();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn the_strict_rules_are_the_default_and_doctor_names_each_setting() {
    let Some(dex) = Product::start("dex").await else { return };
    let cluster = dex
        .cluster(1, "audience = 'wallets'\ngroup_roles = ['admins=operator']".parse().unwrap())
        .await;
    dex.log_in(&cluster, "admin login").await.failed(3, "oidc.allow_bearer");

    let doctor = dex.log_in(&cluster, "doctor --log-in --mfa").await;

    let findings =
        doctor.out.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let remedies =
        Vec::from_iter(findings.filter_map(|finding| Some(finding["remedy"].as_str()?.to_owned())));
    let named = ["token_types", "audience", "allow_bearer", "always_mfa", "groups_claim", "ca"];
    assert_eq!((doctor.code, remedies.len()), (1, named.len()), "{doctor:?}");
    for (remedy, setting) in remedies.iter().zip(named) {
        assert!(remedy.contains(&format!("oidc.{setting}")), "{remedy}");
    }
    let parts = [json!({ "alg": "RS256" }), json!({ "iat": 1, "exp": 2 }), json!("")];
    let check = async |token: &str| {
        secret_file(cluster.scratch(), "token", token);
        cli(&cluster, &format!("doctor {} --token-file token", target(&cluster))).await
    };
    let expired =
        check(&parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".")).await;
    assert!(expired.out.contains("get a new token"), "{expired:?}");
    let opaque = check("planted-opaque").await;
    assert!(
        opaque.code == 1 && opaque.out.contains("no JWT") && !opaque.out.contains("planted"),
        "{opaque:?}"
    );
}
