//! Chooses the activities of one wallet that expire.
//!
//! Only old plain writes do. Of those, three kinds stay:
//!
//! * the write of a record's current version, because only it names the record's writer;
//! * a write whose head has further actions, because clients take the first actor at a head for its signer;
//! * the write of the current head, which may still get such actions.

use std::time::{Duration, UNIX_EPOCH};

use audit::activity::Activity;
use store::Reader;
use store::command::{ExpiredHistory, SystemCommand, SystemReply, WalletStep};
use store::rows::AgeMark;
use types::{GroupId, HeadHash, Rejection, WalletId};

use super::Expiry;
use crate::context::check_owner;
use crate::error::{Result, ServiceError};
use crate::keys::cipher::WalletCipher;
use crate::wallets::history::is_plain_write;

/// Activities in one read, and at most in one command.
const PAGE: usize = 1024;

impl Expiry {
    pub(super) async fn expire_wallet(
        &self,
        group: GroupId,
        wallet: WalletId,
        old: &AgeMark,
    ) -> Result<()> {
        let mut next = Some(0);
        while let Some(from) = next {
            let reader = self.cx.node.replica(group)?;
            check_owner(&reader, &wallet)?;
            let wrapped = reader.data_key(wallet)?.ok_or(Rejection::Erased)?;
            let cipher = self.keys.open_cipher(wallet, &wrapped).await?;
            let settled = reader.expired(wallet)?.settled;
            let (old, now_ms) = (old.clone(), self.cx.clock.now_ms());
            let read = move || read_page(&reader, &cipher, from, &old, now_ms);
            let (expired, has_more) = self.cx.read_many_rows(read).await?;
            next = has_more.then_some(expired.through + 1);
            if expired.through > settled || !expired.activities.is_empty() {
                let command = SystemCommand::Wallet(wallet, WalletStep::Expire(expired));
                let submit = || self.cx.submit_repeatable(group, command.clone());
                while submit().await? == SystemReply::Unfinished {}
            }
        }
        Ok(())
    }
}

/// Judges a page of activities from this head on. Also returns whether later ones may be old too.
fn read_page(
    reader: &Reader,
    cipher: &WalletCipher,
    from: u64,
    old: &AgeMark,
    now_ms: u64,
) -> Result<(ExpiredHistory, bool)> {
    let wallet = cipher.wallet;
    let current = reader.wallet(wallet)?.ok_or(Rejection::Erased)?.head.head().seq;
    let (page, of_records) =
        (reader.activities(wallet, from, PAGE)?, reader.heads_of_records(wallet)?);
    let last_read = page.last().filter(|_| page.len() >= PAGE).map_or(current, |(seq, _)| *seq);
    let mut expired = ExpiredHistory { through: last_read, ..ExpiredHistory::default() };
    let (notice, mut last_ms) = (reader.expired(wallet)?.notice, 0);
    for at_head in page.chunk_by(|one, other| one.0 == other.0).filter(|at| at[0].0 != notice) {
        let (seq, first) = (at_head[0].0, &at_head[0].1);
        // Only the place of the leaf depends on the head.
        let (activity, _) = cipher.open_activity(first, seq, &HeadHash::ZERO)?;
        if activity.leaves >= old.leaves_of(activity.group) {
            expired.through = seq.saturating_sub(1);
            break;
        }
        let is_needed = of_records.contains(&seq) || at_head.len() > 1 || seq == current;
        if is_plain_write(&activity.action) && !is_needed {
            expired.activities.push(seq);
            last_ms = activity.time_ms;
        }
    }
    if let Some(&seq) = expired.activities.last() {
        let head = reader.head_hash(wallet, seq)?.ok_or(ServiceError::Broken)?.hash;
        let time = UNIX_EPOCH + Duration::from_millis(last_ms.min(1 << 47));
        let time = humantime::format_rfc3339_seconds(time);
        let notice = Activity {
            group: reader.group(),
            leaves: reader.audit_size()?,
            time_ms: now_ms,
            actor: "cluster".to_owned(),
            action: format!("expire the history of plain writes up to commit {seq} of {time}"),
        };
        expired.notice = Some(cipher.encrypt_activity(&notice, seq, &head));
    }
    let has_more = expired.through == last_read && last_read < current;
    Ok((expired, has_more))
}
