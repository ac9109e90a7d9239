//! Starts a verifier: its ports, its routes and its background tasks.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use axum::Router;
use axum::extract::State;
use axum::middleware::map_response_with_state;
use axum::response::Response;
use axum::routing::get;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderValue, StatusCode};
use net::listener::{self, ConnectionLimits};
use net::metrics::Registry;
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::files::SettingsError;
use crate::lists::{self, Lists};
use crate::metrics::Metrics;
use crate::peers::Peers;
use crate::refusal::{Code, Refusal};
use crate::report::TrustItem;
use crate::running::Running;
use crate::service::{Parties, Service};
use crate::sessions::Sessions;
use crate::settings::Settings;
use crate::{api, certificates, wallets};

const SWEEP_INTERVAL: Duration = Duration::from_millis(500);
/// Connections that wait to be accepted. After a restart, all devices come back at once.
const BACKLOG: u32 = 4096;

/// A verifier whose settings and files are checked, and that has not started yet.
pub struct Verifier {
    settings: Settings,
    service: Service,
    tls: Option<Arc<ArcSwap<ServerConfig>>>,
    registry: Registry,
    report: Vec<TrustItem>,
}

impl Verifier {
    /// Checks the settings and reads the files that they name. It writes nothing, and opens no connection.
    pub fn new(settings: Settings) -> Result<Self, SettingsError> {
        settings.check()?;
        let Settings { base, limits, .. } = &settings;
        let (mut registry, mut report) = (Registry::default(), Vec::new());
        let (metrics, shutdown) = (Metrics::new(&mut registry), CancellationToken::new());
        let tls = settings.tls.as_ref().map(|files| certificates::tls(files, base, &mut report));
        let tls = tls.transpose()?.map(|tls| Arc::new(ArcSwap::from_pointee(tls)));
        let parties = Parties::default().load(&settings, limits, &mut report)?;
        let lists = Lists::new(
            settings.of_lists(),
            lists::Metrics::new(&mut registry),
            &mut report,
            &shutdown,
        )?;
        let service = Service {
            public_url: String::new(),
            limits: *limits,
            parties: ArcSwap::from_pointee(parties),
            peers: Peers::new(&settings, &metrics)?,
            sessions: Sessions::new(Duration::from_secs(limits.result_s), metrics.clone()),
            lists: Arc::new(lists.into()),
            metrics,
            draining: shutdown.child_token(),
            shutdown,
        };
        Ok(Self { settings, service, tls, registry, report })
    }

    /// Describes all trust material. It fetches each list that the settings name once, and writes nothing.
    pub async fn check(mut self) -> Vec<TrustItem> {
        self.report.extend(self.service.lists.read().await.check().await);
        self.report
    }

    /// All metrics, with their descriptions.
    pub fn metrics(&self) -> &Registry {
        &self.registry
    }

    /// Opens the ports and the cache, and serves requests in the background.
    pub async fn start(self) -> Result<Running, SettingsError> {
        let port = bind("listen", self.settings.listen.0)?;
        self.start_on(port).await
    }

