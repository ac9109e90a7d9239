//! A certificate authority for issuers and verifiers.

use crypto::es256::SoftwareKey;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose,
    SanType, date_time_ymd,
};
use types::Secret;

use crate::error::{Result, signing};
use crate::signer::Signer;

/// A self-signed authority with a P-256 key. All its certificates are valid from 2020 to 2099.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    /// Creates an authority with a new key.
    pub fn new(name: &str) -> Result<Self> {
        let mut params = params(name, &[])?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(signing)?;
        CertifiedIssuer::self_signed(params, key).map(Self).map_err(signing)
    }

    /// The trust anchor in DER.
    pub fn der(&self) -> &[u8] {
        self.0.der()
    }

    /// The trust anchor in PEM.
    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// Certifies a new key of an issuer or a verifier. `host` is a DNS name or an IP address.
    pub fn certify(&self, name: &str, host: &str) -> Result<Signer> {
        self.certify_leaf(params(name, &[host.to_owned()])?)
    }

    /// Also names the issuer's URL, because some wallets look for `iss` among the certificate's URIs and DNS names.
    pub(crate) fn certify_issuer(&self, name: &str, host: &str, url: &str) -> Result<Signer> {
        let mut params = params(name, &[host.to_owned()])?;
        params.subject_alt_names.push(SanType::URI(url.try_into().map_err(signing)?));
        self.certify_leaf(params)
    }

    fn certify_leaf(&self, mut params: CertificateParams) -> Result<Signer> {
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(signing)?;
        let certificate = params.signed_by(&key, &self.0).map_err(signing)?;
        Ok(Signer {
            key: SoftwareKey::from_pkcs8(key.serialized_der()).map_err(signing)?,
            chain: vec![certificate.der().to_vec()],
            certificate_pem: certificate.pem(),
            key_pem: Secret::new(key.serialize_pem().into_bytes()),
        })
    }
}

fn params(name: &str, hosts: &[String]) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(hosts).map_err(signing)?;
    params.distinguished_name.push(DnType::CommonName, name);
    // ISO 18013-5 demands a country. ISO 3166 leaves this code unassigned.
    params.distinguished_name.push(DnType::CountryName, "ZZ");
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2099, 1, 1));
    Ok(params)
}
