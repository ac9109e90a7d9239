//! The former types of keys and schemes. Programs may match them exhaustively, so they get no new algorithms.

use super::{KeyKind, SignatureScheme, VerifyingKey};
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

impl Algorithm {
    fn scheme(self) -> SignatureScheme {
        match self {
            Self::Es256 => SignatureScheme::Es256,
            Self::Es384 => SignatureScheme::Es384,
            Self::EdDsa => SignatureScheme::Ed25519,
        }
    }
}

impl IssuerKey {
    /// Whether this key has signed the message with this algorithm.
    pub fn verifies(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        VerifyingKey::from(self).verifies(algorithm.scheme(), message, signature)
    }
}

impl From<&IssuerKey> for VerifyingKey {
    fn from(key: &IssuerKey) -> Self {
        Self { kind: KeyKind::of(key.algorithm.scheme()), bytes: key.point.clone() }
    }
}

macro_rules! schemes {
    ($($name:ident)*) => {
        /// Some of the variants of [`SignatureScheme`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[allow(missing_docs, reason = "`SignatureScheme` describes them")]
        pub enum Scheme {
            $($name),*
        }

        impl Scheme {
            /// Whether the public key has signed the message with this scheme.
            pub fn verifies(self, key: &[u8], message: &[u8], signature: &[u8]) -> bool {
                let scheme = match self {
                    $(Self::$name => SignatureScheme::$name),*
                };
                verify_scheme(scheme, key, message, signature)
            }
        }
    };
}

schemes! {
    Es256 Es384 P256Sha256 P256Sha384 P384Sha256 P384Sha384 Ed25519
    Pkcs1Sha1 Pkcs1Sha256 Pkcs1Sha384 Pkcs1Sha512 PssSha256 PssSha384 PssSha512
}
