use proptest::prelude::*;

use super::*;
use crate::fixtures::{Wallet, phone, sign, wallet};
use crate::follow::{FollowRefused, Pulled, follow};
use crate::head::Head;
use crate::prefer::Prefer;
use crate::tree::{leaf_hash, node_hash, tree_hash};

fn later(wallet: &Wallet, commits: usize) -> Wallet {
    let mut later = wallet.clone();
    for _ in 0..commits {
        later.push(later.head(phone()));
    }
    later
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn an_outline_proves_the_same_state_and_no_word_can_change(
        (before, after) in (0..20_usize, 6..70_usize),
        (recent, wanted) in (0..5_u64, 0..90_u64),
        is_whole in any::<bool>(),
    ) {
        let older = later(&wallet(), before);
        let now = later(&older, after);
        let held = (!is_whole).then_some(&older);
        let stored = held.map(Wallet::stored);
        let complete = now.pull(held);
        let all = [now.pull(None).between, vec![complete.head.hash()]].concat();
        let (seq, last) = (stored.map_or(0, |stored| stored.head.seq), all.len() as u64);
        let outline = Prefer::recent(recent).with_head(wanted).outline(seq, last).unwrap();
        let mut words = shorten(&all, &outline).unwrap();

        prop_assert!(heads(&words, last).all(|(seq, hash)| all[seq as usize - 1] == hash));
        let needed = if is_whole { wanted } else { seq + 1 };
        prop_assert_eq!(head_at(&words, last, needed).is_some(), (1..=last).contains(&needed));
        words.pop();
        let with = |between| follow(stored.as_ref(), &Pulled { between, ..complete.clone() });
        prop_assert_eq!(with(words.clone()).unwrap(), with(complete.between.clone()).unwrap());
        for at in 0..words.len() {
            let mut changed = words.clone();
            let mut bytes = *changed[at].as_bytes();
            bytes[23] ^= 1;
            changed[at] = HeadHash::from_bytes(bytes);
            prop_assert_eq!(with(changed), Err(FollowRefused::Fork));
            prop_assert_eq!(with(words[..at].to_vec()), Err(FollowRefused::Fork));
        }
    }

    #[test]
    fn preferences_parse_again(fields in any::<(Option<u64>, u64, bool, Option<u64>)>()) {
        let prefer = Prefer { recent_heads: fields.0, wanted_head: fields.1, is_brief: fields.2, resume: None, commit_wait_ms: fields.3 };
        prop_assert_eq!(Prefer::parse(&format!("wait=5, {prefer}")), prefer);
    }
}

#[test]
fn a_history_of_billions_of_heads_takes_a_hundred_words() {
    // All earlier heads have one hash, so a subtree depends only on its level.
    let (seq, prev) = (5_000_000_000, HeadHash::from_bytes([1; 32]));
    let subtree = |level: u32, _: u64| {
        Ok::<_, ()>((0..level).fold(leaf_hash(prev.as_bytes()), |half, _| node_hash(&half, &half)))
    };
    let pulled = wallet().pull(None);
    let history = tree_hash(subtree, seq - 1).unwrap();
    let head = sign(&Head { seq, prev, history, ..*pulled.head.head() });
    let outline = Prefer::recent(2).with_head(4_200_000).outline(0, seq).unwrap();
    let mut between =
        outline.words(|at| Ok(if at == seq { head.hash() } else { prev }), subtree).unwrap();
    between.push(prev);

    assert!(between.len() <= 100);
    assert_eq!(follow(None, &Pulled { head, between, ..pulled }).unwrap().history.size(), seq);
}

#[test]
fn the_layout_is_frozen() {
    let outline = Prefer::parse("recent-heads=2, wanted-head=4").outline(0, 13).unwrap();
    let subtree = |level: u32, index: u64| {
        Ok::<_, ()>(TreeHash::from_bytes([16 * level as u8 + index as u8; 32]))
    };
    let words = outline.words(|seq| Ok(HeadHash::from_bytes([seq as u8; 32])), subtree).unwrap();
    let header = "0780a90584d29274d15d18da732248750000000000000004000000000000000b";
    assert_eq!(words[0].to_string(), header);
    let rest: Vec<_> = words[1..].iter().map(|word| word.as_bytes()[0]).collect();
    assert_eq!(rest, [4, 0x10, 0x02, 0x21, 0x14, 0x0a]);
}
