//! Rows that commands of several kinds update: counters, audit log, journal and locators.

use types::ids::{TreeHash, WalletId};
use types::membership::Membership;
use types::tree::{leaf_hash, node_hash};

use super::view::View;
use crate::audit::{AuditKind, AuditLeaf, AuditRecord};
use crate::fault::Fault;
use crate::keys::Key;
use crate::policy::Policy;
use crate::rows::{AuditLeafRow, GroupCountersRow, JournalRow, LocatorRow};

pub(super) fn counters(view: &mut View<'_>) -> Result<GroupCountersRow, Fault> {
    Ok(view.get(&Key::Counters)?.unwrap_or_default())
}

pub(super) fn policy(view: &mut View<'_>) -> Result<Policy, Fault> {
    Ok(view.get(&Key::Policy)?.unwrap_or_default())
}

/// Sets the group's clock for a command, and returns its time.
///
/// Before format level 12, the clock never went back, so one wrong clock dated all later leaves. Entries from then must
/// still have their old result.
pub(super) fn advance(
    view: &mut View<'_>,
    counters: &mut GroupCountersRow,
    stamp_ms: u64,
) -> Result<u64, Fault> {
    if stamp_ms >= counters.time_ms || view.get(&Key::UsesProposerTime)? == Some(true) {
        counters.time_ms = stamp_ms;
    }
    Ok(counters.time_ms)
}

/// Appends the leaf of an action on a wallet, and returns its number.
pub(super) fn record_action(
    view: &mut View<'_>,
    leaf: &AuditLeaf,
    time_ms: u64,
) -> Result<u64, Fault> {
    let mut counters = counters(view)?;
    advance(view, &mut counters, time_ms)?;
    record(view, &mut counters, AuditKind::Push, leaf, "")?;
    Ok(counters.leaves - 1)
}

/// Appends the audit leaf of a command that was just applied, with the group's current time, and stores the
/// counters.
pub(super) fn record(
    view: &mut View<'_>,
    counters: &mut GroupCountersRow,
    kind: AuditKind,
    leaf: &AuditLeaf,
    text: &str,
) -> Result<(), Fault> {
    let (number, time_ms) = (counters.leaves, counters.time_ms);
    let record = AuditRecord {
        kind,
        group: view.group(),
        number,
        time_ms,
        token: leaf.token,
        text: text.to_owned(),
    };
    let bytes = record.encode();
    let mut hash = leaf_hash(&bytes);
    view.put_new(&Key::AuditLeaf(number), &AuditLeafRow { bytes });

    // The leaf completes one subtree for each trailing one bit of its number.
    for level in 0..number.trailing_ones() as u8 {
        let index = number >> level;
        let left: TreeHash = match level {
            0 => leaf_hash(&view.expect::<AuditLeafRow>(&Key::AuditLeaf(index - 1))?.bytes),
            _ => view.expect(&Key::AuditNode(level, index - 1))?,
        };
        hash = node_hash(&left, &hash);
        view.put_new(&Key::AuditNode(level + 1, index >> 1), &hash);
    }
    counters.leaves += 1;
    view.put(&Key::Counters, counters);
    Ok(())
}

/// Adds a journal entry: a wallet's links grew from number `first` on, to `links` in total.
pub(super) fn journal(
    view: &mut View<'_>,
    wallet: WalletId,
    first: u32,
    links: u32,
) -> Result<(), Fault> {
    let offset: u64 = view.get(&Key::JournalEnd)?.unwrap_or_default();
    view.put_new(&Key::Journal(offset), &JournalRow { wallet, first, links });
    view.put(&Key::JournalEnd, &offset.saturating_add(1));
    Ok(())
}

/// Indexes the locators of the members that were added in link `first_link` or later.
///
/// Only an erasure removes one. So a client with a replaced recovery code still finds the wallet and learns
/// there that the code was replaced. A stranger who knows a locator could claim it for other wallets. The
/// number of wallets per locator is therefore limited, and the oldest ones stay.
pub(super) fn index_locators(
    view: &mut View<'_>,
    wallet: WalletId,
    membership: &Membership,
    first_link: u32,
) -> Result<(), Fault> {
    let limit = policy(view)?.locator_wallets as usize;
    let added = membership.members().iter().filter(|member| member.added >= first_link);
    for locator in added.filter_map(|member| member.member.locator()) {
        let key = Key::Locator(*locator);
        let mut row = view.get::<LocatorRow>(&key)?.unwrap_or_default();
        if row.wallets.len() < limit && !row.wallets.contains(&wallet) {
            row.wallets.push(wallet);
            view.put(&key, &row);
        }
    }
    Ok(())
}