    /// As [`start`](Self::start), on an open port in place of the setting `listen`.
    pub async fn start_on(self, port: TcpListener) -> Result<Running, SettingsError> {
        let Self { settings, mut service, tls, registry, report } = self;
        service.metrics.publish(&report);
        let url = url_of(&port, if tls.is_some() { "https" } else { "http" })?;
        service.public_url =
            settings.public_url.as_ref().unwrap_or(&url).trim_end_matches('/').into();
        let (service, registry) = (Arc::new(service), Arc::new(registry));
        let shutdown = service.shutdown.clone();
        let guard = shutdown.clone().drop_guard();
        service.lists.read().await.start()?;

        let (mut main_port, mut background, mut metrics_url) =
            (JoinSet::new(), JoinSet::new(), None);
        if let Some(address) = settings.metrics_listen {
            let port = bind("metrics_listen", address)?;
            metrics_url = Some(url_of(&port, "http")?);
            let routes = metrics_routes(&registry).merge(probes(&service));
            let limits = ConnectionLimits { connections: 64, ..ConnectionLimits::PUBLIC };
            // This port stays open while the main port drains.
            background.spawn(listener::serve_plain(port, routes, CancellationToken::new(), limits));
        }
        let (routes, limits) = (routes(&service), connection_limits(&settings));
        main_port.spawn(match &tls {
            Some(tls) => listener::serve(port, tls.clone(), routes, shutdown, limits),
            None => listener::serve_plain(port, routes, shutdown, limits),
        });
        let swept = service.clone();
        background.spawn(async move {
            loop {
                tokio::time::sleep(SWEEP_INTERVAL).await;
                swept.sessions.sweep();
            }
        });
        tracing::info!(url, instance = settings.instance, "serving");
        Ok(Running {
            url,
            metrics_url,
            settings,
            tls,
            registry,
            service,
            shutdown: guard,
            main_port,
            _background: background,
        })
    }
}

fn bind(setting: &str, address: SocketAddr) -> Result<TcpListener, SettingsError> {
    let open = || -> io::Result<_> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    };
    open().map_err(|why| SettingsError::new(setting, format_args!("cannot open {address}: {why}")))
}

fn url_of(port: &TcpListener, scheme: &str) -> Result<String, SettingsError> {
    let address = port.local_addr().map_err(|error| SettingsError::new("listen", error))?;
    Ok(format!("{scheme}://{address}"))
}

fn connection_limits(settings: &Settings) -> ConnectionLimits {
    let (connections, each) =
        (settings.limits.connections, settings.limits.connections_per_address);
    // All clients of a proxy have its address.
    let is_shared = settings.behind_proxy || settings.listen.0.ip().is_loopback();
    let connections_per_address = if is_shared { connections } else { each };
    ConnectionLimits { connections, connections_per_address, ..ConnectionLimits::PUBLIC }
}

fn routes(service: &Arc<Service>) -> Router {
    let openapi = async || ([(CONTENT_TYPE, "application/json")], include_str!("openapi.json"));
    let unknown = async || {
        Refusal::new(StatusCode::NOT_FOUND, "not_found", "there is no such path; see /openapi.json")
    };
    api::routes()
        .merge(wallets::routes())
        .with_state(service.clone())
        .merge(lists::router(service.lists.clone(), service.peers.clone()))
        .merge(probes(service))
        .route("/openapi.json", get(openapi))
        .method_not_allowed_fallback(async || Refusal::wrong_method())
        .fallback(unknown)
        .layer(map_response_with_state(service.metrics.clone(), finish))
}

/// Counts a refusal, and keeps the response out of caches unless its route says otherwise.
async fn finish(State(metrics): State<Arc<Metrics>>, mut response: Response) -> Response {
    if let Some(&Code(code)) = response.extensions().get() {
        metrics.refusals.get_or_create(&[("code", code)]).inc();
        tracing::debug!(code, "request refused");
    }
    response.headers_mut().entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

fn probes(service: &Service) -> Router {
    // Without peers that forward them, the requests of open verifications must still come through the balancer.
    let shutdown = if service.peers.is_alone() { &service.shutdown } else { &service.draining };
    let ready = async |State(shutdown): State<CancellationToken>| match shutdown.is_cancelled() {
        false => (StatusCode::OK, "ready\n"),
        true => (StatusCode::SERVICE_UNAVAILABLE, "stopping\n"),
    };
    Router::new()
        .route("/livez", get(async || "alive\n"))
        .route("/readyz", get(ready))
        .with_state(shutdown.clone())
}

fn metrics_routes(registry: &Arc<Registry>) -> Router {
    let metrics = async |State(registry): State<Arc<Registry>>| {
        let text = registry.prometheus().map_err(|_| StatusCode::INTERNAL_SERVER_ERROR);
        ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text)
    };
    Router::new().route("/metrics", get(metrics)).with_state(registry.clone())
}
