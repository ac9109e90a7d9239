//! An S3 bucket: its connection, and the requests for which `object_store` has no call.
//!
//! Not every server enforces `If-None-Match`. Ceph ignores it in buckets with Object Lock, and Swift before 2.36
//! answers 501. So each process probes a bucket once, by writing the file `probe` over itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::BoxError;
use axum::http::{Method, Request, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use net::outbound::{self, Answer, Options};
use node::error::with_causes;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, AwsAuthorizer};
use object_store::client::{
    ClientConfigKey, ClientOptions, HttpClient, HttpConnector, HttpRequestBody,
};
use object_store::path::Path;
use object_store::signer::Signer;
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use types::hash::sha256;

const TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_FOR: Duration = Duration::from_secs(10);
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// Whether conditions are enforced, by the location of the archive.
static PROBED: Mutex<BTreeMap<String, bool>> = Mutex::const_new(BTreeMap::new());

/// Gives `object_store` the clients of [`outbound`], also for the services that hand out credentials.
#[derive(Debug)]
struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = connect(|key| options.get_config_value(&key));
        client
            .map(HttpClient::new)
            .map_err(|error| object_store::Error::Generic { store: "S3", source: error.into() })
    }
}

fn connect(option: impl Fn(ClientConfigKey) -> Option<String>) -> Result<reqwest::Client, String> {
    let time =
        |key| option(key).and_then(|text| humantime::parse_duration(&text).ok()).unwrap_or(TIMEOUT);
    let is_on = |key| {
        option(key)
            .is_some_and(|text| ["1", "true", "on", "yes", "y"].contains(&&*text.to_lowercase()))
    };
    let options = Options {
        ca_pem: None,
        timeout: time(ClientConfigKey::Timeout),
        proxy: option(ClientConfigKey::ProxyUrl),
    };
    options.build(
        |_| false,
        |builder| {
            builder
                .connect_timeout(time(ClientConfigKey::ConnectTimeout))
                .https_only(!is_on(ClientConfigKey::AllowHttp))
                .tls_danger_accept_invalid_certs(is_on(ClientConfigKey::AllowInvalidCertificates))
        },
    )
}

/// The key of a file, and the id of one of its versions; `None` for a delete marker, which hides the file.
type Version = (String, Option<String>);

/// A bucket.
pub(crate) struct Bucket {
    pub(super) store: Arc<AmazonS3>,
    client: reqwest::Client,
    region: String,
}

impl Bucket {
    pub(super) fn new(settings: AmazonS3Builder) -> Result<Self, String> {
        let client = connect(|key| settings.get_config_value(&AmazonS3ConfigKey::Client(key)))?;
        let region = settings
            .get_config_value(&AmazonS3ConfigKey::Region)
            .unwrap_or_else(|| "us-east-1".into());
        let store =
            settings.with_http_connector(Connector).build().map_err(|error| with_causes(&error))?;
        Ok(Self { store: Arc::new(store), client, region })
    }

    /// Sends a signed request that may be repeated. Repeats it without an answer, after a conflict with an earlier
    /// attempt, and after an error of the server.
    pub(crate) async fn send(
        &self,
        method: Method,
        path: &Path,
        query: Option<&str>,
        headers: &[(&str, String)],
        body: Bytes,
    ) -> Result<Answer, BoxError> {
        let (until, mut pause) = (Instant::now() + RETRY_FOR, FIRST_PAUSE);
        loop {
            let sent = self.send_once(method.clone(), path, query, headers, body.clone()).await;
            let is_final =
                |answer: &Answer| !matches!(answer.status.as_u16(), 409 | 500 | 502..=504);
            if sent.as_ref().is_ok_and(is_final) || Instant::now() + pause > until {
                return sent;
            }
            sleep(pause).await;
            pause *= 2;
        }
    }

