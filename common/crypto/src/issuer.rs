//! Signatures of issuers on credentials and status lists, and of authorities on certificates.

mod aliases;

pub use crate::hazmat::SignatureScheme;
use crate::hazmat::verify_scheme;
pub use aliases::{Algorithm, IssuerKey, Scheme};

/// The curve of a key, or RSA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the standards name them so")]
#[non_exhaustive]
pub enum KeyKind {
    P256,
    P384,
    P521,
    Ed25519,
    Rsa,
}

impl KeyKind {
    /// The kind of key that a scheme needs.
    pub fn of(scheme: SignatureScheme) -> Self {
        use SignatureScheme::*;
        match scheme {
            Es256 | P256Sha256 | P256Sha384 | P256Sha512 => Self::P256,
            Es384 | P384Sha256 | P384Sha384 | P384Sha512 => Self::P384,
            Es512 | P521Sha256 | P521Sha384 | P521Sha512 => Self::P521,
            Ed25519 => Self::Ed25519,
            Pkcs1Sha1 | Pkcs1Sha256 | Pkcs1Sha384 | Pkcs1Sha512 => Self::Rsa,
            PssSha256 | PssSha384 | PssSha512 => Self::Rsa,
        }
    }
}

/// The public key of another party.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyingKey {
    /// Its kind.
    pub kind: KeyKind,
    /// In the form that [`SignatureScheme`] names.
    pub bytes: Vec<u8>,
}

impl VerifyingKey {
    /// Whether this key has signed the message with this scheme.
    pub fn verifies(&self, scheme: SignatureScheme, message: &[u8], signature: &[u8]) -> bool {
        KeyKind::of(scheme) == self.kind && verify_scheme(scheme, &self.bytes, message, signature)
    }
}
