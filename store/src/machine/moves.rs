//! The moves of slots, in group 0: one at a time, and none during a backup.

use types::ids::GroupId;

use super::error::{Outcome, refuse};
use super::nodes;
use super::view::View;
use crate::command::{MoveStep, SystemReply};
use crate::keys::Key;
use crate::rows::{MovesRow, SlotMapRow, SlotMove};

/// `time_ms` is the time of the proposer: the group's clock stands still after one proposal from the future.
pub(super) fn apply(view: &mut View<'_>, step: MoveStep, time_ms: u64) -> Outcome {
    let cluster = nodes::cluster(view)?;
    let mut moves: MovesRow = view.get(&Key::Moves)?.unwrap_or_default();
    match (step, moves.running) {
        (MoveStep::Begin { number, slot, to }, running) => {
            if !to.holds_wallets() || to.0 >= GroupId::FIRST_WALLET.0 + cluster.wallet_groups {
                refuse!("no_such_group", "there is no wallet group {to}");
            }
            if running.is_some() || number != moves.number + 1 {
                refuse!("moving", "another slot is moving");
            }
            if moves.held_ms.is_some_and(|held_ms| held_ms.abs_diff(time_ms) < MovesRow::HOLD_MS) {
                refuse!("moving", "a backup holds the slots in place");
            }
            let region = cluster.regions.first().copied().unwrap_or_default();
            let map: SlotMapRow = view.expect(&Key::SlotMap(region))?;
            if let Some(from) = map.group(slot).filter(|from| *from != to) {
                (moves.number, moves.running) = (number, Some(SlotMove { slot, from, to }));
            }
        }
        (MoveStep::Switch { number }, Some(running)) if number == moves.number => {
            for key in cluster.regions.into_iter().map(Key::SlotMap) {
                let map: SlotMapRow = view.expect(&key)?;
                view.put(&key, &map.with(running.slot, running.to));
            }
        }
        (MoveStep::End { number }, _) if number == moves.number => moves.running = None,
        (MoveStep::Switch { .. } | MoveStep::End { .. }, _) => {}
        (MoveStep::Hold(holds), _) => moves.held_ms = holds.then_some(time_ms),
    }
    view.put(&Key::Moves, &moves);
    Ok(SystemReply::Done)
}
