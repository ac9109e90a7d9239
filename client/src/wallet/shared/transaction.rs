//! Transactions: read and write on the latest head, in one commit or not at all.
//!
//! A transaction pulls, runs on an overlay of the local copy, and sends one commit that follows the pulled head. The
//! cluster accepts one commit for each head, so transactions are linearizable across replicas and devices. After a
//! conflict the transaction runs again. Its commit is never stored, so no later call sends it.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use parking_lot::Mutex;
use sync::draft::{Chain, Draft};
use sync::verify::Verified;
use types::{FollowRefused, HeadHash, WalletId};

use super::SharedWallet;
use crate::Record;
use crate::client::Retries;
use crate::error::{ClientError, Refusal, Result, Unavailable, Usage, Violation};
use crate::retry::backoff;
use crate::runtime::{Instant, sleep};
use crate::wallet::Wallet;
use crate::wallet::records::{check_unreserved, is_private};

const ENDED: Usage = Usage::Invalid("the transaction has ended: use it only inside its function");
const TOO_LARGE: Usage = Usage::Invalid(
    "a transaction writes at most 1,023 records with 3.75 MiB in all, or one larger record: split it",
);

/// The records at the latest head, with the changes of this transaction. It does not see changes that wait for a push,
/// nor records that are for this device only.
#[derive(Clone)]
pub struct Transaction(Arc<Mutex<Option<Wallet>>>);

/// Why a transaction has not returned a value.
#[derive(Debug, thiserror::Error)]
pub enum TransactionError<E = ClientError> {
    /// The function failed. Nothing was written.
    #[error(transparent)]
    Aborted(E),
    /// Nothing was written, and nothing will be.
    #[error(transparent)]
    Failed(ClientError),
    /// The commit was sent, and no node confirmed it. [`SharedWallet::resolve`] finds out whether it took effect.
    #[error("the transaction may have taken effect: resolve {0}")]
    Unknown(Doubt),
}

/// Names a commit whose outcome is unknown. It is no secret, and any device of the wallet can resolve its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Doubt {
    wallet: WalletId,
    seq: u64,
    head: HeadHash,
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.wallet, self.seq, self.head)
    }
}

impl FromStr for Doubt {
    type Err = ClientError;

    fn from_str(text: &str) -> Result<Self> {
        let parse = || {
            let (wallet, (seq, head)) = text
                .split_once('-')
                .and_then(|(wallet, rest)| Some((wallet, rest.split_once('-')?)))?;
            let seq = seq.parse().ok().filter(|seq| *seq > 1)?;
            Some(Self { wallet: wallet.parse().ok()?, seq, head: head.parse().ok()? })
        };
        parse().ok_or_else(|| Usage::Invalid("this text names no transaction").into())
    }
}

impl Transaction {
    /// Returns the record with this name. Fails with [`Usage::Record`] if it is outside the scope of this device.
    pub fn get(&self, name: &str) -> Result<Option<Record>> {
        self.with(|wallet| match wallet.search(name)? {
            None if wallet.is_elsewhere(name)? => {
                let problem = "exists on other devices only; widen the scope of this one";
                Err(Usage::Record { name: name.to_owned(), problem }.into())
            }
            found => Ok(found.and_then(|found| found.record)),
        })
    }

    /// Lists the records in the scope of this device, sorted by name.
    pub fn list(&self) -> Result<Vec<Record>> {
        self.with(|wallet| Ok(wallet.list()?.into_iter().filter_map(|info| info.record).collect()))
    }

    /// See [`Wallet::put`].
    pub fn put(&self, record: Record) -> Result<()> {
        if is_private(&record) {
            let problem = "is for this device only, so it cannot be part of a transaction";
            return Err(Usage::Record { name: record.name, problem }.into());
        }
        self.with(|wallet| wallet.put(record))
    }

    /// Deletes a record. Returns whether there was one.
    pub fn delete(&self, name: &str) -> Result<bool> {
        check_unreserved(name)?;
        let exists = self.get(name)?.is_some();
        self.with(|wallet| if exists { wallet.delete(name) } else { Ok(()) }).map(|()| exists)
    }

