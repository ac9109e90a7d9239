//! Changes of a wallet without a new head: activities, expiry and erasure.
//!
//! An erased wallet keeps its head and its members until the next key epoch. After that, it has a membership without
//! members, which refuses all requests, the proof of its erasure, and the receipt of its last push.

use types::{Ciphertext, Locator, Membership, Rejection, WalletId, WrappedKey};

use super::error::{Outcome, refuse};
use super::view::View;
use super::{bookkeeping, expiry, guards, min_membership};
use crate::command::{SystemReply, WalletStep};
use crate::fault::Fault;
use crate::keys::{Key, WalletRef};
use crate::rows::{
    ErasureRow, LocatorRow, MinMembershipRow, RestoreRow, SlotsRow, Stage, TransferRow, WalletRow,
    WalletSummary,
};
use crate::snapshot::format::FRAME_TARGET;

pub(super) fn apply(view: &mut View<'_>, id: WalletId, step: &WalletStep, time_ms: u64) -> Outcome {
    let wallet = WalletRef::of(id);
    if !is_writable(view, wallet)? {
        return Err(Rejection::WrongGroup.into());
    }
    guards::check_open(view)?;
    let members = membership(view, wallet)?.ok_or(Rejection::NotFound)?;
    let reply = match step {
        WalletStep::Note { .. } | WalletStep::Expire(_) if members.erased() => {
            return Err(Rejection::Erased.into());
        }
        WalletStep::Expire(_) if is_moving(view, wallet)? => return Ok(SystemReply::Unchanged),
        WalletStep::Expire(expired) => {
            let current = head_seq(view, wallet)?;
            expiry::expire_history(view, wallet, current, expired, time_ms)?
        }
        WalletStep::Forget if is_moving(view, wallet)? => return Ok(SystemReply::Unfinished),
        WalletStep::Forget => forget(view, wallet, &members)?,
        WalletStep::Note { seq, id, activity, leaf } => {
            let key = Key::Activity(wallet, *seq, *id);
            if *id == 0 {
                refuse!("malformed", "activity 0 is that of the push");
            } else if view.get::<Ciphertext>(&key)?.is_none() {
                view.put_new(&key, activity);
                bookkeeping::record_action(view, leaf, time_ms)?;
            }
            SystemReply::Done
        }
        WalletStep::Erase { opening, leaf } => {
            let mut row = match view.get(&Key::Erasure(wallet))? {
                Some(row) => row,
                None => {
                    let epoch = shred(view, wallet, members)?.max(guards::lowest_epoch(view)?);
                    let leaf = bookkeeping::record_action(view, leaf, time_ms)?;
                    ErasureRow {
                        group: view.group(),
                        leaf,
                        opening: opening.clone(),
                        epoch,
                        is_purged: false,
                    }
                }
            };
            row.is_purged = row.is_purged || !is_moving(view, wallet)? && purge(view, wallet)?;
            view.put(&Key::Erasure(wallet), &row);
            if row.is_purged { SystemReply::Done } else { SystemReply::Unfinished }
        }
    };
    touch(view, wallet)?;
    Ok(reply)
}

/// Whether the group owns the wallet's slot and has not frozen it.
pub(super) fn is_writable(view: &mut View<'_>, wallet: WalletRef) -> Result<bool, Fault> {
    let slots = view.get::<SlotsRow>(&Key::Slots)?;
    let transfer = view.get::<TransferRow>(&Key::Transfer)?;
    Ok(slots.is_some_and(|slots| slots.contains(&wallet.id(), wallet.slot()))
        && !transfer.is_some_and(|row| row.is(wallet.slot(), &Stage::Frozen)))
}

fn is_moving(view: &mut View<'_>, wallet: WalletRef) -> Result<bool, Fault> {
    Ok(view
        .get::<TransferRow>(&Key::Transfer)?
        .is_some_and(|row| row.is(wallet.slot(), &Stage::Sending)))
}

fn head_seq(view: &mut View<'_>, wallet: WalletRef) -> Result<u64, Fault> {
    Ok(view.get::<WalletRow>(&Key::Wallet(wallet))?.map_or(0, |row| row.head.head().seq))
}

/// Makes a running move copy the wallet again.
pub(super) fn touch(view: &mut View<'_>, wallet: WalletRef) -> Result<(), Fault> {
    if is_moving(view, wallet)? {
        let count: u64 = view.get(&Key::Touched(wallet))?.unwrap_or_default();
        view.put(&Key::Touched(wallet), &count.wrapping_add(1));
    }
    Ok(())
}

/// The members after the last known link.
pub(super) fn membership(
    view: &mut View<'_>,
    wallet: WalletRef,
) -> Result<Option<Membership>, Fault> {
    match min_membership::of(view, wallet)? {
        Some(min) => Ok(Some(min.membership)),
        None => view.get(&Key::Membership(wallet)),
    }
}

