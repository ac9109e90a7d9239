//! A proxy that also plays every outside server, with a private authority. It records requests and refuses them.

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use ops::cluster::{admin, files::write_secret};
use proto::v1::{StatusListRequest, status_lists_client::StatusListsClient};
use rustls::{ServerConfig, crypto::aws_lc_rs};
use std::sync::{Arc, Mutex};
use std::{fs, net::SocketAddr, path::Path, process::Command};
use testkit::certificates::Subject;
use tests::{ClusterPlan, TestCluster, binary, run, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

/// A reserved name, which only the proxy knows.
const HOST: &str = "outside.test";

/// Names each kind of server in the settings.
pub(crate) fn name_servers(plan: ClusterPlan) -> ClusterPlan {
    let cosigner = crypto::note::NoteSigner::new("witness", &crypto::Secret32::new(&[1; 32]));
    plan.setting("oidc.issuer", format!("https://{HOST}/provider"))
        .setting("oidc.audience", "wallets")
        .setting("second_key.source", "transit")
        .setting("second_key.url", format!("https://{HOST}/v1/transit"))
        .setting("second_key.file", "vault.token")
        .setting("status.issuers", vec![format!("https://{HOST}")])
        .setting("audit.witnesses", vec![format!("https://{HOST}/witness {}", cosigner.verifier())])
        .setting("audit.export_to", "s3://audit/log")
        .setting("backup.to", "s3://backups/all")
}

pub(crate) struct Outside {
    requests: Arc<Mutex<String>>,
}

impl Outside {
    /// Writes the files `proxy`, with its URL, and `private.pem`.
    pub(crate) async fn start(dir: &Path) -> Outside {
        let made = Subject::named(HOST).host(HOST).self_signed();
        let tls = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let tls =
            TlsAcceptor::from(Arc::new(tls.with_single_cert(made.chain(), made.key()).unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        fs::write(dir.join("private.pem"), made.pem()).unwrap();
        fs::write(dir.join("proxy"), format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let requests = Arc::<Mutex<String>>::default();
        let recorded = requests.clone();
        tokio::spawn(async move {
            while let Ok((connection, _)) = listener.accept().await {
                tokio::spawn(refuse(connection, tls.clone(), recorded.clone()));
            }
        });
        Outside { requests }
    }

    pub(crate) async fn await_every_kind_of_request(&self, cluster: &TestCluster) {
        let (endpoint, ca) = (&cluster.endpoints()[0], cluster.ca());
        let channel =
            admin::channel(endpoint, admin::tls_config(&ca, None).unwrap()).await.unwrap();
        let list = StatusListRequest { uri: format!("https://{HOST}/status-list") };
        StatusListsClient::new(channel).fetch(list).await.unwrap_err();
        let (mut login, file) =
            (client::Login::begin(&mut rand::rng()), cluster.scratch().join("login"));
        login.token =
            format!("{}.e30.", BASE64_URL_SAFE_NO_PAD.encode(r#"{"alg":"ES256","typ":"at+jwt"}"#))
                .into();
        write_secret(&file, login.to_file().expose()).unwrap();
        let mut status = Command::new(binary());
        status.args(["admin", "roles", "mine", "--endpoints", endpoint]);
        status.arg("--ca").arg(ca).arg("--login").arg(file);
        run(status).await;
        cluster.await_newest_level().await;
        cluster.run_admin(&["backup", "schedule"]).await.succeeded();
        for path in ["/status-list", "/provider/", "/v1/", "/witness/", "/audit", "/backups"] {
            until(path, async || {
                cluster.events(0, 0).await;
                self.requests.lock().unwrap().contains(&format!(" {path}")).then_some(())
            })
            .await;
        }
    }

    /// Sends an alert to a webhook, and waits for its request to the ticket system.
    pub(crate) async fn await_ticket(&self, webhook: SocketAddr) {
        let alert =
            r#"{"status":"firing","commonLabels":{"priority":"P1","alertname":"A"},"alerts":[]}"#;
        let client = net::outbound::client(None, tests::PATIENCE).unwrap();
        let post = || client.post(format!("http://{webhook}/")).bearer_auth("secret").body(alert);
        until("the webhook answers", async || post().send().await.ok()).await;
        assert!(self.requests.lock().unwrap().contains("POST /tickets/"));
    }
}

async fn refuse(
    mut connection: TcpStream,
    tls: TlsAcceptor,
    requests: Arc<Mutex<String>>,
) -> Option<()> {
    let mut head = [0; 4096];
    let length = connection.read(&mut head).await.ok()?;
    assert!(head[..length].starts_with(format!("CONNECT {HOST}:443 ").as_bytes()));
    connection.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.ok()?;
    let mut connection = tls.accept(connection).await.ok()?;
    let length = connection.read(&mut head).await.ok()?;
    requests.lock().unwrap().push_str(String::from_utf8_lossy(&head[..length]).lines().next()?);
    connection
        .write_all(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
        .await
        .ok()
}