    /// Sequence number of the head that this transaction reads. If it writes, its commit gets the next number.
    pub fn seq(&self) -> Result<u64> {
        self.with(|wallet| Ok(wallet.known()?.head.head().seq))
    }

    fn with<T>(&self, call: impl FnOnce(&mut Wallet) -> Result<T>) -> Result<T> {
        self.overlay(call)
    }

    pub(crate) fn overlay<T, E: From<ClientError>>(
        &self,
        call: impl FnOnce(&mut Wallet) -> Result<T, E>,
    ) -> Result<T, E> {
        call(self.0.lock().as_mut().ok_or(ClientError::from(ENDED))?)
    }
}

/// The fate of a commit.
enum Sent {
    Committed,
    /// Another commit took its place.
    Overtaken,
    Unknown(Doubt),
}

impl SharedWallet {
    /// Runs `function` on the latest head, and commits all its changes or none. If another replica or device commits
    /// first, runs it again on that head, so it should have no other effects.
    ///
    /// A commit counts even if the local copy cannot store it; the next pull then does.
    /// Dropping the future leaves the outcome unknown, without a [`Doubt`]. Fails with [`Unavailable::Contended`] if
    /// conflicts last beyond the overall deadline; otherwise like [`Wallet::push`].
    pub async fn transact<T, E>(
        &self,
        mut function: impl FnMut(&Transaction) -> Result<T, E>,
    ) -> Result<T, TransactionError<E>> {
        self.transact_async(move |transaction| std::future::ready(function(&transaction))).await
    }

    /// Like [`SharedWallet::transact`], with a function that waits. Other online calls of this wallet wait for it.
    pub async fn transact_async<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        function: impl FnMut(Transaction) -> F,
    ) -> Result<T, TransactionError<E>> {
        self.run_transaction(function).await.map_err(TransactionError::Failed)?
    }

    async fn run_transaction<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        mut function: impl FnMut(Transaction) -> F,
    ) -> Result<Result<T, TransactionError<E>>> {
        let mut turn = self.take_turn().await?;
        let (wallet, started, mut attempts) = (&mut *turn.wallet, Instant::now(), 0);
        let outcome = loop {
            self.in_steps(Box::pin(wallet.refresh())).await?;
            // The function holds no lock, because offline calls change nothing that an overlay shows.
            let transaction = Transaction(Arc::new(Some(wallet.overlay()).into()));
            let result = function(transaction.clone()).await;
            let changed = transaction.0.lock().take().ok_or(ENDED)?;
            let value = match result {
                Ok(value) if changed.local.change_count()? == 0 => break Ok(value),
                Ok(value) => value,
                Err(error) => break Err(TransactionError::Aborted(error)),
            };
            match self.in_steps(Box::pin(wallet.commit_overlay(changed))).await? {
                Sent::Committed => break Ok(value),
                Sent::Unknown(doubt) => break Err(TransactionError::Unknown(doubt)),
                Sent::Overtaken => attempts += 1,
            }
            if started.elapsed() > wallet.client.deadlines.overall {
                return Err(Unavailable::Contended { attempts }.into());
            }
            // A pause that grew would favour the replica that has just won.
            sleep(backoff(1) / 2).await;
        };
        // The outcome is that of the cluster, even if the store has failed.
        let _ = wallet.local.flush().await;
        Ok(outcome)
    }

    /// Returns whether a transaction with an unknown outcome took effect. If it did not, it never will: while its
    /// commit could still arrive, this call takes its place with one that changes nothing.
    ///
    /// Fails like [`Wallet::push`]. Call it again then.
    pub async fn resolve(&self, doubt: &Doubt) -> Result<bool> {
        self.online(async |wallet| Box::pin(wallet.resolve(doubt)).await).await
    }
}

