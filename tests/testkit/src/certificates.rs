//! X.509 certificates: describe a [`Subject`], then sign it to get a [`Certificate`] with its key.

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    SanType, date_time_ymd,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use std::{
    fs,
    io::Write,
    ops::Range,
    os::unix::fs::OpenOptionsExt,
    path::Path,
    time::{Duration, SystemTime},
};

/// The name of clusters whose nodes run inside the test's process.
pub const CLUSTER: &str = "holdfast-test";

/// The content of a certificate. By default it has a new P-256 key and is valid at any time.
#[must_use]
pub struct Subject {
    params: CertificateParams,
    key: KeyPair,
}

impl Subject {
    /// A subject with this common name.
    pub fn named(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        Self { params, key: KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap() }
    }

    /// A node or an operator with this URI and organizational unit, for both sides of TLS.
    pub fn identity(uri: &str, unit: &str) -> Self {
        let name = uri.rsplit('/').next().unwrap();
        Self::named(name).uri(uri).years(2020..2100).with(|params| {
            params.distinguished_name.push(DnType::OrganizationalUnitName, unit);
            params.extended_key_usages =
                vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        })
    }

    /// Adds a URI to the alternative names.
    pub fn uri(self, uri: &str) -> Self {
        self.with(|params| params.subject_alt_names.push(SanType::URI(uri.try_into().unwrap())))
    }

    /// Adds a DNS name or an IP address to the alternative names.
    pub fn host(self, host: &str) -> Self {
        let names = CertificateParams::new([host.to_owned()]).unwrap().subject_alt_names;
        self.with(|params| params.subject_alt_names.extend(names))
    }

    /// Makes it valid between the first moments of two years.
    pub fn years(mut self, years: Range<i32>) -> Self {
        self.params.not_before = date_time_ymd(years.start, 1, 1);
        self.params.not_after = date_time_ymd(years.end, 1, 1);
        self
    }

    /// Makes it valid from an hour ago until this many days from now.
    pub fn days(mut self, days: u32) -> Self {
        let hour = Duration::from_secs(3_600);
        let now = SystemTime::now();
        self.params.not_before = (now - hour).into();
        self.params.not_after = (now + days * 24 * hour).into();
        self
    }

    /// Replaces the key.
    pub fn key(self, key: KeyPair) -> Self {
        Self { key, ..self }
    }

    /// Changes any other field.
    pub fn with(mut self, change: impl FnOnce(&mut CertificateParams)) -> Self {
        change(&mut self.params);
        self
    }

    /// Signs it with its own key.
    pub fn self_signed(self) -> Certificate {
        let signed = self.params.self_signed(&self.key).unwrap();
        self.finish(signed)
    }

    /// Signs it with the key of `issuer`, even if that is no authority.
    pub fn signed_by(self, issuer: &Certificate) -> Certificate {
        let signed = self.params.signed_by(&self.key, &issuer.signer).unwrap();
        self.finish(signed)
    }

    fn finish(self, signed: rcgen::Certificate) -> Certificate {
        let signer = Issuer::new(self.params, self.key);
        Certificate { pem: signed.pem(), der: signed.into(), signer }
    }
}

/// A certificate and its private key.
pub struct Certificate {
    der: CertificateDer<'static>,
    pem: String,
    signer: Issuer<'static, KeyPair>,
}

impl Certificate {
    /// A new root authority with this common name.
    pub fn authority(name: &str) -> Self {
        Subject::named(name)
            .with(|params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained))
            .self_signed()
    }

    /// Reads `NAME.pem` and `NAME.key`.
    pub fn read(directory: &Path, name: &str) -> Self {
        let read = |end| fs::read_to_string(directory.join(format!("{name}.{end}"))).unwrap();
        let pem = read("pem");
        let key = KeyPair::from_pem(&read("key")).unwrap();
        let der = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
        Self { signer: Issuer::from_ca_cert_pem(&pem, key).unwrap(), der, pem }
    }

    /// The certificate in DER.
    pub fn der(&self) -> &CertificateDer<'static> {
        &self.der
    }

    /// The certificate in PEM.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// The certificate alone, as rustls takes a chain or a list of roots.
    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        vec![self.der.clone()]
    }

    /// The private key, in PKCS #8.
    pub fn key(&self) -> PrivateKeyDer<'static> {
        PrivateKeyDer::Pkcs8(self.signer.key().serialize_der().into())
    }

    /// A CRL of this authority with these serial numbers, from its issue to its next update in Unix seconds.
    pub fn crl(&self, serials: &[u64], validity_s: Range<u64>) -> rcgen::CertificateRevocationList {
        let time = |time_s| (SystemTime::UNIX_EPOCH + Duration::from_secs(time_s)).into();
        let revoked = |serial: &u64| rcgen::RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: time(validity_s.start),
            reason_code: None,
            invalidity_date: None,
        };
        let params = rcgen::CertificateRevocationListParams {
            this_update: time(validity_s.start),
            next_update: time(validity_s.end),
            crl_number: validity_s.start.into(),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        params.signed_by(&self.signer).unwrap()
    }

    /// Writes `NAME.pem` and `NAME.key`.
    pub fn write(&self, directory: &Path, name: &str) {
        self.write_certificate(directory, name);
        self.write_key(directory, name);
    }

    /// Writes `NAME.pem`.
    pub fn write_certificate(&self, directory: &Path, name: &str) {
        fs::write(directory.join(format!("{name}.pem")), &self.pem).unwrap();
    }

    /// Writes `NAME.key`, which only this user can read.
    pub fn write_key(&self, directory: &Path, name: &str) {
        let path = directory.join(format!("{name}.key"));
        if path.exists() {
            fs::remove_file(&path).unwrap();
        }
        let file = fs::File::options().write(true).create_new(true).mode(0o600).open(path);
        file.unwrap().write_all(self.signer.key().serialize_pem().as_bytes()).unwrap();
    }

    /// TLS settings of a node of [`CLUSTER`] that has this authority.
    pub fn node(&self, name: &str, dc: &str) -> net::PeerTls {
        let own = Subject::identity(&format!("spiffe://{CLUSTER}/node/{name}"), dc).signed_by(self);
        net::PeerTls::new(CLUSTER, self.chain(), own.chain(), own.key()).unwrap()
    }
}
