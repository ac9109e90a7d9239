//! Connections to a node, direct or through an HTTP proxy.

use std::{env, error::Error, sync::Arc, time::Duration};

use http::{HeaderValue, StatusCode};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use rustls::ClientConfig;
use tls::{Connected, SetupError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::transport::Uri;

use crate::endpoint::Endpoint;
use crate::retry::Blocked;

/// Maximum size of the answer to `CONNECT`.
const ANSWER_BYTES_MAX: usize = 16 << 10;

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

    /// Opens a TLS connection to the node. `limit` applies to each step.
    pub(crate) async fn connect(self, config: Arc<ClientConfig>, limit: Duration) -> Connected {
        let Some(proxy) = self.proxy else {
            return tls::connect_within(self.origin, config, limit).await;
        };
        let uri = proxy.uri().clone();
        if uri.scheme_str() != Some("http") {
            return Err(SetupError(format!(
                "HTTPS_PROXY names {uri}, but only proxies with http:// are supported; \
                 NO_PROXY names hosts that need none"
            ))
            .into());
        }
        let address = (uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(80));
        let tunnel = async {
            let stream = tls::connect_any(address, limit, |stream| async { Ok(stream) }).await?;
            timeout(limit, open_tunnel(stream, &self.origin, proxy.basic_auth())).await?
        };
        match tunnel.await {
            Ok(stream) => timeout(limit, tls::handshake(stream, &self.host, config)).await?,
            Err(source) => Err(ProxyError { proxy: uri, source }.into()),
        }
    }
}

/// Sends `CONNECT`. The tunnel of hyper-util hides the status, which tells a refusal from an outage.
async fn open_tunnel(
    mut stream: TcpStream,
    origin: &Uri,
    password: Option<&HeaderValue>,
) -> Result<TcpStream, Box<dyn Error + Send + Sync>> {
    let target = origin.authority().ok_or("the endpoint has no host")?;
    let mut request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n");
    if let Some(password) = password {
        request += &format!("Proxy-Authorization: {}\r\n", password.to_str()?);
    }
    stream.write_all((request + "\r\n").as_bytes()).await?;
    let mut answer = Vec::new();
    while !answer.ends_with(b"\r\n\r\n") && answer.len() < ANSWER_BYTES_MAX {
        answer.push(stream.read_u8().await?);
    }
    let status = answer.split(u8::is_ascii_whitespace).nth(1).unwrap_or_default();
    let status = StatusCode::from_bytes(status)?;
    match Blocked::by(status) {
        Some(blocked) => Err(blocked.into()),
        None if status.is_success() => Ok(stream),
        None => Err(format!("it answers with HTTP status {status}").into()),
    }
}
