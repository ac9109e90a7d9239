//! Restores a backup into a group that holds no wallets.
//!
//! The rows arrive as commands, so they are replicated, synced and acknowledged like everything else. The
//! group is closed from the first step to the last, so clients neither read half a backup nor write between
//! its rows. Every step may be repeated. The last one compares the number and the digest of the rows with
//! those of the backup.

use types::ids::{GroupId, Slot};
use types::layout::{FormatError, Reader};
use types::{Membership, Rejection, WrappedKey};

use super::error::{Outcome, refuse, refused};
use super::view::View;
use super::{bars, bookkeeping, epochs, nodes, receipts, transfer, wallet};
use crate::command::{RestoredSlots, SystemReply};
use crate::digest::StateDigest;
use crate::journal::MembershipDelta;
use crate::keys::{Key, WalletRef};
use crate::rows::{
    ClusterRow, MinMembershipRow, MovesRow, Register, RestoreRow, RowSequence, SlotsRow, WalletRow,
};
use crate::snapshot::format;

/// A group with more audit leaves than this is not fresh.
const FRESH_LEAVES: u64 = 4_096;

/// Closes a fresh group and removes the rows that its few admin requests left: the backup brings its own.
pub(super) fn begin(view: &mut View<'_>, backup: [u8; 32]) -> Outcome {
    let group = view.group();
    if group == GroupId::SYSTEM {
        refuse!("wrong_group", "group 0 belongs to this cluster and is not restored");
    }
    if view.get::<ClusterRow>(&Key::Cluster)?.is_none() {
        refuse!("no_cluster", "there is no cluster yet: bootstrap one first");
    }
    match view.get::<RestoreRow>(&Key::Restore)? {
        Some(restore) if restore.backup == backup => return Ok(progress(&restore)),
        Some(_) => refuse!(
            "not_empty",
            "another backup was restored into group {group}; restore into a fresh cluster"
        ),
        None => {}
    }
    let counters = bookkeeping::counters(view)?;
    let wallets = counters.wallets;
    let leaves = counters.leaves;
    if wallets > 0 {
        refuse!("not_empty", "group {group} holds {wallets} wallets; restore into a fresh cluster");
    }
    if leaves > FRESH_LEAVES {
        refuse!(
            "not_empty",
            "group {group} has {leaves} audit leaves, a fresh one at most {FRESH_LEAVES}; restore into a fresh cluster"
        );
    }

    bars::set_aside(view)?;
    for number in counters.receipts.first..counters.receipts.next {
        receipts::remove(view, number)?;
    }
    for number in 0..leaves {
        view.delete(&Key::AuditLeaf(number));
    }
    for level in 1..64 - leaves.leading_zeros() as u8 {
        for index in 0..leaves >> level {
            view.delete(&Key::AuditNode(level, index));
        }
    }
    super::registers::forget_lists(view)?;
    view.delete(&Key::JournalStart);
    view.delete(&Key::Counters);
    view.delete(&Key::Policy);
    view.delete(&Key::RetentionTime);
    let restore = RestoreRow {
        backup,
        restored: RowSequence::default(),
        min_memberships: 0,
        finished: false,
    };
    view.put(&Key::Restore, &restore);
    Ok(progress(&restore))
}

/// Takes over the backup's owners of the slots.
pub(super) fn slots(view: &mut View<'_>, slots: &RestoredSlots) -> Outcome {
    let RestoredSlots { backup, moves, map } = slots;
    let group = view.group();
    if group.holds_wallets() {
        if in_progress(view, *backup)?.restored.count > 0 {
            refuse!("not_empty", "group {group} has rows of the backup, so its slots are final");
        }
        transfer::set_slots(view, |slot| map.group(slot) == Some(group))?;
        return Ok(SystemReply::Done);
    }
    let cluster = nodes::cluster(view)?;
    let groups = GroupId::FIRST_WALLET.0..GroupId::FIRST_WALLET.0 + cluster.wallet_groups;
    if !Slot::all().all(|slot| map.group(slot).is_some_and(|owner| groups.contains(&owner.0))) {
        refuse!("malformed", "each slot must belong to a wallet group of this cluster");
    }
    let last: MovesRow = view.get(&Key::Moves)?.unwrap_or_default();
    if last.number != *moves || last.running.is_some() {
        refuse!("moving", "a slot has moved during the restore; restore into a fresh cluster");
    }
    cluster.regions.iter().for_each(|region| view.put(&Key::SlotMap(*region), map));
    Ok(SystemReply::Done)
}