/// Deletes the data key, marks the members as erased, and adds that to the journal. Returns the epoch of the key.
pub(super) fn shred(
    view: &mut View<'_>,
    wallet: WalletRef,
    mut members: Membership,
) -> Result<u32, Fault> {
    let min = min_membership::of(view, wallet)?;
    let keys = view
        .get::<Ciphertext>(&Key::DataKey(wallet))?
        .into_iter()
        .chain(min.as_ref().map(|min| min.data_key.clone()));
    let epoch = keys.map(|key| WrappedKey::epoch_of(&key)).fold(0, u32::max);
    members.erase();
    bookkeeping::journal(view, wallet.id(), members.links(), members.links())?;
    if head_seq(view, wallet)? > 0 {
        if min.is_some() {
            min_membership::remove(view, wallet)?;
        }
        set_data_key(view, wallet, None)?;
        view.put(&Key::Membership(wallet), &members);
    } else {
        // Only the journal of a lost cluster knows the wallet.
        let mut restore: RestoreRow = view.expect(&Key::Restore)?;
        restore.min_memberships = restore.min_memberships.saturating_add(min.is_none().into());
        view.put(&Key::Restore, &restore);
        let row = MinMembershipRow {
            membership: members,
            links: Vec::new(),
            data_key: Ciphertext::new([]),
        };
        view.put(&Key::MinMembership(wallet), &row);
    }
    Ok(epoch)
}

/// Replaces or deletes a wallet's data key, and also its copy in the summary.
pub(super) fn set_data_key(
    view: &mut View<'_>,
    wallet: WalletRef,
    data_key: Option<&Ciphertext>,
) -> Result<(), Fault> {
    match data_key {
        Some(data_key) => view.put(&Key::DataKey(wallet), data_key),
        None => view.delete(&Key::DataKey(wallet)),
    }

    if let Some(mut row) = view.get::<WalletRow>(&Key::Wallet(wallet))?
        && let Some(summary) = row.summary
    {
        row.summary = data_key.map(|key| WalletSummary { data_key: key.clone(), ..summary });
        view.put(&Key::Wallet(wallet), &row);
    }
    Ok(())
}

/// Whether the wallet is erased and has no data key left.
pub(super) fn is_shredded(view: &mut View<'_>, wallet: WalletRef) -> Result<bool, Fault> {
    Ok(membership(view, wallet)?.is_some_and(|members| members.erased())
        && view.get::<Ciphertext>(&Key::DataKey(wallet))?.is_none()
        && min_membership::of(view, wallet)?.is_none_or(|min| min.data_key.as_bytes().is_empty()))
}

/// Deletes a bounded part of each table of an erased wallet. Returns whether nothing is left.
fn purge(view: &mut View<'_>, wallet: WalletRef) -> Result<bool, Fault> {
    // The hash of the last head is the receipt of the push that erased the wallet.
    let receipt = Key::HeadHash(wallet, head_seq(view, wallet)?);
    let is_kept = |key: &Key| {
        *key == receipt
            || matches!(
                key,
                Key::Wallet(_) | Key::Membership(_) | Key::MinMembership(_) | Key::Erasure(_)
            )
    };
    let mut is_done = true;
    for (from, to) in view.prefix().wallet_ranges(wallet, 0) {
        let rows = view.first_keys_in(from.clone()..to.clone(), FRAME_TARGET)?;
        rows.iter().filter(|(_, key)| !is_kept(key)).for_each(|(_, key)| view.delete(key));
        is_done &= view.first_keys_in(from..to, 1)?.iter().all(|(_, key)| is_kept(key));
    }
    Ok(is_done)
}

fn forget(view: &mut View<'_>, wallet: WalletRef, members: &Membership) -> Outcome {
    if !view.get::<ErasureRow>(&Key::Erasure(wallet))?.is_some_and(|row| row.is_purged) {
        refuse!("malformed", "the erasure of this wallet is not complete");
    }
    let membership = members.forgotten();
    if let Some(min) = min_membership::of(view, wallet)? {
        view.put(&Key::MinMembership(wallet), &MinMembershipRow { membership, ..min });
    } else if head_seq(view, wallet)? > 0 {
        let mut counters = bookkeeping::counters(view)?;
        counters.wallets = counters.wallets.saturating_sub(1);
        view.put(&Key::Counters, &counters);
        view.put(&Key::Membership(wallet), &membership);
        view.delete(&Key::Wallet(wallet));
    }
    view.delete(&Key::Touched(wallet));
    Ok(SystemReply::Done)
}

pub(super) fn drop_locators(
    view: &mut View<'_>,
    wallet: WalletId,
    locators: &[Locator],
) -> Outcome {
    guards::check_open(view)?;
    for key in locators.iter().copied().map(Key::Locator) {
        let mut row = view.get::<LocatorRow>(&key)?.unwrap_or_default();
        row.wallets.retain(|other| *other != wallet);
        if row.wallets.is_empty() { view.delete(&key) } else { view.put(&key, &row) }
    }
    Ok(SystemReply::Done)
}
