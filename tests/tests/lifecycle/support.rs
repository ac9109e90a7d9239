//! An issuer, a verifier and a cluster for the tests of this program. The first two run in the test's process.

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use futures::future::BoxFuture;
use issuer::{Authority, DOC_TYPE, Edge, Format, Issuer, OfferOptions, Server, Settings, VCT};
use net::outbound;
use ops::cluster::files::write_secret;
use reqwest::RequestBuilder;
use serde_json::{Value, json};
use std::{ops::Deref, path::PathBuf};
use tempfile::TempDir;
use tests::{ClusterPlan, PATIENCE, TestCluster};
use tower::ServiceExt;

/// The holder of an offer with the default options.
pub(crate) const ERIKA: &str = "erika";

/// An issuer, and a verifier that is also its edge. One authority certifies both.
pub(crate) struct Parties {
    pub(crate) authority: Authority,
    pub(crate) issuer: Issuer,
    pub(crate) verifier: Verifier,
    _server: Server,
    directory: TempDir,
}

impl Parties {
    pub(crate) async fn start() -> Parties {
        Parties::with(Settings::default()).await
    }

    pub(crate) async fn with(settings: Settings) -> Parties {
        let authority = Authority::new("Specimen Authority").unwrap();
        let (issuer, _server) = Issuer::start(0, &authority, settings).await.unwrap();
        let access = authority.certify("Specimen Shop", "127.0.0.1").unwrap();
        let [token, notice_token] = [(); 2].map(|()| hex::encode(rand::random::<[u8; 16]>()));
        let directory = tempfile::tempdir().unwrap();
        for (name, content) in [
            ("anchor.pem", authority.pem().as_bytes()),
            ("access.pem", access.certificate_pem.as_bytes()),
            ("access.key", access.key_pem.expose()),
            ("api.token", token.as_bytes()),
            ("notice.token", notice_token.as_bytes()),
        ] {
            write_secret(&directory.path().join(name), content).unwrap();
        }
        let settings = format!(
            r#"listen = "127.0.0.1:0"
            identity = {{ cert = "access.pem", key = "access.key" }}
            callers = {{ shop = "api.token" }}
            cache = {{ directory = "cache" }}
            anchors = [{{ file = "anchor.pem", types = ["*"] }}]
            origins = [{{ url = "{}", notice_token = "notice.token" }}]"#,
            issuer.url()
        );
        let settings = verifier::Settings::parse(&settings, directory.path()).unwrap();
        let running = verifier::Verifier::new(settings).unwrap().start().await.unwrap();
        let url = running.url().to_owned();
        let edge = Edge { url: url.clone(), token: notice_token };
        issuer.configure(|settings| settings.edge = Some(edge));
        let verifier = Verifier { url, token, _running: Some(running) };
        Parties { authority, issuer, verifier, _server, directory }
    }

    pub(crate) fn anchor_file(&self) -> PathBuf {
        self.directory.path().join("anchor.pem")
    }

    pub(crate) fn offer(&self) -> String {
        self.issuer.offer(OfferOptions::default())
    }
}

/// The parties, and a cluster that may fetch the issuer's status list.
pub(crate) struct World {
    pub(crate) cluster: TestCluster,
    pub(crate) parties: Parties,
}

impl World {
    pub(crate) async fn start() -> World {
        World::with(1, Settings::default()).await
    }

    pub(crate) async fn with(nodes: usize, settings: Settings) -> World {
        let parties = Parties::with(settings).await;
        let plan = ClusterPlan::of(nodes).setting("status.issuers", vec![parties.issuer.url()]);
        World { cluster: plan.start().await, parties }
    }
}

impl Deref for World {
    type Target = Parties;

    fn deref(&self) -> &Parties {
        &self.parties
    }
}

/// A verifier, as a business calls it.
pub(crate) struct Verifier {
    pub(crate) url: String,
    pub(crate) token: String,
    _running: Option<verifier::Running>,
}

