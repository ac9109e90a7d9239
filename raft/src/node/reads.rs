//! Linearizable reads on any replica.
//!
//! A read needs a read index: the leader's commit index, confirmed by a majority after the read began. The
//! leader runs one confirmation for all waiting reads, and every other replica sends it one request for all
//! of its own. The replica then applies its log up to the index and serves the read from its own state.
//!
//! There are no lease reads: a restarted voter no longer knows its lease, and a paused machine also stops its
//! clock.
//!
//! After a restart, a replica serves reads once it has applied its old log again ([`await_replay`]). openraft's
//! `wait_for_recovery` would need all of the present log to be committed, which may take long under steady load.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use types::{GroupId, NodeId};

use crate::error::ReadError;
use crate::metrics::group::GroupMetrics;
use crate::node::report::Report;
use crate::node::single_flight::SingleFlight;
use crate::raft_types::{LogId, Metrics, log_id};
use crate::state_machine::Raft;
use crate::state_machine::group_state::GroupState;
use crate::transport::messages::ControlKind;
use crate::transport::peers::Peers;

/// Pause before a node asks again after a leader could not answer.
const RETRY: Duration = Duration::from_millis(20);

/// Leadership confirmations, shared by all waiting reads. An error is a reason for the log.
pub(crate) type Index = SingleFlight<LogId, &'static str>;

const STOPPED: &str = "this node is stopping";

/// Creates the shared confirmation of this node's leadership by a majority.
pub(crate) fn confirmations(raft: Raft, metrics: GroupMetrics) -> Arc<Index> {
    SingleFlight::new(STOPPED, move || {
        let (raft, metrics) = (raft.clone(), metrics.clone());
        async move {
            let linearizer = raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
            let linearizer = linearizer.map_err(|error| match error {
                RaftError::APIError(LinearizableReadError::ForwardToLeader(_)) => {
                    "this node does not lead the group"
                }
                RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => {
                    metrics.count(|groups| &groups.read_rounds_unconfirmed);
                    "no majority confirmed this leader in time"
                }
                RaftError::Fatal(_) => STOPPED,
            })?;
            metrics.count(|groups| &groups.read_rounds);
            Ok(*linearizer.read_log_id().log_id())
        }
    })
}

/// Reads of one group on this node.
pub(crate) struct Reads {
    fresh: Arc<SingleFlight<Instant, ReadError>>,
    /// Start of the last successful read round. This replica's state is at least as fresh.
    last: Arc<Mutex<Option<Instant>>>,
    /// Whether the last read round has missed its deadline.
    has_failed: Arc<AtomicBool>,
    replayed: watch::Receiver<bool>,
    withdrawn: Arc<AtomicBool>,
    deadline: Duration,
}

/// Everything needed to get a read index and wait for it.
pub(crate) struct Source {
    pub(crate) group: GroupId,
    pub(crate) own: NodeId,
    pub(crate) raft: Raft,
    pub(crate) index: Arc<Index>,
    pub(crate) state: Arc<GroupState>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) deadline: Duration,
}

impl Reads {
    pub(crate) fn new(
        source: Source,
        replayed: watch::Receiver<bool>,
        withdrawn: Arc<AtomicBool>,
    ) -> Self {
        let (source, last) = (Arc::new(source), Arc::new(Mutex::new(None)));
        let (deadline, kept) = (source.deadline, last.clone());
        let has_failed = Arc::new(AtomicBool::new(false));
        let outcome = has_failed.clone();
        let fresh = SingleFlight::new(ReadError::Unavailable, move || {
            let (source, kept) = (source.clone(), kept.clone());
            let has_failed = outcome.clone();
            async move {
                let began = Instant::now();
                let reached = timeout(source.deadline, source.reach()).await;
                has_failed.store(reached.is_err(), Ordering::Relaxed);
                reached.map_err(|_| ReadError::Unavailable)?;
                *kept.lock() = Some(began);
                Ok(began)
            }
        });
        Reads { fresh, last, has_failed, replayed, withdrawn, deadline }
    }

    /// Whether a read with this `max_age` needs a new round, and the last one has failed.
    pub(crate) fn would_fail(&self, max_age: Duration) -> bool {
        self.has_failed.load(Ordering::Relaxed) && !self.is_recent(max_age)
    }

