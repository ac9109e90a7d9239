//! One Raft group on this node, and its background tasks.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use store::{Fault, Reader, Reply};
use tokio::sync::{OwnedMutexGuard, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use types::{GroupId, NodeId};

use crate::disk::run_blocking;
use crate::error::{ProposeError, ReadError, StartError, with_causes};
use crate::leadership::commits::wait::CommitWait;
use crate::log::GroupLog;
use crate::log::open::{SharedLog, open_log};
use crate::log::replay::replay;
use crate::log::watermarks::Watermark;
use crate::log::writer::LogQueue;
use crate::node::env::Env;
use crate::node::proposals::{Deadlines, ProposalBudget, Proposals};
use crate::node::reads::{Index, Reads, Source, await_replay, confirmations};
use crate::node::report::Report;
use crate::node::slow_election;
use crate::node::status::{GroupSummary, GroupView};
use crate::state_machine::group_state::GroupState;
use crate::state_machine::{Raft, StateMachine, meta};
use crate::transport::network::NetworkFactory;
use crate::transport::peers::Peers;

/// A running group.
pub(crate) struct Group {
    pub(crate) id: GroupId,
    pub(crate) raft: Raft,
    pub(crate) state: Arc<GroupState>,
    pub(crate) log: Arc<SharedLog>,
    proposals: Proposals,
    pub(crate) index: Arc<Index>,
    pub(crate) reads: Reads,
    pub(crate) installs: Installs,
    /// Since when this replica has refused to lead, and has heard no leader.
    pub(crate) abstains_since: Mutex<Instant>,
    /// Held during a hand-over. It has the time of the last one.
    pub(crate) hand_over: tokio::sync::Mutex<Option<Instant>>,
    /// Whether this replica led at the last check, and has not handed over since.
    pub(crate) has_led: AtomicBool,
    pub(crate) commit_wait: Mutex<CommitWait>,
    /// Set when this witness has agreed to pass the leadership on.
    pub(crate) relay: Mutex<Option<Relay>>,
    /// When an operator last chose this replica as the leader.
    pub(crate) preferred_at: Mutex<Option<Instant>>,
    /// Set while the replica neither serves nor leads: see [`crate::node::heartbeats`].
    pub(crate) withdrawn: Arc<AtomicBool>,
    /// Set when the replica leaves this node, before its state is deleted.
    pub(crate) stopped: CancellationToken,
}

/// The voter to which a witness has agreed to pass a group.
pub(crate) struct Relay {
    pub(crate) to: NodeId,
    pub(crate) until: Instant,
}

/// Incoming snapshots: one at a time, and a newer one replaces the current one.
#[derive(Default)]
pub(crate) struct Installs {
    present: Mutex<CancellationToken>,
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl Installs {
    pub(crate) fn is_active(&self) -> bool {
        self.turn.try_lock().is_err()
    }

    /// Cancels the current transfer and waits for its end. The returned token is cancelled when a newer one
    /// begins.
    pub(crate) async fn begin(&self) -> (OwnedMutexGuard<()>, CancellationToken) {
        let mine = CancellationToken::new();
        let before = std::mem::replace(&mut *self.present.lock(), mine.clone());
        before.cancel();
        (self.turn.clone().lock_owned().await, mine)
    }
}

impl Group {
    /// Opens and starts a group.
    pub(crate) async fn start(
        peers: &Arc<Peers>,
        queue: &LogQueue,
        budget: &ProposalBudget,
        watermark: Watermark,
        id: GroupId,
        own: NodeId,
    ) -> Result<Arc<Self>, StartError> {
        let env = &peers.env;
        let metrics = env.metrics.group(id);
        let (engine, fatal) = (env.engine.clone(), env.fatal.clone());
        let opened = run_blocking(env.engine.blocks(), move || {
            let shared = open_log(&engine, id, watermark)?;
            replay(&engine, id);
            let state = GroupState::open(engine, id, metrics, fatal)
                .map_err(|source| StartError::State { group: id, source })?;
            Ok::<_, StartError>((shared, state))
        });
        let (shared, state) = opened.await.map_err(StartError::Thread)??;

        shared.share_cache(env.cluster.assignment().map_or(1, |assigned| assigned.wallet_groups));
        let timing = &env.config.timing;
        let settings = timing.openraft(env.tls.cluster()).validate();
        let failed = |reason: String| StartError::Group { group: id, reason };
        let settings = Arc::new(settings.map_err(|error| failed(error.to_string()))?);
        let mut log = GroupLog::new(shared.clone(), queue.clone(), env.fatal.clone());
        let (report, withdrawn) = (Arc::new(OnceLock::new()), Arc::new(AtomicBool::new(false)));
        log.on_vote = slow_election::request_votes(peers.clone(), report.clone(), id);
        let network = NetworkFactory {
            peers: peers.clone(),
            group: id,
            from: own.0,
            report: report.clone(),
            log: shared.clone(),
            appended: log.appended(),
            append_deadline: timing.append_deadline(),
        };
        let (thread, maintenance) = (env.apply_threads.of(id), &env.config.maintenance);
        let machine =
            StateMachine::new(state.clone(), shared.clone(), thread, maintenance.digest_entries);
        let raft = Raft::new(own.0, settings, network, log, machine).await;
        let raft = raft.map_err(|error| failed(with_causes(&error)))?;
        report.get_or_init(|| Report::of(&raft));

        let index = confirmations(raft.clone(), state.metrics.clone());
        let (replayed, seen) = watch::channel(false);
        let source = Source {
            group: id,
            own,
            raft: raft.clone(),
            index: index.clone(),
            state: state.clone(),
            peers: peers.clone(),
            deadline: timing.read_deadline(),
        };
        let deadlines =
            Deadlines { outcome: timing.propose_deadline(), without_quorum: timing.outage_max() };
        let group = Arc::new(Group {
            id,
            proposals: Proposals::start(raft.clone(), budget.clone(), deadlines, withdrawn.clone()),
            reads: Reads::new(source, seen, withdrawn.clone()),
            withdrawn,
            installs: Installs::default(),
            abstains_since: Mutex::new(Instant::now()),
            hand_over: Default::default(),
            has_led: AtomicBool::new(false),
            commit_wait: Mutex::default(),
            relay: Mutex::default(),
            preferred_at: Mutex::default(),
            stopped: CancellationToken::new(),
            index,
            state,
            log: shared,
            raft,
        });
        group.clone().supervise(env, replayed);
        Ok(group)
    }

    pub(crate) fn is_withdrawn(&self) -> bool {
        self.withdrawn.load(Ordering::Relaxed)
    }

    /// Whether this replica leads. openraft still says so while it waits to store the vote for its successor.
    pub(crate) fn is_leader(&self) -> bool {
        self.raft.is_leader() && !self.is_withdrawn()
    }

    /// Proposes an encoded command and waits until it is applied.
    pub(crate) async fn propose(
        &self,
        command: Bytes,
        is_urgent: bool,
    ) -> Result<Reply, ProposeError> {
        if self.state.lacks_rows_for(&command).await && self.raft.is_leader() {
            return Err(ProposeError::Damaged);
        }
        self.proposals.propose(command, is_urgent).await
    }

    /// openraft's metrics of the group.
    pub(crate) fn report(&self) -> Report {
        Report::of(&self.raft)
    }

    /// Checks the result of pinning the state. The state of a stopped replica may be deleted, and must not be read.
    pub(crate) fn pinned<T>(&self, opened: Result<T, Fault>) -> Result<T, ReadError> {
        let opened = opened.inspect_err(|fault| drop(self.state.stop(fault)));
        opened.ok().filter(|_| !self.stopped.is_cancelled()).ok_or(ReadError::NotHere)
    }

    pub(crate) async fn summary(&self, env: &Env) -> Result<GroupSummary, String> {
        self.reads.barrier().await.map_err(|error| error.to_string())?;
        let read = Reader::open(env.engine.as_ref(), self.id)
            .and_then(|reader| Ok((reader.applied()?, reader.requests()?)));
        let (applied, requests) = self.pinned(read).map_err(|error| error.to_string())?;
        let membership = meta(applied).map_err(|error| error.to_string())?.last_membership;
        Ok(GroupSummary { view: GroupView::of(&self.report().now()), membership, requests })
    }

    /// Logs leader changes, and ends the node if the group stops by itself.
    fn supervise(self: Arc<Self>, env: &Env, replayed: watch::Sender<bool>) {
        let (raft, applied) = (self.raft.clone(), self.state.applied());
        env.tasks.spawn(async move {
            await_replay(&raft, applied, &replayed).await;
            // Reads wait on the receiver, which needs its sender.
            replayed.closed().await;
        });
        let (fatal, stopping) = (env.fatal.clone(), env.tasks.stopping.clone());
        env.tasks.spawn(async move {
            // Unlike those in `report`, these metrics do not change with every entry.
            let mut metrics = self.raft.server_metrics();
            let mut leader = None;
            loop {
                let present = metrics.borrow_and_update().current_leader;
                if present != leader {
                    leader = present;
                    self.state.metrics.count(|groups| &groups.leader_changes);
                    let term = self.report().now().current_term;
                    tracing::info!(group = %self.id, leader, term, "leader changed");
                }
                if metrics.changed().await.is_err() {
                    break;
                }
            }
            if !stopping.is_cancelled() && !self.stopped.is_cancelled() {
                let reason = match &self.report().now().running_state {
                    Err(reason) => with_causes(reason),
                    Ok(()) => "its Raft task ended unexpectedly".to_owned(),
                };
                fatal.raise(format!("group {}: {reason}", self.id));
            }
        });
    }
}
