//! The certificate authority (CA) of a cluster.
//!
//! A node certificate names `spiffe://CLUSTER/node/NAME`, the data centre as OU, and the node's hosts. An operator
//! certificate names `spiffe://CLUSTER/operator/NAME`. All keys are P-256.
//!
//! Devices keep the root that they were given, and use only its name and key. So a root can get new dates, and a new root
//! that the old one has cross-signed works too, if nodes present that cross-certificate.

use super::plan::PlanError;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType, SerialNumber,
};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use std::cmp::Reverse;
use std::time::{Duration, SystemTime};
use types::Secret;
use zeroize::Zeroizing;

/// Certificates are backdated by this much, because clocks of new machines may differ.
const CLOCK_SLACK: Duration = Duration::from_secs(3_600);
/// Validity of the CA certificate.
const AUTHORITY_VALIDITY: Duration = Duration::from_secs(30 * 365 * 86_400);
/// A renewal extends a root that has less time left, so that apps get the new dates years before they matter.
const EXTENDED_BELOW: Duration = Duration::from_secs(10 * 365 * 86_400);
/// Validity of node and operator certificates.
const LEAF_VALIDITY: Duration = Duration::from_secs(730 * 86_400);
const WRONG_KEY: &str =
    "ca.key belongs to no certificate in ca.pem; copy back the key of this cluster's authority";

/// Signs certificates for one cluster.
pub struct Authority {
    cluster: String,
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
    /// The certificate of the signing key.
    own: Parsed,
    /// The certificates that lead from the signing key to earlier or higher roots.
    chain: Vec<Parsed>,
}

/// A certificate in a PEM file.
#[derive(Clone)]
struct Parsed {
    pem: String,
    der: CertificateDer<'static>,
    subject: Vec<u8>,
    issuer: Vec<u8>,
    organization: String,
    public_key: Vec<u8>,
    validity: [time::OffsetDateTime; 2],
}

/// A root with new dates.
pub(super) struct ExtendedRoot {
    root: Parsed,
}

impl ExtendedRoot {
    /// Replaces every other version of this root in the text of a PEM file.
    pub(super) fn replace_in(&self, text: &str) -> String {
        let is_version = |found: &Parsed| {
            found.is_root()
                && (&found.subject, &found.public_key)
                    == (&self.root.subject, &self.root.public_key)
        };
        let versions = parse_all(text).into_iter().filter(is_version);
        versions.fold(text.to_owned(), |text, old| text.replace(&old.pem, &self.root.pem))
    }
}

/// A certificate and its private key, both PEM. This type has no `Debug`, and the key is only written to files with mode
/// 0600.
pub struct Credential {
    /// The certificate, followed by its chain.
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
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(&failed)?;
        let certificate = root_params(cluster).self_signed(&key).map_err(&failed)?.pem();
        Authority::with_key(cluster, certificate, key)
    }

    /// Loads an existing CA from its certificate and key (PEM). While a cluster changes its CA, `certificate` has
    /// several, and the key tells which one signs.
    ///
    /// # Errors
    /// The certificate or the key is invalid, or they do not match.
    pub fn load(cluster: &str, certificate: String, key: &Secret) -> Result<Authority, PlanError> {
        let failed = failed(format!("cluster {cluster}"));
        let key = std::str::from_utf8(key.expose()).map_err(|_| rcgen::Error::CouldNotParseKeyPair);
        Authority::with_key(cluster, certificate, key.and_then(KeyPair::from_pem).map_err(failed)?)
    }

    fn with_key(cluster: &str, certificate: String, key: KeyPair) -> Result<Authority, PlanError> {
        let mut all = parse_all(&certificate);
        // A root counts before its cross-certificates, and a renewed certificate before the one that it replaces.
        all.sort_by_key(|found| Reverse((found.is_root(), found.validity[1])));
        let own = all.iter().find(|found| found.public_key == key.public_key_raw()).cloned();
        let own = own.ok_or_else(|| PlanError(WRONG_KEY.to_owned()))?;
        let (mut chain, mut name) = (Vec::new(), own.subject.clone());
        while let Some(at) = all.iter().position(|found| found.subject == name && !found.is_root())
        {
            let link = all.remove(at);
            name.clone_from(&link.issuer);
            chain.push(link);
        }
        let issuer = Issuer::from_ca_cert_der(&own.der, key);
        let issuer = issuer.map_err(failed(format!("cluster {cluster}")))?;
        Ok(Authority { cluster: cluster.to_owned(), certificate, issuer, own, chain })
    }

    /// When the signing key's root ends, in Unix seconds; `None` for an intermediate authority.
    pub(super) fn root_ends_s(&self) -> Option<u64> {
        self.own.is_root().then(|| self.own.ends_s())
    }

    /// When the first certificate of its chain ends, in Unix seconds.
    pub(super) fn cross_ends_s(&self) -> Option<u64> {
        self.chain.iter().map(Parsed::ends_s).min()
    }

    /// Signs the root again with a later end, if that is due. `None` also for a root that Holdfast has not made, because
    /// it may have constraints.
    pub(super) fn extend(&self) -> Result<Option<ExtendedRoot>, PlanError> {
        let [start, end] = self.own.validity;
        let mut params = root_params(&self.own.organization);
        params.not_before = start;
        // Browsers refuse two certificates with the same issuer and number.
        params.serial_number = Some(SerialNumber::from(rand::random::<u64>()));
        let root = params.self_signed(self.issuer.key());
        let root =
            parse_all(&root.map_err(failed(format!("cluster {}", self.cluster)))?.pem()).pop();
        let is_due = self.own.is_root() && end < SystemTime::now() + EXTENDED_BELOW;
        Ok(root
            .filter(|root| is_due && root.subject == self.own.subject)
            .map(|root| ExtendedRoot { root }))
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
        let mut certificate = params.signed_by(&key, &self.issuer)?.pem();
        certificate.extend(self.chain.iter().flat_map(|link| [&link.pem, "\n"]));
        Ok(Credential { certificate, key: Zeroizing::new(key.serialize_pem()) })
    }
}

