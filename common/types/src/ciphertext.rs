//! Ciphertext that the servers store and forward.

use std::fmt;

use bytes::Bytes;

use crate::serial::serde_by_bytes;

/// Opaque encrypted bytes, cheap to clone. Only `crypto` creates or opens them. `Debug` prints the length.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ciphertext(Bytes);

impl Ciphertext {
    /// Wraps bytes that are already encrypted.
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self(Bytes::from(bytes.into()))
    }

    /// The bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Ciphertext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Ciphertext({} bytes)", self.0.len())
    }
}

impl From<Vec<u8>> for Ciphertext {
    fn from(bytes: Vec<u8>) -> Self {
        Self::new(bytes)
    }
}

serde_by_bytes!(Ciphertext, "ciphertext", as_bytes, |bytes| Ok(Ciphertext::new(bytes)));
