//! Conventions for the names and policies of records.

#![cfg_attr(
    not(feature = "credentials"),
    expect(unreachable_pub, reason = "`credential` exports them")
)]

/// Policy of credentials that the issuer must issue again for each device.
pub const REISSUE: &str = "re-issue";
/// Kind of the records of received credentials.
pub(crate) const BATCH_KIND: &str = "credential-batch";
/// The records of the transaction log are named `PAGES/DEVICE/NUMBER`.
pub(crate) const PAGES: &str = "holdfast/presentations";

/// Field with the issuer.
pub const FIELD_ISSUER: &str = "issuer";

/// Adds a remark before the file name extension: `card.txt` and `2` give `card (2).txt`.
pub fn with_remark(name: &str, remark: &str) -> String {
    match name.rsplit_once('.').filter(|(stem, _)| !stem.is_empty()) {
        Some((stem, ending)) => format!("{stem} ({remark}).{ending}"),
        None => format!("{name} ({remark})"),
    }
}
