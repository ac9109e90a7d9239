//! Applies one command. All its checks come before its first write.

use super::error::{ApplyError, Outcome, refuse};
use super::view::View;
use super::{
    access, archives, bars, bookkeeping, bootstrap, epochs, expiry, groups, guards, moves, nodes,
    placement, push, receipts, registers, restore, settings, transfer, wallet,
};
use crate::admin_request::AdminRequest;
use crate::audit::{AuditKind, AuditRecord};
use crate::command::{Command, Reply, SystemCommand, SystemReply};
use crate::fault::Fault;
use crate::formats::{AUDIT_LEVEL, CONTROL_LEVEL, FIRST_LEVEL, SUMMARY_LEVEL};
use crate::rows::{Approval, Register, Retention};

pub(super) fn apply(view: &mut View<'_>, command: &Command) -> Result<Reply, Fault> {
    let outcome = match command {
        Command::Push(push) => push::apply(view, push, None, FIRST_LEVEL),
        Command::DescribedPush(push, activity) => {
            push::apply(view, push, Some(activity), AUDIT_LEVEL)
        }
        Command::AdmittedPush(push, activity) => {
            push::apply(view, push, Some(activity), CONTROL_LEVEL)
        }
        Command::SummarizedPush(push, activity) => {
            push::apply(view, push, Some(activity), SUMMARY_LEVEL)
        }
        Command::System(request, command) => admin(view, request, command).map(Reply::System),
    };
    match outcome {
        Ok(reply) => Ok(reply),
        Err(ApplyError::Rejected(rejection)) => Ok(Reply::Rejected(rejection)),
        Err(ApplyError::Fault(fault)) => Err(fault),
    }
}

