//! Turns the text of a RocksDB error into a type. Its C interface reports the place of a failure in no other way.
//!
//! The result only says where a check begins. A text that another release of RocksDB words differently makes that check
//! longer.

use crate::fault::{Place, Suspect};

/// The failed read that an error reports. `None` for failed writes, and for a lack of rights or resources.
pub(super) fn suspect_in(text: &str) -> Option<Suspect> {
    let says = |parts: &[&str]| parts.iter().any(|part| text.contains(part));
    let action = text.split('/').next().unwrap_or_default();
    let is_corruption = says(&["Corruption", "No such file or directory"]);
    let is_refused = says(&["Permission denied", "Too many open files"]);
    if !is_corruption && (is_refused || !action.contains("read")) {
        return None;
    }

    let place = if let Some(number) = number_before(text, ".sst") {
        Place::Table(number)
    } else if let Some(number) = number_before(text, ".blob") {
        Place::BlobFile(number)
    } else if says(&[" blob", " Blob", "Column family ID mismatch"]) {
        Place::AnyBlobFile
    } else {
        Place::AnyFile
    };
    Some(Suspect { place, is_corruption })
}

/// The number in the name of a table, such as `/000012.sst`.
pub(super) fn table_number(name: &str) -> u64 {
    number_before(name, ".sst").unwrap_or(0)
}

fn number_before(text: &str, extension: &str) -> Option<u64> {
    let (before, _) = text.rsplit_once(extension)?;
    before.rsplit(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

#[test]
fn failed_reads_are_told_from_other_errors_and_their_files_are_found() {
    for (text, place, is_corruption) in [
        ("Corruption: checksum mismatch in /a.sst/000012.sst offset 7", Place::Table(12), true),
        ("IO error: While pread offset 0: /d/000009.blob: Bad message", Place::BlobFile(9), false),
        ("Corruption: Blob CRC mismatch", Place::AnyBlobFile, true),
        ("IO error: While reading file sequentially: /d/000004.log: x", Place::AnyFile, false),
    ] {
        assert_eq!(suspect_in(text), Some(Suspect { place, is_corruption }), "{text}");
    }
    for text in [
        "IO error: No space left on device: While appending to file: /thread/000012.sst",
        "IO error: While open a file for random read: /d/000012.sst: Permission denied",
    ] {
        assert_eq!(suspect_in(text), None, "{text}");
    }
}
