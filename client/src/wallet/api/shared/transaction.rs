//! Transactions: read and write on the latest head, in one commit or not at all.
//!
//! A transaction pulls, runs on an overlay of the local copy, and sends one commit that follows the pulled head. The
//! cluster accepts one commit for each head, so transactions are linearizable across replicas and devices. After a
//! conflict the transaction runs again. Its commit is never stored, so no later call sends it.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use sync::draft::{Chain, Draft};
use types::FollowRefused;

use super::outcome::{Doubt, TransactionError};
use super::{Call, SharedWallet, Turn};
use crate::client::commit::Method;
use crate::error::{ClientError, Refusal, Result, Unavailable, Usage, Violation};
use crate::place::{Hold, Place};
use crate::runtime::timeout;
use crate::span::traced;
use crate::wallet::api::steps::Steps;
use crate::wallet::exchange::submit::{Outcome, Policy, Submission};
use crate::wallet::records::edit::{check_unreserved, is_private};
use crate::wallet::{Wallet, records};
use crate::{Record, RecordInfo};

/// A function that takes longer probably waits for the network.
const SLOW: Duration = Duration::from_millis(100);
const STALLED: &str = "the function of the transaction has not returned";
const ENDED: Usage = Usage::Invalid("the transaction has ended: use it only inside its function");

/// The records at the latest head, with the changes of this transaction. It does not see changes that wait for a push,
/// nor records that are for this device only.
#[derive(Clone)]
pub struct Transaction(Arc<Mutex<Option<Wallet>>>);

impl Transaction {
    /// Returns the record with this name. Fails with [`Usage::Record`] if it is outside the scope of this device, or
    /// has become unreadable.
    pub fn get(&self, name: &str) -> Result<Option<Record>> {
        Ok(self.info(name)?.and_then(|found| found.record))
    }

    /// Like [`Transaction::get`], with the record's id and its version at the head, which is 0 for a new record.
    pub fn info(&self, name: &str) -> Result<Option<RecordInfo>> {
        self.with(|wallet| match wallet.search(name)? {
            None if wallet.is_elsewhere(name)? => {
                let problem = "exists on other devices only; widen the scope of this one";
                Err(Usage::Record { name: name.to_owned(), problem }.into())
            }
            None => wallet.check_readable(name).map(|()| None),
            found => Ok(found),
        })
    }

    /// Lists the records in the scope of this device, sorted by name.
    pub fn list(&self) -> Result<Vec<Record>> {
        self.with(|wallet| Ok(wallet.list()?.into_iter().filter_map(|info| info.record).collect()))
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
        self.with(|wallet| {
            let name = record.name.clone();
            wallet.put_with(record, keeps_conflicts)?;
            wallet.drop_unreadable(&name).map(drop)
        })
    }

    /// See [`SharedWallet::settle`].
    pub fn settle(&self, name: &str, take: Option<usize>) -> Result<()> {
        self.with(|wallet| wallet.settle(name, take))
    }

    /// Deletes a record. Returns whether there was one.
    pub fn delete(&self, name: &str) -> Result<bool> {
        check_unreserved(name)?;
        let was_unreadable = self.with(|wallet| wallet.drop_unreadable(name))?;
        let exists = self.get(name)?.is_some();
        self.with(|wallet| if exists { wallet.delete(name) } else { Ok(()) })?;
        Ok(exists || was_unreadable)
    }

    /// Sequence number of the head that this transaction reads. If it writes, its commit gets the next number.
    pub fn seq(&self) -> Result<u64> {
        self.with(|wallet| Ok(wallet.known()?.head.head().seq))
    }

    pub(crate) fn with<T>(&self, call: impl FnOnce(&mut Wallet) -> Result<T>) -> Result<T> {
        self.overlay(call)
    }

    pub(crate) fn overlay<T, E: From<ClientError>>(
        &self,
        call: impl FnOnce(&mut Wallet) -> Result<T, E>,
    ) -> Result<T, E> {
        call(self.0.lock().as_mut().ok_or(ClientError::from(ENDED))?)
    }
}

/// How a transaction runs.
#[derive(Default)]
pub(super) struct Options<'a> {
    /// Whether it finds out the outcome of a commit whose response is lost.
    pub(super) resolves: bool,
    /// Whether it tries the known head first. An accepted commit shows that this head was the latest.
    pub(super) is_optimistic: bool,
    pub(super) turn: Option<Turn<'a, ()>>,
}

/// The fate of a commit.
enum Sent {
    Committed,
    /// Another commit took its place.
    Overtaken,
    Unknown(Doubt),
}