pub(crate) struct Verification {
    pub(crate) id: String,
    pub(crate) link: String,
}

impl Verifier {
    /// A verifier in another process.
    pub(crate) fn at(url: String, token: String) -> Verifier {
        Verifier { url, token, _running: None }
    }

    pub(crate) async fn ask(&self, dcql: &Value) -> Verification {
        let request = http().post(format!("{}/v1/verifications", self.url));
        let request = request.header("content-type", "application/json");
        let created = self.call(request.body(json!({ "dcql_query": dcql }).to_string()), 201).await;
        let [id, link] = ["id", "link"].map(|name| created[name].as_str().unwrap().to_owned());
        Verification { id, link }
    }

    /// Waits for the result.
    pub(crate) async fn result(&self, verification: &Verification) -> Value {
        let url = format!("{}/v1/verifications/{}?wait=50", self.url, verification.id);
        self.call(http().get(url), 200).await
    }

    async fn call(&self, request: RequestBuilder, status: u16) -> Value {
        let answer = outbound::send(request.bearer_auth(&self.token)).await.unwrap();
        assert_eq!(answer.status, status, "{}", answer.body.escape_ascii());
        serde_json::from_slice(&answer.body).unwrap()
    }
}

/// A DCQL query for claims of the issuer's credential, such as `address.locality`. Its id is `pid`.
pub(crate) fn query(format: Format, claims: &[&str]) -> Value {
    let (name, meta, start) = match format {
        Format::SdJwt => ("dc+sd-jwt", json!({ "vct_values": [VCT] }), None),
        Format::Mdoc => ("mso_mdoc", json!({ "doctype_value": DOC_TYPE }), Some(DOC_TYPE)),
    };
    let paths =
        claims.iter().map(|claim| Vec::from_iter(start.into_iter().chain(claim.split('.'))));
    let claims = Vec::from_iter(paths.map(|path| json!({ "path": path })));
    json!({ "credentials": [{ "id": "pid", "format": name, "meta": meta, "claims": claims }] })
}

/// Logs in at the issuer, and returns the URL to which it redirects.
pub(crate) async fn log_in(authorization_url: &str) -> String {
    let answer = outbound::send(http().get(authorization_url)).await.unwrap();
    assert_eq!(answer.status, 303, "{}", answer.body.escape_ascii());
    answer.headers["location"].to_str().unwrap().to_owned()
}

/// A client for plain HTTP that follows no redirect.
pub(crate) fn http() -> reqwest::Client {
    outbound::client(Some(b""), PATIENCE).unwrap()
}

/// Gives a wallet's requests to a router, without a socket.
pub(crate) struct InMemory(pub(crate) axum::Router);

impl client::Http for InMemory {
    fn send(
        &self,
        request: http::Request<Bytes>,
        limit: usize,
    ) -> BoxFuture<'static, Result<http::Response<Bytes>, String>> {
        let router = self.0.clone();
        Box::pin(async move {
            let Ok(response) = router.oneshot(request.map(Body::from)).await;
            let (head, body) = response.into_parts();
            let body = to_bytes(body, limit).await.map_err(|error| error.to_string())?;
            Ok(http::Response::from_parts(head, body))
        })
    }
}

pub(crate) fn answer(status: u16, body: impl ToString) -> http::Response<Bytes> {
    http::Response::builder().status(status).body(body.to_string().into()).unwrap()
}

pub(crate) fn refusal(code: &str) -> http::Response<Bytes> {
    answer(400, json!({ "error": code }))
}

/// Answers of an issuer or its proxy after which a wallet must still get its credential.
pub(crate) const PASSING_FAULTS: [(u16, &str); 7] = [
    (404, "no route"),
    (503, ""),
    (401, ""),
    (200, "<html>"),
    (200, "{}"),
    (400, r#"{"error":"unheard_of"}"#),
    (400, r#"{"error":"issuance_pending"}"#),
];
