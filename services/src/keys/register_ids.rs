//! The ids of registers, and the mark of a value in clear.

use types::{Locator, RegisterId, tagged};

/// Stands where an encrypted value has its epoch.
pub(crate) const IN_CLEAR: [u8; 4] = [0; 4];

/// The id of the register for a purpose and a subject.
pub(crate) fn register_id(purpose: &str, subject: &[u8]) -> RegisterId {
    RegisterId::from_bytes(tagged("holdfast/1 register", &[purpose.as_bytes(), &[0], subject]))
}

/// The record of a recovery passphrase, with its attempts.
pub(crate) fn passphrase_record(locator: Locator) -> RegisterId {
    register_id("passphrase", locator.as_bytes())
}

/// The owner of such a record, by its concealed locator: `locator 16 ‖ wallet 32`. Older records have none.
pub(crate) fn passphrase_owner(concealed: Locator) -> RegisterId {
    register_id("passphrase owner", concealed.as_bytes())
}
