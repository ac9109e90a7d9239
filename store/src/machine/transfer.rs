//! The steps of a slot's move in its source and its target: see [`crate::command::TransferStep`].
//!
//! The source keeps the audit leaves of the slot's wallets. It also keeps their locators, so that a search of all
//! groups finds a wallet that moves meanwhile.

use types::ids::Slot;
use types::layout::{FormatError, Reader};

use super::error::{Outcome, refuse, refused};
use super::view::View;
use super::{bookkeeping, guards};
use crate::command::{Attempt, MovedWallet, SystemReply, TransferStep};
use crate::digest::PairHash;
use crate::keys::{Key, WalletRef};
use crate::rows::{ClusterRow, LocatorRow, RestoreRow, SlotsRow, Stage, TransferRow};
use crate::snapshot::format::{FRAME_TARGET, read_rows};

pub(super) fn apply(view: &mut View<'_>, attempt: Attempt, step: &TransferStep) -> Outcome {
    use {Stage::*, TransferStep::*};
    guards::check_open(view)?;
    let Some(slots) = view.get::<SlotsRow>(&Key::Slots)? else {
        refuse!("wrong_group", "group {} holds no wallets", view.group());
    };
    let stage = match view.get::<TransferRow>(&Key::Transfer)? {
        Some(row) if row.attempt > attempt => refuse!("moving", "a later attempt has begun"),
        row => row.filter(|row| row.attempt == attempt).map(|row| row.stage),
    };
    let slot = attempt.slot;
    let stage = match (step, stage) {
        (Start, None) if slots.has(slot) => Sending,
        (Freeze, Some(Sending)) => Frozen,
        (Release, Some(Frozen)) => {
            set_slots(view, |other| other != slot && slots.has(other))?;
            Released
        }
        (Delete, Some(Released)) => delete(view, slot, &[])?,
        (Delete, Some(Deleting(from))) => delete(view, slot, &from)?,

        (Clear, None) if !slots.has(slot) => clear(view, slot, &[])?,
        (Clear, Some(Clearing(from))) => clear(view, slot, &from)?,
        (Rows { batch, rows }, Some(Receiving(next))) if *batch == next => {
            write_rows(view, slot, rows)?;
            Receiving(next + 1)
        }
        (Accept(wallets), Some(Receiving(_))) => {
            set_slots(view, |other| other == slot || slots.has(other))?;
            accept(view, wallets)?;
            Accepted
        }

        // Repeated steps.
        (Rows { batch, .. }, Some(Receiving(next))) if *batch < next => Receiving(next),
        (Start, Some(stage @ Sending))
        | (Freeze, Some(stage @ Frozen))
        | (Release, Some(stage @ Released))
        | (Delete, Some(stage @ Deleted))
        | (Clear, Some(stage @ Receiving(_)))
        | (Accept(_), Some(stage @ Accepted)) => stage,
        _ => refuse!("moving", "this is not the next step in the move of slot {slot}"),
    };
    let is_unfinished = matches!(stage, Deleting(_) | Clearing(_));
    view.put(&Key::Transfer, &TransferRow { attempt, stage });
    Ok(if is_unfinished { SystemReply::Unfinished } else { SystemReply::Done })
}

pub(super) fn set_slots(view: &mut View<'_>, owns: impl Fn(Slot) -> bool) -> Outcome<()> {
    let cluster: ClusterRow = view.expect(&Key::Cluster)?;
    let slots: Vec<_> = Slot::all().filter(|slot| owns(*slot)).collect();
    view.put(&Key::Slots, &SlotsRow::new(&cluster.regions, &slots));
    Ok(())
}

/// Deletes the next rows of an earlier attempt, which the target has not counted.
fn clear(view: &mut View<'_>, slot: Slot, from: &[u8]) -> Outcome<Stage> {
    let mut keys = view.first_keys(slot, from, FRAME_TARGET)?;
    keys.iter().for_each(|(_, key)| view.delete(key));
    Ok(keys.pop().map_or(Stage::Receiving(0), |(last, _)| Stage::Clearing(last)))
}

/// Deletes the next rows of a released slot.
fn delete(view: &mut View<'_>, slot: Slot, from: &[u8]) -> Outcome<Stage> {
    let mut keys = view.first_keys(slot, from, FRAME_TARGET)?;
    let (mut wallets, mut minimums) = (0, 0);
    for (_, key) in &keys {
        wallets -= i64::from(matches!(key, Key::Wallet(_)));
        minimums -= i64::from(matches!(key, Key::MinMembership(_)));
        view.delete(key);
    }
    count(view, wallets, minimums)?;
    Ok(keys.pop().map_or(Stage::Deleted, |(last, _)| Stage::Deleting(last)))
}

fn write_rows(view: &mut View<'_>, slot: Slot, bytes: &[u8]) -> Outcome<()> {
    let invalid = |error: FormatError| refused("malformed", error.to_string());
    let mut rows = Vec::new();
    for (bare, value) in read_rows(Reader::new("rows", bytes)).map_err(invalid)? {
        let key = Key::decode_bare(bare).map_err(invalid)?;
        if key.wallet().map(WalletRef::slot) != Some(slot)
            || !(value.is_empty() || key.check(value).is_ok())
        {
            refuse!("malformed", "{} is not a valid row of slot {slot}", key.kind());
        }
        rows.push((key, bare, value));
    }
    for (key, bare, value) in rows {
        match value {
            [] => view.delete(&key),
            _ => view.put_encoded(&key, value, PairHash::of(bare, value)),
        }
    }
    Ok(())
}

/// Adds wallets to the rows of the group. The limit for locators does not apply: a stranger may have filled them here.
fn accept(view: &mut View<'_>, moved: &[MovedWallet]) -> Outcome<()> {
    let (mut wallets, mut minimums) = (0, 0);
    for moved in moved {
        wallets += i64::from(moved.has_head);
        minimums += i64::from(moved.has_min_membership);
        bookkeeping::journal(view, moved.wallet, 0, moved.links)?;
        for key in moved.locators.iter().copied().map(Key::Locator) {
            let mut row: LocatorRow = view.get(&key)?.unwrap_or_default();
            if !row.wallets.contains(&moved.wallet) {
                row.wallets.push(moved.wallet);
                view.put(&key, &row);
            }
        }
    }
    count(view, wallets, minimums)
}

/// Changes the numbers of wallets and of minimum memberships.
fn count(view: &mut View<'_>, wallets: i64, minimums: i64) -> Outcome<()> {
    let mut counters = bookkeeping::counters(view)?;
    counters.wallets = counters.wallets.saturating_add_signed(wallets);
    view.put(&Key::Counters, &counters);
    if minimums != 0 {
        let never_restored = RestoreRow { finished: true, ..RestoreRow::default() };
        let mut restore = view.get(&Key::Restore)?.unwrap_or(never_restored);
        restore.min_memberships = restore.min_memberships.saturating_add_signed(minimums);
        view.put(&Key::Restore, &restore);
    }
    Ok(())
}
