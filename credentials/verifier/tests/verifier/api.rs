//! The API over real sockets, with the crate `issuer` as issuer and `credentials::present` as wallet.

mod changes;
mod described;
mod instances;
mod limits;
mod sessions;
mod settings;
mod stateless;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use credentials::Item;
use credentials::dcql::{Query, VpToken};
use credentials::openid4vp::{Answer, Link, Request};
use credentials::present::{Challenge, Presentable};
use crypto::es256::SoftwareKey;
use issuer::{Authority, Content, DOC_TYPE, Signer, VCT};
use net::outbound::Options;
use reqwest::{Client, Method, RequestBuilder};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use verifier::{Running, Settings, SettingsError, Verifier};

const SHOP: &str = "token-of-the-shop-0123";
const BANK: &str = "token-of-the-bank-0123";
const IDENTITY: &str = "identity = { cert = 'access.pem', key = 'access.key' }\n";
const PATIENCE: Duration = Duration::from_secs(30);

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// A business with its files, and the issuer that it trusts.
struct Business {
    dir: TempDir,
    authority: Authority,
    issuer: Signer,
}

impl Business {
    fn new() -> Self {
        let authority = Authority::new("Root").unwrap();
        let issuer = authority.certify("Issuer", "issuer.example").unwrap();
        let business = Self { dir: TempDir::new().unwrap(), authority, issuer };
        business.write("anchor.pem", business.authority.pem());
        business.write("shop.token", format!("{SHOP}\n"));
        business.write("bank.token", BANK);
        business.certify("access");
        business
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let file = self.dir.path().join(name);
        fs::write(&file, content).unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(0o600)).unwrap();
    }

    /// Writes `NAME.pem` and `NAME.key`.
    fn certify(&self, name: &str) {
        let signer = self.authority.certify("Shop", "127.0.0.1").unwrap();
        self.write(&format!("{name}.pem"), signer.certificate_pem);
        self.write(&format!("{name}.key"), signer.key_pem.expose());
    }

    fn settings(&self, more: &str) -> Result<Settings, SettingsError> {
        let text = format!(
            "listen = '127.0.0.1:0'
             callers = {{ shop = 'shop.token', bank = 'bank.token' }}
             anchors = [{{ file = 'anchor.pem', types = ['*'] }}]
             {more}"
        );
        Settings::parse(&text, self.dir.path())
    }

    async fn start(&self, more: &str) -> (Running, Api) {
        let running = Verifier::new(self.settings(more).unwrap()).unwrap().start().await.unwrap();
        let api = self.api(running.url());
        (running, api)
    }

    /// A client with a connection for each request.
    fn api(&self, url: &str) -> Api {
        let ca = self.authority.pem();
        let options = Options { ca_pem: Some(ca.as_bytes()), timeout: PATIENCE, proxy: None };
        let http = options.build(|_| false, |builder| builder.pool_max_idle_per_host(0)).unwrap();
        Api { url: url.into(), token: SHOP, http }
    }

    fn wallet(&self) -> Wallet {
        Wallet::of(&self.issuer, issuer::specimen(), None)
    }
}

/// Holds the same claims as SD-JWT VC and as mdoc.
struct Wallet {
    key: SoftwareKey,
    held: [Presentable; 2],
}

impl Wallet {
    fn of(signer: &Signer, claims: Value, status: Option<(String, u64)>) -> Self {
        let key = SoftwareKey::generate(&mut rand::rng());
        let content = |credential_type: &str| Content {
            issuer: "https://issuer.example".into(),
            credential_type: credential_type.into(),
            claims: claims.clone(),
            holder: *key.public(),
            validity_s: now_s() - 60..now_s() + 3_600,
            status: status.clone(),
        };
        let files = [
            signer.sd_jwt(&content(VCT)).unwrap().into(),
            signer.mdoc(&content(DOC_TYPE)).unwrap(),
        ];
        let held = files.map(|file| {
            Presentable::of(&Item::read_each("", &file).unwrap().remove(0).unwrap()).unwrap()
        });
        Self { key, held }
    }

    fn present(&self, query: &Query, challenge: &Challenge<'_>) -> VpToken {
        let presentations = query.credentials().iter().map(|asked| {
            let selection = self.held.iter().find_map(|held| held.select(asked).ok()).unwrap();
            let unsigned = selection.prepare(challenge, now_s());
            let signature = self.key.sign(&mut rand::rng(), unsigned.message()).unwrap();
            (asked.id().to_owned(), vec![unsigned.finish(&signature)])
        });
        presentations.collect()
    }

    fn answer(&self, request: &Request) -> Answer {
        let (audience, nonce) = (&request.client_id, &request.nonce);
        let challenge = Challenge { audience, nonce, transcript: &request.transcript() };
        Answer::Presentations(self.present(&request.query, &challenge))
    }
}

