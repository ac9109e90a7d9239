//! Signatures on X.509 certificates.
//!
//! x509-parser verifies with aws-lc-rs or ring, which need a C compiler for the target. This module accepts the same
//! algorithms, and leaves the choice of the library to `crypto`.

use crypto::issuer::Scheme;
use x509_parser::oid_registry::{
    OID_EC_P256, OID_NIST_EC_P384, OID_NIST_HASH_SHA256, OID_NIST_HASH_SHA384,
    OID_NIST_HASH_SHA512, OID_PKCS1_RSASSAPSS, OID_PKCS1_SHA1WITHRSA, OID_PKCS1_SHA256WITHRSA,
    OID_PKCS1_SHA384WITHRSA, OID_PKCS1_SHA512WITHRSA, OID_SHA1_WITH_RSA, OID_SIG_ECDSA_WITH_SHA256,
    OID_SIG_ECDSA_WITH_SHA384, OID_SIG_ED25519, Oid,
};
use x509_parser::prelude::{AlgorithmIdentifier, X509Certificate};
use x509_parser::signature_algorithm::RsaSsaPssParams;

/// Each signature algorithm, with the curve of the issuer's key or the hash of PSS where the scheme depends on it.
const SCHEMES: [(Oid<'_>, Option<Oid<'_>>, Scheme); 13] = [
    (OID_SIG_ECDSA_WITH_SHA256, Some(OID_EC_P256), Scheme::P256Sha256),
    (OID_SIG_ECDSA_WITH_SHA384, Some(OID_EC_P256), Scheme::P256Sha384),
    (OID_SIG_ECDSA_WITH_SHA256, Some(OID_NIST_EC_P384), Scheme::P384Sha256),
    (OID_SIG_ECDSA_WITH_SHA384, Some(OID_NIST_EC_P384), Scheme::P384Sha384),
    (OID_SIG_ED25519, None, Scheme::Ed25519),
    (OID_SHA1_WITH_RSA, None, Scheme::Pkcs1Sha1),
    (OID_PKCS1_SHA1WITHRSA, None, Scheme::Pkcs1Sha1),
    (OID_PKCS1_SHA256WITHRSA, None, Scheme::Pkcs1Sha256),
    (OID_PKCS1_SHA384WITHRSA, None, Scheme::Pkcs1Sha384),
    (OID_PKCS1_SHA512WITHRSA, None, Scheme::Pkcs1Sha512),
    (OID_PKCS1_RSASSAPSS, Some(OID_NIST_HASH_SHA256), Scheme::PssSha256),
    (OID_PKCS1_RSASSAPSS, Some(OID_NIST_HASH_SHA384), Scheme::PssSha384),
    (OID_PKCS1_RSASSAPSS, Some(OID_NIST_HASH_SHA512), Scheme::PssSha512),
];

/// Whether the key of `issuer` has signed the certificate. Names and extensions are not compared.
pub(crate) fn is_signed_by(
    certificate: &X509Certificate<'_>,
    issuer: &X509Certificate<'_>,
) -> bool {
    let key = issuer.public_key();
    scheme(&certificate.signature_algorithm, &key.algorithm).is_some_and(|scheme| {
        let signed = certificate.tbs_certificate.as_ref();
        scheme.verifies(&key.subject_public_key.data, signed, &certificate.signature_value.data)
    })
}

fn scheme(signature: &AlgorithmIdentifier<'_>, key: &AlgorithmIdentifier<'_>) -> Option<Scheme> {
    let detail = if signature.algorithm == OID_PKCS1_RSASSAPSS {
        let parameters = RsaSsaPssParams::try_from(signature.parameters.as_ref()?).ok()?;
        Some(parameters.hash_algorithm_oid().to_owned())
    } else {
        key.parameters.as_ref().and_then(|curve| curve.as_oid().ok())
    };
    SCHEMES.into_iter().find_map(|(algorithm, required, scheme)| {
        let fits = algorithm == signature.algorithm && (required.is_none() || required == detail);
        fits.then_some(scheme)
    })
}

#[cfg(test)]
mod tests;
