//! Errors of encrypting, opening, signing and verifying.

use types::FormatError;

/// Reason for refusing an operation on keys, ciphertexts or signatures.
///
/// Every failure that depends on a secret is [`CryptoError::DoesNotOpen`]. The sender of the bytes must not be
/// able to distinguish a wrong key, a wrong context and an altered byte.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum CryptoError {
    #[error("does not open: wrong key or passphrase, wrong place, or altered bytes")]
    DoesNotOpen,
    /// The layout is invalid. This check uses no secret.
    #[error("read encrypted or signed bytes")]
    Format(#[from] FormatError),
    #[error("the signature does not verify")]
    BadSignature,
    #[error("{0} is not a valid P-256 key")]
    BadKey(&'static str),
    #[error("{found} bytes are too many to encrypt: at most {max}")]
    TooLong { found: usize, max: usize },
    /// A key outside this process (in hardware or another process) could not be used.
    #[error("use the key: {0}")]
    KeyUnavailable(String),
}
