//! A verifier process under faults: its alerts, and a clock that jumps back.

use crate::operations::alerts::{Promtool, Recording, Samples, samples};
use crate::operations::{free_port, http};
use issuer::{Authority, Content, Issuer, Server, VCT};
use jepsen::inject::clock::Clock;
use net::outbound::{self, Answer};
use ops::cluster::files::write_secret;
use serde_json::{Value, json};
use std::{fs, process::Command};
use tempfile::TempDir;
use tests::{binary, eventually, tools, until};

const TOKEN: &str = "token-of-the-caller";

struct Edge {
    url: String,
    metrics_url: String,
    client: reqwest::Client,
    issuer: Issuer,
    origin: Option<Server>,
    process: tokio::process::Child,
    directory: TempDir,
}

impl Edge {
    /// Starts an issuer, and a verifier that fetches its list every second.
    async fn start(environment: &str) -> Edge {
        let (authority, directory) =
            (Authority::new("Authority").unwrap(), tempfile::tempdir().unwrap());
        let (issuer, origin) = Issuer::start(0, &authority, Default::default()).await.unwrap();
        let access = authority.certify("Shop", "127.0.0.1").unwrap();
        let ports = [free_port(), free_port()];
        let [address, metrics] = ports.each_ref().map(|port| port.address());
        let settings = format!(
            r#"listen = "{address}"
            metrics_listen = "{metrics}"
            identity = {{ cert = "access.pem", key = "access.key" }}
            callers = {{ shop = "shop.token" }}
            cache = {{ offline_s = 3, refresh_s = 1 }}
            anchors = [{{ file = "anchor.pem", types = ["*"] }}]
            origins = [{{ url = "{}", lists = ["{}"] }}]"#,
            issuer.url(),
            issuer.status_list_uri(),
        );
        for (name, content) in [
            ("verifier.toml", settings.as_bytes()),
            ("anchor.pem", authority.pem().as_bytes()),
            ("access.pem", access.certificate_pem.as_bytes()),
            ("access.key", access.key_pem.expose()),
            ("shop.token", TOKEN.as_bytes()),
        ] {
            write_secret(&directory.path().join(name), content).unwrap();
        }
        let mut command = Command::new("env");
        command.args(environment.split_whitespace()).arg(binary());
        command.args(["verifier", "--config"]).arg(directory.path().join("verifier.toml"));
        let process = tools::serve(command, &directory.path().join("log"));
        let (url, metrics_url) = (format!("http://{address}"), format!("http://{metrics}/metrics"));
        let edge = Edge {
            url,
            metrics_url,
            client: http(),
            issuer,
            origin: Some(origin),
            process,
            directory,
        };
        eventually("it has the list", async || {
            edge.list().await.is_some_and(|list| list.status == 200)
        })
        .await;
        edge
    }

    async fn list(&self) -> Option<Answer> {
        let url = format!("{}/v1/status-lists?uri={}", self.url, self.issuer.status_list_uri());
        outbound::send(self.client.get(url)).await.ok()
    }

    async fn reason(&self) -> Value {
        let (signer, now_s) = (self.issuer.signer(), ops::clock::now_ms() / 1000);
        let credential = signer.sd_jwt(&Content {
            issuer: self.issuer.url().into(),
            credential_type: VCT.into(),
            claims: json!({}),
            holder: *signer.key.public(),
            validity_s: now_s - 86_400..now_s + 86_400,
            status: Some((self.issuer.status_list_uri(), 0)),
        });
        let query = json!({ "credentials": [{
            "id": "pid", "format": "dc+sd-jwt", "meta": { "vct_values": [VCT] },
            "require_cryptographic_holder_binding": false,
        }] });
        let body = json!({
            "dcql_query": query, "vp_token": { "pid": [credential.unwrap()] },
            "nonce": "a-nonce-of-the-caller", "audience": "shop",
        });
        let request = self.client.post(format!("{}/v1/verify", self.url)).bearer_auth(TOKEN);
        let answer = outbound::send(request.body(body.to_string())).await.unwrap();
        serde_json::from_slice::<Value>(&answer.body).unwrap()["reason"].take()
    }

    async fn scrape(&self) -> Samples {
        let answer = outbound::send(self.client.get(&self.metrics_url)).await.ok();
        let text = answer.map(|answer| String::from_utf8(answer.body).unwrap());
        samples("job=\"holdfast-verifier\",instance=\"0\"", text)
    }

    /// Records one verification with this result.
    async fn record(&self, reason: &str) -> Recording {
        until(reason, async || {
            let before = self.scrape().await;
            let is_met = self.reason().await == reason;
            let after = self.scrape().await;
            is_met.then_some(Recording { time_s: 0.0, before, after })
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_clock_that_jumps_back_does_not_keep_a_list_fresh() {
    let directory = tempfile::tempdir().unwrap();
    let Some(clock) = testkit::available(Clock::right(directory.path().join("clock"))) else {
        return;
    };
    let mut edge = Edge::start(&clock.environment()).await;

    edge.origin = None;
    clock.turn(-3_600_000).unwrap();

    eventually("the list is stale", async || edge.reason().await == "status_list_stale").await;
    assert_eq!(edge.list().await.unwrap().status, 503);
}

pub(crate) async fn a_lost_disk_a_lost_origin_and_a_stopped_verifier_raise_their_alerts(
    promtool: &mut Promtool,
) -> Option<()> {
    let mut edge = Edge::start("").await;
    let healthy = edge.record("ok").await;
    let cache = edge.directory.path().join("cache");
    fs::rename(&cache, cache.with_extension("lost")).unwrap();
    let after = until("a write fails", async || {
        let has_failed =
            |(name, count): (&String, &f64)| name.contains("cache_errors") && *count > 0.0;
        Some(edge.scrape().await).filter(|samples| samples.iter().any(has_failed))
    })
    .await;
    let diskless = Recording { time_s: 0.0, before: healthy.after.clone(), after };
    edge.origin = None;
    let cut_off = edge.record("status_list_stale").await;
    edge.process.kill().await.unwrap();
    let down = Recording { time_s: 0.0, before: Samples::new(), after: edge.scrape().await };
    // promtool's clock begins at 0, so this is ten days before the end of the certificate.
    let mut ending =
        Recording { time_s: 0.0, before: healthy.before.clone(), after: healthy.after.clone() };
    *ending.after.iter_mut().find(|(name, _)| name.contains("expiry")).unwrap().1 = 864_000.0;

    promtool.fire_and_clear(&["VerifierCacheFailing"], [&healthy, &diskless, &healthy]).await;
    promtool
        .fire_and_clear(
            &["VerificationsFailing", "VerifierListsOverdue"],
            [&healthy, &cut_off, &healthy],
        )
        .await;
    promtool
        .fire_and_clear(&["VerificationsFailing", "VerifierDown"], [&healthy, &down, &healthy])
        .await;
    promtool.fire_and_clear(&["VerifierCertificateExpiring"], [&healthy, &ending, &healthy]).await;
    promtool.check(&["NodeDown", "WritesFailing"], &[(&down, 40, false)], false).await;
    Some(())
}
