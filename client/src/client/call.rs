//! The retries of one request: tries nodes until one answers or refuses for good, or the deadline passes.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt;
use proto::{convert::quota_of, v1};
use tonic::Status;
use types::WalletId;

use super::{Client, Reply, Retries};
use crate::deadline::Deadline;
use crate::endpoint::NodeIndex;
use crate::error::{ClientError, Result, Unavailable, Usage};
use crate::methods::Attempt;
use crate::retry::{
    Blocked, Failure, Setbacks, backoff, never_connected, outage_backoff, setup_error,
};
use crate::runtime::{Instant, sleep};
use crate::span;

/// If the end of its call leaves an attempt less time than this, its timeout says nothing about the node.
pub(super) const FAIR_ATTEMPT: Duration = Duration::from_millis(500);
/// An attempt that fails after this time has probably waited for the network.
const SLOW: Duration = Duration::from_secs(1);

/// What the retries of a request need to know about its transfer.
pub(super) struct Transfer<'a> {
    pub(super) first_node: NodeIndex,
    /// Limit for the silence of the first attempt.
    pub(super) first_silence: Duration,
    /// A number that grows if a failed attempt has got further than all before it.
    pub(super) kept: &'a (dyn Fn() -> usize + Sync),
    /// No attempt begins once this returns false.
    pub(super) is_wanted: &'a (dyn Fn() -> bool + Sync),
    /// Receives the limit that a refusal names, because [`ClientError`] has no field for it.
    pub(super) exceeded_quota: &'a mut Option<v1::QuotaDetail>,
}

impl Client {
    pub(crate) async fn call<T: Reply>(
        &self,
        wallet: Option<&WalletId>,
        attempt: impl FnMut(NodeIndex) -> Attempt<T> + Send,
    ) -> Result<T> {
        let transfer = Transfer {
            first_node: self.nodes().first(wallet),
            first_silence: self.deadlines.attempt,
            kept: &|| wallet.map_or(0, |wallet| self.broken_pulls().resumptions(wallet)),
            is_wanted: &|| true,
            exceeded_quota: &mut None,
        };
        self.call_with(transfer, wallet, attempt).await
    }

    pub(super) async fn call_with<T: Reply>(
        &self,
        transfer: Transfer<'_>,
        wallet: Option<&WalletId>,
        attempt: impl FnMut(NodeIndex) -> Attempt<T> + Send,
    ) -> Result<T> {
        let deadline = self.deadline();
        // A request that is not sent leaves no doubt.
        if deadline.has_passed() && !self.deadlines.overall.is_zero() {
            return Err(deadline.not_done("earlier steps of the call used up its time"));
        }
        let call = Retrying {
            client: self,
            wallet,
            started: Instant::now(),
            deadline: deadline.clone(),
            in_doubt: false,
            failures: Setbacks::default(),
            transfer,
            unreachable: Unreachable::default(),
        };
        // Erases the type, whose depth would count towards the recursion limit of callers.
        deadline.scope(call.run(attempt)).boxed().await
    }
}

struct Retrying<'a, 'b> {
    client: &'a Client,
    wallet: Option<&'a WalletId>,
    started: Instant,
    deadline: Deadline,
    /// Whether an attempt may have changed the wallet.
    in_doubt: bool,
    /// Those since the transfer last got further.
    failures: Setbacks,
    transfer: Transfer<'b>,
    unreachable: Unreachable,
}

