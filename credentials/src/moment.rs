//! Timestamps of credentials, in whole seconds. Displayed in RFC 3339 format.

use std::fmt;

use time::{OffsetDateTime, format_description::well_known::Rfc3339};

/// The clock of an issuer may be ahead by so much.
pub(crate) const CLOCK_SKEW_S: u64 = 60;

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

    /// Parses the forms of ISO 8601 that issuers write: also without seconds, with `+0100`, or without an offset, which
    /// means UTC. A date alone gets the time `time_of_day`.
    pub(crate) fn parse_loosely(text: &str, time_of_day: &str) -> Option<Self> {
        let (date, rest) = text.trim().split_at_checked("2020-01-01".len())?;
        let rest = rest.strip_prefix(['T', 't', ' ']).unwrap_or(rest);
        let (time, offset) = rest.split_at(rest.find(['Z', 'z', '+', '-']).unwrap_or(rest.len()));
        let time = match time.trim() {
            "" => time_of_day.to_owned(),
            minutes if minutes.len() == "00:00".len() => format!("{minutes}:00"),
            time => time.replace(',', "."),
        };
        let offset = match offset.replace(':', "").split_at_checked("+01".len()) {
            Some((hours, minutes)) => format!("{hours}:{minutes:0<2}"),
            None if offset.is_empty() => "Z".to_owned(),
            None => offset.to_owned(),
        };
        Self::parse(&format!("{date}T{time}{offset}"))
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = OffsetDateTime::from_unix_timestamp(self.0).or(Err(fmt::Error))?;
        f.write_str(&time.format(&Rfc3339).or(Err(fmt::Error))?)
    }
}
