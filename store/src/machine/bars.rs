//! Sets and lifts the bars of staff.
//!
//! One operator always remains: the author of a bar is not barred before it or after it. Only a certificate bars
//! certificates, because a login can lose its role at the provider, where the cluster cannot prevent it.

use types::GroupId;

use super::error::{Outcome, refuse, refused};
use super::registers;
use super::view::View;
use crate::command::SystemReply;
use crate::keys::Key;
use crate::rows::{Bar, Bars, Register, Retention, StaffId, StaffKind};

pub(super) fn change(
    view: &mut View<'_>,
    by: &StaffId,
    staff: &[StaffId],
    is_barred: bool,
    time_ms: u64,
) -> Outcome {
    let (old, mut bars) = load(view)?;
    if bars.contains(by) {
        refuse!("forbidden", "{} is barred; ask another operator", by.name);
    }
    let before = bars.0.len();
    for id in staff {
        if is_barred {
            check_may_bar(by, id)?;
            bars.0.entry(id.clone()).or_insert_with(|| Bar { by: by.clone(), time_ms });
        } else {
            bars.0.remove(id);
        }
    }
    if bars.0.len() == before {
        return Ok(SystemReply::Unchanged);
    }
    if is_barred && bars.0.len() > Bars::MAX {
        refuse!(
            "refused",
            "a cluster has at most {} bars; lift those of expired certificates and deleted logins",
            Bars::MAX
        );
    }
    registers::swap(view, &bars.to_register(old.as_ref()), Retention::Journaled, time_ms)
}

fn check_may_bar(by: &StaffId, staff: &StaffId) -> Outcome<()> {
    if by == staff {
        refuse!(
            "refused",
            "you cannot bar yourself, because you may be the last operator; ask another one"
        );
    }
    if (by.kind, staff.kind) == (StaffKind::Login, StaffKind::Certificate) {
        refuse!("operator", "a login cannot bar certificates; use an operator's certificate");
    }
    Ok(())
}

/// Keeps the bars of a fresh cluster in force while a restore replaces the register.
pub(super) fn set_aside(view: &mut View<'_>) -> Outcome<()> {
    if view.group() == GroupId::PUBLIC
        && let (Some(_), own) = load(view)?
    {
        view.put(&Key::OwnBars, &own);
    }
    Ok(())
}

/// Checks the restored bars, and adds those that were set aside.
pub(super) fn merge(view: &mut View<'_>) -> Outcome<()> {
    if view.group() != GroupId::PUBLIC {
        return Ok(());
    }
    let (old, mut bars) = load(view)?;
    if let Some(own) = view.get::<Bars>(&Key::OwnBars)? {
        bars.0.extend(own.0);
        registers::swap(view, &bars.to_register(old.as_ref()), Retention::Journaled, 0)?;
        view.delete(&Key::OwnBars);
    }
    Ok(())
}

/// A restore brings the value from outside, so a malformed one is no fault of this node.
fn load(view: &mut View<'_>) -> Outcome<(Option<Register>, Bars)> {
    let register: Option<Register> = view.get(&Key::Register(Register::BARS))?;
    let bars = Bars::from_register(register.as_ref())
        .map_err(|error| refused("malformed", format!("the bars cannot be decoded: {error}")))?;
    Ok((register, bars))
}