impl SharedWallet {
    /// Runs `function` on the latest head, and commits all its changes or none. If another call or device commits
    /// first, runs it again on that head, so it should have no other effects.
    ///
    /// A commit counts even if the local copy cannot store it; the next pull then does.
    /// Dropping the future leaves the outcome unknown, without a [`Doubt`]. Fails with [`Unavailable::Contended`] if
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
        let (call, mut wallet) = self.begin()?;
        self.deadline().scope(call.run(self.catch_up(&mut wallet))).await?;
        let (transaction, _hold) =
            call.steps.drive(wallet.begin_transaction(wallet.records.clone())).await?;
        function(&transaction)
    }

    async fn run_transaction<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        resolves: bool,
        function: impl FnMut(Transaction) -> F,
    ) -> Result<T, TransactionError<E>> {
        let (call, wallet) = self.begin().map_err(TransactionError::Failed)?;
        let options = Options { resolves, ..Options::default() };
        let transaction = self.run_in(&call, wallet, options, function);
        traced("transaction", transaction, TransactionError::outcome).await
    }

    pub(super) async fn run_in<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        call: &Call,
        wallet: Wallet,
        options: Options<'_>,
        function: impl FnMut(Transaction) -> F,
    ) -> Result<T, TransactionError<E>> {
        let outcome =
            self.deadline().scope(self.run_attempts(call, wallet, options, function)).await;
        // The outcome is that of the cluster, even if the store has failed.
        let _ = call.local.flush().await;
        outcome.map_err(TransactionError::Failed)?
    }

    async fn run_attempts<'a, T, E, F: Future<Output = Result<T, E>>>(
        &'a self,
        call: &Call,
        mut wallet: Wallet,
        Options { resolves, mut is_optimistic, mut turn }: Options<'a>,
        mut function: impl FnMut(Transaction) -> F,
    ) -> Result<Result<T, TransactionError<E>>> {
        let (steps, deadline) = (&call.steps, self.deadline());
        let mut submission = Submission::new(&wallet.client, Policy::TRANSACTION);
        let records = wallet.records.for_transaction();
        if !is_optimistic {
            steps.drive(self.catch_up(&mut wallet)).await?;
        }
        loop {
            let result = {
                let (transaction, hold) =
                    steps.drive(wallet.begin_transaction(records.clone())).await?;
                let running = call.release_if_slow(hold, function(transaction.clone()));
                let result = deadline.wait(STALLED, running).await.flatten();
                let changed = transaction.0.lock().take().ok_or(ENDED)?;
                result?.map(|value| (value, changed))
            };
            let (value, changed) = match result {
                Ok((value, changed)) if changed.local.change_count()? > 0 => (value, changed),
                _ if std::mem::take(&mut is_optimistic) => {
                    steps.drive(self.catch_up(&mut wallet)).await?;
                    continue;
                }
                Ok((value, _)) => return Ok(Ok(value)),
                Err(error) => return Ok(Err(TransactionError::Aborted(error))),
            };
            // Earlier commits would copy their old rows into a waiting overlay, and then make it obsolete.
            let changed = (turn.is_some() || self.0.commits.try_lock().is_ok()).then_some(changed);
            if turn.is_none() {
                turn = Some(self.await_turn(&deadline).await?);
            }
            let Some(changed) = changed else { continue };
            let sent = match resolves {
                true => steps.drive(wallet.commit_and_resolve(changed)).await,
                false => steps.drive(wallet.commit_overlay(changed)).await,
            };
            match sent.map_err(|error| submission.explain(error))? {
                Sent::Committed => return Ok(Ok(value)),
                Sent::Unknown(doubt) => return Ok(Err(TransactionError::Unknown(doubt))),
                Sent::Overtaken => submission.retry()?,
            }
        }
    }

    /// Returns whether a transaction with an unknown outcome took effect. If it did not, it never will: while its
    /// commit could still arrive, this call takes its place with one that changes nothing.
    ///
    /// Fails like [`SharedWallet::push`]. Call it again then.
    pub async fn resolve(&self, doubt: &Doubt) -> Result<bool> {
        let call = self.call(async |wallet| Box::pin(wallet.resolve(doubt)).await);
        traced("resolve", call, ClientError::code).await
    }
}

impl Call {
    /// Awaits the function of a transaction. A slow one gets its records in memory, which frees the directory.
    async fn release_if_slow<T>(&self, hold: Hold, function: impl Future<Output = T>) -> Result<T> {
        let mut function = pin!(function);
        if hold.has_directory() {
            if let Some(value) = timeout(SLOW, &mut function).await {
                return Ok(value);
            }
            let local = self.local.clone();
            self.steps.clone().run_long(move || Ok(local.detach_overlays()?)).await?;
        }
        drop(hold);
        Ok(function.await)
    }
}

