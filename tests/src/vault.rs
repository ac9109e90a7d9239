//! A real Vault with a transit engine, and the policy of docs/operating/keys.md.

use crate::{ClusterPlan, PATIENCE, free_port, tools, until};
use ops::cluster::{files::write_secret, ports::ReservedPort};
use serde_json::{Value, json};
use std::{fs, path::PathBuf};
use tokio::process::Child;

const POLICY: &str = r#"
path "transit/keys/holdfast-*" { capabilities = ["create", "read", "update", "delete"] }
path "transit/encrypt/holdfast-*" { capabilities = ["update"] }
path "transit/decrypt/holdfast-*" { capabilities = ["update"] }"#;

pub struct Vault {
    port: ReservedPort,
    /// The file of the nodes' credential.
    file: PathBuf,
    _process: Child,
}

impl Vault {
    /// Starts a server, and makes it the only seal of a plan.
    pub async fn start(plan: ClusterPlan) -> Option<(Vault, ClusterPlan)> {
        let (port, settings) = (free_port(), plan.scratch().join("vault.hcl"));
        // With clustering, Vault would also listen on the next port.
        fs::write(&settings, "disable_clustering = true").unwrap();
        let mut command = tools::tool("vault")?;
        command.args(["server", "-dev", "-dev-no-store-token", "-dev-root-token-id=planted-root"]);
        command.arg(format!("-dev-listen-address={}", port.address())).arg("-config").arg(settings);
        let process = tools::serve(command, &plan.scratch().join("vault.log"));
        let vault =
            Vault { port, file: plan.scratch().join("vault.credential"), _process: process };
        until("the engine is mounted", async || {
            vault.ask("sys/mounts/transit", json!({ "type": "transit" })).await
        })
        .await;
        vault.ask("sys/policies/acl/holdfast", json!({ "policy": POLICY })).await.unwrap();
        let plan = plan
            .setting("epoch_key.source", "transit")
            .setting("epoch_key.url", format!("{}/v1/transit", vault.origin()));
        let plan = plan.setting("epoch_key.file", vault.file.to_str().unwrap());
        Some((vault, plan))
    }

    pub fn origin(&self) -> String {
        format!("http://{}", self.port.address())
    }

    /// Posts a body as root, or with null reads. `None` if that fails.
    pub async fn ask(&self, path: &str, body: Value) -> Option<Value> {
        let (client, url) = (
            net::outbound::client(None, PATIENCE).unwrap(),
            format!("{}/v1/{path}", self.origin()),
        );
        let request =
            if body.is_null() { client.get(url) } else { client.post(url).body(body.to_string()) };
        let answer =
            net::outbound::send(request.header("x-vault-token", "planted-root")).await.ok()?;
        answer.status.is_success().then(|| serde_json::from_slice(&answer.body).unwrap_or_default())
    }

    /// Replaces the nodes' credential.
    pub fn hand_out(&self, credential: &str) {
        let new = self.file.with_extension("new");
        write_secret(&new, credential.as_bytes()).unwrap();
        fs::rename(new, &self.file).unwrap();
    }

    /// Gives the nodes a new token with these settings, and returns it.
    pub async fn hand_out_token(&self, mut settings: Value) -> String {
        settings["policies"] = json!(["holdfast"]);
        let created = self.ask("auth/token/create", settings).await.unwrap();
        let token = created["auth"]["client_token"].as_str().unwrap();
        self.hand_out(token);
        token.to_owned()
    }
}
