//! Roles, and the rule that destructive actions need two people.

use types::RequestId;

use super::error::{Outcome, refuse};
use super::nodes::cluster;
use super::view::View;
use crate::admin_request::Caller;
use crate::command::SystemReply;
use crate::keys::Key;
use crate::rows::{Approval, Grant, RoleRow};

/// Open approvals of one person. Others can still approve when these are used up.
const APPROVALS_MAX: usize = 256;

pub(super) fn change_roles(
    view: &mut View<'_>,
    subject: Caller,
    change: &RoleRow,
    is_granted: bool,
) -> Outcome {
    cluster(view)?;
    let key = Key::Role(subject);
    let mut roles = view.get::<RoleRow>(&key)?.map(|row| row.roles).unwrap_or_default();
    roles.retain(|role| !change.roles.contains(role));
    if is_granted {
        roles.extend_from_slice(&change.roles);
    } else {
        withdraw(view, &[subject])?;
    }
    if roles.is_empty() {
        view.delete(&key)
    } else {
        view.put(&key, &RoleRow { roles, ..change.clone() })
    }
    Ok(SystemReply::Done)
}

pub(super) fn withdraw(view: &mut View<'_>, callers: &[Caller]) -> Outcome {
    cluster(view)?;
    let mut open: Vec<Approval> = view.get(&Key::Approvals)?.unwrap_or_default();
    open.retain(|approval| !callers.contains(&approval.caller));
    view.put(&Key::Approvals, &open);
    Ok(SystemReply::Done)
}

/// One person may have both a certificate and an account, so the two approvals must be of the same kind.
/// With `request`, the second approval grants that attempt. A first one lasts at most until `ends_ms`.
pub(super) fn approve(
    view: &mut View<'_>,
    new: Approval,
    request: Option<RequestId>,
    ends_ms: u64,
) -> Outcome {
    cluster(view)?;
    let mut open: Vec<Approval> = view.get(&Key::Approvals)?.unwrap_or_default();
    let is_same =
        |first: &Approval| (first.action, first.by_certificate) == (new.action, new.by_certificate);
    open.retain(|first| first.holds_at(new.time_ms));
    let first = open.iter().find(|first| is_same(first) && first.caller != new.caller).copied();
    let is_second = first.is_some();
    open.retain(|first| !is_same(first));
    if !is_second {
        if open.iter().filter(|first| first.caller == new.caller).count() >= APPROVALS_MAX {
            refuse!(
                "too_often",
                "{APPROVALS_MAX} of your approvals wait for a second person; try again later"
            );
        }
        open.push(new.until(ends_ms));
    }
    view.put(&Key::Approvals, &open);
    if let Some((first, request)) = first.zip(request) {
        let mut grants: Vec<Grant> = view.get(&Key::Grants)?.unwrap_or_default();
        grants.retain(|grant| grant.holds_at(new.time_ms));
        grants.drain(..grants.len().saturating_sub(APPROVALS_MAX));
        grants.push(Grant { caller: new.caller, request, time_ms: first.time_ms });
        view.put(&Key::Grants, &grants);
    }
    Ok(if is_second { SystemReply::Done } else { SystemReply::Unfinished })
}

pub(super) fn end_attempt(view: &mut View<'_>, request: RequestId) -> Outcome {
    cluster(view)?;
    let mut grants: Vec<Grant> = view.get(&Key::Grants)?.unwrap_or_default();
    grants.retain(|grant| grant.request != request);
    view.put(&Key::Grants, &grants);
    Ok(SystemReply::Done)
}