fn admin(view: &mut View<'_>, request: &AdminRequest, command: &SystemCommand) -> Outcome {
    use SystemCommand::*;
    // The steps of a restore replace the rows of receipts and audit leaves, so they leave none themselves.
    // Only the last step is recorded, like any other request.
    match command {
        BeginRestore { backup } => return restore::begin(view, *backup),
        RestoreSlots(slots) => return restore::slots(view, slots),
        RestoreRows { backup, first, rows } => return restore::rows(view, *backup, *first, rows),
        RestoreDeltas { backup, deltas } => return restore::deltas(view, *backup, deltas),
        RestoreRegisters { backup, registers } => {
            return restore::registers(view, *backup, registers);
        }
        Swap(register, retention) => {
            guards::check_open(view)?;
            return registers::swap(view, register, *retention, request.time_ms);
        }
        Reseal(next) => return registers::reseal(view, next),
        Retire(next) => return registers::retire(view, next, request.time_ms),
        // Group 0 records the move.
        Transfer(attempt, step) => return transfer::apply(view, *attempt, step),
        // The leaf of the new epoch covers the steps of its rotation.
        RequireEpoch(epoch) => return epochs::require(view, *epoch),
        Rewrap(keys) => return epochs::rewrap(view, keys),
        Wallet(id, step) => return wallet::apply(view, *id, step, request.time_ms),
        // The requests that cause these have leaves of their own.
        NoteArchive { is_scheduled, note } => return archives::note(view, *is_scheduled, note),
        TrimJournal(before) => return archives::trim_journal(view, *before),
        EndAttempt(attempt) => return access::end_attempt(view, *attempt),
        WithdrawApprovals(callers) => return access::withdraw(view, callers),
        UseProposerTime => return settings::use_proposer_time(view),
        Expiry(step) => return expiry::apply(view, step),
        DropLocators(id, locators) => return wallet::drop_locators(view, *id, locators),
        FinishRestore { .. } => {}
        _ => guards::check_open(view)?,
    }
    let (kind, text) = match command {
        Record(text)
        | Approve { text, .. }
        | ApproveAttempt { text, .. }
        | ApproveUntil { text, .. }
        | SetEpochs { text, .. } => (AuditKind::Event, text.as_str()),
        _ => (AuditKind::AdminRequest, ""),
    };
    if text.len() > AuditRecord::TEXT_MAX {
        refuse!("malformed", "the text of a leaf has at most {} bytes", AuditRecord::TEXT_MAX);
    }
    let mut counters = bookkeeping::counters(view)?;
    let content = command.content();
    if let Some(earlier) = receipts::earlier(view, &counters, request, content)? {
        return Ok(earlier);
    }
    let time_ms = bookkeeping::advance(view, &mut counters, request.time_ms)?;
    let reply = match command {
        Bootstrap(bootstrap) => bootstrap::begin(view, bootstrap),
        RegisterNode(node) => nodes::register(view, node),
        UpdateNode { node, peer, endpoint } => nodes::update(view, *node, peer, endpoint),
        SetNodeState { node, state } => nodes::set_state(view, *node, *state),
        SetPlacement(placement) => placement::set(view, placement),
        SetPolicy(policy) => settings::set_policy(view, policy),
        SetRetention(seconds) => settings::set_retention(view, *seconds),
        AllowSingleDc(allow) => settings::allow_single_dc(view, *allow),
        AddEpoch { epoch, commitment } => settings::add_epoch(view, *epoch, *commitment, time_ms),
        DestroyEpoch { epoch } => settings::destroy_epoch(view, *epoch, time_ms),
        FinishRestore { backup, rows, digest } => restore::finish(view, *backup, *rows, *digest),
        NoteBackup { backup, verified, time_ms } => {
            settings::note_backup(view, *backup, *verified, *time_ms)
        }
        AnnounceLevel { node, level } => settings::announce_level(view, *node, *level),
        BeginLevel { level } => settings::begin_level(view, *level),
        Groups(step) => groups::apply(view, step),
        Move(step) => moves::apply(view, *step, request.time_ms),
        Schedule(change) => settings::change_schedule(view, change, [time_ms, request.time_ms]),
        Record(_) => Ok(SystemReply::Done),
        ChangeRoles { subject, row, is_granted } => {
            access::change_roles(view, *subject, row, *is_granted)
        }
        &Approve { action, by_certificate, .. }
        | &ApproveAttempt { action, by_certificate, .. } => access::approve(
            view,
            Approval { action, caller: request.caller, by_certificate, time_ms: request.time_ms },
            matches!(command, ApproveAttempt { .. }).then_some(request.request),
            u64::MAX,
        ),
        &ApproveUntil { action, ends_ms, .. } => access::approve(
            view,
            Approval {
                action,
                caller: request.caller,
                by_certificate: true,
                time_ms: request.time_ms,
            },
            Some(request.request),
            ends_ms,
        ),
        ChangeBars { by, staff, is_barred } => {
            bars::change(view, by, staff, *is_barred, request.time_ms)
        }
        SetEpochs { version, epochs, .. } => {
            let register =
                Register { id: Register::EPOCHS, version: *version, value: epochs.clone() };
            registers::swap(view, &register, Retention::Journaled, time_ms)
        }
        // Handled above.
        BeginRestore { .. }
        | RestoreSlots(_)
        | RestoreRows { .. }
        | RestoreDeltas { .. }
        | RestoreRegisters { .. }
        | Swap(..)
        | Reseal(_)
        | Retire(_)
        | RequireEpoch(_)
        | Rewrap(_)
        | Wallet(..)
        | NoteArchive { .. }
        | TrimJournal(_)
        | EndAttempt(_)
        | WithdrawApprovals(_)
        | UseProposerTime
        | Expiry(_)
        | DropLocators(..)
        | Transfer(..) => Ok(SystemReply::Done),
    }?;
    receipts::keep(view, &mut counters, request, content, &reply)?;
    bookkeeping::record(view, &mut counters, kind, &request.leaf, text)?;
    Ok(reply)
}