/// Stores rows, beginning with the backup's row number `first`. Rows that are already there are skipped.
pub(super) fn rows(view: &mut View<'_>, backup: [u8; 32], first: u64, bytes: &[u8]) -> Outcome {
    let mut restore = in_progress(view, backup)?;
    let invalid = |error: FormatError| refused("malformed", error.to_string());
    let mut rows = format::read_rows(Reader::new("rows", bytes)).map_err(invalid)?;
    let count = restore.restored.count;
    let Some(known) = count.checked_sub(first) else {
        refuse!(
            "restore_gap",
            "{count} rows of the backup are restored, and these begin at {first}"
        );
    };
    rows.drain(..usize::try_from(known).unwrap_or(usize::MAX).min(rows.len()));
    let rows = restore.restored.append(rows).map_err(invalid)?;
    let slots: SlotsRow = view.get(&Key::Slots)?.unwrap_or_default();
    for row in &rows {
        let kind = row.key.kind();
        if !row.key.is_restored() {
            refuse!("malformed", "{kind} cannot be restored into another cluster");
        }
        if let Some(wallet) = row.key.wallet() {
            check_slot(&slots, wallet)?;
        }
        if let Err(error) = row.key.check(row.row.1) {
            refuse!("malformed", "{kind} cannot be decoded: {error}");
        }
    }
    // The backup may be of a cluster that was restored itself.
    restore.min_memberships +=
        rows.iter().filter(|row| matches!(row.key, Key::MinMembership(_))).count() as u64;
    view.put_sorted(&rows)?;
    view.put(&Key::Restore, &restore);
    Ok(progress(&restore))
}

/// Applies membership deltas of the journal that are newer than the rows. If one is refused, those before it
/// stay applied.
pub(super) fn deltas(view: &mut View<'_>, backup: [u8; 32], deltas: &[MembershipDelta]) -> Outcome {
    let restore = in_progress(view, backup)?;
    let slots: SlotsRow = view.get(&Key::Slots)?.unwrap_or_default();
    for delta in deltas {
        check_slot(&slots, WalletRef::of(delta.wallet()))?;
        if !delta.is_complete() {
            refuse!("malformed", "the links of a membership delta do not lead to its members");
        }
    }
    for delta in deltas {
        raise_min_membership(view, delta)?;
    }
    Ok(progress(&restore))
}

