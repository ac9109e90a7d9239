//! The edits of records that must not lose the tokens or the content of a received credential.

use crate::error::Result;
#[cfg(feature = "credentials")]
use crate::wallet::credentials::CredentialStore;
use crate::wallet::records::Records;
use crate::wallet::records::edit::check_unreserved;

pub(crate) fn delete(records: &Records, name: &str) -> Result<()> {
    check_unreserved(name)?;
    #[cfg(feature = "credentials")]
    return CredentialStore::of(records).delete(name);
    #[cfg(not(feature = "credentials"))]
    records.delete(records.info(name)?)
}

pub(crate) fn settle(records: &Records, name: &str, take: Option<usize>) -> Result<()> {
    #[cfg(feature = "credentials")]
    return CredentialStore::of(records).settle(name, take);
    #[cfg(not(feature = "credentials"))]
    records.settle(name, take, |_, _| Ok(()))
}
