//! Signs and verifies the files of an archive.
//!
//! Operators sign with the key of their client certificate. Verification needs the cluster's CA and applies the same rules
//! as a node: the CA signed the certificate for TLS client authentication, and it names an operator. It must have been
//! valid when the file was signed, because backups outlive certificates.
//!
//! Nodes sign scheduled backups. Their keys are on the nodes' disks, so a reader has to ask for them: [`Trust::with_nodes`].

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crypto::archive;
use crypto::es256::SoftwareKey;
use net::{ConnectionIdentity, IdentityKind};
use node::error::FileError;
use node::files::{certificates, private_key};
use rustls::CertificateError::{BadSignature, UnknownIssuer};
use rustls::Error::InvalidCertificate;
use rustls::RootCertStore;
use rustls::crypto::aws_lc_rs;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use store::backup::{SignedFile, SignedKind};
use types::PublicKey;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::error::Damage;
use crate::cluster::admin::OperatorFiles;

/// Verifies signatures of one cluster's operators.
#[derive(Clone)]
pub struct Trust {
    verifier: Arc<dyn ClientCertVerifier>,
    accepts_nodes: bool,
}

impl Trust {
    /// Loads the CA certificate from a PEM file.
    ///
    /// # Errors
    /// The file holds no CA certificate.
    pub fn load(ca: &Path) -> Result<Trust, FileError> {
        Trust::with_earlier(ca, None)
    }

    /// As [`Trust::load`], and also trusts the authorities that the cluster had before.
    ///
    /// # Errors
    /// A file holds no CA certificate.
    pub fn with_earlier(ca: &Path, earlier: Option<&Path>) -> Result<Trust, FileError> {
        let mut roots = RootCertStore::empty();
        for file in [ca].into_iter().chain(earlier) {
            roots.add_parsable_certificates(certificates(file)?);
        }
        let provider = Arc::new(aws_lc_rs::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider)
            .build()
            .map_err(|error| FileError::new(ca, format_args!("no CA certificate: {error}")))?;
        Ok(Trust { verifier, accepts_nodes: false })
    }

    /// Sets whether the signatures of the cluster's nodes count too.
    pub fn with_nodes(self, accepts_nodes: bool) -> Trust {
        Trust { accepts_nodes, ..self }
    }

    /// Verifies that an operator signed this file, with a certificate that was valid at `at_ms` (Unix milliseconds).
    pub(super) fn verify(&self, file: &SignedFile<'_>, at_ms: u64) -> Result<(), Damage> {
        self.verify_with(file, at_ms, |key| {
            archive::verify(key, file.covered, file.signature).is_ok()
        })
    }

    /// As [`Trust::verify`], but the caller checks the signature with the signer's key.
    pub(super) fn verify_with(
        &self,
        file: &SignedFile<'_>,
        at_ms: u64,
        is_signed_by: impl FnOnce(&PublicKey) -> bool,
    ) -> Result<(), Damage> {
        let intermediates: Vec<_> = file.intermediates().map(CertificateDer::from).collect();
        let certificate = CertificateDer::from(file.certificate);
        let public = self.operator(&certificate, &intermediates, at_ms)?;
        is_signed_by(&public).then_some(()).ok_or_else(|| {
            "its signature does not verify; it was changed, or its signature removed".into()
        })
    }

    /// Verifies an operator's certificate and returns its public key.
    fn operator(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        at_ms: u64,
    ) -> Result<PublicKey, Damage> {
        let at = UnixTime::since_unix_epoch(Duration::from_millis(at_ms));
        let refused = |reason: &dyn Display| {
            Damage::from(format!("its signer is no operator of this cluster: {reason}"))
        };
        self.verifier.verify_client_cert(certificate, intermediates, at).map_err(|error| match &error {
            InvalidCertificate(UnknownIssuer | BadSignature) => refused(&format_args!(
                "{error}; name an earlier authority with --backup-ca, or for the schedule in the setting backup.ca"
            )),
            _ => refused(&error),
        })?;
        let identity = ConnectionIdentity::of(certificate).map_err(|error| refused(&error))?;
        if identity.kind != IdentityKind::Operator && !self.accepts_nodes {
            return Err(refused(
                &"the certificate is a node's; for scheduled backups, add --scheduled",
            ));
        }
        let parsed = X509Certificate::from_der(certificate);
        parsed
            .ok()
            .and_then(|(_, parsed)| {
                PublicKey::parse(&parsed.public_key().subject_public_key.data).ok()
            })
            .ok_or_else(|| refused(&"the key is no P-256 key"))
    }
}

/// Signs files as an operator.
pub struct Signer {
    chain: Vec<CertificateDer<'static>>,
    key: SoftwareKey,
}

impl Signer {
    /// Loads an operator's files, if `trust` accepts the certificate now.
    ///
    /// # Errors
    /// A file is invalid, key and certificate do not match, or `trust` rejects the certificate.
    pub fn load(files: &OperatorFiles, trust: &Trust) -> Result<Signer, FileError> {
        let chain = certificates(&files.cert)?;
        let key = match private_key(&files.key)? {
            PrivateKeyDer::Pkcs8(der) => SoftwareKey::from_pkcs8(der.secret_pkcs8_der()).ok(),
            _ => None,
        };
        let key = key.ok_or_else(|| {
            let hint = "convert it, for example with `openssl pkcs8 -topk8 -nocrypt`";
            FileError::new(&files.key, format_args!("no P-256 key in PKCS #8; {hint}"))
        })?;
        let public = trust.operator(&chain[0], &chain[1..], super::now_ms()).map_err(|error| {
            FileError::new(&files.cert, format_args!("cannot sign for this cluster: {error}"))
        })?;
        if public != *key.public() {
            let problem = format!("is not the key of {}", files.cert.display());
            return Err(FileError::new(&files.key, problem));
        }
        Ok(Signer { chain, key })
    }

    /// Returns a file with `content`, the certificate chain and the signature.
    ///
    /// # Errors
    /// The content or the chain is too long.
    pub fn sign(&self, kind: SignedKind, content: &[u8]) -> Result<Vec<u8>, Damage> {
        let mut file = SignedFile::to_cover(kind, content, &self.chain)?;
        let signature = archive::sign(&mut rand::rng(), &self.key, &file);
        file.extend_from_slice(&signature.map_err(|_| "it cannot be signed")?);
        Ok(file)
    }
}
