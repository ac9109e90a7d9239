//! An origin whose answers a test sets, and an edge that trusts its signer.

use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::extract::State;
use axum::response::{IntoResponse, Redirect};
use http::{HeaderMap, StatusCode, Uri};
use issuer::{Authority, Content, Signer, VCT};
use net::outbound::{self, Answer};
use parking_lot::Mutex;
use reqwest::{Client, RequestBuilder, Url};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::wait::within;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use verifier::{Running, Settings, SettingsError, Verifier};

pub(super) const NOTICE_TOKEN: &str = "token-of-the-origin";
const CALLER_TOKEN: &str = "token-of-the-caller";
pub(super) const PATIENCE: Duration = Duration::from_secs(90);
pub(super) const PINNED: &str = r#"anchors = [{ file = "anchor.pem", types = ["*"] }]"#;

pub(super) fn now_s() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs()
}

#[derive(Clone)]
pub(super) enum Reply {
    Token(String),
    Bytes(Vec<u8>),
    /// Answers 404 unless the request accepts exactly this media type.
    Only(&'static str, String),
    Redirect(String),
    /// Sends the token when the lock is free.
    Held(String, Arc<tokio::sync::Mutex<()>>),
    Down,
}

#[derive(Default)]
struct Script {
    replies: HashMap<String, Reply>,
    requests: usize,
}

pub(super) struct Origin {
    pub(super) url: String,
    pub(super) authority: Authority,
    pub(super) signer: Signer,
    script: Arc<Mutex<Script>>,
    _server: JoinSet<()>,
}

async fn reply(
    State(script): State<Arc<Mutex<Script>>>,
    uri: Uri,
    headers: HeaderMap,
) -> axum::response::Response {
    let reply = {
        let mut script = script.lock();
        script.requests += 1;
        script.replies.get(&uri.path()[1..]).cloned()
    };
    match reply {
        Some(Reply::Token(token)) => token.into_response(),
        Some(Reply::Bytes(bytes)) => bytes.into_response(),
        Some(Reply::Only(kind, token)) if headers["accept"] == kind => token.into_response(),
        Some(Reply::Only(..)) => StatusCode::NOT_FOUND.into_response(),
        Some(Reply::Redirect(to)) => Redirect::temporary(&to).into_response(),
        Some(Reply::Held(token, lock)) => {
            drop(lock.lock().await);
            token.into_response()
        }
        Some(Reply::Down) | None => StatusCode::SERVICE_UNAVAILABLE.into_response(),
    }
}

impl Origin {
    pub(super) async fn start() -> Self {
        let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", port.local_addr().unwrap());
        let (script, mut server) = (Arc::<Mutex<Script>>::default(), JoinSet::new());
        let router = axum::Router::new().fallback(reply).with_state(script.clone());
        server.spawn(async { axum::serve(port, router).await.unwrap() });
        let authority = Authority::new("Authority").unwrap();
        let signer = authority.certify("Issuer", "127.0.0.1").unwrap();
        Self { url, authority, signer, script, _server: server }
    }

    pub(super) fn uri(&self, name: &str) -> String {
        format!("{}/{name}", self.url)
    }

    pub(super) fn set(&self, name: &str, reply: Reply) {
        self.script.lock().replies.insert(name.into(), reply);
    }

    pub(super) fn requests(&self) -> usize {
        self.script.lock().requests
    }

    /// A list that lasts for a day, and that no edge fetches again by itself during a test.
    pub(super) fn token(&self, name: &str, statuses: &[u8], issued_s: u64) -> String {
        self.signer.status_list(&self.uri(name), statuses, issued_s..now_s() + 86_400, 300).unwrap()
    }

    pub(super) fn publish(&self, name: &str, statuses: &[u8], issued_s: u64) -> String {
        let token = self.token(name, statuses, issued_s);
        self.set(name, Reply::Token(token.clone()));
        token
    }

    pub(super) fn credential(&self, name: &str) -> String {
        credential(&self.signer, &self.uri(name))
    }

    pub(super) fn site(&self, settings: &str) -> Site {
        Site::new(&self.authority, &self.url, &format!("{PINNED}\n{settings}"))
    }
}

/// An SD-JWT VC with the first entry of a list.
pub(super) fn credential(signer: &Signer, uri: &str) -> String {
    let content = Content {
        issuer: "https://127.0.0.1".into(),
        credential_type: VCT.into(),
        claims: json!({ "given_name": "Erika" }),
        holder: *signer.key.public(),
        validity_s: now_s() - 60..now_s() + 86_400,
        status: Some((uri.into(), 0)),
    };
    signer.sd_jwt(&content).unwrap()
}

/// The files of an edge, which outlast it.
pub(super) struct Site {
    pub(super) settings: String,
    directory: TempDir,
}

impl Site {
    /// The settings end in the table of the origin.
    pub(super) fn new(authority: &Authority, origin: &str, settings: &str) -> Self {
        let settings = format!(
            "listen = '127.0.0.1:0'\ncallers.shop = 'caller.token'\ncache.ca = 'anchor.pem'\n{settings}\n\
             [[origins]]\nurl = '{origin}'\nnotice_token = 'notice.token'\n"
        );
        let site = Self { settings, directory: tempfile::tempdir().unwrap() };
        site.write("anchor.pem", &authority.pem());
        site.write("caller.token", CALLER_TOKEN);
        site.write("notice.token", NOTICE_TOKEN);
        site
    }

