//! The TLS 1.3 client for gRPC that wallets, operator commands and nodes share.
//!
//! A client trusts either the given CAs or the roots of the system, never both. Early data is disabled, so that the
//! network cannot replay a request. A certificate of another CA or for another host fails with a [`SetupError`] that
//! names the remedy. With the feature `diagnosis`, which is the default, it also names the CAs.
//!
//! The SDK links this crate on phones, so it has no server and no HTTP client. Connections between nodes check node
//! names instead of host names, and are in `net`.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use std::{io, iter};

use hyper_util::rt::TokioIo;
use rustls::client::{Resumption, WantsClientCert};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{CertificateError, ClientConfig, ConfigBuilder, OtherError, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

mod addresses;
mod authority;
mod system;
mod verifier;

pub use addresses::connect_any;
use verifier::Verifier;

/// An open connection, or the reason why there is none, as the connectors of tonic return it.
pub type Connected = Result<TokioIo<TlsStream<TcpStream>>, Box<dyn Error + Send + Sync>>;

/// Why certificates cannot be used. The message continues a sentence that names the file.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The CA certificates are missing or invalid.
    #[error("{0}")]
    Authority(&'static str),
    /// The client's certificate and key do not match.
    #[error("cannot be used with its key: {0}")]
    Identity(rustls::Error),
}

/// A connection error that lasts until a setting changes, so that retries are useless.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct SetupError(pub String);

impl SetupError {
    /// Finds the setup error among the causes of an error.
    pub fn behind<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a Self> {
        iter::successors(Some(error), |&cause| cause.source()).find_map(|it| it.downcast_ref())
    }
}

/// Creates the settings of a client that trusts `authorities`, and presents the chain and key in `identity`.
/// A [`SetupError`] advises to "give the CA file of `server`".
pub fn client_config(
    server: &'static str,
    authorities: &[CertificateDer<'_>],
    identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
) -> Result<Arc<ClientConfig>, ConfigError> {
    let mut roots = RootCertStore::empty();
    if roots.add_parsable_certificates(authorities.iter().cloned()).1 > 0 {
        return Err(ConfigError::Authority("holds something that is not a certificate"));
    }
    let provider = Arc::new(aws_lc_rs::default_provider());
    let inner =
        verifier::webpki(roots, &provider).ok_or(ConfigError::Authority("holds no certificate"))?;
    let trusted = Some(authorities.iter().filter_map(authority::Authority::of).collect());
    let builder = builder(provider, Verifier { server, inner, trusted });
    Ok(for_http2(match identity {
        Some((chain, key)) => {
            builder.with_client_auth_cert(chain, key).map_err(ConfigError::Identity)?
        }
        None => builder.with_no_client_auth(),
    }))
}

/// Like [`client_config`], but trusts the roots of the system and presents no certificate. Returns `None` if the system
/// has no roots. Except on iOS, the variables `SSL_CERT_FILE` and `SSL_CERT_DIR` replace them.
pub fn system_config(server: &'static str) -> Option<Arc<ClientConfig>> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = Verifier { server, inner: system::verifier(&provider)?, trusted: None };
    Some(for_http2(builder(provider, verifier).with_no_client_auth()))
}

/// Like [`system_config`], but for HTTP/1.1 with web servers. It also speaks TLS 1.2 if rustls is built with it, and
/// resumes no session, because a ticket would link two connections.
pub fn web_config() -> Option<Arc<ClientConfig>> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let inner = system::verifier(&provider)?;
    let verifier = Verifier { server: "this server in SSL_CERT_FILE", inner, trusted: None };
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .ok()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    config.resumption = Resumption::disabled();
    Some(Arc::new(config))
}

fn builder(
    provider: Arc<CryptoProvider>,
    verifier: Verifier,
) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("the provider speaks TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
}

fn for_http2(mut config: ClientConfig) -> Arc<ClientConfig> {
    config.alpn_protocols = vec![b"h2".to_vec()];
    Arc::new(config)
}

/// Connects to the host and port of `uri` directly, without a proxy.
pub async fn connect(uri: http::Uri, config: Arc<ClientConfig>) -> Connected {
    connect_within(uri, config, Duration::MAX).await
}

/// Like [`connect`], with the `limit` of [`connect_any`].
pub async fn connect_within(
    uri: http::Uri,
    config: Arc<ClientConfig>,
    limit: Duration,
) -> Connected {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let name = host.to_owned();
    let greet = move |tcp| async move { handshake(tcp, &name, config).await };
    connect_any((host, uri.port_u16().unwrap_or_default()), limit, greet).await
}

/// Starts TLS on a connection that leads to `host`.
pub async fn handshake(tcp: TcpStream, host: &str, config: Arc<ClientConfig>) -> Connected {
    tcp.set_nodelay(true)?;
    let name = ServerName::try_from(host.to_owned())?;
    match TlsConnector::from(config).connect(name, tcp).await {
        Ok(stream) => Ok(TokioIo::new(stream)),
        Err(error) => Err(setup_error(&error).map_or_else(|| error.into(), Into::into)),
    }
}

/// Extracts the verifier's error from the handshake errors around it.
fn setup_error(error: &io::Error) -> Option<SetupError> {
    match error.get_ref()?.downcast_ref()? {
        rustls::Error::InvalidCertificate(CertificateError::Other(OtherError(cause))) => {
            cause.downcast_ref().cloned()
        }
        _ => None,
    }
}
