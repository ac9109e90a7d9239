//! Applies a push: updates the head of a wallet and everything that the head covers.
//!
//! The leader verified signatures, links, root and history against the head that the push names as its base.
//! Here this head is compared with the stored one, so the result still holds. Checks that need the state
//! (receipts, slots, members, limits) run here, on every replica alike. The limits on links depend on their kinds,
//! which only the leader can read, so an admitted push skips them here.

use types::ids::{HeadHash, LinkHash};
use types::member::Right;
use types::membership::Membership;
use types::rejection::Rejection;
use types::tree::{Frontier, leaf_hash, node_hash};
use types::{Ciphertext, WrappedKey};

use super::error::{ApplyError, Outcome, refused};
use super::view::View;
use super::wallet::is_writable;
use super::{bookkeeping, expiry, guards, min_membership};
use crate::audit::AuditKind;
use crate::command::{Push, Reply};
use crate::fault::Fault;
use crate::formats::{CONTROL_LEVEL, SUMMARY_LEVEL};
use crate::keys::{Key, WalletRef};
use crate::policy::Policy;
use crate::rows::{HeadHashRow, LinkRow, MinMembershipRow, Ring, WalletRow, WalletSummary};

mod records;

/// The results of the checks that writing an accepted push needs.
struct Accepted {
    wallet: WalletRef,
    /// The stored wallet; `None` before the first push.
    stored: Option<WalletRow>,
    /// The members after the push.
    membership: Membership,
    by_device: bool,
    /// The minimum membership that the push reaches, if the wallet has one.
    min: Option<MinMembershipRow>,
    policy: Policy,
    totals: records::Totals,
}

/// Applies a push by the rules of the format level at which its command was introduced.
pub(super) fn apply(
    view: &mut View<'_>,
    push: &Push,
    activity: Option<&Ciphertext>,
    level: u8,
) -> Outcome<Reply> {
    let wallet = WalletRef::of(push.wallet());
    if !is_writable(view, wallet)? {
        return Err(Rejection::WrongGroup.into());
    }
    guards::check_open(view)?;
    let (seq, head) = (push.head.head().seq, push.request());
    let stored: Option<WalletRow> = view.get(&Key::Wallet(wallet))?;
    // A head that is stored is the receipt of the push that brought it. None is above the current head.
    let receipt: Option<HeadHashRow> = match &stored {
        Some(row) if seq <= row.head.head().seq => expiry::head_hash(view, wallet, seq)?,
        _ => None,
    };
    match receipt {
        Some(earlier) if earlier.hash == head => {
            if earlier.content.is_some_and(|content| content != push.content) {
                return Err(Rejection::RequestReused.into());
            }
        }
        _ => {
            let is_admitted = level >= CONTROL_LEVEL;
            let accepted = check(view, wallet, push, stored, is_admitted)?;
            if is_admitted {
                write_subtrees(view, push, &accepted);
            }
            write(view, push, accepted, level)?;
            if let Some(activity) = activity {
                view.put_new(&Key::Activity(wallet, seq, 0), activity);
            }
        }
    }
    Ok(Reply::Pushed { seq, head })
}

fn check(
    view: &mut View<'_>,
    wallet: WalletRef,
    push: &Push,
    stored: Option<WalletRow>,
    is_admitted: bool,
) -> Outcome<Accepted> {
    let present = match &stored {
        Some(_) => Some(view.expect::<Membership>(&Key::Membership(wallet))?),
        None => view.get(&Key::Membership(wallet))?,
    };
    check_base(push, stored.as_ref(), present.as_ref())?;
    check_chain(push, stored.as_ref())?;
    if let (None, Some(data_key)) = (&stored, &push.data_key) {
        guards::check_epoch(view, WrappedKey::epoch_of(data_key))?;
    }
    let min = min_membership::of(view, wallet)?;
    if let Some(min) = &min {
        min_membership::check(push, stored.as_ref(), min)?;
    }
    let mut policy = bookkeeping::policy(view)?;
    if is_admitted && !push.links.is_empty() {
        (policy.wallet_links, policy.trail_heads) = (u32::MAX, u32::MAX);
    }
    if !push.links.is_empty() && push.head.head().links > policy.wallet_links {
        return Err(quota("links", policy.wallet_links.into()));
    }
    let membership = push.membership.clone().or(present);
    let membership = membership.ok_or_else(|| malformed("a first push without links"))?;
    let by_device = check_signer(push, stored.as_ref(), &membership, &policy)?;
    let totals = records::check(view, wallet, push, stored.as_ref(), &policy)?;
    Ok(Accepted { wallet, stored, membership, by_device, min, policy, totals })
}

