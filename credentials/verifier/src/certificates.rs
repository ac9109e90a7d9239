//! The verifier's two certificates: one for TLS, and the access certificate that signs requests to wallets.

use std::path::Path;
use std::sync::Arc;

use credentials::openid4vp::x509_hash;
use crypto::es256::SoftwareKey;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ServerConfig, version};

use crate::clock::now_s;
use crate::files::{self, SettingsError};
use crate::metrics::Metrics;
use crate::settings::KeyFiles;

/// The identity that wallets see.
pub(crate) struct Identity {
    pub(crate) client_id: String,
    pub(crate) chain: Vec<Vec<u8>>,
    pub(crate) key: SoftwareKey,
}

pub(crate) fn identity(
    files: &KeyFiles,
    base: &Path,
    metrics: &Metrics,
) -> Result<Identity, SettingsError> {
    let (certified, key) = load("identity", files, base, metrics)?;
    let key = SoftwareKey::from_pkcs8(key.secret_der())
        .map_err(|_| SettingsError::new("identity.key", "must be a P-256 key in PKCS #8"))?;
    let chain: Vec<_> = certified.cert.iter().map(|certificate| certificate.to_vec()).collect();
    Ok(Identity { client_id: x509_hash(&chain[0]), chain, key })
}

pub(crate) fn tls(
    files: &KeyFiles,
    base: &Path,
    metrics: &Metrics,
) -> Result<ServerConfig, SettingsError> {
    let (certified, _) = load("tls", files, base, metrics)?;
    let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_protocol_versions(&[&version::TLS13])
        .map_err(|error| SettingsError::new("tls", error))?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
    // Each waiting device has a connection of its own, and HTTP/2 would add to the memory of each.
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}

/// Reads a chain that is not empty, and the key of its leaf.
fn load(
    section: &'static str,
    files: &KeyFiles,
    base: &Path,
    metrics: &Metrics,
) -> Result<(CertifiedKey, PrivateKeyDer<'static>), SettingsError> {
    let (setting, file) = (format!("{section}.cert"), base.join(&files.cert));
    let chain = CertificateDer::pem_slice_iter(&files::read(&setting, &file)?)
        .collect::<Result<Vec<_>, _>>()
        .unwrap_or_default();
    let expiry_s = (chain.first().and_then(|leaf| net::outbound::expiry_s(leaf)))
        .ok_or_else(|| SettingsError::of_file(&setting, &file, "holds no certificate in PEM"))?;
    if expiry_s < now_s().cast_signed() {
        tracing::warn!(setting, "the certificate has expired");
    }

    let (setting, file) = (format!("{section}.key"), base.join(&files.key));
    let key = PrivateKeyDer::from_pem_slice(files::read_secret(&setting, &file)?.expose())
        .map_err(|_| SettingsError::of_file(&setting, &file, "holds no private key in PEM"))?;
    let certified =
        CertifiedKey::from_der(chain, key.clone_key(), &default_provider()).map_err(|error| {
            let problem = format!("does not fit the first certificate of {section}.cert: {error}");
            SettingsError::of_file(&setting, &file, problem)
        })?;
    metrics.certificate_expiry.get_or_create(&[("certificate", section)]).set(expiry_s);
    Ok((certified, key))
}