/// Raises the minimum membership to that of a journal delta, if the delta knows more links. Takes over an erasure,
/// and a data key of a later epoch.
fn raise_min_membership(view: &mut View<'_>, delta: &MembershipDelta) -> Outcome<()> {
    let wallet = WalletRef::of(delta.wallet());
    // A resumed restore repeats the deltas from before an erasure.
    if wallet::is_shredded(view, wallet)? {
        return Ok(());
    }
    if delta.is_erasure() {
        // The backup's members lead to its locators, which must go too.
        let known = wallet::membership(view, wallet)?.filter(|_| delta.membership.is_forgotten());
        wallet::shred(view, wallet, known.unwrap_or_else(|| delta.membership.clone()))?;
        return Ok(());
    }
    if WrappedKey::has_parts(&delta.data_key) {
        let epoch = WrappedKey::epoch_of(&delta.data_key);
        epochs::replace(view, wallet, &delta.data_key, |stored| {
            WrappedKey::epoch_of(stored) <= epoch
        })?;
    }
    let stored = view.get::<WalletRow>(&Key::Wallet(wallet))?.map(|row| *row.head.head());
    let covered = stored.map_or(0, |head| head.links);
    let min: Option<MinMembershipRow> = view.get(&Key::MinMembership(wallet))?;
    let known = min.as_ref().map_or(covered, |min| min.membership.links());
    if delta.membership.links() <= known.max(covered) {
        return Ok(());
    }

    // The delta must continue the known links, have the head's last link if it covers it, and not go back.
    let id = wallet.id();
    let first = delta.first;
    if first > known {
        refuse!(
            "journal_gap",
            "the journal has wallet {id} from link {first} on, and {known} links are known: a part of the journal is missing"
        );
    }
    let shared = covered.checked_sub(1).and_then(|last| last.checked_sub(first));
    let shared = shared.and_then(|index| delta.links.get(index as usize));
    if shared.is_some_and(|link| stored.is_some_and(|head| head.link != link.hash)) {
        refuse!("journal_foreign", "the journal's links of wallet {id} are not the backup's");
    }
    let newer = |members: Membership| {
        members.generation() > delta.membership.generation() || members.erased()
    };
    if view.get(&Key::Membership(wallet))?.is_some_and(newer) {
        refuse!("journal_foreign", "the journal of wallet {id} is older than the backup");
    }

    // The links that the head does not cover: first those of the old minimum, then those of the delta.
    let old = min.iter().flat_map(|min| &min.links).take(first.saturating_sub(covered) as usize);
    let new = delta.links.iter().skip(covered.saturating_sub(first) as usize);
    let links = old.chain(new).cloned().collect();
    if min.is_none() {
        let mut restore: RestoreRow = view.expect(&Key::Restore)?;
        restore.min_memberships = restore.min_memberships.saturating_add(1);
        view.put(&Key::Restore, &restore);
    }
    let membership = delta.membership.clone();
    let data_key = delta.data_key.clone();
    bookkeeping::index_locators(view, id, &membership, known)?;
    bookkeeping::journal(view, id, covered, membership.links())?;
    view.put(&Key::MinMembership(wallet), &MinMembershipRow { membership, links, data_key });
    Ok(())
}

/// Applies versions of registers from the journal that are newer than the rows.
pub(super) fn registers(view: &mut View<'_>, backup: [u8; 32], registers: &[Register]) -> Outcome {
    let restore = in_progress(view, backup)?;
    registers.iter().try_for_each(|register| super::registers::raise(view, register))?;
    Ok(progress(&restore))
}

/// Opens the group, if all rows of the backup are there.
pub(super) fn finish(
    view: &mut View<'_>,
    backup: [u8; 32],
    rows: u64,
    digest: StateDigest,
) -> Outcome {
    let mut restore = match view.get::<RestoreRow>(&Key::Restore)? {
        Some(restore) if restore.backup == backup && restore.finished => {
            return Ok(progress(&restore));
        }
        _ => in_progress(view, backup)?,
    };
    let found = &restore.restored;
    if found.count != rows || found.digest != digest {
        refuse!(
            "restore_differs",
            "{} rows with the digest {} are restored, and the backup has {rows} with {digest}",
            found.count,
            found.digest
        );
    }
    bars::merge(view)?;
    restore.finished = true;
    view.put(&Key::Restore, &restore);
    Ok(progress(&restore))
}

fn check_slot(slots: &SlotsRow, wallet: WalletRef) -> Result<(), Rejection> {
    if slots.contains(&wallet.id(), wallet.slot()) { Ok(()) } else { Err(Rejection::WrongGroup) }
}

fn in_progress(view: &mut View<'_>, backup: [u8; 32]) -> Outcome<RestoreRow> {
    match view.get::<RestoreRow>(&Key::Restore)? {
        Some(restore) if restore.backup == backup && !restore.finished => Ok(restore),
        _ => refuse!("not_restoring", "this backup is not being restored here: begin first"),
    }
}

fn progress(restore: &RestoreRow) -> SystemReply {
    SystemReply::Restored { rows: restore.restored.count, finished: restore.finished }
}
