//! Credentials as records of a wallet, their exports, and the transaction log.

use super::records::Records;

pub(super) mod batches;
pub(super) mod export;
mod files;
mod kept_tokens;
mod leases;
mod migration;
mod presentations;
pub(super) mod status;
mod succession;
pub(super) mod survey;
mod undo;

/// The credentials among the records of a local copy, or of a transaction.
#[derive(Clone, Copy)]
pub(crate) struct CredentialStore<'a> {
    pub(crate) records: &'a Records,
}

impl<'a> CredentialStore<'a> {
    pub(crate) fn of(records: &'a Records) -> Self {
        Self { records }
    }

    /// See [`Records::batch`].
    pub(crate) fn batch<T, E: From<crate::LocalError>>(
        &self,
        change: impl FnOnce(CredentialStore<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.records.batch(|records| change(CredentialStore::of(records)))
    }
}
