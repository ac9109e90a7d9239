//! The proposal queue of one group.
//!
//! Each queue has a limit in commands, and all queues of a node share a limit in bytes. A command over a limit
//! fails at once and is not proposed. Part of the byte budget is reserved for urgent commands: membership
//! changes of wallets, which include revocations, and admin commands. A group can use at most half of the
//! common budget, so one busy group leaves room for the others.
//!
//! Under load, commands wait for others ([`collect()`]).
//!
//! If a reply is lost or late, the caller gets `Unknown`, because the command may still be applied. A leader
//! without a quorum returns `Unknown` early, so that callers look for another leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use store::{Command, Reply};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout};
use types::NodeId;

use crate::error::ProposeError;
use crate::node::report::Report;
use crate::raft_types::answer::{Answer, Permits};
use crate::raft_types::command::Trace;
use crate::raft_types::{CommandBytes, Metrics, TypeConfig};
use crate::state_machine::Raft;

mod collect;

use collect::{Load, collect};

/// Maximum number of queued commands per group.
const QUEUE: usize = 8192;
/// Bytes per semaphore permit.
const PERMIT_BYTES: usize = 1024;

/// Byte budget for the queued and pending commands of all groups of a node.
#[derive(Clone)]
pub(crate) struct ProposalBudget {
    common: Budget,
    urgent: Budget,
    load: Arc<Load>,
}

/// A limit in bytes.
#[derive(Clone)]
struct Budget {
    free: Arc<Semaphore>,
    permits: usize,
}

/// The outcome of a command, from openraft.
type Outcome = ClientWriteResult<TypeConfig>;

struct Waiting {
    command: CommandBytes,
    answer: Answer<Outcome>,
}

impl ProposalBudget {
    /// Creates a budget of `bytes`. One eighth is reserved for urgent commands.
    pub(crate) fn new(bytes: usize) -> Self {
        Self {
            common: Budget::new(bytes - bytes / 8),
            urgent: Budget::new(bytes / 8),
            load: Arc::default(),
        }
    }
}

impl Budget {
    fn new(bytes: usize) -> Self {
        let permits = bytes.div_ceil(PERMIT_BYTES).clamp(1, Semaphore::MAX_PERMITS);
        Self { free: Arc::new(Semaphore::new(permits)), permits }
    }

    /// Takes `bytes` from the budget, if available. A command larger than the whole budget takes all of it.
    fn take(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let permits = bytes.div_ceil(PERMIT_BYTES).clamp(1, self.permits);
        self.free.clone().try_acquire_many_owned(u32::try_from(permits).ok()?).ok()
    }
}

/// Whether a command may use the reserved part of the budget.
pub(crate) fn is_urgent(command: &Command) -> bool {
    match command {
        Command::System(_, command) => {
            !matches!(**command, store::command::SystemCommand::Swap(..))
        }
        _ => command.push().is_some_and(|push| push.base.is_some() && !push.links.is_empty()),
    }
}

/// Proposals to one group.
pub(crate) struct Proposals {
    queue: mpsc::Sender<Waiting>,
    budget: ProposalBudget,
    /// The group's share of the common budget.
    share: Budget,
    deadlines: Deadlines,
    report: Report,
    withdrawn: Arc<AtomicBool>,
}

/// How long a caller waits for the outcome of a proposal.
#[derive(Clone, Copy)]
pub(crate) struct Deadlines {
    pub(crate) outcome: Duration,
    /// How long a leader may be without a quorum before its callers get `Unknown`. By then the other voters
    /// may have elected a new leader.
    pub(crate) without_quorum: Duration,
}

impl Proposals {
    /// Starts the task that drains the queue. It ends when the queue is dropped.
    pub(crate) fn start(
        raft: Raft,
        budget: ProposalBudget,
        deadlines: Deadlines,
        withdrawn: Arc<AtomicBool>,
    ) -> Self {
        let (queue, waiting) = mpsc::channel(QUEUE);
        let report = Report::of(&raft);
        tokio::spawn(drain(raft, waiting, budget.load.clone()).boxed());
        let share = Budget::new(budget.common.permits / 2 * PERMIT_BYTES);
        Proposals { queue, budget, share, deadlines, report, withdrawn }
    }

