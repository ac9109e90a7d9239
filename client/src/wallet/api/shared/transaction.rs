//! The records that the function of a transaction reads and writes.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::error::{ClientError, Result, Usage};
use crate::wallet::core::edit;
use crate::wallet::records::Records;
use crate::wallet::records::edit::{check_unreserved, is_private};
use crate::{Record, RecordInfo};

const ENDED: Usage = Usage::Invalid("the transaction has ended: use it only inside its function");

/// The records at the latest head, with the changes of this transaction. It does not see changes that wait for a push,
/// nor records that are for this device only.
#[derive(Clone)]
pub struct Transaction(Arc<Mutex<Option<Records>>>);

impl Transaction {
    pub(super) fn new(overlay: Records) -> Self {
        Self(Arc::new(Mutex::new(Some(overlay))))
    }

    /// Returns the overlay. All later calls of all clones fail.
    pub(super) fn end(&self) -> Result<Records> {
        Ok(self.0.lock().take().ok_or(ENDED)?)
    }

    /// Returns the record with this name. Fails with [`Usage::Record`] if it is outside the scope of this device, or
    /// has become unreadable.
    pub fn get(&self, name: &str) -> Result<Option<Record>> {
        Ok(self.info(name)?.and_then(|found| found.record))
    }

    /// Like [`Transaction::get`], with the record's id and its version at the head, which is 0 for a new record.
    pub fn info(&self, name: &str) -> Result<Option<RecordInfo>> {
        self.with(|records| match records.search(name)? {
            None if records.is_elsewhere(name)? => {
                let problem = "exists on other devices only; widen the scope of this one";
                Err(Usage::Record { name: name.to_owned(), problem }.into())
            }
            None => records.check_readable(name).map(|()| None),
            found => Ok(found),
        })
    }

    /// Lists the records in the scope of this device, sorted by name.
    pub fn list(&self) -> Result<Vec<Record>> {
        self.with(|records| {
            Ok(records.list()?.into_iter().filter_map(|info| info.record).collect())
        })
    }

    /// See [`crate::SharedWallet::put`]. The old record's conflicts stay until [`Transaction::settle`].
    pub fn put(&self, record: Record) -> Result<()> {
        self.put_with(record, true)
    }

    pub(crate) fn put_with(&self, record: Record, keeps_conflicts: bool) -> Result<()> {
        if is_private(&record) {
            let problem = "is for this device only, so it cannot be part of a transaction";
            return Err(Usage::Record { name: record.name, problem }.into());
        }
        check_unreserved(&record.name)?;
        self.with(|records| {
            let name = record.name.clone();
            records.put_with(record, keeps_conflicts)?;
            records.drop_unreadable(&name).map(drop)
        })
    }

    /// See [`crate::SharedWallet::settle`].
    pub fn settle(&self, name: &str, take: Option<usize>) -> Result<()> {
        self.with(|records| edit::settle(records, name, take))
    }

    /// Deletes a record. Returns whether there was one.
    pub fn delete(&self, name: &str) -> Result<bool> {
        check_unreserved(name)?;
        let was_unreadable = self.with(|records| records.drop_unreadable(name))?;
        let exists = self.get(name)?.is_some();
        self.with(|records| if exists { edit::delete(records, name) } else { Ok(()) })?;
        Ok(exists || was_unreadable)
    }

    /// Sequence number of the head that this transaction reads. If it writes, its commit gets the next number.
    pub fn seq(&self) -> Result<u64> {
        self.with(|records| Ok(records.seq()))
    }

    pub(crate) fn with<T>(&self, call: impl FnOnce(&Records) -> Result<T>) -> Result<T> {
        self.overlay(call)
    }

    pub(crate) fn overlay<T, E: From<ClientError>>(
        &self,
        call: impl FnOnce(&Records) -> Result<T, E>,
    ) -> Result<T, E> {
        call(self.0.lock().as_ref().ok_or(ClientError::from(ENDED))?)
    }
}
