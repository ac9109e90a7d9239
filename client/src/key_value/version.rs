//! Versions of entries.

use std::fmt;
use std::str::FromStr;

use rand::RngExt;
use sync::random::rng;
use types::{RecordId, hash::tagged_16};

use crate::error::{ClientError, Result, Usage};

/// Names one write of one entry, equally on all replicas and devices. Its text suits an `ETag`.
///
/// Versions have no order. None returns after a deletion, and none stands for another value after a restore.
/// Encrypting the wallet again counts as a write.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Version([u8; 16]);

impl Version {
    /// A record's count of writes is not enough: it begins again under a new id, and a restore turns it back.
    pub(super) fn new(id: &RecordId, writes: u64, value: &[u8]) -> Self {
        Self(tagged_16("holdfast/1 entry version", &[id.as_bytes(), &writes.to_be_bytes(), value]))
    }

    /// A version that no entry ever has.
    pub(super) fn unused() -> Self {
        Self(rng().random())
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Version({self})")
    }
}

impl FromStr for Version {
    type Err = ClientError;

    fn from_str(text: &str) -> Result<Self> {
        let mut bytes = [0; 16];
        hex::decode_to_slice(text, &mut bytes).map_err(|_| {
            Usage::Invalid("a version has 32 hex digits: give one that `get` or `put` returned")
        })?;
        Ok(Self(bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Callers store versions, and replicas of two releases compare them.
    #[test]
    fn the_derivation_is_frozen() {
        let version = Version::new(&RecordId::from_bytes([1; 16]), 2, b"value");
        assert_eq!(version.to_string(), "f7c4f1a246c3b08023321de2d5480309");
    }

    proptest::proptest! {
        #[test]
        fn only_the_text_of_a_version_parses(bytes: [u8; 16], more in ".+") {
            let version = Version(bytes);
            assert_eq!(version.to_string().parse::<Version>().unwrap(), version);
            assert!(format!("{version}{more}").parse::<Version>().is_err());
        }
    }
}
