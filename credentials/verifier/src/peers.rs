//! Other instances behind the same load balancer.
//!
//! An id begins with the name of the instance that has the session. Any other instance forwards the request to the
//! URL that its settings give for that name, with the caller's own token, so instances need no secret between them. A
//! forwarded request has a mark, and is never forwarded again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, Method, StatusCode};
use net::outbound::{self, Answer, Options};
use reqwest::{Body, Client, RequestBuilder, Url};
use tokio_util::sync::CancellationToken;

use crate::files::{self, SettingsError};
use crate::input::{self, WAIT_MAX_S};
use crate::metrics::Metrics;
use crate::refusal::Refusal;
use crate::settings::Settings;

const FORWARDED: &str = "holdfast-forwarded";
/// With this header, a peer answers 204 in place of a result, and keeps it.
pub(crate) const ONLY_WAIT: &str = "holdfast-only-wait";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone)]
pub(crate) struct Peers {
    /// The beginning of this instance's ids. It is empty without peers.
    pub(crate) prefix: String,
    others: Arc<BTreeMap<String, Peer>>,
}

#[derive(Clone)]
pub(crate) struct Peer {
    url: String,
    client: Client,
    metrics: Arc<Metrics>,
}

impl Peers {
    pub(crate) fn new(settings: &Settings, metrics: &Arc<Metrics>) -> Result<Self, SettingsError> {
        let (urls, own) = (&settings.peers.urls, &settings.instance);
        if urls.is_empty() {
            return Ok(Self { prefix: String::new(), others: Arc::default() });
        }
        let (client, mut others) = (client(settings)?, BTreeMap::new());
        for (name, url) in urls {
            let is_plain = |url: Url| url.scheme() == "http" && settings.behind_proxy;
            let problem = if !is_name(name) {
                "the name may have only letters, digits, `-`, `_` and `.`".to_owned()
            } else if outbound::parse_url(url).is_none() && !Url::parse(url).is_ok_and(is_plain) {
                format!("must be {}; behind_proxy allows any http:// URL", outbound::URL_RULE)
            } else {
                let url = url.trim_end_matches('/').into();
                let peer = Peer { url, client: client.clone(), metrics: metrics.clone() };
                others.insert(name.clone(), peer);
                continue;
            };
            return Err(SettingsError::new(format_args!("peers.urls.{name}"), problem));
        }
        others.remove(own).ok_or_else(|| {
            let problem = format!("lacks this instance, {own:?}; add it, or rename the instance");
            SettingsError::new("peers.urls", problem)
        })?;
        Ok(Self { prefix: format!("{own}."), others: Arc::new(others) })
    }

    pub(crate) fn is_alone(&self) -> bool {
        self.others.is_empty()
    }

    /// The other instance that has the session in the request's path, unless the request was forwarded.
    pub(crate) fn owner(&self, request: &Request) -> Option<&Peer> {
        let id = input::last_segment(request.uri());
        let is_forwardable = is_name(id) && !request.headers().contains_key(FORWARDED);
        self.others.get(id.rsplit_once('.')?.0).filter(|_| is_forwardable)
    }

    /// Posts a request to all other instances in the background, unless it came from one of them.
    pub(crate) fn broadcast(&self, path: &'static str, headers: &HeaderMap, body: Vec<u8>) {
        for peer in self.others.values().filter(|_| !headers.contains_key(FORWARDED)) {
            let request = peer.request(Method::POST, path, headers).body(body.clone());
            let (peer, request) = (peer.clone(), request.timeout(3 * CONNECT_TIMEOUT));
            tokio::spawn(async move { peer.send(request).await });
        }
    }
}

impl Peer {
    /// Relays a request and its answer. Dropping the future closes the connection, so the peer sees a caller hang up.
    pub(crate) async fn forward(&self, request: Request) -> Result<Response, Refusal> {
        let (parts, body) = request.into_parts();
        let path = parts.uri.path_and_query().map_or("", |path| path.as_str());
        let mut request = self.request(parts.method.clone(), path, &parts.headers);
        if parts.method == Method::POST {
            // The body is streamed: the peer knows the session, and applies the limits.
            request = request.body(Body::wrap_stream(body.into_data_stream()));
            if let Some(length) = parts.headers.get(CONTENT_LENGTH) {
                request = request.header(CONTENT_LENGTH, length);
            }
        }
        self.relay(request).await
    }

    /// Relays a call for a result. Returns `None` if `shutdown` ends the wait. It never ends the delivery, because the
    /// peer has then deleted the result.
    pub(crate) async fn fetch_result(
        &self,
        request: Request,
        shutdown: &CancellationToken,
    ) -> Option<Result<Response, Refusal>> {
        if input::wait(request.uri()).is_ok_and(|wait| !wait.is_zero()) {
            let path = request.uri().path_and_query().map_or("", |path| path.as_str());
            let waiting = self.request(Method::GET, path, request.headers()).header(ONLY_WAIT, 1);
            let answer = shutdown.run_until_cancelled(self.relay(waiting)).await?;
            if !answer.as_ref().is_ok_and(|it| it.status() == StatusCode::NO_CONTENT) {
                return Some(answer);
            }
        }
        Some(self.forward(request).await)
    }

    async fn relay(&self, request: RequestBuilder) -> Result<Response, Refusal> {
        let mut answer = self.send(request).await.ok_or_else(|| {
            let message = "the instance with this verification does not answer; retry";
            Refusal::new(StatusCode::BAD_GATEWAY, "peer_unreachable", message)
        })?;
        let headers = [CONTENT_TYPE, RETRY_AFTER].into_iter();
        let headers = headers.filter_map(|name| Some((name.clone(), answer.headers.remove(name)?)));
        Ok((answer.status, headers.collect::<HeaderMap>(), answer.body).into_response())
    }

    fn request(&self, method: Method, path: &str, headers: &HeaderMap) -> RequestBuilder {
        let request = self.client.request(method, format!("{}{path}", self.url));
        let tokens = headers.get(AUTHORIZATION).into_iter();
        tokens.fold(request.header(FORWARDED, 1), |all, token| all.header(AUTHORIZATION, token))
    }

    async fn send(&self, request: RequestBuilder) -> Option<Answer> {
        let answer = outbound::send(request).await;
        let outcome = if answer.is_ok() { "answered" } else { "failed" };
        self.metrics.forwards.get_or_create(&[("outcome", outcome)]).inc();
        answer.inspect_err(|error| tracing::debug!(peer = self.url, %error, "forward failed")).ok()
    }
}

fn is_name(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

/// A client that uses no proxy, because requests carry tokens and claims.
fn client(settings: &Settings) -> Result<Client, SettingsError> {
    let peers = &settings.peers;
    let ca = peers
        .ca
        .as_ref()
        .map(|file| files::read_authorities("peers.ca", &settings.base.join(file)));
    // Without TLS, the system needs no authorities.
    let is_plain = peers.urls.values().all(|url| url.starts_with("http:"));
    let ca = ca.transpose()?.or(is_plain.then(Vec::new));
    let timeout = Duration::from_secs(WAIT_MAX_S) + 2 * CONNECT_TIMEOUT;
    Options { ca_pem: ca.as_deref(), timeout, proxy: None }
        .build(
            |_| false,
            |builder| {
                builder.no_proxy().connect_timeout(CONNECT_TIMEOUT).pool_max_idle_per_host(64)
            },
        )
        .map_err(|problem| SettingsError::new("peers.ca", problem))
}
