//! TLS certificates between nodes.
//!
//! A peer's certificate names a machine, `spiffe://<cluster>/node/<name>`, and its data centre. Nodes check
//! this name instead of the address: addresses change, and with certificates for addresses, any holder of an
//! address could pose as any node.
//!
//! Connections use mutual TLS 1.3. After [`PeerTls::reload`] new connections use the new certificates;
//! existing connections keep the old ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig,
    SignatureScheme, version,
};

use crate::certificate::{ConnectionIdentity, IdentityKind, cross_ends_s, ends_s, root_ends_s};

/// A node's certificates, and the CA that its peers' certificates must be signed by. Clones share them.
#[derive(Clone)]
pub struct PeerTls {
    cluster: Arc<str>,
    current: Arc<ArcSwap<Current>>,
    server: Arc<ArcSwap<ServerConfig>>,
    public_ends_s: Arc<AtomicU64>,
}

/// The certificates in use, without the server's settings.
struct Current {
    own: Arc<ConnectionIdentity>,
    expiry: CertificateExpiry,
    client: Arc<ClientConfig>,
}

/// Expiry of a node's certificates and of its CA, in Unix seconds; 0 if it cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CertificateExpiry {
    pub node_ends_s: u64,
    pub authority_ends_s: u64,
    /// Of the cross-certificate that ends first; 0 if the node presents none.
    pub cross_ends_s: u64,
    /// Of the publicly trusted certificate; 0 if the node has none.
    pub public_ends_s: u64,
}

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("the node's certificate chain is empty")]
    NoCertificate,
    /// The certificate does not name a node of this cluster.
    #[error("the node's own certificate: {0}")]
    Own(String),
    #[error("read the certificates of the cluster's CA")]
    Roots(#[source] rustls::Error),
    /// The certificate or the key is invalid, or they do not match.
    #[error("use the node's certificate and key")]
    Key(#[source] rustls::Error),
    #[error("use the certificates of the cluster's CA")]
    Verifier(#[from] rustls::server::VerifierBuilderError),
}

impl PeerTls {
    /// Takes the CA's certificates, this node's certificate chain (leaf first) and its key. `cluster` is the
    /// trust domain in every certificate: `spiffe://<cluster>/…`.
    pub fn new(
        cluster: &str,
        roots: Vec<CertificateDer<'static>>,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Self, TlsError> {
        let (current, server) = build(cluster, roots, chain, key)?;
        Ok(PeerTls {
            cluster: cluster.into(),
            current: Arc::new(ArcSwap::from_pointee(current)),
            server: Arc::new(ArcSwap::from_pointee(server)),
            public_ends_s: Arc::default(),
        })
    }

    /// Replaces the certificates for new connections.
    ///
    /// [`TlsError`]. The old certificates then stay in use.
    pub fn reload(
        &self,
        roots: Vec<CertificateDer<'static>>,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<(), TlsError> {
        let (current, server) = build(&self.cluster, roots, chain, key)?;
        let before = self.own();
        if current.own.name != before.name || current.own.dc != before.dc {
            let problem = "it names another machine or data centre than before";
            return Err(TlsError::Own(problem.to_owned()));
        }
        self.current.store(Arc::new(current));
        self.server.store(Arc::new(server));
        Ok(())
    }

    /// TLS settings of the peer port.
    pub fn server(&self) -> Arc<ArcSwap<ServerConfig>> {
        self.server.clone()
    }

    /// TLS settings for connections to peers.
    pub fn client(&self) -> Arc<ClientConfig> {
        self.current.load().client.clone()
    }

    /// The cluster name in the certificates.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// The identity in this node's certificate.
    pub fn own(&self) -> Arc<ConnectionIdentity> {
        self.current.load().own.clone()
    }

    /// Expiry of the certificates in use.
    pub fn certificates(&self) -> CertificateExpiry {
        let public_ends_s = self.public_ends_s.load(Ordering::Relaxed);
        CertificateExpiry { public_ends_s, ..self.current.load().expiry }
    }

    /// Sets the expiry of the publicly trusted certificate. Nodes report it to each other, but never present it.
    pub fn set_public_expiry(&self, ends_s: u64) {
        self.public_ends_s.store(ends_s, Ordering::Relaxed);
    }
}

fn build(
    cluster: &str,
    roots: Vec<CertificateDer<'static>>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<(Current, ServerConfig), TlsError> {
    let leaf = chain.first().ok_or(TlsError::NoCertificate)?;
    let own = ConnectionIdentity::of(leaf).map_err(|error| TlsError::Own(error.to_string()))?;
    if own.cluster != cluster || own.kind != IdentityKind::Node || own.dc.is_empty() {
        return Err(TlsError::Own(format!(
            "it must name a node of this cluster (spiffe://{cluster}/node/NAME) and its data centre (subject OU)"
        )));
    }
    let expiry = CertificateExpiry {
        node_ends_s: ends_s(leaf),
        authority_ends_s: root_ends_s(&roots),
        cross_ends_s: cross_ends_s(&chain),
        public_ends_s: 0,
    };
    let mut store = RootCertStore::empty();
    for root in roots {
        store.add(root).map_err(TlsError::Roots)?;
    }
    let (store, provider) = (Arc::new(store), Arc::new(aws_lc_rs::default_provider()));

    let verifier = PeerVerifier {
        cluster: cluster.to_owned(),
        roots: store.clone(),
        provider: provider.clone(),
    };
    let mut client = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&version::TLS13])
        .map_err(TlsError::Key)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_auth_cert(chain.clone(), key.clone_key())
        .map_err(TlsError::Key)?;
    client.alpn_protocols = vec![b"h2".to_vec()];

    let clients = WebPkiClientVerifier::builder_with_provider(store, provider.clone()).build()?;
    let mut server = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&version::TLS13])
        .map_err(TlsError::Key)?
        .with_client_cert_verifier(clients)
        .with_single_cert(chain, key)
        .map_err(TlsError::Key)?;
    server.alpn_protocols = vec![b"h2".to_vec()];
    let (own, client) = (Arc::new(own), Arc::new(client));
    Ok((Current { own, expiry, client }, server))
}

/// Verifies a peer's certificate chain, dates and usage as usual, and that it names a node of the cluster
/// instead of a host name. The connecting code checks which node it is.
#[derive(Debug)]
struct PeerVerifier {
    cluster: String,
    roots: Arc<RootCertStore>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let parsed = ParsedCertificate::try_from(leaf)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &self.roots,
            intermediates,
            now,
            algorithms,
        )?;
        match ConnectionIdentity::of(leaf) {
            Ok(identity)
                if identity.kind == IdentityKind::Node && identity.cluster == self.cluster =>
            {
                Ok(ServerCertVerified::assertion())
            }
            _ => Err(CertificateError::NotValidForName.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("TLS 1.2 is not supported".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, cert, dss, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
