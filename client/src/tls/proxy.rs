//! Connections to a node, direct or through an HTTP proxy.

use std::{env, error::Error, sync::Arc};

use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tls::{Connected, SetupError};
use tokio::net::TcpStream;
use tonic::transport::Uri;
use tower::ServiceExt;

use crate::endpoint::Endpoint;

/// Reads the proxy settings from `HTTPS_PROXY` and `NO_PROXY`. Lower-case names take precedence, as in curl.
pub(crate) fn from_environment() -> Matcher {
    let value = |name: &str| {
        let names = [name.to_ascii_lowercase(), name.to_owned()];
        let values = names.iter().filter_map(|name| env::var(name).ok());
        values.into_iter().find(|value| !value.is_empty()).unwrap_or_default()
    };
    Matcher::builder().https(value("HTTPS_PROXY")).no(value("NO_PROXY")).build()
}

/// Address of a node and the proxy that leads to it.
#[derive(Clone)]
pub(crate) struct Route {
    host: String,
    origin: Uri,
    proxy: Option<Intercept>,
}

/// The connection through a proxy failed.
#[derive(Debug, thiserror::Error)]
#[error("through the proxy {proxy} (HTTPS_PROXY; NO_PROXY names hosts that need none)")]
struct ProxyError {
    proxy: Uri,
    source: Box<dyn Error + Send + Sync>,
}

impl Route {
    /// `origin` is the endpoint as a URI.
    pub(crate) fn to(endpoint: &Endpoint, origin: Uri, proxies: &Matcher) -> Self {
        let proxy = proxies.intercept(&origin).filter(|_| !endpoint.is_loopback());
        Self { host: endpoint.host().to_owned(), origin, proxy }
    }

    #[cfg(test)]
    pub(super) fn is_proxied(&self) -> bool {
        self.proxy.is_some()
    }

    /// Opens a TLS connection to the node.
    pub(crate) async fn connect(self, config: Arc<ClientConfig>) -> Connected {
        let Some(proxy) = self.proxy else { return tls::connect(self.origin, config).await };
        let uri = proxy.uri().clone();
        if uri.scheme_str() != Some("http") {
            return Err(SetupError(format!(
                "HTTPS_PROXY names {uri}, but only proxies with http:// are supported; \
                 NO_PROXY names hosts that need none"
            ))
            .into());
        }
        let mut tunnel = Tunnel::new(uri.clone(), tower::service_fn(connect_to_proxy));
        if let Some(password) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(password.clone());
        }
        match tunnel.oneshot(self.origin).await {
            Ok(stream) => tls::handshake(stream.into_inner(), &self.host, config).await,
            Err(error) => Err(ProxyError { proxy: uri, source: error.into() }.into()),
        }
    }
}

async fn connect_to_proxy(proxy: Uri) -> std::io::Result<TokioIo<TcpStream>> {
    let host = proxy.host().unwrap_or_default().trim_matches(['[', ']']);
    TcpStream::connect((host, proxy.port_u16().unwrap_or(80))).await.map(TokioIo::new)
}
