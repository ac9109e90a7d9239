//! TLS 1.3 connections to the cluster, as tonic channels.
//!
//! Either the given CA or the roots of the system are trusted. Early data is disabled, so that the network cannot
//! replay a request. TLS ends at the node, also through a proxy.

use std::sync::Arc;
use std::time::Duration;

use hyper_util::client::proxy::matcher::Matcher;
use rustls::{ClientConfig, client::Resumption};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use tls::ConfigError;
use tonic::transport::{Channel, Endpoint as TonicEndpoint, Uri};

use crate::endpoint::Endpoint;
use crate::error::Usage;

mod connection;
pub(crate) mod proxy;

pub use connection::Connection;

/// Interval of HTTP/2 keep-alive pings on idle connections.
const KEEP_ALIVE: Duration = Duration::from_secs(10);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);
const TICKETS_MAX: usize = 16;

/// TLS settings: the trusted CA and the optional client certificate.
#[derive(Clone)]
pub struct Trust {
    config: Arc<ClientConfig>,
    proxies: Arc<Matcher>,
}

impl Trust {
    /// Trusts only the CA certificates in `ca_pem`. The client presents no certificate. Fails with
    /// [`Usage::Authority`] if `ca_pem` contains no usable certificate.
    pub fn from_pem(ca_pem: &[u8]) -> Result<Self, Usage> {
        Self::new(ca_pem, None)
    }

    /// Trusts the root certificates of the operating system, for nodes with a publicly trusted certificate. Except on
    /// iOS, the variables `SSL_CERT_FILE` and `SSL_CERT_DIR` replace them. Fails with [`Usage::Authority`] if there
    /// are none.
    pub fn system() -> Result<Self, Usage> {
        let config = tls::system_config("this cluster")
            .ok_or(Usage::Authority("is not given, and the system has no root certificates"))?;
        Ok(Self { config, proxies: Arc::new(proxy::from_environment()) })
    }

    /// Like [`Trust::from_pem`], but presents a client certificate, which identifies an operator. Fails with
    /// [`Usage::Authority`] or [`Usage::Identity`] if an input is invalid.
    pub fn with_identity(ca_pem: &[u8], chain_pem: &[u8], key_pem: &[u8]) -> Result<Self, Usage> {
        let chain = CertificateDer::pem_slice_iter(chain_pem)
            .collect::<Result<Vec<_>, _>>()
            .map_err(|_| Usage::Identity("is not PEM"))?;
        let key = PrivateKeyDer::from_pem_slice(key_pem)
            .map_err(|_| Usage::Identity("has no private key in PEM"))?;
        Self::new(ca_pem, Some((chain, key)))
    }

    fn new(
        ca_pem: &[u8],
        identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
    ) -> Result<Self, Usage> {
        let authorities: Vec<_> = CertificateDer::pem_slice_iter(ca_pem)
            .collect::<Result<_, _>>()
            .map_err(|_| Usage::Authority("is not PEM"))?;
        let config = tls::client_config("this cluster", &authorities, identity).map_err(
            |error| match error {
                ConfigError::Authority(problem) => Usage::Authority(problem),
                ConfigError::Identity(_) => Usage::Identity("and its key do not belong together"),
            },
        )?;
        Ok(Self { config, proxies: Arc::new(proxy::from_environment()) })
    }

    /// Creates a channel that connects on first use and reconnects after a failure. It uses the proxy that
    /// `HTTPS_PROXY` named when this `Trust` was created, except for hosts in `NO_PROXY` and loopback addresses.
    /// Fails with [`Usage::Endpoint`] if the endpoint is not valid in a URI.
    pub fn channel(&self, endpoint: &Endpoint, timeout: Duration) -> Result<Channel, Usage> {
        Ok(self.connection(endpoint, timeout)?.channel())
    }

    /// Like [`Trust::channel`], for a [`Transport`](crate::Transport) that tells its channel binding.
    pub fn connection(&self, endpoint: &Endpoint, timeout: Duration) -> Result<Connection, Usage> {
        let refuse = |problem| Usage::Endpoint { url: endpoint.to_string(), problem };
        let origin: Uri = endpoint.to_string().parse().map_err(|_| refuse("it is no URI"))?;
        // With an `https` URI, tonic would insist on its own TLS, which cannot be configured like this one.
        let channel = TonicEndpoint::from_shared(format!("http://{}", endpoint.authority()))
            .map_err(|_| refuse("it is no URI"))?
            .origin(origin.clone())
            .tcp_nodelay(true)
            .http2_keep_alive_interval(KEEP_ALIVE)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
            .keep_alive_while_idle(true);
        // rustls keeps tickets by host, but a node accepts only its own, and nodes may share a host.
        let mut config = ClientConfig::clone(&self.config);
        config.resumption = Resumption::in_memory_sessions(TICKETS_MAX);
        let route = proxy::Route::to(endpoint, origin, &self.proxies);
        Ok(Connection::new(channel, route, config.into(), timeout))
    }
}

#[cfg(test)]
mod tests;
