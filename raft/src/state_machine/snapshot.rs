//! Adapter between openraft's snapshots and the store's.
//!
//! A snapshot is not a file. Building one flushes the state to disk and reports the flushed position, up to
//! which the log may be purged.
//!
//! A lagging follower receives a pinned view of the leader's state, streamed in frames. It writes them to a
//! new incarnation of the group's keys, which replaces the old one after everything is verified and flushed.
//! If the follower crashes at any point, it has either the old state or the new one.

use std::io;
use std::sync::Arc;

use openraft::storage::RaftSnapshotBuilder;
use store::{SnapshotSink, SnapshotSource};

use crate::raft_types::{SnapshotMeta, TypeConfig};
use crate::state_machine::group_state::GroupState;

pub(crate) type Snapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotData>;

/// The contents of a snapshot, on the sending or the receiving side.
pub(crate) enum SnapshotData {
    Source(Arc<PinnedState>),
    /// All frames of a received snapshot, not installed yet.
    Received(Box<SnapshotSink>),
    /// No contents: the state is durable up to the position in the snapshot's meta.
    Built,
}

/// A pinned view of the state. While it exists, it delays compaction and log purges.
pub(crate) struct PinnedState {
    pub(super) meta: SnapshotMeta,
    source: SnapshotSource,
    _sending: Arc<()>,
}

impl PinnedState {
    pub(super) async fn new(state: &Arc<GroupState>, meta: SnapshotMeta) -> io::Result<Self> {
        let source = state.with(|machine| machine.snapshot()).await?;
        Ok(PinnedState { meta, source, _sending: state.begin_sending() })
    }

    /// Reads the view from its first frame.
    pub(crate) fn frames(&self) -> Box<SnapshotSource> {
        Box::new(self.source.clone())
    }
}

impl SnapshotData {
    /// Replaces the group's state with this snapshot.
    pub(crate) async fn install(self, state: &Arc<GroupState>) -> io::Result<()> {
        let source = match self {
            SnapshotData::Received(sink) => {
                return state.install(move |machine| machine.finish_install(*sink).map(drop)).await;
            }
            SnapshotData::Source(pinned) => pinned.frames(),
            SnapshotData::Built => {
                return Err(io::Error::other("install a snapshot that has no frames"));
            }
        };
        state
            .install(move |machine| {
                let mut source = source;
                let mut sink = machine.begin_install();
                while let Some(frame) = source.next_frame()? {
                    sink.frame(&frame)?;
                }
                machine.finish_install(sink).map(drop)
            })
            .await
    }
}

/// Builds an openraft snapshot by flushing the state.
pub(crate) struct SnapshotBuilder {
    pub(crate) state: Arc<GroupState>,
    /// Taken between two apply batches, so it matches the state exactly.
    pub(crate) meta: io::Result<SnapshotMeta>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let meta = std::mem::replace(&mut self.meta, Ok(SnapshotMeta::default()))?;
        self.state.flush().await?;
        self.state.metrics.count(|groups| &groups.snapshots_built);
        Ok(Snapshot { meta, snapshot: SnapshotData::Built })
    }
}