/// Checks that the push was verified against the stored state.
fn check_base(
    push: &Push,
    stored: Option<&WalletRow>,
    present: Option<&Membership>,
) -> Outcome<()> {
    let (head, base) = match (stored, push.base) {
        _ if present.is_some_and(Membership::erased) => {
            return Err(Rejection::Erased.into());
        }
        (None, None) if push.data_key.is_some() => return Ok(()),
        (None, None) => return Err(malformed("a first push without a data key")),
        (None, Some(_)) => return Err(Rejection::NotFound.into()),
        (Some(_), None) => return Err(Rejection::Exists.into()),
        (Some(stored), Some(base)) => (stored.head, base),
    };
    let (named, found, found_seq) = (base.head, head.hash(), head.head().seq);
    if named != found || base.link != head.head().link {
        return Err(Rejection::Conflict { named, found, found_seq }.into());
    }
    Ok(())
}

/// Checks that the head and its links continue the stored ones without a gap.
fn check_chain(push: &Push, stored: Option<&WalletRow>) -> Outcome<()> {
    let head = push.head.head();
    let (hash, seq, links, link) = match stored.map(|row| (row.head.hash(), row.head.head())) {
        Some((hash, below)) => (hash, below.seq, below.links, below.link),
        None => (HeadHash::ZERO, 0, 0, LinkHash::ZERO),
    };
    let prev = push.between.last().copied().unwrap_or(hash);
    if head.prev != prev || seq.checked_add(1 + push.between.len() as u64) != Some(head.seq) {
        return Err(malformed("the head does not follow its base"));
    }
    let numbered = push.links.iter().zip(links..).all(|(link, n)| link.n == n);
    let last = push.links.last().map_or(link, |link| link.hash);
    if !numbered || head.links as usize != links as usize + push.links.len() || head.link != last {
        return Err(malformed("the links do not lead from the stored ones to the head's"));
    }
    let fits = match &push.membership {
        Some(after) => {
            !push.links.is_empty() && after.links() == head.links && after.last_link() == last
        }
        None => push.links.is_empty(),
    };
    if fits { Ok(()) } else { Err(malformed("the members are not those after its links")) }
}

/// Checks that the signer is a member after the push, and that no record changes while a rotation is due.
/// Returns whether the signer is a device.
fn check_signer(
    push: &Push,
    stored: Option<&WalletRow>,
    members: &Membership,
    policy: &Policy,
) -> Outcome<bool> {
    let signer = members.active(&push.head.head().signer).ok_or(Rejection::MemberInactive)?;
    if members.rotation_due() && !(push.records.is_empty() && push.removed.is_empty()) {
        return Err(Rejection::RotationDue.into());
    }
    let by_device = signer.member.may(Right::ChangeRecords);
    let trail = stored.map_or(0, |row| row.trail.len());
    if !by_device && trail >= policy.trail_heads as usize {
        return Err(quota("heads since one that a device signed", policy.trail_heads.into()));
    }
    Ok(by_device)
}