/// A query for these claims of the SD-JWT VC.
fn asking(claims: &[&str]) -> Value {
    let claims: Value = claims.iter().map(|name| json!({"path": [name]})).collect();
    let meta = json!({"vct_values": [VCT]});
    json!({"credentials": [{"id": "pid", "format": "dc+sd-jwt", "meta": meta, "claims": claims}]})
}

/// A query for the given name in the SD-JWT VC, and the family name in the mdoc.
fn asking_both() -> Value {
    let mut query = asking(&["given_name"]);
    query["credentials"].as_array_mut().unwrap().push(json!({
        "id": "mdoc",
        "format": "mso_mdoc",
        "meta": {"doctype_value": DOC_TYPE},
        "claims": [{"path": [DOC_TYPE, "family_name"]}],
    }));
    query
}

/// The HTTP status and the JSON of an answer.
type Reply = (u16, Value);

async fn send(request: RequestBuilder) -> Reply {
    let answer = crate::send_documented(request).await;
    (answer.status.as_u16(), serde_json::from_slice(&answer.body).unwrap_or_default())
}

/// The status with the reason of a result, or the code of a refusal: `200 ok`, `404 not_found`, `202 pending`.
fn gist((status, body): Reply) -> String {
    let word = ["reason", "code", "result"].iter().find_map(|name| body[name].as_str());
    format!("{status} {}", word.unwrap_or_default()).trim().to_owned()
}

#[derive(Clone)]
struct Api {
    url: String,
    token: &'static str,
    http: Client,
}

impl Api {
    fn call(&self, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("{}{path}", self.url)).bearer_auth(self.token)
    }

    async fn post(&self, path: &str, body: &Value) -> Reply {
        send(self.call(Method::POST, path).body(body.to_string())).await
    }

    async fn create(&self, body: Value) -> Value {
        let (status, created) = self.post("/v1/verifications", &body).await;
        assert_eq!(status, 201, "{created}");
        created
    }

    async fn ask(&self) -> Value {
        self.create(json!({"dcql_query": asking(&["given_name"])})).await
    }

    async fn result(&self, created: &Value, parameters: &str) -> Reply {
        send(self.call(Method::GET, &format!("{}?{parameters}", result_path(created)))).await
    }

    /// Follows the link as a wallet does.
    async fn open(&self, created: &Value) -> Request {
        let link = Link::parse(created["link"].as_str().unwrap()).unwrap();
        let mut fetched = None;
        if let Some(uri) = link.request_uri() {
            let answer = net::outbound::send(self.http.get(uri)).await.unwrap();
            assert_eq!(answer.headers["content-type"], "application/oauth-authz-req+jwt");
            assert_eq!(answer.headers["access-control-allow-origin"], "*");
            fetched = Some(answer.body);
        }
        link.read(fetched.as_deref(), now_s()).unwrap().request
    }

    async fn respond(&self, request: &Request, answer: &Answer) -> Reply {
        let form = request.respond(&mut rand::rng(), answer).unwrap();
        send(self.http.post(&request.response_uri).body(form)).await
    }

    async fn present(&self, wallet: &Wallet, created: &Value) -> Reply {
        let request = self.open(created).await;
        self.respond(&request, &wallet.answer(&request)).await
    }

    /// Begins to wait for a result on a bare connection. Returns after a later call for it has been answered.
    async fn begin_wait(&self, created: &Value) -> TcpStream {
        let mut stream = TcpStream::connect(&self.url["http://".len()..]).await.unwrap();
        let request = format!(
            "GET {}?wait=60 HTTP/1.1\r\nhost: a\r\nconnection: close\r\nauthorization: Bearer {SHOP}\r\n\r\n",
            result_path(created)
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        assert_eq!(gist(self.result(created, "").await), "202 pending");
        stream
    }

    /// Waits for a result, hangs up, and returns when the verifier has closed the connection too.
    async fn hang_up(&self, created: &Value) {
        let mut stream = self.begin_wait(created).await;
        stream.shutdown().await.unwrap();
        assert_eq!(read_all(stream).await, "");
    }
}

fn result_path(created: &Value) -> String {
    format!("/v1/verifications/{}", created["id"].as_str().unwrap())
}

async fn read_all(mut stream: TcpStream) -> String {
    let mut text = String::new();
    tokio::time::timeout(PATIENCE, stream.read_to_string(&mut text)).await.unwrap().unwrap();
    text
}

fn has_metric(running: &Running, sample: &str) -> bool {
    let sample = format!("holdfast_verifier_{sample}");
    running.metrics().prometheus().unwrap().lines().any(|line| line == sample)
}
