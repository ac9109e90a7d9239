//! Transactions: read and write on the latest head, in one commit or not at all.
//!
//! A transaction pulls, runs on an overlay of the local copy, and sends one commit that follows the pulled head. The
//! cluster accepts one commit for each head, so transactions are linearizable across replicas and devices. After a
//! conflict the transaction runs again, as [`attempts`](super::attempts) describes.

use std::sync::Arc;

use parking_lot::Mutex;

use super::SharedWallet;
use super::attempts::Options;
use super::outcome::TransactionError;
use crate::error::{ClientError, Result, Usage};
use crate::span::traced;
use crate::wallet::core::edit;
use crate::wallet::exchange::outcome::Doubt;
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

    /// See [`SharedWallet::put`]. The old record's conflicts stay until [`Transaction::settle`].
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

    /// See [`SharedWallet::settle`].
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

impl SharedWallet {
    /// Runs `function` on the latest head, and commits all its changes or none. If another call or device commits
    /// first, runs it again on that head, so it should have no other effects.
    ///
    /// A commit counts even if the local copy cannot store it; the next pull then does.
    /// Dropping the future leaves the outcome unknown, without a [`Doubt`]. Fails with [`crate::Unavailable::Contended`] if
    /// conflicts last beyond the overall deadline; otherwise like [`SharedWallet::push`].
    pub async fn transact<T, E>(
        &self,
        mut function: impl FnMut(&Transaction) -> Result<T, E>,
    ) -> Result<T, TransactionError<E>> {
        self.transact_async(move |transaction| std::future::ready(function(&transaction))).await
    }

    /// Like [`SharedWallet::transact`], with a function that waits. It is dropped at the deadline.
    pub async fn transact_async<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        function: impl FnMut(Transaction) -> F,
    ) -> Result<T, TransactionError<E>> {
        self.run_transaction(false, function).await
    }

    /// Like [`SharedWallet::transact`], and resolves an unknown outcome itself: it returns the function's value if the
    /// commit took effect, and runs it again if not. The outcome stays unknown only if no node tells it by the
    /// deadline.
    pub async fn update<T>(
        &self,
        function: impl FnMut(&Transaction) -> Result<T>,
    ) -> Result<T, TransactionError> {
        self.try_update(function).await
    }

    /// Like [`SharedWallet::update`], for a function with its own type of error.
    pub async fn try_update<T, E>(
        &self,
        mut function: impl FnMut(&Transaction) -> Result<T, E>,
    ) -> Result<T, TransactionError<E>> {
        self.run_transaction(true, move |transaction| std::future::ready(function(&transaction)))
            .await
    }

    /// Like [`SharedWallet::try_update`], with a function that waits, as in [`SharedWallet::transact_async`].
    pub async fn update_async<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        function: impl FnMut(Transaction) -> F,
    ) -> Result<T, TransactionError<E>> {
        self.run_transaction(true, function).await
    }

    /// Runs `function` on the latest head, and commits nothing.
    pub(crate) async fn read<T>(
        &self,
        function: impl FnOnce(&Transaction) -> Result<T>,
    ) -> Result<T> {
        let (call, mut core) = self.begin()?;
        self.deadline().scope(call.run(core.catch_up())).await?;
        let (transaction, _hold) = call.begin_transaction(&mut core.exchange).await?;
        function(&transaction)
    }

    async fn run_transaction<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        resolves: bool,
        function: impl FnMut(Transaction) -> F,
    ) -> Result<T, TransactionError<E>> {
        let (call, core) = self.begin().map_err(TransactionError::Failed)?;
        let options = Options { resolves, ..Options::default() };
        let transaction = self.run_in(&call, core, options, function);
        traced("transaction", transaction, TransactionError::outcome).await
    }

    /// Returns whether a transaction with an unknown outcome took effect. If it did not, it never will: while its
    /// commit could still arrive, this call takes its place with one that changes nothing.
    ///
    /// Fails like [`SharedWallet::push`]. Call it again then.
    pub async fn resolve(&self, doubt: &Doubt) -> Result<bool> {
        let call = self.call(async |core| core.healing.settle(&mut core.exchange, doubt).await);
        traced("resolve", call, ClientError::code).await
    }
}
