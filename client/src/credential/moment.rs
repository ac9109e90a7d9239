//! Timestamps of credentials, in whole seconds. Displayed in RFC 3339 format.

use std::fmt;

use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use sync::rfc3339;

/// Seconds since 1970-01-01T00:00:00Z, within the years 1 to 9999, which RFC 3339 can express.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(i64);

impl Moment {
    /// Converts a Unix time; `None` outside the years 1 to 9999.
    pub fn from_unix_s(seconds: i64) -> Option<Self> {
        (-62_135_596_800..=253_402_300_799).contains(&seconds).then_some(Self(seconds))
    }

    /// Seconds since 1970-01-01T00:00:00Z.
    pub const fn unix_s(self) -> i64 {
        self.0
    }

    /// Parses an RFC 3339 date and time. Drops fractions of a second.
    pub fn parse(text: &str) -> Option<Self> {
        Self::from_unix_s(OffsetDateTime::parse(text, &Rfc3339).ok()?.unix_timestamp())
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&rfc3339(self.0).ok_or(fmt::Error)?)
    }
}
