//! Finds the key ranges that damage has made unreadable. RocksDB reports only that a scan has failed.

use std::ops::ControlFlow;

use types::text::with_causes;

use super::{END, RocksEngine};
use crate::engine::{Column, Direction, EngineView, KeyRanges, successor};
use crate::fault::Fault;

impl RocksEngine {
    /// Reads the whole state. Adds the texts of the faults to `found`, because they name the damaged tables.
    pub(super) fn unreadable_state(&self, found: &mut String) -> Result<KeyRanges, Fault> {
        let (mut next, mut lost) = (Vec::new(), Vec::new());
        loop {
            let scanned =
                self.scan(Column::State, &next.clone(), &END, Direction::Forward, &mut |key, _| {
                    next = successor(key);
                    ControlFlow::Continue(())
                });
            match scanned {
                Ok(()) => return Ok(lost.into_iter().collect()),
                Err(fault) if fault.damage().is_none() => return Err(fault),
                Err(fault) => found.push_str(&with_causes(&fault)),
            }
            let end = self.end_of_damage(Column::State, &next, &END);
            lost.push(std::mem::replace(&mut next, end.clone())..end);
        }
    }

    /// The key, at most `to`, from which a scan avoids the damage that one from `failed` meets.
    pub(super) fn end_of_damage(&self, column: Column, failed: &[u8], to: &[u8]) -> Vec<u8> {
        let block = self.damage_at(column, failed, to);
        let end = end_of_block(failed, |from| {
            let met = self.damage_at(column, from, to);
            met.is_none() || (block.is_some() && met != block)
        });
        end.min(to.to_vec())
    }

    /// The file and offset at which a scan fails before its first row.
    fn damage_at(&self, column: Column, from: &[u8], to: &[u8]) -> Option<String> {
        let stop = &mut |_: &[u8], _: &[u8]| ControlFlow::Break(());
        let text = with_causes(&self.scan(column, from, to, Direction::Forward, stop).err()?);
        Some(text.rsplit_once('/').map_or("", |(_, place)| place).to_owned())
    }
}

/// Finds the end of a damaged block: the first key after `failed` whose scan does not meet it. The steps double until
/// they pass the block, and are then halved.
fn end_of_block(failed: &[u8], avoids_block: impl Fn(&[u8]) -> bool) -> Vec<u8> {
    let mut key = failed.to_vec();
    key.resize(END.len(), 0);
    let is_past = |key: &[u8]| key > failed && avoids_block(key);
    let mask = |bit: usize| 0x80u8 >> (bit % 8);
    let highest = (0..8 * END.len()).rev().find(|bit| {
        key[bit / 8] |= mask(*bit);
        is_past(&key)
    });
    for bit in highest.unwrap_or(0)..8 * END.len() {
        key[bit / 8] ^= mask(bit);
        if !is_past(&key) {
            key[bit / 8] ^= mask(bit);
        }
    }
    key
}
