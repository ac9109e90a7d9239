//! How an earlier value returns, from an undo or from an extract: under which name, and without which parts.

use sync::record::Record;

use crate::error::{Result, Usage};
use crate::local::shown::stays_in;
use crate::naming::{BATCH_KIND, REISSUE, with_remark};
#[cfg(feature = "credentials")]
use crate::wallet::credentials::CredentialStore;
use crate::wallet::records::Records;

/// Remark in the name of a value that cannot take the place of the present one.
pub(super) const RESTORED: &str = "restored";

/// The place of an earlier value that replaces no present one.
pub(super) enum Beside {
    FreeName(String),
    /// The record with this name has the value already.
    Present(String),
}

/// Tries the name of the value, and then adds the remark until a name is free.
pub(super) fn place_beside(records: &Records, earlier: &Record) -> Result<Beside> {
    let mut name = earlier.name.clone();
    loop {
        match records.find_record(&name)? {
            Some(present) if stays_in(earlier, &present) => {
                return Ok(Beside::Present(present.name));
            }
            None if !records.is_elsewhere(&name)?
                && records.unreadable_named(&name)?.is_empty() =>
            {
                return Ok(Beside::FreeName(name));
            }
            _ => name = with_remark(&name, RESTORED),
        }
    }
}

/// Received credentials among the conflicts of an earlier value may be spent.
pub(super) fn drop_conflicting_batches(record: &mut Record) {
    record.conflicts.retain(|it| it.record().is_none_or(|value| value.kind != BATCH_KIND));
}

/// Takes from an earlier value of a received credential the copies and tokens that may have been used since.
#[cfg_attr(not(feature = "credentials"), expect(unused_variables, reason = "only credentials"))]
pub(super) fn retire_spent_parts(records: &Records, record: &mut Record) -> Result<()> {
    if record.kind != BATCH_KIND || record.policy == REISSUE {
        return Ok(());
    }
    #[cfg(feature = "credentials")]
    if CredentialStore::of(records).make_restorable(record)? {
        return Ok(());
    }
    let problem = "is a received credential that this program cannot restore";
    Err(Usage::Record { name: record.name.clone(), problem }.into())
}

/// The name under which the wallet still has the received credential of an earlier value.
#[cfg_attr(not(feature = "credentials"), expect(unused_variables, reason = "only credentials"))]
pub(super) fn successor_of(records: &Records, earlier: &Record) -> Result<Option<String>> {
    #[cfg(feature = "credentials")]
    return CredentialStore::of(records).successor_of(earlier);
    #[cfg(not(feature = "credentials"))]
    return Ok(None);
}

/// Whether another received credential now has the name of an earlier value.
pub(super) fn has_other_batch(records: &Records, earlier: &Record) -> Result<bool> {
    #[cfg(feature = "credentials")]
    return CredentialStore::of(records).has_other_batch(earlier);
    #[cfg(not(feature = "credentials"))]
    return Ok(records
        .find_record(&earlier.name)?
        .is_some_and(|present| present.kind == BATCH_KIND));
}