    /// Proposes an encoded command and waits until it is applied.
    pub(crate) async fn propose(
        &self,
        command: Bytes,
        urgent: bool,
    ) -> Result<Reply, ProposeError> {
        if command.len() > Command::MAX_BYTES {
            return Err(ProposeError::TooLarge(command.len()));
        }
        if self.withdrawn.load(Ordering::Relaxed) {
            return Err(ProposeError::NotLeader(None));
        }
        let permits = self.permits(command.len(), urgent).ok_or(ProposeError::Overloaded)?;
        let (answer, answered) = Answer::new(permits);
        let command = CommandBytes { bytes: command, trace: Trace::current() };
        let pending = self.budget.load.begin();
        self.queue.try_send(Waiting { command, answer }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ProposeError::Overloaded,
            mpsc::error::TrySendError::Closed(_) => ProposeError::Stopped,
        })?;
        match self.outcome(answered).await {
            Err(ProposeError::NotLeader(Some(to))) => {
                Err(ProposeError::NotLeader(Some(self.await_new_leader(to).await)))
            }
            Ok(reply) => {
                pending.replied();
                Ok(reply)
            }
            failure => failure,
        }
    }

    /// Waits until this node knows a new leader, and returns it, or else `to`. During a transfer the old
    /// leader names its successor before the election; a caller that went there at once would be sent back.
    async fn await_new_leader(&self, to: NodeId) -> NodeId {
        let mut report = self.report.clone();
        let is_led =
            |metrics: &Metrics| !metrics.state.is_leader() && metrics.current_leader.is_some();
        let led = timeout(self.deadlines.without_quorum, report.until(is_led)).await;
        let leader = report.now().current_leader.filter(|_| led.is_ok());
        leader.map_or(to, NodeId)
    }

    async fn outcome(
        &self,
        mut answered: oneshot::Receiver<Outcome>,
    ) -> Result<Reply, ProposeError> {
        let until = Instant::now() + self.deadlines.outcome;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            match timeout(left.min(self.deadlines.without_quorum / 4), &mut answered).await {
                Ok(Ok(Ok(applied))) => return Ok(applied.data),
                Ok(Ok(Err(ClientWriteError::ForwardToLeader(forward)))) => {
                    return Err(ProposeError::NotLeader(forward.leader_id.map(NodeId)));
                }
                // The entry was discarded, and another node may have it in its log; or the group stopped.
                Ok(_) => return Err(ProposeError::Unknown),
                // The reply is late, but the command may still be applied.
                Err(_) if left.is_zero() || self.withdrawn.load(Ordering::Relaxed) => {
                    return Err(ProposeError::Unknown);
                }
                Err(_) if self.report.quorum_silent() > self.deadlines.without_quorum => {
                    return Err(ProposeError::Unknown);
                }
                Err(_) => {}
            }
        }
    }

    fn permits(&self, bytes: usize, urgent: bool) -> Option<Permits> {
        let common = || {
            let group = self.share.take(bytes)?;
            Some([Some(self.budget.common.take(bytes)?), Some(group)])
        };
        let reserved = || Some([Some(self.budget.urgent.take(bytes)?), None]);
        common().or_else(|| if urgent { reserved() } else { None })
    }
}

/// Passes the queued commands to openraft, which appends all commands that it finds in one step.
async fn drain(raft: Raft, mut queue: mpsc::Receiver<Waiting>, load: Arc<Load>) {
    let mut batch = Vec::new();
    while collect(&mut queue, &mut batch, &load).await {
        for Waiting { command, answer } in batch.drain(..) {
            // Fails only if the group has stopped. The queue then ends, and with it all that waits there.
            if raft.client_write_ff(command, Some(answer)).await.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::raft::responder::Responder;

    use super::*;

    #[test]
    fn a_budget_lends_its_bytes() {
        let budget = Budget::new(10 * PERMIT_BYTES);
        let first = budget.take(4 * PERMIT_BYTES + 1).unwrap();
        assert!(budget.take(6 * PERMIT_BYTES).is_none());
        let second = budget.take(5 * PERMIT_BYTES).unwrap();
        assert!(budget.take(0).is_none(), "the smallest command takes something");
        drop((first, second));
        let all = budget.take(1 << 40).unwrap();
        assert!(budget.take(1).is_none(), "the largest goes alone");
        drop(all);
        assert!(budget.take(1).is_some());
    }

    /// A caller that gives up does not free the memory of its command.
    #[test]
    fn a_command_keeps_its_bytes_until_its_outcome() {
        let budget = Budget::new(PERMIT_BYTES);
        let (answer, answered) = Answer::<u8>::new([budget.take(1), None]);
        drop(answered);
        assert!(budget.take(1).is_none());
        Responder::<TypeConfig, u8>::on_complete(answer, 7);
        assert!(budget.take(1).is_some());
    }

    #[test]
    fn urgent_commands_have_a_reserved_budget() {
        let budget = ProposalBudget::new(80 * PERMIT_BYTES);
        assert_eq!((budget.common.permits, budget.urgent.permits), (70, 10));
        let nothing = ProposalBudget::new(0);
        assert!(nothing.common.take(1 << 20).is_some(), "one command always goes");
    }
}
