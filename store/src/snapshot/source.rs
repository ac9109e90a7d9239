//! Sends a snapshot: reads the pinned state frame by frame.

use std::ops::ControlFlow;
use std::sync::Arc;

use types::ids::GroupId;

use super::{SnapshotMeta, format};
use crate::engine::{Column, Direction, Engine};
use crate::fault::Fault;
use crate::keys::{Key, bare};
use crate::read::Reader;

/// A group's state at one moment, to be sent.
///
/// It holds the engine's snapshot, and with it the space of everything that is overwritten meanwhile. Drop it
/// as soon as the stream ends.
#[derive(Clone)]
pub struct SnapshotSource {
    reader: Arc<Reader>,
    meta: SnapshotMeta,
    /// Number of frames returned.
    frames: u64,
    /// Number of rows returned.
    rows: u64,
    stage: Stage,
}

#[derive(Clone)]
enum Stage {
    Header,
    /// The first key that was not returned yet.
    Rows(Vec<u8>),
    End,
    Done,
}

impl SnapshotSource {
    /// Pins the current state of `group`. Needs no [`crate::Machine`].
    pub fn open(engine: &dyn Engine, group: GroupId) -> Result<Self, Fault> {
        let reader = Arc::new(Reader::open(engine, group)?);
        let applied = reader.applied_row()?;
        let meta = SnapshotMeta {
            group,
            position: applied.position,
            membership: applied.membership,
            digest: applied.digest,
        };
        Ok(SnapshotSource { reader, meta, frames: 0, rows: 0, stage: Stage::Header })
    }

    /// Whether reading may block on a device: [`crate::EngineView::blocks`].
    pub fn blocks(&self) -> bool {
        self.reader.view.blocks()
    }

    /// Returns the next frame, of at most [`format::FRAME_MAX`] bytes; `None` after the last.
    pub fn next_frame(&mut self) -> Result<Option<Vec<u8>>, Fault> {
        let (next, frame) = match std::mem::replace(&mut self.stage, Stage::Done) {
            Stage::Header if !self.reader.gaps().is_empty() => return Err(Fault::Gap),
            Stage::Header => {
                (Stage::Rows(self.reader.prefix.range().0), format::header(&self.meta))
            }
            Stage::Rows(from) => self.rows_from(&from)?,
            Stage::End => (Stage::Done, format::end(self.frames, self.rows)),
            Stage::Done => return Ok(None),
        };
        self.stage = next;
        self.frames += 1;
        Ok(Some(frame))
    }

    /// Builds the next frame of rows, or the last frame if no rows are left.
    fn rows_from(&mut self, from: &[u8]) -> Result<(Stage, Vec<u8>), Fault> {
        let Reader { view, prefix, .. } = &*self.reader;
        let (applied, (_, to)) = (Key::Applied.encode(*prefix), prefix.range());
        let (mut payload, mut rows, mut next) = (Vec::new(), 0, Stage::End);
        view.scan(Column::State, from, &to, Direction::Forward, &mut |key, value| {
            if payload.len() >= format::FRAME_TARGET {
                next = Stage::Rows(key.to_vec());
                return ControlFlow::Break(());
            }
            if *key != applied[..] {
                format::push_row(&mut payload, (bare(key), value));
                rows += 1;
            }
            ControlFlow::Continue(())
        })?;
        if rows == 0 {
            return Ok((Stage::Done, format::end(self.frames, self.rows)));
        }
        self.rows += rows;
        Ok((next, format::rows(self.frames, &payload)))
    }
}
