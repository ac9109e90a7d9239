//! Suites: the algorithms that sign and encrypt an object.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};

/// Suite that this version knows. Every signed and encrypted object contains its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct Suite(u16);

impl Suite {
    /// ES256, DHKEM(P-256, HKDF-SHA256) / HKDF-SHA256 / AES-256-GCM.
    pub const P256: Self = Self(1);
    /// Highest known suite. A higher number needs an update.
    pub const LATEST: Self = Self::P256;

    /// The suite with this number, or `None` if it is unknown.
    pub const fn new(number: u16) -> Option<Self> {
        if number >= 1 && number <= Self::LATEST.0 { Some(Self(number)) } else { None }
    }

    /// Suite number.
    pub const fn get(self) -> u16 {
        self.0
    }
}

impl fmt::Display for Suite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<'de> Deserialize<'de> for Suite {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let number = u16::deserialize(deserializer)?;
        Self::new(number)
            .ok_or_else(|| serde::de::Error::custom("a suite that this version does not know"))
    }
}