impl Wallet {
    async fn resolve(&mut self, doubt: &Doubt) -> Result<bool> {
        const ATTEMPTS: u32 = 3;
        if doubt.wallet != self.id() {
            return Err(Usage::Invalid("the transaction belongs to another wallet").into());
        }
        for _ in 0..ATTEMPTS {
            self.refresh().await?;
            let (found, held) = (self.known()?.head.head().seq, doubt.seq - 1);
            if found > held {
                return Ok(self.local.head_hash(doubt.seq)? == doubt.head);
            } else if found < held {
                return Err(Violation::from(FollowRefused::Rollback { found, held }).into());
            }
            if let Sent::Committed = self.commit_overlay(self.overlay()).await? {
                return Ok(false);
            }
        }
        let (seconds, last) =
            (self.client.deadlines.overall.as_secs(), "no commit was confirmed".into());
        Err(Unavailable::Unknown { seconds, last }.into())
    }

    fn overlay(&self) -> Self {
        let mut view = self.view();
        (view.local, view.known) = (self.local.overlay(), self.known.clone());
        // A transaction that outlives its wallet must not keep the directory.
        view.place = crate::place::Place::Memory;
        view
    }

    /// Sends the changes of an overlay. An error means that the commit has no effect, now or later.
    async fn commit_overlay(&mut self, mut changed: Wallet) -> Result<Sent> {
        let Draft { mut commit, mut after, fresh } = self.draft_overlay(&mut changed)?;
        self.sign(&mut commit).await?;
        let (seq, head) = (commit.head.head().seq, commit.head.hash());
        let doubt = Doubt { wallet: self.id(), seq, head };
        let client = self.client.with_retries(Retries::KeepingDoubt);
        match self.push_commit(&client, &(&commit).into(), None).await {
            Ok(()) => {}
            Err(ClientError::Unavailable(Unavailable::Unknown { .. })) => {
                return Ok(Sent::Unknown(doubt));
            }
            // An attempt whose response was lost may have caused the conflict.
            Err(error) if error.is_conflict() => {
                let found = self.refresh().await.ok().and_then(|()| self.local.head_hash(seq).ok());
                return Ok(match found {
                    Some(found) if found == head => Sent::Committed,
                    Some(_) => Sent::Overtaken,
                    None => Sent::Unknown(doubt),
                });
            }
            Err(error) if error.is_behind_journal() => {
                let is_continued = self.commit_journal().await;
                let not_done = |cause: ClientError| Unavailable::NotDone {
                    seconds: 0,
                    last: cause.to_string(),
                };
                return if is_continued.map_err(not_done)? {
                    Ok(Sent::Overtaken)
                } else {
                    Err(error)
                };
            }
            Err(error) => return Err(self.explain_refusal(error)),
        }
        after.head = commit.head;
        let (links, removed) = (commit.links, commit.removed);
        if let Err(error) = self.store_own(Verified {
            known: after,
            links,
            head_hashes: vec![head],
            fresh,
            removed,
        }) {
            tracing::warn!(%error, "the local copy lacks a transaction until the next pull");
        }
        Ok(Sent::Committed)
    }

    fn draft_overlay(&mut self, changed: &mut Wallet) -> Result<Draft> {
        if changed.local.change_infos()?.iter().all(|change| change.is_deletion) {
            // Two replicas would build the same commit within one second, and both would see it succeed. A record that
            // is encrypted again makes each commit unique.
            let unnamed = Record::of_device(&self.device(), "");
            changed.put_any(changed.find_record(&unnamed.name)?.unwrap_or(unnamed))?;
        }
        if self.known()?.membership.erased() {
            return Err(Refusal::Erased.into());
        }
        let mut chain = Chain::of(self.known()?);
        let key = self.current_key(&mut chain)?;
        let ids = changed.push_order()?;
        let changes = changed.local.encrypt_changes(&ids, self.known.as_ref(), &key)?;
        if changes.count() < ids.len() {
            return Err(TOO_LARGE.into());
        }
        self.sign_commit(chain, changes)
    }

    /// Stores a commit like one of another device, so that changes which wait for a push are merged with it.
    fn store_own(&mut self, own: Verified) -> Result<()> {
        for id in &own.removed {
            if let Some(record) = self.local.at_head(id)?.and_then(|at_head| at_head.record)
                && self.local.change(id)?.is_none()
                && self.local.device_file(&record.name)?.is_some()
            {
                self.local.set_device_file(&record.name, None)?;
            }
        }
        self.local.note_deleted(&own.removed)?;
        self.advance(own)?;
        self.update_kept_file();
        Ok(())
    }
}