impl Parsed {
    fn ends_s(&self) -> u64 {
        self.validity[1].unix_timestamp().max(1).unsigned_abs()
    }

    fn is_root(&self) -> bool {
        self.subject == self.issuer
    }
}

/// The valid certificates in the text of a PEM file.
fn parse_all(text: &str) -> Vec<Parsed> {
    let parse = |block: &str| {
        let pem = &block[block.find("-----BEGIN CERTIFICATE-----")?..];
        let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
        let (_, parsed) = x509_parser::parse_x509_certificate(&der).ok()?;
        let organization = parsed.subject().iter_organization().find_map(|name| name.as_str().ok());
        Some(Parsed {
            pem: pem.to_owned(),
            subject: parsed.subject().as_raw().to_vec(),
            issuer: parsed.issuer().as_raw().to_vec(),
            organization: organization.unwrap_or_default().to_owned(),
            public_key: parsed.public_key().subject_public_key.data.to_vec(),
            validity: [parsed.validity().not_before, parsed.validity().not_after]
                .map(|at| at.to_datetime()),
            der: der.clone(),
        })
    };
    text.split_inclusive("-----END CERTIFICATE-----").filter_map(parse).collect()
}

/// The path has no limit, so that the root can cross-sign its successors.
fn root_params(cluster: &str) -> CertificateParams {
    let mut params = params(cluster, &format!("{cluster} authority"), AUTHORITY_VALIDITY);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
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

    /// An authority whose root has this common name and ends in a year.
    fn ending_soon(common_name: &str) -> Authority {
        let mut root = root_params("example");
        root.distinguished_name.push(DnType::CommonName, common_name);
        root.not_after = (SystemTime::now() + Duration::from_secs(365 * 86_400)).into();
        let key = KeyPair::generate().unwrap();
        Authority::with_key("example-2", root.self_signed(&key).unwrap().pem(), key).unwrap()
    }

    #[test]
    fn an_extension_changes_only_the_own_root_and_only_when_it_is_due() {
        let (old, other) = (ending_soon("example authority"), Authority::new("example").unwrap());
        let file = format!("# two roots\n{}{}", other.certificate(), old.certificate());

        let file = old.extend().unwrap().unwrap().replace_in(&file);

        assert!(file.starts_with(&format!("# two roots\n{}", other.certificate())));
        let new = Authority::load("example", file, &key_of(&old)).unwrap();
        assert!(new.own.ends_s() > old.own.ends_s() + 28 * 365 * 86_400);
        assert_eq!(
            (&new.own.subject, new.own.validity[0]),
            (&old.own.subject, old.own.validity[0])
        );
        assert!(new.extend().unwrap().is_none());
        assert!(ending_soon("Our company").extend().unwrap().is_none());
    }

    #[test]
    fn certificates_carry_the_cross_certificates_back_to_the_first_root() {
        let roots = ["first", "second", "third"].map(|name| Authority::new(name).unwrap());
        let cross = |new: usize| {
            let params = root_params(&roots[new].cluster);
            params.signed_by(roots[new].issuer.key(), &roots[new - 1].issuer).unwrap().pem()
        };
        let file = [cross(1), roots[2].certificate.clone(), cross(2), roots[1].certificate.clone()]
            .concat();

        let issued = |signer: &Authority| {
            let authority = Authority::load("example", file.clone(), &key_of(signer)).unwrap();
            let chain = parse_all(&authority.operator("admin").unwrap().certificate);
            Vec::from_iter(chain.into_iter().map(|link| link.organization))
        };

        assert_eq!(issued(&roots[2]), ["example", "third", "second"]);
        assert_eq!(issued(&roots[1]), ["example", "second"]);
    }

    #[test]
    fn the_key_of_another_cluster_signs_nothing() {
        let [own, other] = ["example"; 2].map(|name| Authority::new(name).unwrap());
        assert!(Authority::load("example", own.certificate().to_owned(), &key_of(&other)).is_err());
    }
}
