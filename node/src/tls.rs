//! Loads certificates and builds the TLS configuration of the public and the peer listener.
//!
//! The public port accepts connections without a server name (SNI), because clients may use addresses.

mod by_name;

use crate::{
    config::Config,
    error::{FileError, with_causes},
    files::{certificates, check_secret, private_key},
    settings::Tls,
};
use arc_swap::ArcSwap;
use by_name::{ByName, PublicCertificate};
use net::{PeerTls, TlsError, listener::ClientTrust};
use rustls::{
    CertificateError, RootCertStore, ServerConfig, crypto::aws_lc_rs, server::WebPkiClientVerifier,
    sign::CertifiedKey, version,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use std::{collections::BTreeSet, error::Error, sync::Arc};
use x509_parser::{error::X509Error, parse_x509_certificate};

/// The certificates in use. Clones share them.
#[derive(Clone)]
pub(crate) struct Certificates {
    /// Mutual TLS between nodes.
    pub(crate) peer: PeerTls,
    /// TLS for clients and operators. Client certificates are optional and verified if present.
    pub(crate) public: Arc<ArcSwap<ServerConfig>>,
    /// Check the open connections of the public port, and those of the peer port.
    pub(crate) operators: Arc<ArcSwap<ClientTrust>>,
    pub(crate) peers: Arc<ArcSwap<ClientTrust>>,
    /// The setting `advertise.public`.
    endpoint: String,
}

/// Content of the certificate files.
struct Loaded {
    roots: Vec<CertificateDer<'static>>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    public: ServerConfig,
    clients: ClientTrust,
    /// Expiry of the publicly trusted certificate; 0 without one.
    public_ends_s: u64,
}

impl Certificates {
    /// Loads the configured certificates. Fails if a file is invalid or the files do not match.
    pub(crate) fn load(config: &Config) -> Result<Certificates, FileError> {
        let (files, endpoint) = (&config.settings.tls, config.settings.advertise.public.clone());
        let Loaded { roots, chain, key, public, clients, public_ends_s } = load(files, &endpoint)?;
        let peer =
            PeerTls::new(&config.identity.cluster, roots, chain, key).map_err(unfit(files))?;
        peer.set_public_expiry(public_ends_s);
        Ok(Certificates {
            peer,
            public: Arc::new(ArcSwap::from_pointee(public)),
            peers: Arc::new(ArcSwap::from_pointee(for_peers(&clients))),
            operators: Arc::new(ArcSwap::from_pointee(clients)),
            endpoint,
        })
    }

    /// Reloads the files for both ports. Open connections last while their authority is trusted. After an error, for
    /// example because the certificate names another node, the old certificates stay in use.
    pub(crate) fn reload(&self, files: &Tls) -> Result<(), FileError> {
        let Loaded { roots, chain, key, public, clients, public_ends_s } =
            load(files, &self.endpoint)?;
        self.peer.reload(roots, chain, key).map_err(unfit(files))?;
        self.peer.set_public_expiry(public_ends_s);
        self.peers.store(Arc::new(for_peers(&clients)));
        self.operators.store(Arc::new(clients));
        self.public.store(Arc::new(public));
        Ok(())
    }
}

/// A wrong clock or a late renewal must not cut the open connections of a running cluster.
fn for_peers(clients: &ClientTrust) -> ClientTrust {
    ClientTrust { checks_expiry: false, ..clients.clone() }
}

fn unfit(files: &Tls) -> impl Fn(TlsError) -> FileError {
    move |error| {
        FileError::new(&files.cert, format_args!("cannot be used: {}", with_causes(&error)))
    }
}

fn load(files: &Tls, endpoint: &str) -> Result<Loaded, FileError> {
    let roots = certificates(&files.ca)?;
    check_authority(&roots).map_err(|problem| {
        FileError::new(&files.ca, format_args!("damaged: {problem}; put an undamaged copy there"))
    })?;
    let chain = certificates(&files.cert)?;
    check_secret(&files.key)?;
    let key = private_key(&files.key)?;
    let trusted = PublicCertificate::load(files, &chain[0], endpoint)?;
    let public_ends_s = trusted.as_ref().map_or(0, PublicCertificate::ends_s);
    let (public, clients) = public(&roots, &chain, &key, trusted).map_err(|error| {
        let ca = files.ca.display();
        let hint = format!("it needs an undamaged certificate from the CA in {ca}, and its key");
        FileError::new(
            &files.cert,
            format_args!("cannot be used: {}; {hint}", with_causes(&*error)),
        )
    })?;
    Ok(Loaded { roots, chain, key, public, clients, public_ends_s })
}

/// Checks the signature of self-signed CA certificates. TLS does not verify the signature of a trust anchor, so this
/// check is what finds a damaged file.
fn check_authority(roots: &[CertificateDer<'_>]) -> Result<(), &'static str> {
    for root in roots {
        let (_, root) = parse_x509_certificate(root).map_err(|_| "it cannot be parsed")?;
        if root.signature_algorithm != root.tbs_certificate.signature {
            return Err("it names two algorithms for one signature");
        }
        // Unsupported algorithms are left to TLS, which refuses unknown ones.
        let damaged = Err(X509Error::SignatureVerificationError);
        if root.issuer() == root.subject() && root.verify_signature(None) == damaged {
            return Err("its own signature does not verify");
        }
    }
    Ok(())
}

/// TLS of the public port. Wallets connect without a certificate; a certificate that is presented must be valid.
///
/// Also checks that the CA signed the node's own certificate, because a damaged file may still parse. Validity dates
/// only cause a warning: if the node's clock is wrong, its peers report it.
fn public(
    roots: &[CertificateDer<'static>],
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
    trusted: Option<PublicCertificate>,
) -> Result<(ServerConfig, ClientTrust), Box<dyn Error>> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let mut store = RootCertStore::empty();
    for root in roots {
        store.add(root.clone())?;
    }
    let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(store), provider.clone())
        .allow_unauthenticated()
        .build()?;
    let (leaf, intermediates) = chain.split_first().ok_or("the chain is empty")?;
    match clients.verify_client_cert(leaf, intermediates, UnixTime::now()) {
        Ok(_) => {}
        Err(rustls::Error::InvalidCertificate(
            dates @ (CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. }),
        )) => tracing::warn!(problem = %dates, "this node's certificate is not valid now"),
        Err(error) => return Err(error.into()),
    }
    let own = Arc::new(CertifiedKey::from_der(chain.to_vec(), key.clone_key(), &provider)?);
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&version::TLS13])?
        .with_client_cert_verifier(clients.clone())
        .with_cert_resolver(Arc::new(ByName { own, public: trusted }));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let sorted: BTreeSet<&[u8]> = roots.iter().map(|root| &root[..]).collect();
    let authorities = types::tagged("holdfast/1 authorities", &Vec::from_iter(sorted));
    Ok((config, ClientTrust { verifier: clients, authorities, checks_expiry: true }))
}
