//! Deletes the old parts of histories and audit logs.
//!
//! The leader decides what is old, and has read the leaves back from their export. No head hash goes, and the audit
//! tree keeps its root.

use types::{Frontier, HeadHash, TreeHash};

use super::error::{Outcome, refuse};
use super::view::View;
use super::{bookkeeping, guards};
use crate::command::{ExpiredHistory, ExpiryStep, SystemReply};
use crate::fault::Fault;
use crate::keys::{Key, WalletRef};
use crate::rows::{AgeRow, ExpiredRow, HeadHashRow, HeadPackRow};

/// Packs that one entry writes. Each needs a read of all its heads.
const PACKS_MAX: u64 = 32;

pub(super) fn apply(view: &mut View<'_>, step: &ExpiryStep) -> Outcome {
    guards::check_open(view)?;
    match step {
        ExpiryStep::Age { from_ms, now, retention_ms } => {
            let mut row: AgeRow = view.get(&Key::Age)?.unwrap_or_default();
            if row.running_ms == *from_ms && now.running_ms > *from_ms {
                row.advance(now, *retention_ms);
                view.put(&Key::Age, &row);
            }
        }
        ExpiryStep::Pass(row) => view.put(&Key::ExpiryPass, row),
        ExpiryStep::Leaves { first } => delete_leaves(view, *first)?,
    }
    Ok(SystemReply::Done)
}

fn delete_leaves(view: &mut View<'_>, first: u64) -> Outcome<()> {
    let end = first.saturating_add(ExpiryStep::LEAVES);
    if !view.group().holds_wallets() || end > bookkeeping::counters(view)?.leaves {
        refuse!("malformed", "only complete entry bundles of wallet groups expire");
    }
    if first != view.get(&Key::AuditStart)?.map_or(0, |start: Frontier| start.size()) {
        return Ok(());
    }
    let levels = (0..u64::BITS as u8).rev().filter(|level| end >> level & 1 == 1);
    let peaks =
        levels.map(|level| view.expect::<TreeHash>(&Key::AuditNode(level, (end >> level) - 1)));
    let start = Frontier::from_parts(end, peaks.collect::<Result<_, _>>()?)
        .map_err(|_| Fault::Inconsistent { group: view.group(), what: Key::AuditStart.kind() })?;
    view.put(&Key::AuditStart, &start);
    (first..end).for_each(|number| view.delete(&Key::AuditLeaf(number)));
    for level in 1..ExpiryStep::LEAVES.ilog2() as u8 {
        (first >> level..end >> level).for_each(|index| view.delete(&Key::AuditNode(level, index)));
    }
    Ok(())
}

/// The head `current` keeps its row and its activity: it is the receipt of the last push.
pub(super) fn expire_history(
    view: &mut View<'_>,
    wallet: WalletRef,
    current: u64,
    expired: &ExpiredHistory,
    time_ms: u64,
) -> Outcome {
    let ExpiredHistory { activities, notice, through } = expired;
    if *through > current || activities.iter().any(|seq| *seq >= current) {
        refuse!("malformed", "the current head of a wallet does not expire");
    }
    let mut row: ExpiredRow = view.get(&Key::Expired(wallet))?.unwrap_or_default();
    activities.iter().for_each(|seq| view.delete(&Key::Activity(wallet, *seq, 0)));
    if let Some((&seq, (activity, leaf))) = activities.last().zip(notice.as_ref())
        && seq > row.notice
    {
        view.delete(&Key::Activity(wallet, row.notice, ExpiredRow::NOTICE_ID));
        view.put(&Key::Activity(wallet, seq, ExpiredRow::NOTICE_ID), activity);
        bookkeeping::record_action(view, leaf, time_ms)?;
        row.notice = seq;
    }
    let packs = current.saturating_sub(1).min(*through) / HeadPackRow::HEADS;
    for number in row.packs..packs.min(row.packs.saturating_add(PACKS_MAX)) {
        pack(view, wallet, number)?;
        row.packs += 1;
    }
    let is_done = row.packs >= packs;
    if is_done {
        row.settled = row.settled.max(*through);
    }
    view.put(&Key::Expired(wallet), &row);
    Ok(if is_done { SystemReply::Done } else { SystemReply::Unfinished })
}

fn pack(view: &mut View<'_>, wallet: WalletRef, number: u64) -> Result<(), Fault> {
    let mut row = HeadPackRow([HeadHash::ZERO; _]);
    for (seq, hash) in (number * HeadPackRow::HEADS + 1..).zip(&mut row.0) {
        *hash = view.expect::<HeadHashRow>(&Key::HeadHash(wallet, seq))?.hash;
        view.delete(&Key::HeadHash(wallet, seq));
    }
    view.put_new(&Key::HeadPack(wallet, number), &row);
    Ok(())
}

/// The hash of a head, whether it is packed or not.
pub(super) fn head_hash(
    view: &mut View<'_>,
    wallet: WalletRef,
    seq: u64,
) -> Result<Option<HeadHashRow>, Fault> {
    if let Some(row) = view.get(&Key::HeadHash(wallet, seq))? {
        return Ok(Some(row));
    }
    let pack = view.get::<HeadPackRow>(&Key::HeadPack(wallet, HeadPackRow::number_of(seq)))?;
    Ok(pack.map(|pack| pack.row_of(seq)))
}
