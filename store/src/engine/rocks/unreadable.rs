//! Reads around damage, and finds the key ranges that it has made unreadable. RocksDB reports only that a scan has failed.

use std::io;
use std::ops::ControlFlow;

use types::text::with_causes;

use super::progress::Progress;
use super::{END, RocksEngine, links};
use crate::device;
use crate::engine::{
    Batch, Column, Direction, Durability, Engine, EngineView, KeyRange, KeyRanges, successor,
};
use crate::fault::{Fault, Place, Suspect};

/// Size at which a batch of copied values is written.
const BATCH_BYTES: usize = 4 << 20;

/// A column of a damaged database.
pub(super) struct DamagedRows<'a> {
    pub(super) engine: &'a RocksEngine,
    pub(super) column: Column,
    /// Only a failed read at such a place costs rows. Any other one is returned as a fault.
    pub(super) is_damaged: &'a dyn Fn(Place) -> bool,
}

/// The damage at which a scan fails before its first row.
#[derive(PartialEq)]
struct Obstacle {
    suspect: Suspect,
    /// It has the offset, and so tells the blocks of a table apart.
    message: String,
}

/// The outcome of reading some rows.
#[derive(Default)]
struct Part {
    /// The key at which the reading has stopped.
    next: Vec<u8>,
    unreadable: Vec<KeyRange>,
    /// Whether the device has refused a read. That may pass, unlike a wrong checksum.
    has_io_errors: bool,
}

impl DamagedRows<'_> {
    /// Reads the rows with these keys, and writes the readable ones durably to the copy. Returns the unreadable ranges.
    pub(super) fn read(
        &self,
        keys: &KeyRanges,
        copy: Option<&RocksEngine>,
        progress: &mut Progress,
    ) -> Result<KeyRanges, Fault> {
        let step_bytes = progress.step_bytes;
        let mut left = keys.clone();
        let mut unreadable = Vec::new();
        while let Some(first) = left.iter().next() {
            let (next, met) = progress.step(("rows", self.column.name(), first), || {
                let part = self.read_part(&left, copy, step_bytes)?;
                let lost = if part.has_io_errors {
                    self.confirm(part.unreadable, copy)?
                } else {
                    part.unreadable
                };
                copy.map_or(Ok(()), |copy| copy.flush(self.column))?;
                Ok((part.next, lost))
            })?;
            unreadable.extend(met);
            left = left.within(&next, &END);
        }
        Ok(unreadable.into_iter().collect())
    }

    /// Reads these ranges again and again. Returns their parts that stay unreadable on a working disk.
    fn confirm(
        &self,
        mut lost: Vec<KeyRange>,
        copy: Option<&RocksEngine>,
    ) -> Result<Vec<KeyRange>, Fault> {
        let database = self.engine.db.path();
        let outcome = device::confirm(&database.join("CURRENT"), || {
            let again = self.read_part(&lost.iter().cloned().collect(), copy, usize::MAX);
            let Ok(part) = again else { return Ok(again.map(drop)) };
            lost = part.unreadable;
            if part.has_io_errors { Err(io::Error::other("its reads fail")) } else { Ok(Ok(())) }
        });
        match outcome {
            Ok(read) => read.map(|()| lost),
            Err(error) if device::is_damage(&error) => Ok(lost),
            Err(error) => Err(links::fault(database, error)),
        }
    }

    /// Reads about so many bytes from the first key on.
    fn read_part(
        &self,
        keys: &KeyRanges,
        copy: Option<&RocksEngine>,
        limit_bytes: usize,
    ) -> Result<Part, Fault> {
        let column = self.column;
        let mut part = Part::default();
        let mut bytes = 0;
        for KeyRange { start, end } in keys.iter() {
            let mut next = start.clone();
            while next < *end {
                if bytes >= limit_bytes {
                    return Ok(Part { next, ..part });
                }

                let from = next.clone();
                let batch_end = limit_bytes.min(bytes + BATCH_BYTES);
                let mut batch = Batch::new();
                let scanned =
                    self.engine.scan(column, &from, end, Direction::Forward, &mut |key, value| {
                        batch.put(column, key, value);
                        next = successor(key);
                        bytes += key.len() + value.len();
                        if bytes < batch_end {
                            ControlFlow::Continue(())
                        } else {
                            ControlFlow::Break(())
                        }
                    });
                copy.map_or(Ok(()), |copy| copy.write(batch, Durability::unsynced(column)))?;

                if scanned.is_ok() && bytes < batch_end {
                    break;
                }
                // A read that succeeds at the second attempt costs nothing.
                if scanned.is_err()
                    && let Some(obstacle) = self.obstacle_at(&next, end)?
                {
                    let after = self.end_of_damage(&obstacle, &next, end)?;
                    part.has_io_errors |= !obstacle.suspect.is_corruption;
                    part.unreadable.push(std::mem::replace(&mut next, after.clone())..after);
                }
            }
        }
        Ok(Part { next: END.to_vec(), ..part })
    }

    /// The key, at most `to`, from which a scan avoids the obstacle that one from `failed` meets.
    fn end_of_damage(
        &self,
        obstacle: &Obstacle,
        failed: &[u8],
        to: &[u8],
    ) -> Result<Vec<u8>, Fault> {
        let end = match obstacle.suspect.place {
            // Damaged bodies look alike, and intact rows lie between them. But a scan that ends before one succeeds.
            Place::BlobFile(_) | Place::AnyBlobFile => first_key_after(failed, |end| {
                Ok(end >= to || self.obstacle_at(failed, end)?.is_some())
            }),
            Place::Table(_) | Place::AnyFile => first_key_after(failed, |from| {
                Ok(self.obstacle_at(from, to)?.as_ref() != Some(obstacle))
            }),
        };
        Ok(end?.min(to.to_vec()))
    }

    fn obstacle_at(&self, from: &[u8], to: &[u8]) -> Result<Option<Obstacle>, Fault> {
        let stop = &mut |_: &[u8], _: &[u8]| ControlFlow::Break(());
        let Err(fault) = self.engine.scan(self.column, from, to, Direction::Forward, stop) else {
            return Ok(None);
        };
        match fault.suspect().filter(|suspect| (self.is_damaged)(suspect.place)) {
            Some(suspect) => Ok(Some(Obstacle { suspect, message: with_causes(&fault) })),
            None => Err(fault),
        }
    }
}

/// Finds the first key after `failed` that lies behind the damage. The steps double until they pass it, and are then
/// halved.
fn first_key_after(
    failed: &[u8],
    is_behind: impl Fn(&[u8]) -> Result<bool, Fault>,
) -> Result<Vec<u8>, Fault> {
    let mut key = failed.to_vec();
    key.resize(END.len(), 0);
    let is_past = |key: &[u8]| if key > failed { is_behind(key) } else { Ok(false) };
    let mask = |bit: usize| 0x80u8 >> (bit % 8);

    let mut highest = 8 * END.len();
    while highest > 0 {
        highest -= 1;
        key[highest / 8] |= mask(highest);
        if is_past(&key)? {
            break;
        }
    }

    for bit in highest..8 * END.len() {
        key[bit / 8] ^= mask(bit);
        if !is_past(&key)? {
            key[bit / 8] ^= mask(bit);
        }
    }
    Ok(key)
}
