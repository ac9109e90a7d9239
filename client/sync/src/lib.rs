//! The rules of a device, without storage, network or clock: records, commits, merges, and the verification of pulls.
//!
//! `client` and the WebAssembly binding share them. Data is accepted only if members of the wallet signed it.

#![allow(missing_docs, reason = "only crates of this workspace use the undocumented items")]

mod cbor;
pub mod change;
pub mod deletions;
pub mod draft;
pub mod error;
pub mod fork;
pub mod keyring;
pub mod known;
pub mod merge;
pub mod placeholder;
pub mod random;
pub mod record;
pub mod record_id;
pub mod restored;
pub mod sharing;
pub mod verify;
mod violation;

use time::{OffsetDateTime, format_description::well_known::Rfc3339};

/// Formats a Unix time as RFC 3339; `None` outside the years 0 to 9999.
pub fn rfc3339(unix_s: i64) -> Option<String> {
    OffsetDateTime::from_unix_timestamp(unix_s).ok()?.format(&Rfc3339).ok()
}
