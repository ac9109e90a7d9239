//! Admitted pushes and the subtrees of histories: their rules, and their frozen formats.

use store::command::Push;
use store::formats::{CONTROL_LEVEL, Levels};
use store::keys::Key;
use store::{Command, Policy, Reply};
use test_wallet::{Draft, Edit, device};
use types::{Ciphertext, Frontier, HeadHash, tagged};

use super::{apply, check, rows};
use crate::support::custody::{self, group_with_wallet};
use crate::support::replica::{GROUP, Replica};

fn admitted(push: Push) -> Command {
    Command::AdmittedPush(Box::new(push), Ciphertext::new(*b"push"))
}

/// A push that brings the wallet to this number of heads.
fn grow(draft: &Draft, heads: u64) -> (Push, Draft) {
    let hash = |seq: u64| HeadHash::from_bytes(tagged("holdfast/1 test", &[&seq.to_be_bytes()]));
    let between = Vec::from_iter((draft.seq() + 1..heads).map(hash));
    draft.heal(&device("phone"), &device("phone"), &[], &between, 5_000)
}

#[test]
fn an_admitted_push_and_its_subtrees_are_written_as_ever() {
    let ((mut group, draft), mut today) = (group_with_wallet(), Vec::new());
    let (earlier, draft) = grow(&draft, 511);
    group.push(earlier);
    let command = admitted(grow(&draft, 512).0);

    apply(&mut today, &mut group, &command);

    assert_eq!((Levels::OF_THIS_RELEASE.since)(&command), CONTROL_LEVEL);
    today.extend(rows(&group, |key| matches!(key, Key::HistoryNode(..))));
    assert_eq!(today.len(), 5, "the command, and both halves with their keys");
    check("v009_pushes.hex", &today);
}

#[test]
fn every_subtree_is_that_of_its_heads_also_if_older_pushes_stored_none() {
    let (mut group, draft) = group_with_wallet();
    let (older, draft) = grow(&draft, 1_100);
    group.push(older);
    assert!(rows(&group, |key| matches!(key, Key::HistoryNode(..))).is_empty());
    group.apply(&admitted(grow(&draft, 2_901).0));

    let reader = group.reader();
    let row = reader.wallet(draft.wallet).unwrap().unwrap();
    let heads = reader.head_hashes(draft.wallet, 1, u64::MAX).unwrap();
    assert_eq!(heads.len(), 2_901);
    for level in 0..13_u32 {
        for (index, heads) in (0..).zip(heads.chunks_exact(1 << level)) {
            let mut tree = Frontier::EMPTY;
            tree.append_heads(heads);
            assert_eq!(reader.history_subtree(&row, level, index).unwrap(), tree.root());
        }
        assert!(reader.history_subtree(&row, level, 2_901 >> level).is_err());
    }
    group.check();
}

#[test]
fn only_an_admitted_push_passes_the_limit_of_links() {
    let mut group = Replica::bootstrapped(GROUP, Policy::FLOOR);
    let draft = Draft::in_group(vec![device("phone"), device("stolen")]);
    let draft = custody::push(&mut group, &draft, &vec![Edit::Rotate; 254]);
    let (push, _) = draft.push(&device("phone"), &[Edit::Revoke(device("stolen").id())], 5_000);

    let older = group.push(push.clone());

    assert!(matches!(older, Reply::Rejected(why) if why.code() == "quota_full"));
    assert!(matches!(group.apply(&admitted(push)), Reply::Pushed { seq: 2, .. }));
}
