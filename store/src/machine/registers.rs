//! Changes registers, and deletes the temporary ones that have expired.

use types::GroupId;

use super::error::{Outcome, refuse};
use super::guards;
use super::view::View;
use crate::command::SystemReply;
use crate::fault::Fault;
use crate::keys::Key;
use crate::rows::{ExpiryRow, Register, Retention, Ring};

const TEMPORARY_MS: u64 = 3_600_000;
/// More than one, so that a backlog shrinks.
const EXPIRIES_PER_SWAP: usize = 8;

/// Stores the next version of a register. Repeating the last swap has no effect.
pub(super) fn swap(
    view: &mut View<'_>,
    new: &Register,
    retention: Retention,
    time_ms: u64,
) -> Outcome {
    if view.group() != GroupId::PUBLIC {
        refuse!("wrong_group", "only group 1 has registers");
    }
    let key = if retention == Retention::Temporary {
        Key::Temporary(new.id)
    } else {
        Key::Register(new.id)
    };
    let old: Option<Register> = view.get(&key)?;
    if old.as_ref() == Some(new) {
        return Ok(SystemReply::Done);
    }
    if old.map_or(0, |old| old.version).checked_add(1) != Some(new.version) {
        refuse!("conflict", "the register has changed since it was read");
    }
    if new.epoch() > 0 {
        guards::check_epoch(view, new.epoch())?;
    }
    view.put(&key, new);
    match retention {
        Retention::Temporary => expire(view, new, time_ms)?,
        Retention::Permanent => {}
        Retention::Journaled => journal(view, new)?,
    }
    Ok(SystemReply::Done)
}

pub(super) fn reseal(view: &mut View<'_>, registers: &[Register]) -> Outcome {
    guards::check_open(view)?;
    registers.iter().try_for_each(|new| guards::check_epoch(view, new.epoch()))?;
    for new in registers {
        if is_next(view, new)? {
            view.put(&Key::Register(new.id), new);
            journal(view, new)?;
        }
    }
    Ok(SystemReply::Done)
}

pub(super) fn retire(view: &mut View<'_>, registers: &[Register], time_ms: u64) -> Outcome {
    guards::check_open(view)?;
    for new in registers {
        if is_next(view, new)? {
            view.delete(&Key::Register(new.id));
            journal(view, new)?;
            view.put(&Key::Temporary(new.id), new);
            expire(view, new, time_ms)?;
        }
    }
    Ok(SystemReply::Done)
}

/// Whether this is the next version of a permanent register other than the lists of epochs and bars.
fn is_next(view: &mut View<'_>, new: &Register) -> Result<bool, Fault> {
    let old: Option<Register> = view.get(&Key::Register(new.id))?;
    Ok(![Register::EPOCHS, Register::BARS].contains(&new.id)
        && old.and_then(|old| old.version.checked_add(1)) == Some(new.version))
}

/// Stores a register from the journal of a lost cluster, unless the backup has a later version.
pub(super) fn raise(view: &mut View<'_>, new: &Register) -> Result<(), Fault> {
    let key = Key::Register(new.id);
    if view.get::<Register>(&key)?.is_none_or(|old| old.version < new.version) {
        if new.is_deleted() {
            view.delete(&key);
        } else {
            view.put(&key, new);
        }
        journal(view, new)?;
    }
    Ok(())
}

/// Removes the key epochs and the bars of a fresh cluster, and their journal. A backup brings its own.
pub(super) fn forget_lists(view: &mut View<'_>) -> Result<(), Fault> {
    view.delete(&Key::MinEpoch);
    for list in [Register::EPOCHS, Register::BARS].map(Key::Register) {
        if view.get::<Register>(&list)?.is_none() {
            continue;
        }
        for offset in 0..view.get(&Key::JournalEnd)?.unwrap_or_default() {
            view.delete(&Key::RegisterJournal(offset));
        }
        view.delete(&Key::JournalEnd);
        view.delete(&list);
    }
    Ok(())
}

fn journal(view: &mut View<'_>, new: &Register) -> Result<(), Fault> {
    let offset: u64 = view.get(&Key::JournalEnd)?.unwrap_or_default();
    view.put(&Key::RegisterJournal(offset), &new.id);
    view.put(&Key::JournalEnd, &offset.saturating_add(1));
    Ok(())
}

/// Queues the expiry of a new version, and carries out the oldest expiries that are due.
fn expire(view: &mut View<'_>, new: &Register, now_ms: u64) -> Result<(), Fault> {
    let mut queue: Ring = view.get(&Key::Expiries)?.unwrap_or_default();
    for number in (queue.first..queue.next).take(EXPIRIES_PER_SWAP) {
        let ExpiryRow { id, version, time_ms } = view.expect(&Key::Expiry(number))?;
        // An expiry far ahead comes from a wrong clock, and must not block the queue.
        if (1..24 * TEMPORARY_MS).contains(&time_ms.saturating_sub(now_ms)) {
            break;
        }
        if view
            .get::<Register>(&Key::Temporary(id))?
            .is_some_and(|stored| stored.version == version)
        {
            view.delete(&Key::Temporary(id));
        }
        view.delete(&Key::Expiry(number));
        queue.first += 1;
    }
    let expiry = ExpiryRow {
        id: new.id,
        version: new.version,
        time_ms: now_ms.saturating_add(TEMPORARY_MS),
    };
    view.put(&Key::Expiry(queue.next), &expiry);
    view.put(&Key::Expiries, &Ring { next: queue.next + 1, ..queue });
    Ok(())
}
