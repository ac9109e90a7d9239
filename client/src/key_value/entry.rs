//! The results of reads.

use std::fmt;

use sync::record::Record;
use zeroize::Zeroizing;

use super::version::Version;
use crate::local::RecordInfo;

/// A name with its value.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The name, in the Unicode spelling in which it was first stored.
    pub name: String,
    /// The body of the record.
    pub value: Zeroizing<Vec<u8>>,
    /// The condition for `put_if` and `delete_if`.
    pub version: Version,
}

/// Part of a listing.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Page {
    /// The entries, sorted by the UTF-8 bytes of their names in NFC.
    pub entries: Vec<Entry>,
    /// The argument `after` for the next page. `None` on the last one.
    pub next: Option<String>,
}

impl Entry {
    pub(super) fn of(info: RecordInfo) -> Option<Self> {
        let Record { name, body: value, .. } = info.record?;
        let writes = info.version.saturating_add(info.changed.into());
        Some(Self { version: Version::new(&info.id, writes, &value), name, value })
    }
}

/// Shows the size only, because names and values are private.
impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Entry({} bytes)", self.value.len())
    }
}

impl fmt::Debug for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Page({} entries)", self.entries.len())
    }
}
