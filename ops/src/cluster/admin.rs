//! Connects to a node as operator, with mutual TLS.

use net::{
    ConnectionIdentity,
    certificate::{ends_s, root_ends_s},
};
use node::{
    error::FileError,
    expiry::{Holder, warning},
    files::{certificates, private_key},
};
use proto::admin::admin_client::AdminClient;
use rustls::{ClientConfig, RootCertStore};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tls::ConfigError;
use tonic::transport::{Channel, Endpoint, Uri};

/// Default deadline of an operator's request.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Paths of an operator's files.
#[derive(Clone, Debug)]
pub struct OperatorFiles {
    /// The cluster's CA certificate.
    pub ca: PathBuf,
    /// The operator's certificate.
    pub cert: PathBuf,
    /// Its key.
    pub key: PathBuf,
}

impl OperatorFiles {
    /// `ca.pem`, `STEM.pem` and `STEM.key` in the directory of a cluster. The first operator's stem is `operator`.
    pub(crate) fn of(dir: &Path, stem: &str) -> OperatorFiles {
        OperatorFiles {
            ca: dir.join("ca.pem"),
            cert: dir.join(format!("{stem}.pem")),
            key: dir.join(format!("{stem}.key")),
        }
    }

    /// Warnings if the operator's or the CA certificate expires soon. `dir` is the directory written by
    /// `holdfast cluster new`, as it appears in commands.
    pub fn expiry_warnings(&self, dir: &str) -> Vec<String> {
        let [chain, trusted] =
            [&self.cert, &self.ca].map(|file| certificates(file).unwrap_or_default());
        let own = chain.first().and_then(|own| {
            let name = ConnectionIdentity::of(own).ok()?.name;
            warning(Holder::Operator(&name), ends_s(own), dir)
        });
        let authority = warning(Holder::Authority, root_ends_s(&trusted), dir);
        own.into_iter().chain(authority).collect()
    }
}

/// Why a connection failed.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// A file or the endpoint cannot be used.
    #[error(transparent)]
    Usage(#[from] FileError),
    /// No node answers, or its certificate is not from this cluster.
    #[error("{endpoint} cannot be reached: {source}")]
    Unreachable {
        /// The endpoint.
        endpoint: String,
        /// The transport error.
        source: tonic::transport::Error,
    },
}

/// Creates the TLS client configuration of an operator.
///
/// # Errors
/// A file holds no certificate or key, or they do not match.
pub fn operator_tls(files: &OperatorFiles) -> Result<Arc<ClientConfig>, FileError> {
    tls_config(&files.ca, Some(files))
}

/// Creates a TLS client configuration that trusts this CA, with an operator's certificate or without.
///
/// # Errors
/// As [`operator_tls`].
pub fn tls_config(
    ca: &Path,
    operator: Option<&OperatorFiles>,
) -> Result<Arc<ClientConfig>, FileError> {
    let mut authorities = certificates(ca)?;
    // A bundle of CAs may have entries that TLS cannot use.
    authorities.retain(|it| RootCertStore::empty().add(it.clone()).is_ok());
    let identity = match operator {
        Some(files) => Some((certificates(&files.cert)?, private_key(&files.key)?)),
        None => None,
    };
    tls::client_config("this cluster", &authorities, identity).map_err(|error| {
        match (&error, operator) {
            (ConfigError::Identity(_), Some(files)) => FileError::new(&files.cert, error),
            _ => FileError::new(ca, error),
        }
    })
}

/// Connects to the admin service of one endpoint.
///
/// # Errors
/// The endpoint is malformed, no node answers, or its certificate is not from this cluster.
pub async fn connect(
    endpoint: &str,
    tls: Arc<ClientConfig>,
) -> Result<AdminClient<Channel>, ConnectError> {
    Ok(AdminClient::new(channel(endpoint, tls).await?))
}

/// Connects to one endpoint.
///
/// # Errors
/// As [`connect`].
pub async fn channel(endpoint: &str, tls: Arc<ClientConfig>) -> Result<Channel, ConnectError> {
    let uri = endpoint.parse::<Uri>().ok().filter(|uri| {
        uri.scheme_str() == Some("https") && uri.host().is_some() && uri.port().is_some()
    });
    let uri =
        uri.ok_or_else(|| FileError::at(endpoint, "not an endpoint; write https://HOST:PORT"))?;
    Endpoint::from(uri)
        .timeout(CALL_TIMEOUT)
        .connect_timeout(CONNECT_TIMEOUT)
        .connect_with_connector(tower::service_fn(move |uri| tls::connect(uri, tls.clone())))
        .await
        .map_err(|source| ConnectError::Unreachable { endpoint: endpoint.to_owned(), source })
}