    pub(super) fn naming(mut self, list: &str) -> Self {
        self.settings += &format!("lists = ['{list}']\n");
        self
    }

    pub(super) fn write(&self, name: &str, content: &str) {
        let file = self.directory.path().join(name);
        fs::write(&file, content).unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(0o600)).unwrap();
    }

    pub(super) fn cache(&self) -> PathBuf {
        self.directory.path().join("cache")
    }

    pub(super) fn cached_files(&self) -> Vec<PathBuf> {
        let files = fs::read_dir(self.cache()).unwrap().map(|file| file.unwrap().path());
        files.filter(|file| file.extension().unwrap() == "list").collect()
    }

    pub(super) fn verifier(&self, instance: &str) -> Result<Verifier, SettingsError> {
        let mut settings = Settings::parse(&self.settings, self.directory.path())?;
        settings.instance = instance.into();
        Verifier::new(settings)
    }

    pub(super) async fn reload(&self, edge: &mut Edge) {
        let settings = Settings::parse(&self.settings, self.directory.path()).unwrap();
        edge.running.reload(settings).await.unwrap();
    }

    pub(super) async fn start(&self) -> Edge {
        Edge::of(self.verifier("edge").unwrap().start().await.unwrap())
    }
}

pub(super) struct Edge {
    pub(super) running: Running,
    pub(super) client: Client,
}

impl Edge {
    pub(super) fn of(running: Running) -> Self {
        Self { running, client: outbound::client(Some(b""), PATIENCE).unwrap() }
    }

    pub(super) fn request(&self, uri: &str, wait_s: u64) -> RequestBuilder {
        let url = format!("{}/v1/status-lists?wait={wait_s}", self.running.url());
        self.client.get(Url::parse_with_params(&url, [("uri", uri)]).unwrap())
    }

    pub(super) async fn get(&self, uri: &str) -> Answer {
        crate::send_documented(self.request(uri, 0)).await
    }

    /// Waits for another version than that of an answer.
    pub(super) async fn next(&self, uri: &str, known: &Answer, wait_s: u64) -> Answer {
        let request = self.request(uri, wait_s).header("if-none-match", &known.headers["etag"]);
        crate::send_documented(request).await
    }

    async fn post(&self, path: &str, token: &str, body: Value) -> Answer {
        let request = self.client.post(format!("{}{path}", self.running.url()));
        crate::send_documented(request.bearer_auth(token).body(body.to_string())).await
    }

    pub(super) async fn send_notice(&self, uri: &str, token: &str) -> StatusCode {
        self.post("/v1/notices", token, json!({ "uri": uri })).await.status
    }

    /// Sends a notice, and waits for one more fetch with this outcome.
    pub(super) async fn notice(&self, uri: &str, outcome: &str) {
        let before = self.fetches(outcome);
        assert_eq!(self.send_notice(uri, NOTICE_TOKEN).await, 202);
        within(PATIENCE, outcome, async || self.fetches(outcome) > before).await;
    }

    pub(super) async fn verdict(&self, credential: &str) -> Value {
        let query = json!({ "credentials": [{
            "id": "pid", "format": "dc+sd-jwt", "meta": { "vct_values": [VCT] },
            "require_cryptographic_holder_binding": false,
        }] });
        let body = json!({
            "dcql_query": query, "vp_token": { "pid": [credential] },
            "nonce": "a-nonce-of-the-caller", "audience": "shop",
        });
        let answer = self.post("/v1/verify", CALLER_TOKEN, body).await;
        assert_eq!(answer.status, 200, "{}", answer.body.escape_ascii());
        serde_json::from_slice(&answer.body).unwrap()
    }

    pub(super) async fn reason(&self, credential: &str) -> String {
        self.verdict(credential).await["reason"].as_str().unwrap().into()
    }

    /// The sum of the series that begin so, after `holdfast_verifier_`.
    pub(super) fn metric(&self, start: &str) -> u64 {
        let text = self.running.metrics().prometheus().unwrap();
        let lines = text.lines().filter_map(|line| line.strip_prefix("holdfast_verifier_"));
        let lines = lines.filter(|line| line.starts_with(start));
        lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
    }

    pub(super) fn fetches(&self, outcome: &str) -> u64 {
        self.metric(&format!("list_fetches_total{{outcome=\"{outcome}\""))
    }
}
