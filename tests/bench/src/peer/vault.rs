//! Vault with Raft storage and version 1 of the KV engine.
//!
//! Clients use HTTP/1.1 and the root token, and there is no audit device. The active node answers a read without asking
//! a quorum.

use super::node::Node;
use crate::system::{ANSWER_WITHIN, until_ok};
use anyhow::{Context, ensure};
use rand::distr::{Alphanumeric, SampleString};
use reqwest::{Certificate, Client, RequestBuilder};
use serde_json::{Value, json};

/// Writes the configuration of a node, and returns its arguments.
///
/// Raft keeps its default timeouts. With those for production, the leader steps down when the shared cores are busy.
pub(super) fn configure(node: &Node) -> anyhow::Result<String> {
    let config = json!({
        "api_addr": node.url(),
        "cluster_addr": format!("https://{}", node.peer.address()),
        "disable_mlock": true,
        "log_level": "warn",
        "storage": { "raft": { "path": "data", "node_id": node.name } },
        "listener": [{ "tcp": {
            "address": node.public.address(),
            "cluster_address": node.listen_peer(),
            "tls_cert_file": "node.pem",
            "tls_key_file": "node.key",
        } }],
    });
    std::fs::write(node.dir.join("config.json"), config.to_string())?;
    Ok("server -config=config.json".into())
}

#[derive(Default)]
pub(super) struct Secrets {
    pub(super) token: String,
    unseal_key: String,
}

/// Forms a cluster in which all nodes vote, and mounts the engine.
pub(super) async fn bootstrap(nodes: &[Node], ca_pem: &str) -> anyhow::Result<Secrets> {
    let mut first = wait_answering(&nodes[0], ca_pem).await?;
    let keys = first.post("sys/init", json!({ "secret_shares": 1, "secret_threshold": 1 })).await?;
    let text = |value: &Value| value.as_str().map(str::to_owned).context("read the keys of Vault");
    let secrets =
        Secrets { token: text(&keys["root_token"])?, unseal_key: text(&keys["keys"][0])? };
    first.token.clone_from(&secrets.token);
    unseal(&nodes[0], ca_pem, &secrets).await?;
    let engine = json!({ "type": "kv", "options": { "version": "1" } });
    until_ok(async || first.post("sys/mounts/kv", engine.clone()).await).await?;
    for node in &nodes[1..] {
        let leader = json!({ "leader_api_addr": first.url, "leader_ca_cert": ca_pem });
        wait_answering(node, ca_pem).await?.post("sys/storage/raft/join", leader).await?;
        unseal(node, ca_pem, &secrets).await?;
    }
    until_ok(async || {
        let raft = first.get("sys/storage/raft/configuration").await?;
        let votes = |n: usize| raft["data"]["config"]["servers"][n]["voter"] == true;
        ensure!((0..nodes.len()).all(votes), "not all nodes vote: {raft}");
        Ok(())
    })
    .await?;
    Ok(secrets)
}

pub(super) async fn unseal(node: &Node, ca_pem: &str, secrets: &Secrets) -> anyhow::Result<()> {
    let key = json!({ "key": secrets.unseal_key });
    wait_answering(node, ca_pem).await?.post("sys/unseal", key).await.map(drop)
}

async fn wait_answering(node: &Node, ca_pem: &str) -> anyhow::Result<Connection> {
    let connection = Connection::new(&node.url(), ca_pem, "")?;
    let status = until_ok(async || connection.get("sys/seal-status").await).await;
    status.with_context(|| node.last_log_line())?;
    Ok(connection)
}

/// A connection to one node. It opens on first use; concurrent requests open more.
#[derive(Clone)]
pub(super) struct Connection {
    http: Client,
    url: String,
    token: String,
}

impl Connection {
    pub(super) fn new(url: &str, ca_pem: &str, token: &str) -> anyhow::Result<Connection> {
        #[expect(clippy::disallowed_methods, reason = "the load stays on loopback")]
        let builder = Client::builder().no_proxy().http1_only().timeout(ANSWER_WITHIN);
        let http = builder.tls_certs_only([Certificate::from_pem(ca_pem.as_bytes())?]).build()?;
        Ok(Connection { http, url: url.to_owned(), token: token.to_owned() })
    }

    pub(super) async fn is_leader(&self) -> anyhow::Result<bool> {
        Ok(self.get("sys/health?standbyok=true").await?["standby"] == false)
    }

    /// Writes random text, because JSON has no bytes.
    pub(super) async fn write(&self, key: &str, size: usize) -> anyhow::Result<()> {
        let value = Alphanumeric.sample_string(&mut rand::rng(), size);
        self.post(&format!("kv/{key}"), json!({ "value": value })).await.map(drop)
    }

    /// Reads a value, and returns its size.
    pub(super) async fn read(&self, key: &str) -> anyhow::Result<usize> {
        let found = self.get(&format!("kv/{key}")).await?;
        Ok(found["data"]["value"].as_str().context("the value is missing")?.len())
    }

    async fn get(&self, path: &str) -> anyhow::Result<Value> {
        self.send(self.http.get(format!("{}/v1/{path}", self.url))).await
    }

    async fn post(&self, path: &str, body: Value) -> anyhow::Result<Value> {
        self.send(self.http.post(format!("{}/v1/{path}", self.url)).body(body.to_string())).await
    }

    async fn send(&self, request: RequestBuilder) -> anyhow::Result<Value> {
        let response = request.header("x-vault-token", &self.token).send().await?;
        let (status, body) = (response.status(), response.bytes().await?);
        ensure!(status.is_success(), "Vault answered {status}: {}", String::from_utf8_lossy(&body));
        Ok(if body.is_empty() { Value::Null } else { serde_json::from_slice(&body)? })
    }
}
