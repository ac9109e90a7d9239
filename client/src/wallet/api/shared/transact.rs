//! Transactions: read and write on the latest head, in one commit or not at all.
//!
//! A transaction pulls, runs on an overlay of the local copy, and sends one commit that follows the pulled head. The
//! cluster accepts one commit for each head, so transactions are linearizable across replicas and devices. After a
//! conflict the transaction runs again, as [`attempts`](super::attempts) describes.

use super::SharedWallet;
use super::attempts::Options;
use super::outcome::TransactionError;
use super::transaction::Transaction;
use crate::error::{ClientError, Result};
use crate::span::traced;
use crate::wallet::exchange::outcome::Doubt;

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