fn write(view: &mut View<'_>, push: &Push, accepted: Accepted, level: u8) -> Result<(), Fault> {
    let Accepted { wallet, stored, membership, by_device, min, policy, totals } = accepted;
    let mut counters = bookkeeping::counters(view)?;
    let time_ms = bookkeeping::advance(view, &mut counters, push.time_ms)?;
    let first_link = stored.as_ref().map_or(0, |row| row.head.head().links);

    if let (None, Some(data_key)) = (&stored, &push.data_key) {
        view.put_new(&Key::DataKey(wallet), data_key);
        counters.wallets += 1;
    }
    for link in &push.links {
        let row = LinkRow { hash: link.hash, sealed: link.sealed.clone() };
        view.put_new(&Key::Link(wallet, link.n), &row);
    }
    if push.membership.is_some() {
        view.put_new(&Key::Membership(wallet), &membership);
        bookkeeping::index_locators(view, wallet.id(), &membership, first_link)?;
        bookkeeping::journal(view, wallet.id(), first_link, membership.links())?;
    }
    if min.is_some() {
        min_membership::remove(view, wallet)?;
    }

    let mut row = match &stored {
        Some(stored) => WalletRow { head: push.head, updated_ms: time_ms, ..stored.clone() },
        None => WalletRow {
            head: push.head,
            history: Default::default(),
            trail: Vec::new(),
            records: 0,
            bytes: 0,
            tombstones: Ring::default(),
            forgotten: 0,
            created_ms: time_ms,
            updated_ms: time_ms,
            summary: None,
        },
    };
    // A push of an earlier level drops the summary, which would lack its changes.
    if level < SUMMARY_LEVEL {
        row.summary = None;
    } else if row.summary.is_none() {
        row.summary = view.get(&Key::DataKey(wallet))?.map(WalletSummary::new);
    }
    if let Some(summary) = &mut row.summary {
        summary.add(push, &membership);
    }
    write_trail(view, wallet, &mut row, stored.as_ref(), by_device);
    write_head_hashes(view, wallet, push, &mut row);
    records::write(view, wallet, push, &mut row, totals, &policy)?;
    view.put(&Key::Wallet(wallet), &row);
    bookkeeping::record(view, &mut counters, AuditKind::Push, &push.leaf, "")
}

/// Updates the trail: the heads below the current one, back to one that a device signed.
///
/// A head that a recovery code, recovery passphrase or revoker signed is trusted only together with the head below it,
/// whose root it must repeat. So every head is kept until a device signs again.
fn write_trail(
    view: &mut View<'_>,
    wallet: WalletRef,
    row: &mut WalletRow,
    stored: Option<&WalletRow>,
    by_device: bool,
) {
    if by_device {
        row.trail.drain(..).for_each(|seq| view.delete(&Key::Trail(wallet, seq)));
    } else if let Some(stored) = stored {
        let seq = stored.head.head().seq;
        view.put_new(&Key::Trail(wallet, seq), &stored.head);
        row.trail.push(seq);
    }
}

/// Stores the hash of every head. Clients prove descent with them, and they are the receipts of pushes.
fn write_head_hashes(view: &mut View<'_>, wallet: WalletRef, push: &Push, row: &mut WalletRow) {
    let between = push.between.iter().map(|hash| HeadHashRow { hash: *hash, content: None });
    let own = HeadHashRow { hash: push.request(), content: Some(push.content) };
    let first = push.head.head().seq - push.between.len() as u64;
    for (seq, head) in (first..).zip(between.chain([own])) {
        view.put_new(&Key::HeadHash(wallet, seq), &head);
        row.history.append_heads([&head.hash]);
    }
}

/// Stores both halves of each large subtree of the history that the push completes. The other complete subtrees are
/// the peaks in the wallet's row.
fn write_subtrees(view: &mut View<'_>, push: &Push, accepted: &Accepted) {
    let mut history = accepted.stored.as_ref().map_or(Frontier::EMPTY, |row| row.history.clone());
    for head in push.between.iter().chain([&push.request()]) {
        let number = history.size();
        if number.trailing_ones() > WalletRow::SUBTREE_LEVEL_MIN {
            let mut right = leaf_hash(head.as_bytes());
            for (level, left) in (0..number.trailing_ones()).zip(history.peaks().iter().rev()) {
                if level >= WalletRow::SUBTREE_LEVEL_MIN {
                    let key = |index| Key::HistoryNode(accepted.wallet, level as u8, index);
                    view.put_new(&key((number >> level) - 1), left);
                    view.put_new(&key(number >> level), &right);
                }
                right = node_hash(left, &right);
            }
        }
        history.append_heads([head]);
    }
}

fn quota(what: &str, limit: u64) -> ApplyError {
    Rejection::QuotaFull { what: what.into(), limit }.into()
}

/// Rejects a push that no honest leader proposes. Every replica rejects it alike.
fn malformed(message: &str) -> ApplyError {
    refused("malformed", format!("the push is malformed: {message}"))
}