    fn is_recent(&self, max_age: Duration) -> bool {
        self.last.lock().is_some_and(|began| began.elapsed() <= max_age)
    }

    /// Waits until this replica has applied everything acknowledged before the call.
    pub(crate) async fn barrier(&self) -> Result<(), ReadError> {
        self.check_serving()?;
        let mut replayed = self.replayed.clone();
        let read = async {
            // First reapply the state that was lost in a restart.
            replayed.wait_for(|replayed| *replayed).await.map_err(|_| ReadError::NotHere)?;
            self.fresh.join().await.map(drop)
        };
        timeout(self.deadline, read).await.unwrap_or(Err(ReadError::Unavailable))?;
        self.check_serving()
    }

    fn check_serving(&self) -> Result<(), ReadError> {
        if self.withdrawn.load(Ordering::Relaxed) { Err(ReadError::Unavailable) } else { Ok(()) }
    }

    /// Waits until this replica has applied everything acknowledged until `max_age` ago. Usually returns at
    /// once.
    pub(crate) async fn recent(&self, max_age: Duration) -> Result<(), ReadError> {
        if self.is_recent(max_age) { self.check_serving() } else { self.barrier().await }
    }
}

impl Source {
    /// Gets a read index and waits until it is applied. Retries until a leader answers.
    async fn reach(&self) {
        let _reading = self.state.begin_reading();
        let mut report = Report::of(&self.raft);
        loop {
            let leader = report.seen().current_leader;
            let found = match leader {
                None => Err("no leader is known".to_owned()),
                Some(id) if id == self.own.0 => self.index.join().await.map_err(str::to_owned),
                Some(id) => {
                    let asked = self.peers.ask(
                        NodeId(id),
                        self.group,
                        ControlKind::ReadIndex,
                        self.deadline,
                    );
                    // A leader that hangs never answers. Most answers come sooner than it pays to watch for that.
                    let replaced = async {
                        sleep(RETRY).await;
                        report.until(|seen| seen.current_leader != leader).await
                    };
                    tokio::select! {
                        biased;
                        answer = asked => answer.map_err(|error| error.to_string()),
                        true = replaced => continue,
                    }
                }
            };
            match found {
                Ok(index) => return self.apply_up_to(index).await,
                Err(reason) => {
                    tracing::debug!(group = %self.group, reason, "no read index yet");
                    // Retry soon: the leader may change, or the same leader may regain its majority.
                    let changed = report.until(|seen| seen.current_leader != leader);
                    if timeout(RETRY, changed).await == Ok(false) {
                        // The group has stopped. Wait for the caller's deadline.
                        std::future::pending::<()>().await;
                    }
                }
            }
        }
    }

    async fn apply_up_to(&self, index: LogId) {
        let mut applied = self.state.applied();
        // A diverged replica may have the index from an earlier term.
        let reached = |position: &Option<store::Position>| {
            position.is_some_and(|at| at.index >= index.index && log_id(&at) >= index)
        };
        if applied.wait_for(reached).await.is_err() {
            // The group has stopped. Wait for the caller's deadline.
            std::future::pending::<()>().await;
        }
    }
}

/// Waits until this replica has reapplied everything that it may have served before a restart: all entries
/// that were in its log at startup, or all entries of its present log, once these are committed.
pub(crate) async fn await_replay(
    raft: &Raft,
    mut applied: watch::Receiver<Option<store::Position>>,
    replayed: &watch::Sender<bool>,
) {
    let mut report = Report::of(raft);
    let tail = report.now().last_log_index;
    let applied_again = |metrics: &Metrics| {
        let applied = metrics.last_applied.map(|id| id.index);
        let committed = metrics.cluster_committed.map(|id| id.index);
        let all_of_the_old = tail.is_some() && applied >= tail;
        let all_of_the_new =
            committed.is_some() && committed >= metrics.last_log_index && applied >= committed;
        all_of_the_old || all_of_the_new
    };
    if !report.until(applied_again).await {
        return;
    }
    // openraft counts a batch as applied while it is still in progress.
    let last = report.now().last_applied.map(|id| id.index);
    let reached = |position: &Option<store::Position>| position.map(|at| at.index) >= last;
    if applied.wait_for(reached).await.is_ok() {
        replayed.send_replace(true);
    }
}
