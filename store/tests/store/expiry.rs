//! Expiry changes no head hash and no root of the audit tree, also across crashes, moves and restores.

use proptest::collection::vec;
use proptest::prelude::*;
use store::command::{ExpiredHistory, ExpiryStep, SystemCommand, WalletStep};
use store::engine::memory::Crash;
use store::rows::{AgeMark, AgeRow};
use store::{AuditLeaf, Command, Reply};
use test_wallet::{Draft, Edit, device, record};
use types::{Ciphertext, GroupId, Slot, WalletId};

use crate::backups::export;
use crate::restore::{code, restored, rows_of};
use crate::slots::Leader;
use crate::support::custody::{DONE, UNFINISHED, described, note};
use crate::support::replica::{GROUP, Replica};

/// Also returns the wallet's pushes.
pub(crate) fn group_with_heads(count: u64) -> (Replica, WalletId, Vec<Command>) {
    let (mut group, mut draft) = (Replica::fresh(GROUP), Draft::in_group(vec![device("phone")]));
    let pushes = Vec::from_iter((0..count).map(|_| {
        let push;
        (push, draft) = described(&draft, &[Edit::Write(record("a"), vec![1])], 1);
        push
    }));
    group.apply_all(&pushes);
    (group, draft.wallet, pushes)
}

/// Expires the activities between the first head and this one.
pub(crate) fn expire(wallet: WalletId, through: u64) -> SystemCommand {
    let notice = Some((Ciphertext::new(*b"notice"), AuditLeaf { token: [6; 32] }));
    let expired = ExpiredHistory { activities: (2..through).collect(), notice, through };
    SystemCommand::Wallet(wallet, WalletStep::Expire(expired))
}

pub(crate) fn age(from_ms: u64, running_ms: u64, leaves: u64, retention_ms: u64) -> SystemCommand {
    let now = AgeMark { running_ms, leaves: vec![(GROUP, leaves)] };
    SystemCommand::Expiry(ExpiryStep::Age { from_ms, now, retention_ms })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn packed_heads_answer_every_read_and_retry_also_after_a_move(
        steps in vec(proptest::option::of(0..=96u64), 1..16),
        ranges in vec((0..99u64, 0..99u64), 20),
    ) {
        let (group, wallet, pushes) = group_with_heads(96);
        let before = group.reader();
        let mut groups = [group, Replica::fresh(GroupId(3))];
        let mut leader = Leader::new(&groups, 1, Slot::of(&wallet), 0);
        for step in steps {
            match step {
                Some(through) => groups.iter_mut().for_each(|to| _ = to.admin(expire(wallet, through))),
                None => _ = leader.step_with(&mut groups, Replica::admin),
            }
        }
        while leader.step_with(&mut groups, Replica::admin) {}

        let [_, mut group] = groups;
        let (after, digest) = (group.reader(), group.digest());
        for (first, last) in ranges.into_iter().chain([(0, u64::MAX)]) {
            let [old, new] = [&before, &after].map(|reader| {
                let one = reader.head_hash(wallet, first).unwrap().map(|row| row.hash);
                (one, reader.head_hashes(wallet, first, last).unwrap())
            });
            prop_assert_eq!(old, new, "{} to {}", first, last);
        }
        let is_accepted = |reply: &Reply| matches!(reply, Reply::Pushed { .. });
        prop_assert!(group.apply_all(&pushes).iter().all(is_accepted));
        group.restart(Crash::Power);
        prop_assert_eq!(group.digest(), digest);
        group.check();
    }

    /// Each millisecond adds one leaf.
    #[test]
    fn leaves_are_old_soon_after_the_retention_time_and_never_before(steps in vec(1..50u64, 1..200)) {
        let (mut group, mut now_ms) = (Replica::fresh(GroupId::SYSTEM), 0);
        for step_ms in steps {
            let from_ms = now_ms;
            now_ms += step_ms;
            group.admin(age(from_ms, now_ms, now_ms, 1_000));
            // A deposed leader has measured from the same time.
            group.admin(age(from_ms, now_ms + 500, now_ms, 1_000));

            let row = group.reader().age().unwrap();
            let old = row.mark_before(1_000).map_or(0, |mark| mark.leaves_of(GROUP));
            prop_assert!((now_ms.saturating_sub(1_070)..=now_ms.saturating_sub(1_000)).contains(&old));
            prop_assert!(row.marks.len() as u64 <= AgeRow::MARKS + 1);
        }
    }
}

#[test]
fn a_push_leaves_at_most_48_bytes_and_backups_keep_the_root_of_the_audit_tree() {
    let [small, large] = [256, 1_280].map(|heads| {
        let (mut group, wallet, _) = group_with_heads(heads);
        let root = group.reader().audit_root(heads).unwrap();
        assert_eq!(group.admin(expire(wallet, 100)), DONE);
        while group.admin(expire(wallet, heads)) == UNFINISHED {
            group.restart(Crash::Power);
        }
        let leaves = |first| SystemCommand::Expiry(ExpiryStep::Leaves { first });
        for first in (0..heads).step_by(256).flat_map(|first| [first, 0]) {
            assert_eq!(group.admin(leaves(first)), DONE);
        }
        assert_eq!(code(group.admin(leaves(heads))), "malformed");
        assert_eq!(code(group.admin(expire(wallet, heads + 1))), "malformed");

        let reader = group.reader();
        let left = reader.activities(wallet, 0, 9).unwrap().into_iter().map(|(seq, _)| seq);
        assert_eq!(Vec::from_iter(left), [1, heads - 1, heads], "one notice");
        let summary = export(GROUP, &group.frames()).unwrap().1.summary;
        assert_eq!(summary.leaves, heads + 3);
        assert_eq!(Some(summary.audit_root), reader.audit_root(heads + 3).unwrap());
        let mut copy = restored(&rows_of(&group), Vec::new());
        (1..300).for_each(|id| assert_eq!(copy.admin(note(wallet, heads, id)), DONE));
        assert_eq!(copy.reader().audit_root(heads).unwrap(), root);
        group.check();
        group.rows().iter().map(|(key, value)| key.len() + value.len()).sum::<usize>()
    });
    assert!(large - small <= 48 * 1_024, "{small}, {large}");
}
