//! Chooses between the node's own certificate and a publicly trusted one, by the server name (SNI).
//!
//! The own certificate wins for every name that it has, and for connections without a name. So adding a public
//! certificate changes nothing for operators and for clients that trust only the cluster's CA.
//!
//! The node does not verify the public chain, because it cannot know the roots of its clients.

use crate::{
    error::FileError,
    files::{certificates, check_secret, private_key},
    settings::Tls,
};
use rustls::{
    client::verify_server_name,
    crypto::aws_lc_rs,
    server::{ClientHello, ParsedCertificate, ResolvesServerCert},
    sign::CertifiedKey,
};
use rustls_pki_types::{CertificateDer, DnsName};
use std::sync::Arc;
use x509_parser::{extensions::GeneralName, parse_x509_certificate};

/// The certificates of the public port. Their chains are not empty.
#[derive(Debug)]
pub(super) struct ByName {
    pub(super) own: Arc<CertifiedKey>,
    pub(super) public: Option<PublicCertificate>,
}

impl ResolvesServerCert for ByName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(match (&self.public, hello.server_name()) {
            (Some(public), Some(name)) if public.serves(name, &self.own.cert[0]) => &public.0,
            _ => &self.own,
        }))
    }
}

/// The chain and key in `tls.public_cert` and `tls.public_cert_key`.
#[derive(Debug)]
pub(super) struct PublicCertificate(Arc<CertifiedKey>);

impl PublicCertificate {
    /// Loads the files; `None` if the settings name none. `own` is the node's own certificate, and `endpoint` the
    /// setting `advertise.public`.
    pub(super) fn load(
        files: &Tls,
        own: &CertificateDer<'_>,
        endpoint: &str,
    ) -> Result<Option<Self>, FileError> {
        let (file, key_file) = (&files.public_cert, &files.public_cert_key);
        if file.as_os_str().is_empty() {
            return Ok(None);
        }
        let refuse = |problem| FileError::new(file, format_args!("cannot be used: {problem}"));
        check_secret(key_file)?;
        let (chain, key) = (certificates(file)?, private_key(key_file)?);
        let certified = CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider());
        let public = Self(Arc::new(certified.map_err(|error| {
            let key = key_file.display();
            refuse(format!("{error}; it must begin with the certificate of the key in {key}"))
        })?));

        let names = dns_names(&public.0.cert[0]);
        if names.is_empty() {
            return Err(refuse("it has no DNS name; get a certificate for a host name".into()));
        }
        // Operators, the doctor and the status page connect to this endpoint, and trust only the cluster's CA.
        let host = endpoint.trim_start_matches("https://").split(':').next().unwrap_or_default();
        if public.serves(host, own) {
            return Err(refuse(format!(
                "operators would get it for {host}, the host of advertise.public; advertise a name of the \
                 node's own certificate"
            )));
        }
        for name in names.into_iter().filter(|name| has_name(own, name)) {
            tracing::warn!(
                name,
                "both certificates have this name, so clients get the node's own one for it"
            );
        }
        Ok(Some(public))
    }

    /// Expiry in Unix seconds.
    pub(super) fn ends_s(&self) -> u64 {
        net::certificate::ends_s(&self.0.cert[0])
    }

    fn serves(&self, name: &str, own: &CertificateDer<'_>) -> bool {
        has_name(&self.0.cert[0], name) && !has_name(own, name)
    }
}

/// Whether a client accepts the certificate for this DNS name.
fn has_name(certificate: &CertificateDer<'_>, name: &str) -> bool {
    match (ParsedCertificate::try_from(certificate), DnsName::try_from(name)) {
        (Ok(certificate), Ok(name)) => verify_server_name(&certificate, &name.into()).is_ok(),
        _ => false,
    }
}

fn dns_names(certificate: &[u8]) -> Vec<&str> {
    let Ok((_, parsed)) = parse_x509_certificate(certificate) else { return Vec::new() };
    let Ok(Some(names)) = parsed.subject_alternative_name() else { return Vec::new() };
    let names = names.value.general_names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(*name),
        _ => None,
    });
    names.collect()
}