impl Wallet {
    pub(super) async fn resolve(&mut self, doubt: &Doubt) -> Result<bool> {
        const ATTEMPTS: u32 = 3;
        if doubt.wallet != self.id() {
            return Err(Usage::Invalid("the transaction belongs to another wallet").into());
        }
        for _ in 0..ATTEMPTS {
            self.refresh().await?;
            let (found, held) = (self.known()?.head.head().seq, doubt.seq - 1);
            if found > held {
                return Ok(self.past_head(doubt.seq).await? == doubt.head);
            } else if found < held {
                return Err(Violation::from(FollowRefused::Rollback { found, held }).into());
            }
            if let Sent::Committed = self.commit_overlay(self.overlay()).await? {
                return Ok(false);
            }
        }
        let (seconds, last) = (self.client.deadline().seconds(), "no commit was confirmed".into());
        Err(Unavailable::Unknown { seconds, last }.into())
    }

    /// The hold keeps out other processes, whose changes an overlay cannot hide.
    async fn begin_transaction(&mut self, records: records::State) -> Result<(Transaction, Hold)> {
        self.prepare_draft().await?;
        let mut overlay = self.overlay();
        overlay.records = records;
        Ok((Transaction(Arc::new(Some(overlay).into())), self.place.hold()))
    }

    pub(super) fn overlay(&self) -> Self {
        // A transaction that outlives its wallet must not keep the directory.
        let mut view = self.view();
        (view.place, view.steps) = (Place::Memory, Steps::new(Place::Memory));
        view.local = self.local.overlay();
        view
    }

    /// Like [`Wallet::commit_overlay`], and keeps half of the time for resolving an unknown outcome.
    async fn commit_and_resolve(&mut self, changed: Wallet) -> Result<Sent> {
        let half = self.client.deadline().half();
        let sent = match half.scope(self.commit_overlay(changed.view())).await {
            Err(ClientError::Unavailable(Unavailable::NotDone { .. })) => {
                self.commit_overlay(changed).await?
            }
            sent => sent?,
        };
        let Sent::Unknown(doubt) = sent else { return Ok(sent) };
        Ok(match Box::pin(self.resolve(&doubt)).await {
            Ok(true) => Sent::Committed,
            // One more attempt would probably end in a doubt that no time is left to resolve.
            Ok(false) if self.client.deadline().left() < self.client.deadlines.overall / 4 => {
                return Err(self.client.deadline().not_done("the commit did not arrive"));
            }
            Ok(false) => Sent::Overtaken,
            Err(_) => Sent::Unknown(doubt),
        })
    }

    /// Sends the changes of an overlay. An error means that the commit has no effect, now or later.
    async fn commit_overlay(&mut self, changed: Wallet) -> Result<Sent> {
        match Box::pin(self.send_overlay(changed.view(), true)).await {
            // The list of deletions must not keep a full wallet from deleting.
            Err(error)
                if error.refusal_code() == Some("quota_full") && changed.may_write_less()? =>
            {
                Box::pin(self.send_overlay(changed, false)).await
            }
            sent => sent,
        }
    }

    async fn send_overlay(&mut self, changed: Wallet, may_grow: bool) -> Result<Sent> {
        self.resume().await?;
        if self.known()?.head.hash() != changed.known()?.head.hash() {
            return Ok(Sent::Overtaken);
        }
        let mut draft = self.draft_overlay(changed, may_grow)?;
        self.begin_deleting(&draft.commit)?;
        let (seq, head) = (draft.commit.head.head().seq, draft.commit.head.hash());
        let doubt = Doubt { wallet: self.id(), seq, head };
        let submission = Submission::new(&self.client, Policy::TRANSACTION);
        match self.submit(&mut draft.commit, Method::Push, &submission).await? {
            Outcome::Accepted => {
                match self.store_accepted(draft) {
                    Ok(()) => self.finish_sync(),
                    Err(error) => {
                        tracing::warn!(%error, "the local copy lacks a transaction until the next pull")
                    }
                }
                Ok(Sent::Committed)
            }
            Outcome::Unknown(_) => Ok(Sent::Unknown(doubt)),
            Outcome::Refused(error) => Err(error),
            // An attempt whose response was lost may have caused the conflict.
            Outcome::Overtaken(error) if error.is_conflict() => {
                Ok(match self.refresh().await.ok().and_then(|()| self.local.head_hash(seq).ok()) {
                    Some(found) if found == head => Sent::Committed,
                    Some(_) => Sent::Overtaken,
                    None => Sent::Unknown(doubt),
                })
            }
            Outcome::Overtaken(error) => match self.pull_winner(error).await {
                // That doubt concerns the journal's links, and not the transaction.
                Err(ClientError::Unavailable(Unavailable::Unknown { seconds, last })) => {
                    Err(Unavailable::NotDone { seconds, last }.into())
                }
                pulled => pulled.map(|()| Sent::Overtaken),
            },
        }
    }

    fn draft_overlay(&mut self, mut changed: Wallet, may_grow: bool) -> Result<Draft> {
        if self.known()?.membership.erased() {
            return Err(Refusal::Erased.into());
        }
        let mut chain = Chain::of(self.known()?);
        let key = self.current_key(&mut chain)?;
        let changes = changed.encrypt_transaction(&key, may_grow)?;
        self.sign_commit(chain, changes)
    }
}
