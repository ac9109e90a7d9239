//! The attempts of a transaction. Each runs its function on an overlay, and commits the overlay's changes.
//!
//! [`Exchange::propose`] repeats them while other commits come first.

use std::pin::pin;
use std::time::Duration;

use futures::FutureExt;

use super::outcome::TransactionError;
use super::transaction::Transaction;
use super::{Call, SharedWallet, Turn};
use crate::error::{ClientError, Result, Unavailable};
use crate::place::Hold;
use crate::runtime::timeout;
use crate::wallet::core::{Core, finish_sync};
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::outcome::Outcome;
use crate::wallet::exchange::retry::Proposal;
use crate::wallet::heal::automatic::AutomaticHealing;
use crate::wallet::records::Records;

/// A function that takes longer probably waits for the network.
const SLOW: Duration = Duration::from_millis(100);
const STALLED: &str = "the function of the transaction has not returned";

/// How a transaction runs.
#[derive(Default)]
pub(super) struct Options<'a> {
    /// Whether it settles the outcome of a commit whose response is lost.
    pub(super) resolves: bool,
    /// Whether it tries the known head without a pull. An accepted commit shows that this head was the latest.
    pub(super) is_optimistic: bool,
    /// Keeps the other commits of this wallet waiting. The first attempt that writes takes it.
    pub(super) turn: Option<Turn<'a, ()>>,
}

impl SharedWallet {
    /// Runs a transaction to its end, within one deadline.
    pub(super) async fn run_in<'a, T, E, F: Future<Output = Result<T, E>>>(
        &'a self,
        call: &'a Call,
        mut core: Core,
        options: Options<'a>,
        function: impl FnMut(Transaction) -> F,
    ) -> Result<T, TransactionError<E>> {
        let transaction = async {
            if !options.is_optimistic {
                call.steps.drive(core.catch_up()).await?;
            }
            core.exchange.records.repeat_new_ids();
            let mut attempts = Attempts { wallet: self, call, options, function };
            core.exchange.propose(&mut attempts).await
        };
        let result = self.deadline().scope(transaction).await;

        // The result is that of the cluster, even if the store has failed.
        let _ = call.local.flush().await;
        result.map_err(TransactionError::Failed)?
    }
}

struct Attempts<'a, Function> {
    wallet: &'a SharedWallet,
    call: &'a Call,
    options: Options<'a>,
    function: Function,
}

/// One run of the function.
enum Run<T, E> {
    Writing {
        value: T,
        overlay: Records,
    },
    /// The function has failed, or has only read.
    Finished(Result<T, E>),
}

impl<T, E, F, Function> Proposal for Attempts<'_, Function>
where
    Function: FnMut(Transaction) -> F,
    F: Future<Output = Result<T, E>>,
{
    type Done = Result<T, TransactionError<E>>;

    async fn attempt(&mut self, exchange: &mut Exchange) -> Result<Option<Self::Done>> {
        let steps = &self.call.steps;
        let healing = &self.wallet.0.healing;

        let mut run = self.run_in_turn(exchange).await?;
        if self.options.is_optimistic && matches!(run, Run::Finished(_)) {
            // Without a commit, only a pull shows that the function has read the latest head.
            steps.drive(healing.catch_up(exchange)).await?;
            self.options.is_optimistic = false;
            run = self.run_in_turn(exchange).await?;
        }
        let (value, overlay) = match run {
            Run::Writing { value, overlay } => (value, overlay),
            Run::Finished(result) => return Ok(Some(result.map_err(TransactionError::Aborted))),
        };

        let resolves = self.options.resolves;
        let committing = async {
            let outcome = commit_and_settle(exchange, healing, overlay, resolves).boxed().await;
            if let Ok(Outcome::Accepted) = outcome {
                finish_sync(exchange);
            }
            outcome
        };
        let outcome = steps.drive(committing).await?;
        Ok(match outcome {
            Outcome::Accepted => Some(Ok(value)),
            Outcome::Outdated => None,
            Outcome::Unknown { doubt, .. } => Some(Err(TransactionError::Unknown(doubt))),
        })
    }
}

impl<T, E, F, Function> Attempts<'_, Function>
where
    Function: FnMut(Transaction) -> F,
    F: Future<Output = Result<T, E>>,
{
    /// Runs the function. If it writes, also waits for the earlier commits of this wallet.
    async fn run_in_turn(&mut self, exchange: &mut Exchange) -> Result<Run<T, E>> {
        let run = self.run(exchange).await?;
        if self.options.turn.is_some() || matches!(run, Run::Finished(_)) {
            return Ok(run);
        }

        // Earlier commits would copy their old rows into a waiting overlay, and then make it obsolete.
        let is_next = self.wallet.0.commits.try_lock().is_ok();
        let useful_run = is_next.then_some(run);
        self.options.turn = Some(self.wallet.await_turn(&self.wallet.deadline()).await?);
        match useful_run {
            Some(run) => Ok(run),
            None => self.run(exchange).await,
        }
    }

    async fn run(&mut self, exchange: &mut Exchange) -> Result<Run<T, E>> {
        let (transaction, hold) = self.call.begin_transaction(exchange).await?;
        let running = self.call.release_if_slow(hold, (self.function)(transaction.clone()));
        let returned = self.wallet.deadline().wait(STALLED, running).await.flatten();
        let overlay = transaction.end()?;

        Ok(match returned? {
            Ok(value) if overlay.local.change_count()? > 0 => Run::Writing { value, overlay },
            result => Run::Finished(result),
        })
    }
}

/// Commits an overlay. If it `resolves`, it keeps half of the time to settle an unknown outcome. `healing` acts only
/// if a restored cluster has lost the known head.
async fn commit_and_settle(
    exchange: &mut Exchange,
    healing: &AutomaticHealing,
    overlay: Records,
    resolves: bool,
) -> Result<Outcome> {
    let deadline = exchange.client.deadline();
    let limit = if resolves { deadline.half() } else { deadline.clone() };
    let outcome = match limit.scope(exchange.commit_overlay(&overlay)).await {
        // No node has got the commit, so there is nothing to settle.
        Err(ClientError::Unavailable(Unavailable::NotDone { .. })) if resolves => {
            exchange.commit_overlay(&overlay).await?
        }
        Err(_) if healing.heal_if_lost(exchange).await.map_err(ClientError::without_effect)? => {
            Outcome::Outdated
        }
        outcome => outcome?,
    };

    let doubt = match outcome {
        Outcome::Unknown { doubt, .. } if resolves => doubt,
        outcome => return Ok(outcome),
    };
    match healing.settle(exchange, &doubt).await {
        Ok(true) => Ok(Outcome::Accepted),
        // One more attempt would probably end in a doubt that no time is left to settle.
        Ok(false) if deadline.left() < exchange.client.deadlines.overall / 4 => {
            Err(deadline.not_done("the commit did not arrive"))
        }
        Ok(false) => Ok(Outcome::Outdated),
        Err(error) => Ok(Outcome::Unknown { doubt, error }),
    }
}

impl Call {
    /// The hold keeps out other processes, whose changes an overlay cannot hide.
    pub(super) async fn begin_transaction(
        &self,
        exchange: &mut Exchange,
    ) -> Result<(Transaction, Hold)> {
        let begin = async {
            exchange.prepare_commit().boxed().await?;
            Ok((Transaction::new(exchange.records.overlay()), exchange.place.hold()))
        };
        self.steps.drive(begin).await
    }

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
