//! Receives a snapshot: writes its frames into a new incarnation of the group's keys.

use std::sync::Arc;

use super::incoming::Incoming;
use super::{SnapshotMeta, SnapshotRefused};
use crate::codec;
use crate::engine::{Batch, Column, Durability, Engine};
use crate::entry::Position;
use crate::fault::Fault;
use crate::incarnation;
use crate::keys::{Key, Prefix};
use crate::rows::AppliedRow;

/// Why a snapshot was not installed.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The snapshot is damaged, incomplete or not wanted. The group keeps its state; request another
    /// snapshot.
    #[error("refuse the snapshot")]
    Refused(#[from] SnapshotRefused),
    /// This node cannot continue.
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// A snapshot being received. If dropped before [`crate::Machine::finish_install`], it removes what it wrote.
pub struct SnapshotSink {
    engine: Arc<dyn Engine>,
    prefix: Prefix,
    incoming: Incoming,
    installed: bool,
}

impl SnapshotSink {
    pub(crate) fn new(engine: Arc<dyn Engine>, prefix: Prefix) -> Self {
        SnapshotSink { engine, prefix, incoming: Incoming::of(prefix.group), installed: false }
    }

    /// Writes the next frame. If it is refused, drop the sink and request another snapshot.
    pub fn frame(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        let rows = self.incoming.frame(bytes)?;
        if rows.is_empty() {
            return Ok(());
        }
        let mut batch = Batch::new();
        for row in rows {
            let (key, value) = row.row;
            batch.put(Column::State, &self.prefix.with(key), value);
        }
        Ok(self.engine.write(batch, Durability::Unlogged)?)
    }

    /// Verifies that the complete snapshot arrived unchanged. If not, drop the sink and request another one.
    pub fn verify(&self) -> Result<&SnapshotMeta, SnapshotRefused> {
        self.incoming.verify()
    }

    /// Verifies the snapshot and makes it durable. The caller then makes its incarnation the current one.
    pub(crate) fn finish(
        mut self,
        present: Option<Position>,
    ) -> Result<(Prefix, AppliedRow, SnapshotMeta), SnapshotError> {
        let meta = self.verify()?.clone();
        if meta.position < present {
            return Err(SnapshotRefused::Older.into());
        }
        let SnapshotMeta { position, membership, digest, .. } = meta.clone();
        let applied = AppliedRow { position, membership, digest };
        let mut batch = Batch::new();
        let key = Key::Applied.encode(self.prefix);
        batch.put_owned(Column::State, &key, codec::encode(&applied));
        self.engine.write(batch, Durability::Unlogged)?;
        self.engine.flush(Column::State)?;
        self.installed = true;
        Ok((self.prefix, applied, meta))
    }
}

impl Drop for SnapshotSink {
    fn drop(&mut self) {
        if !self.installed && self.incoming.rows.count > 0 {
            // If this fails too, opening the group removes the leftovers, and the next write fails the same
            // way and stops the node.
            let _ = incarnation::remove(&*self.engine, self.prefix);
        }
    }
}