impl Retrying<'_, '_> {
    async fn run<T: Reply>(
        mut self,
        mut attempt: impl FnMut(NodeIndex) -> Attempt<T> + Send,
    ) -> Result<T> {
        let (client, nodes, wallet) = (self.client, self.client.nodes(), self.wallet);
        let mut node = self.transfer.first_node;
        let mut silence = self.transfer.first_silence;
        let (mut last, mut corrected_dates, mut timeouts, mut slow_failures) = (None, 0, 0, 0);
        while (self.transfer.is_wanted)() {
            let began = Instant::now();
            let kept = (self.transfer.kept)();
            let is_fair = self.deadline.left() >= client.deadlines.attempt.min(FAIR_ATTEMPT);
            let answer = match wallet.is_some() && !T::CHANGES_WALLET {
                true => nodes.monitor_read(node, slow_failures, attempt(node)).left_future(),
                false => nodes.monitor(node, attempt(node)).right_future(),
            };
            let limit = Deadline::of_silence(silence);
            let failure = match limit.run(Box::pin(answer)).await {
                Some(Ok(answer)) => {
                    client.state.answered.store(true, Ordering::Relaxed);
                    nodes.answered(node, wallet, answer.leader());
                    return Ok(answer);
                }
                Some(Err(status)) if client.correct_date(node, &status, &mut corrected_dates) => {
                    continue;
                }
                Some(Err(status)) => self.classify(node, &status)?,
                None if is_fair => Failure::timeout(),
                None => {
                    self.in_doubt |= T::CHANGES_WALLET;
                    break;
                }
            };
            // If all nodes are silent, the link may be the slow part.
            timeouts += usize::from(limit.has_passed());
            silence = client
                .deadlines
                .attempt
                .saturating_mul(1 << (timeouts / nodes.count().max(2)).min(2));
            self.in_doubt |= T::CHANGES_WALLET && failure.in_doubt;
            slow_failures += u32::from(began.elapsed() >= SLOW);
            let has_advanced = (self.transfer.kept)() > kept;
            if has_advanced {
                self.failures = Setbacks::default();
            }
            // If only the connection broke, this node has the start of an upload.
            if !(T::CHANGES_WALLET
                && has_advanced
                && failure.is_of_connection
                && !limit.has_passed())
            {
                node = client.fail_over(node, wallet, &failure);
            }
            let pause = self.pause_after(&failure);
            last = Some(failure.why);
            let Some(pause) = pause else { break };
            sleep(pause).await;
            if self.deadline.has_passed() {
                break;
            }
            span::note_retry();
        }
        let last = last.unwrap_or_else(|| Failure::timeout().why);
        match self.in_doubt {
            true => Err(Unavailable::Unknown { seconds: self.deadline.seconds(), last }.into()),
            false => Err(self.deadline.not_done(last)),
        }
    }

    /// Fails if no retry can succeed.
    fn classify(&mut self, node: NodeIndex, status: &Status) -> Result<Failure> {
        let nodes = self.client.nodes();
        // Once a node has answered, the settings are valid, and a wrong certificate may pass.
        let is_final =
            Blocked::is_behind(status) || !self.client.state.answered.load(Ordering::Relaxed);
        self.unreachable.note(node, status, is_final);
        let (error, keeps_doubt) = match self.unreachable.setup_error(nodes.count()) {
            Some((node, problem)) => (
                Usage::Connection { endpoint: nodes.url(node), problem: problem.clone() }.into(),
                true,
            ),
            None => match Failure::of(status) {
                Ok(failure) => return Ok(failure),
                Err(refusal) => {
                    (ClientError::from(refusal), self.client.retries == Retries::KeepingDoubt)
                }
            },
        };
        if self.in_doubt && keeps_doubt && !error.is_conflict() {
            let (seconds, last) = (self.started.elapsed().as_secs(), error.to_string());
            return Err(Unavailable::Unknown { seconds, last }.into());
        }
        *self.transfer.exceeded_quota = quota_of(status);
        Err(error)
    }

    /// Counts a failure. Returns `None` if it was the last one.
    fn pause_after(&mut self, failure: &Failure) -> Option<Duration> {
        let is_stuck = self.failures.add(self.client.deadlines.overall);
        let (failures, nodes) = (self.failures.count, self.client.nodes().count() as u32);
        // Try each other node once without a pause: this node may be the only one that is down.
        let tried_all = failures >= nodes;
        let mut pause = if tried_all { backoff(failures).max(failure.wait) } else { failure.wait };
        if failures.is_multiple_of(nodes) && !failure.keeps_connection {
            pause = pause.max(outage_backoff(failures).min(self.deadline.left() * 3 / 4));
        }
        let is_last = match self.client.retries {
            Retries::EachNodeOnce => tried_all,
            Retries::UntilDoubt => self.in_doubt,
            Retries::UntilDeadline | Retries::KeepingDoubt => false,
        };
        (!is_stuck && !is_last && pause < self.deadline.left()).then_some(pause)
    }
}

/// The nodes that the last attempts of a call have not reached, each with its setup error if it has one.
#[derive(Default)]
struct Unreachable(BTreeMap<NodeIndex, Option<String>>);

impl Unreachable {
    fn note(&mut self, node: NodeIndex, status: &Status, is_final: bool) {
        match setup_error(status) {
            None if !never_connected(status) => self.0.remove(&node),
            error => self.0.insert(node, error.filter(|_| is_final)),
        };
    }

    /// Returns a node and its setup error if none of the `count` nodes can be reached until a setting changes.
    fn setup_error(&self, count: usize) -> Option<(NodeIndex, &String)> {
        let mut nodes = self.0.iter().filter(|_| self.0.len() == count);
        nodes.find_map(|(node, error)| Some((*node, error.as_ref()?)))
    }
}
