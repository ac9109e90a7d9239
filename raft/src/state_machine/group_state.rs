//! One group's state on this node.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use store::engine::DiskError;
use store::{
    Applied, Column, Command, Engine, Fault, Machine, Reader, SnapshotError, SnapshotSink,
};
use tokio::sync::watch;
use types::GroupId;

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::fatal::FatalSignal;
use crate::metrics::group::GroupMetrics;
use crate::raft_types::checked_log_id;
use crate::repair::unverified;
use crate::state_machine::changes::Changes;
use crate::state_machine::checkpoints::DigestHistory;
use crate::state_machine::condition::Condition;
use crate::wire::bounds;

type Parked = Box<dyn FnOnce(&GroupState) + Send>;

/// The store's state machine of one group, with its progress.
pub(crate) struct GroupState {
    pub(crate) group: GroupId,
    engine: Arc<dyn Engine>,
    pub(crate) machine: Mutex<Machine>,
    pub(super) applied: watch::Sender<Option<store::Position>>,
    pub(crate) changes: Changes,
    /// Cloned by every transfer of the state to another replica.
    sending: Arc<()>,
    /// Cloned by every read that waits for entries.
    reading: Arc<()>,
    /// Recent state digests, for comparison with other replicas.
    pub(crate) checkpoints: Mutex<DigestHistory>,
    pub(crate) condition: Condition,
    /// The batch that waits for a repair.
    pub(crate) parked: Mutex<Option<Parked>>,
    /// Index of the last entry in the state that a repair installed.
    replaced: Mutex<Option<u64>>,
    pub(crate) metrics: GroupMetrics,
    pub(super) fatal: FatalSignal,
}

impl GroupState {
    /// Opens a group's state. Fails if the data on disk cannot be read.
    pub(crate) fn open(
        engine: Arc<dyn Engine>,
        group: GroupId,
        metrics: GroupMetrics,
        fatal: FatalSignal,
    ) -> Result<Arc<Self>, Fault> {
        let machine = Machine::open(engine.clone(), group)?;
        check_positions(machine.applied())?;
        let condition = Condition::default();
        if unverified::is_set(&*engine, group)? {
            condition.suspect();
        }
        Ok(Arc::new(GroupState {
            condition,
            parked: Mutex::default(),
            replaced: Mutex::default(),
            group,
            engine,
            applied: watch::Sender::new(machine.applied().position),
            checkpoints: Mutex::new(DigestHistory::of(&machine)),
            machine: Mutex::new(machine),
            changes: Changes::default(),
            sending: Arc::default(),
            reading: Arc::default(),
            metrics,
            fatal,
        }))
    }

    pub(crate) fn applied(&self) -> watch::Receiver<Option<store::Position>> {
        self.applied.subscribe()
    }

    /// Index of the last applied entry. openraft's is that of the last entry handed to the group's thread.
    pub(crate) fn applied_index(&self) -> Option<u64> {
        self.applied.borrow().map(|at| at.index)
    }

