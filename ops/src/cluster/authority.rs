//! The certificate authority (CA) of a cluster.
//!
//! A node certificate names `spiffe://CLUSTER/node/NAME`, the data centre as OU, and the node's hosts. An operator
//! certificate names `spiffe://CLUSTER/operator/NAME`. All keys are P-256.

use super::plan::PlanError;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use std::time::{Duration, SystemTime};
use types::Secret;
use zeroize::Zeroizing;

/// Certificates are backdated by this much, because clocks of new machines may differ.
const CLOCK_SLACK: Duration = Duration::from_secs(3_600);
/// Validity of the CA certificate.
const AUTHORITY_VALIDITY: Duration = Duration::from_secs(3_650 * 86_400);
/// Validity of node and operator certificates.
const LEAF_VALIDITY: Duration = Duration::from_secs(730 * 86_400);
const WRONG_KEY: &str =
    "ca.key belongs to no certificate in ca.pem; copy back the key of this cluster's authority";

/// Signs certificates for one cluster.
pub struct Authority {
    cluster: String,
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate and its private key, both PEM. This type has no `Debug`, and the key is only written to files with mode
/// 0600.
pub struct Credential {
    /// The certificate.
    pub certificate: String,
    /// Its private key (PKCS #8).
    pub key: Zeroizing<String>,
}

/// For a certificate of `subject` that cannot be made. Does not happen with validated names and files.
fn failed(subject: String) -> impl Fn(rcgen::Error) -> PlanError {
    move |error| PlanError(format!("the certificate of {subject} cannot be made: {error}"))
}

impl Authority {
    /// Creates a CA for the cluster of this name.
    ///
    /// # Errors
    /// The name is not valid in a certificate.
    pub fn new(cluster: &str) -> Result<Authority, PlanError> {
        let failed = failed(format!("cluster {cluster}"));
        let mut params = params(cluster, &format!("{cluster} authority"), AUTHORITY_VALIDITY);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(&failed)?;
        let certificate = params.self_signed(&key).map_err(&failed)?.pem();
        Ok(Authority { cluster: cluster.to_owned(), certificate, issuer: Issuer::new(params, key) })
    }

    /// Loads an existing CA from its certificate and key (PEM). While a cluster changes its CA, `certificate` has
    /// several, and the key tells which one signs.
    ///
    /// # Errors
    /// The certificate or the key is invalid, or they do not match.
    pub fn load(cluster: &str, certificate: String, key: &Secret) -> Result<Authority, PlanError> {
        let failed = failed(format!("cluster {cluster}"));
        let key = std::str::from_utf8(key.expose()).map_err(|_| rcgen::Error::CouldNotParseKeyPair);
        let key = key.and_then(KeyPair::from_pem).map_err(&failed)?;
        let own = CertificateDer::pem_slice_iter(certificate.as_bytes())
            .map_while(Result::ok)
            .find(|candidate| certifies(candidate, &key))
            .ok_or_else(|| PlanError(WRONG_KEY.to_owned()))?;
        let issuer = Issuer::from_ca_cert_der(&own, key).map_err(failed)?;
        Ok(Authority { cluster: cluster.to_owned(), certificate, issuer })
    }

    /// The CA certificate, PEM. Clients that trust it accept every node of the cluster.
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// The CA key, PEM. Its holder can add nodes and operators.
    pub fn key(&self) -> Zeroizing<String> {
        Zeroizing::new(self.issuer.key().serialize_pem())
    }

    /// Name of the cluster.
    pub(super) fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Signs for a cluster of this name from now on.
    pub(super) fn set_cluster(&mut self, name: String) {
        self.cluster = name;
    }

    /// Signs a node certificate for TLS server and client authentication. `hosts` are IP addresses or DNS names.
    ///
    /// # Errors
    /// A name is not valid in a certificate.
    pub fn node(&self, name: &str, dc: &str, hosts: &[String]) -> Result<Credential, PlanError> {
        let failed = failed(format!("node {name}"));
        let mut params = params(&self.cluster, name, LEAF_VALIDITY);
        params.distinguished_name.push(DnType::OrganizationalUnitName, dc);
        params.subject_alt_names =
            CertificateParams::new(hosts).map_err(&failed)?.subject_alt_names;
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, "node", name).map_err(failed)
    }

    /// Signs an operator certificate for TLS client authentication.
    ///
    /// # Errors
    /// The name is not valid in a certificate.
    pub fn operator(&self, name: &str) -> Result<Credential, PlanError> {
        let mut params = params(&self.cluster, &format!("operator {name}"), LEAF_VALIDITY);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, "operator", name).map_err(failed(format!("operator {name}")))
    }

    fn sign(
        &self,
        mut params: CertificateParams,
        kind: &str,
        name: &str,
    ) -> Result<Credential, rcgen::Error> {
        let identity = format!("spiffe://{}/{kind}/{name}", self.cluster);
        params.subject_alt_names.push(SanType::URI(identity.try_into()?));
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        Ok(Credential { certificate, key: Zeroizing::new(key.serialize_pem()) })
    }
}

fn certifies(certificate: &[u8], key: &KeyPair) -> bool {
    x509_parser::parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| {
        *parsed.public_key().subject_public_key.data == *key.public_key_raw()
    })
}

/// Certificate parameters with a distinct common name: verifiers treat a leaf that is named like its issuer as
/// self-signed.
fn params(cluster: &str, common_name: &str, validity: Duration) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, cluster);
    params.distinguished_name.push(DnType::CommonName, common_name);
    let now = SystemTime::now();
    params.not_before = (now - CLOCK_SLACK).into();
    params.not_after = (now + validity).into();
    params
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key_of(authority: &Authority) -> Secret {
        Secret::new(authority.key().as_bytes().to_vec())
    }

    #[test]
    fn the_key_chooses_the_issuer_among_several_certificates() {
        let [old, new] = ["old", "new"].map(|name| Authority::new(name).unwrap());
        let both = [old.certificate(), new.certificate()].concat();

        let loaded = Authority::load("example", both.clone(), &key_of(&new)).unwrap();

        let signed = loaded.operator("admin").unwrap().certificate;
        let signed = CertificateDer::from_pem_slice(signed.as_bytes()).unwrap();
        let (_, signed) = x509_parser::parse_x509_certificate(&signed).unwrap();
        assert_eq!(signed.issuer().to_string(), "O=new, CN=new authority");
        assert_eq!(loaded.certificate(), both);
    }

    #[test]
    fn the_key_of_another_cluster_signs_nothing() {
        let [own, other] = ["example"; 2].map(|name| Authority::new(name).unwrap());
        assert!(Authority::load("example", own.certificate().to_owned(), &key_of(&other)).is_err());
    }
}
