//! The algorithms with which authorities may sign. SHA-1 is not among them.

use crypto::issuer::{KeyKind, SignatureScheme as Scheme, VerifyingKey};
use rustls_pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};

/// A scheme of `crypto`, with the identifiers of its key and of its signature.
#[derive(Debug)]
pub(super) struct Algorithm(pub(super) Scheme, AlgorithmIdentifier, AlgorithmIdentifier);

pub(super) static ALGORITHMS: [Algorithm; 16] = [
    Algorithm(Scheme::P256Sha256, alg_id::ECDSA_P256, alg_id::ECDSA_SHA256),
    Algorithm(Scheme::P256Sha384, alg_id::ECDSA_P256, alg_id::ECDSA_SHA384),
    Algorithm(Scheme::P256Sha512, alg_id::ECDSA_P256, alg_id::ECDSA_SHA512),
    Algorithm(Scheme::P384Sha256, alg_id::ECDSA_P384, alg_id::ECDSA_SHA256),
    Algorithm(Scheme::P384Sha384, alg_id::ECDSA_P384, alg_id::ECDSA_SHA384),
    Algorithm(Scheme::P384Sha512, alg_id::ECDSA_P384, alg_id::ECDSA_SHA512),
    Algorithm(Scheme::P521Sha256, alg_id::ECDSA_P521, alg_id::ECDSA_SHA256),
    Algorithm(Scheme::P521Sha384, alg_id::ECDSA_P521, alg_id::ECDSA_SHA384),
    Algorithm(Scheme::P521Sha512, alg_id::ECDSA_P521, alg_id::ECDSA_SHA512),
    Algorithm(Scheme::Ed25519, alg_id::ED25519, alg_id::ED25519),
    Algorithm(Scheme::Pkcs1Sha256, alg_id::RSA_ENCRYPTION, alg_id::RSA_PKCS1_SHA256),
    Algorithm(Scheme::Pkcs1Sha384, alg_id::RSA_ENCRYPTION, alg_id::RSA_PKCS1_SHA384),
    Algorithm(Scheme::Pkcs1Sha512, alg_id::RSA_ENCRYPTION, alg_id::RSA_PKCS1_SHA512),
    Algorithm(Scheme::PssSha256, alg_id::RSA_ENCRYPTION, alg_id::RSA_PSS_SHA256),
    Algorithm(Scheme::PssSha384, alg_id::RSA_ENCRYPTION, alg_id::RSA_PSS_SHA384),
    Algorithm(Scheme::PssSha512, alg_id::RSA_ENCRYPTION, alg_id::RSA_PSS_SHA512),
];

impl SignatureVerificationAlgorithm for Algorithm {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key = VerifyingKey { kind: KeyKind::of(self.0), bytes: key.to_vec() };
        key.verifies(self.0, message, signature).then_some(()).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.1
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.2
    }
}

#[test]
fn only_weak_and_irregular_signatures_of_authorities_are_refused() {
    use x509_parser::prelude::{FromDer, X509Certificate};
    let blocks = crate::pem::blocks(include_bytes!("../../tests/vectors/authorities.pem")).unwrap();
    assert_eq!(blocks.len(), 19);

    for block in &blocks {
        let (_, certificate) = X509Certificate::from_der(&block.der).unwrap();
        let (signed, signature) =
            (certificate.tbs_certificate.as_ref(), &certificate.signature_value.data);
        let verifies =
            |key: VerifyingKey| ALGORITHMS.iter().any(|it| key.verifies(it.0, signed, signature));
        let name = certificate.subject().to_string();
        let is_weak = ["sha1", "sha224", "rsa1024", "salt 20"].iter().any(|it| name.contains(it));

        assert_eq!(crate::signer::key_of(&certificate).is_ok_and(verifies), !is_weak, "{name}");
    }
}