    /// Runs blocking work on the state machine, off the async threads. A fault ends the node.
    pub(crate) async fn with<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&mut Machine) -> Result<T, Fault> + Send + 'static,
    ) -> io::Result<T> {
        let state = self.clone();
        let done = run_blocking(self.engine.blocks(), move || {
            let result = work(&mut state.machine.lock());
            result.map_err(|fault| state.stop(&fault))
        });
        done.await?
    }

    /// Installs a snapshot off the async threads. A refused snapshot returns an error but does not end the
    /// node.
    pub(super) async fn install(
        self: &Arc<Self>,
        work: impl FnOnce(&mut Machine) -> Result<(), SnapshotError> + Send + 'static,
    ) -> io::Result<()> {
        let installed = self.with(move |machine| match work(machine) {
            Err(SnapshotError::Fault(fault)) => Err(fault),
            outcome => Ok(outcome.map_err(|refused| io::Error::other(with_causes(&refused)))),
        });
        installed.await?
    }

    /// Installs a verified state that a repair has fetched, without openraft's knowledge.
    pub(crate) async fn replace(self: &Arc<Self>, sink: Box<SnapshotSink>) -> io::Result<()> {
        let state = self.clone();
        let replace = move |machine: &mut Machine| {
            let end = machine.finish_install(*sink)?.position;
            *state.replaced.lock() = end.map(|at| at.index);
            state.condition.set_blocked(false);
            state.announce(machine);
            Ok(())
        };
        self.install(replace).await
    }

    /// Tells readers that the whole state is new.
    pub(super) fn announce(&self, machine: &Machine) {
        *self.checkpoints.lock() = DigestHistory::of(machine);
        self.changes.wake_all();
        self.applied.send_replace(machine.applied().position);
    }

    /// Whether a repair has installed a state that includes this entry.
    pub(super) fn repair_includes(&self, index: u64) -> bool {
        Some(index) <= *self.replaced.lock()
    }

    /// Keeps a batch for [`GroupState::resume`]. The caller holds the lock of the machine.
    pub(super) fn park(&self, apply: impl FnOnce(&GroupState) + Send + 'static) {
        *self.parked.lock() = Some(Box::new(apply));
    }

    /// Tries again to apply the batch that waits for a repair.
    pub(crate) async fn resume(self: &Arc<Self>) -> io::Result<()> {
        let state = self.clone();
        let resume = move || {
            // A batch may be about to park.
            drop(state.machine.lock());
            let parked = state.parked.lock().take();
            if let Some(apply) = parked {
                apply(&state);
            }
        };
        run_blocking(self.engine.blocks(), resume).await
    }

    /// Whether a command needs rows that this replica has lost. If all replicas have lost them, the command would stop
    /// the whole group.
    pub(crate) async fn lacks_rows_for(self: &Arc<Self>, command: &Bytes) -> bool {
        if !self.condition.is_suspect() || self.engine.gaps().is_empty() {
            return false;
        }
        let (state, command) = (self.clone(), command.clone());
        let check =
            move || match (Reader::open(&*state.engine, state.group), Command::decode(&command)) {
                (Ok(reader), Ok(command)) => Machine::meets_gap(&reader, &command),
                _ => true,
            };
        run_blocking(self.engine.blocks(), check).await.unwrap_or(true)
    }

    /// Flushes everything applied so far to disk.
    pub(super) async fn flush(self: &Arc<Self>) -> io::Result<()> {
        let state = self.clone();
        let done = run_blocking(self.engine.blocks(), move || {
            state.engine.flush(Column::State).map_err(|fault| state.stop(&fault))
        });
        done.await?
    }

    /// Marks the state as being sent to another replica, until the returned value is dropped.
    pub(crate) fn begin_sending(&self) -> Arc<()> {
        self.sending.clone()
    }

    pub(crate) fn is_sending(&self) -> bool {
        Arc::strong_count(&self.sending) > 1
    }

    /// Asks for committed entries to be applied at once, until the returned value is dropped.
    pub(crate) fn begin_reading(&self) -> Arc<()> {
        self.reading.clone()
    }

    /// Whether a read or a watch waits for entries.
    pub(crate) fn is_awaited(&self) -> bool {
        Arc::strong_count(&self.reading) > 1 || self.changes.has_subscribers()
    }

    /// Ends the node because of a fault in this group, unless that is a gap.
    pub(crate) fn stop(&self, fault: &Fault) -> io::Error {
        let reason = format!("state of group {}: {}", self.group, with_causes(fault));
        self.fatal.end_by(fault, reason.clone());
        io::Error::other(reason)
    }
}

/// Refuses a state whose position is out of range: openraft would continue counting from it.
pub(crate) fn check_positions(applied: Applied) -> Result<(), Fault> {
    let positions = [applied.position, applied.membership.map(|(at, _)| at)];
    if positions.iter().flatten().all(|at| checked_log_id(at).is_some()) {
        return Ok(());
    }
    let source = DiskError::damage(bounds::BEYOND);
    Err(Fault::Disk { action: "decode the applied position in", column: Column::State, source })
}
