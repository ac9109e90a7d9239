//! Signatures of issuers on credentials and status lists, and of authorities on certificates.

pub use crate::hazmat::Scheme;
use crate::hazmat::verify_scheme;

/// A signature algorithm of JOSE and COSE, with its curve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    /// ECDSA with P-256 and SHA-256.
    Es256,
    /// ECDSA with P-384 and SHA-384.
    Es384,
    /// EdDSA with Ed25519.
    EdDsa,
}

/// The public key of an issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuerKey {
    /// The only algorithm for this key.
    pub algorithm: Algorithm,
    /// A point in either form of SEC 1, or in that of RFC 8032.
    pub point: Vec<u8>,
}

impl IssuerKey {
    /// Whether this key has signed the message with this algorithm.
    pub fn verifies(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        let scheme = match self.algorithm {
            Algorithm::Es256 => Scheme::Es256,
            Algorithm::Es384 => Scheme::Es384,
            Algorithm::EdDsa => Scheme::Ed25519,
        };
        algorithm == self.algorithm && scheme.verifies(&self.point, message, signature)
    }
}

impl Scheme {
    /// Whether the public key has signed the message with this scheme.
    pub fn verifies(self, key: &[u8], message: &[u8], signature: &[u8]) -> bool {
        verify_scheme(self, key, message, signature)
    }
}
