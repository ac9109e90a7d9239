//! Moves the data keys of a group to a new epoch.
//!
//! A group requires the new epoch before its keys are counted. So no late proposal adds a key of an old epoch after the
//! count has found none.

use types::{Ciphertext, WrappedKey};

use super::error::Outcome;
use super::view::View;
use super::{bookkeeping, guards, min_membership, wallet};
use crate::command::{Rewrap, SystemReply};
use crate::fault::Fault;
use crate::keys::{Key, WalletRef};

pub(super) fn require(view: &mut View<'_>, epoch: u32) -> Outcome {
    guards::check_open(view)?;
    if epoch > guards::lowest_epoch(view)? {
        view.put(&Key::MinEpoch, &epoch);
    }
    Ok(SystemReply::Done)
}

/// Skips the wallets that were erased or have moved since their keys were read.
pub(super) fn rewrap(view: &mut View<'_>, keys: &[Rewrap]) -> Outcome {
    guards::check_open(view)?;
    keys.iter().try_for_each(|key| guards::check_epoch(view, WrappedKey::epoch_of(&key.new)))?;
    for Rewrap { wallet: id, old, new } in keys {
        let wallet = WalletRef::of(*id);
        if wallet::is_writable(view, wallet)?
            && replace(view, wallet, new, |stored| stored == old)?
            && let Some(members) = wallet::membership(view, wallet)?
        {
            bookkeeping::journal(view, *id, members.links().saturating_sub(1), members.links())?;
            wallet::touch(view, wallet)?;
        }
    }
    Ok(SystemReply::Done)
}

/// Replaces the wrapped key of a wallet, and that of its minimum membership, if they are outdated. Returns whether one
/// was.
pub(super) fn replace(
    view: &mut View<'_>,
    wallet: WalletRef,
    new: &Ciphertext,
    is_outdated: impl Fn(&Ciphertext) -> bool,
) -> Result<bool, Fault> {
    let mut is_replaced =
        view.get(&Key::DataKey(wallet))?.is_some_and(|stored| is_outdated(&stored));
    if is_replaced {
        wallet::set_data_key(view, wallet, Some(new))?;
    }
    if let Some(mut min) = min_membership::of(view, wallet)?
        && !min.data_key.as_bytes().is_empty()
        && is_outdated(&min.data_key)
    {
        min.data_key = new.clone();
        is_replaced = true;
        view.put(&Key::MinMembership(wallet), &min);
    }
    Ok(is_replaced)
}