    /// A body goes with its checksum, which buckets with Object Lock require.
    async fn send_once(
        &self,
        method: Method,
        path: &Path,
        query: Option<&str>,
        headers: &[(&str, String)],
        body: Bytes,
    ) -> Result<Answer, BoxError> {
        // The library reveals the address of a file only in a presigned URL.
        let mut url = self.store.signed_url(method.clone(), path, TIMEOUT).await?;
        url.set_query(query);
        let checksum = (method == Method::PUT)
            .then(|| ("x-amz-checksum-sha256", BASE64.encode(sha256([&body[..]]))));
        let request = headers.iter().chain(&checksum).fold(
            Request::builder().method(&method).uri(url.as_str()),
            |request, (name, value)| request.header(*name, value),
        );
        let mut request = request.body(HttpRequestBody::from(body.clone()))?;
        let credential = self.store.credentials().get_credential().await?;
        AwsAuthorizer::new(&credential, "s3", &self.region).try_authorize(&mut request, None)?;
        Ok(outbound::send(
            self.client.request(method, url).headers(request.headers().clone()).body(body),
        )
        .await?)
    }

    /// Whether the server refuses to replace a file under `If-None-Match`. `name` is the location of the archive.
    pub(super) async fn enforces_conditions(
        &self,
        name: &str,
        probe: &Path,
    ) -> Result<bool, BoxError> {
        let mut probed = PROBED.lock().await;
        if let Some(known) = probed.get(name) {
            return Ok(*known);
        }
        let (condition, mut enforces) = ([("if-none-match", "*".to_owned())], false);
        for _ in 0..2 {
            let content =
                Bytes::from_static(b"Holdfast tests conditional writes with this file.\n");
            match self.send(Method::PUT, probe, None, &condition, content).await?.status {
                StatusCode::PRECONDITION_FAILED => enforces = true,
                StatusCode::NOT_IMPLEMENTED => {}
                status if status.is_success() => continue,
                status => return Err(format!("the server answered {status}").into()),
            }
            break;
        }
        probed.insert(name.to_owned(), enforces);
        Ok(enforces)
    }

    /// Every version and delete marker below a prefix. None if the server has no versions.
    pub(super) async fn versions(&self, prefix: &str) -> Result<Vec<Version>, BoxError> {
        let (mut versions, mut after) = (Vec::new(), None::<[String; 2]>);
        loop {
            let markers = ["key-marker", "version-id-marker"].into_iter();
            let markers = Vec::from_iter(markers.zip(after.clone().into_iter().flatten()));
            let query = form_urlencoded::Serializer::new(String::new())
                .extend_pairs([("versions", ""), ("prefix", prefix)])
                .extend_pairs(markers)
                .finish()
                .replace('+', "%20");
            let answer =
                self.send(Method::GET, &Path::default(), Some(&query), &[], Bytes::new()).await?;
            match answer.status {
                StatusCode::OK => {}
                StatusCode::NOT_IMPLEMENTED => return Ok(versions),
                status => {
                    return Err(
                        format!("{status}; the credentials need s3:ListBucketVersions").into()
                    );
                }
            }
            let page: VersionPage = quick_xml::de::from_reader(&answer.body[..])?;
            versions.extend(page.version.into_iter().map(|it| (it.key, Some(it.version_id))));
            versions.extend(page.delete_marker.into_iter().map(|it| (it.key, None)));
            let next = Some([page.next_key_marker, page.next_version_id_marker]);
            if !page.is_truncated {
                return Ok(versions);
            }
            if std::mem::replace(&mut after, next) == after {
                return Err("the server repeats a page of its list".into());
            }
        }
    }
}

/// An answer of `ListObjectVersions`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct VersionPage {
    is_truncated: bool,
    #[serde(default)]
    next_key_marker: String,
    #[serde(default)]
    next_version_id_marker: String,
    #[serde(default)]
    version: Vec<ListedVersion>,
    #[serde(default)]
    delete_marker: Vec<ListedVersion>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListedVersion {
    key: String,
    version_id: String,
}
