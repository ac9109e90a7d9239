use std::fmt::Debug;

use proptest::prelude::*;
use types::head::{Head, SignedHead};
use types::ids::{ClusterId, GroupId, Slot};

use super::*;
use crate::codec::{decode, encode};
use crate::keys::Key;

/// The keys and values of the frozen rows.
fn frozen() -> Vec<(Key, Vec<u8>)> {
    let files = [
        include_str!("../../tests/formats/v001_rows.hex"),
        include_str!("../../tests/formats/v001_restore.hex"),
    ];
    let lines = files.iter().flat_map(|file| file.lines());
    let bytes: Vec<_> =
        lines.map(|line| hex::decode(line.split_once(' ').unwrap().1).unwrap()).collect();
    let (rows, _) = bytes.as_chunks::<2>();
    rows.iter().map(|[key, value]| (Key::decode(key).unwrap().1, value.clone())).collect()
}

#[test]
fn cut_or_lengthened_rows_are_refused() {
    for (key, value) in frozen() {
        assert!(key.check(&value).is_ok(), "{}", key.kind());
        assert!((0..value.len()).all(|end| key.check(&value[..end]).is_err()), "{}", key.kind());
        assert!(key.check(&[&value[..], &[0]].concat()).is_err(), "{}", key.kind());
    }
}

/// A forged disk, peer or backup could hold values that no release writes. Incrementing them would overflow.
#[test]
fn counters_above_every_limit_are_refused() {
    fn check<T: crate::codec::Encode + crate::codec::Decode + Debug>(value: &T, fits: bool) {
        assert_eq!(decode::<T>(&encode(value)).is_ok(), fits, "{value:?}");
    }
    let counters = GroupCountersRow { leaves: count::MAX, ..GroupCountersRow::default() };
    check(&counters, true);
    check(&GroupCountersRow { leaves: count::MAX + 1, ..counters }, false);
    check(&GroupCountersRow { wallets: u64::MAX, ..counters }, false);
    check(&RowSequence { count: u64::MAX, ..RowSequence::default() }, false);
    check(&Ring { first: 0, next: u64::MAX }, false);
    check(&Ring { first: 3, next: 2 }, false);
    let (voters, learners) = (Vec::new(), Vec::new());
    check(&PlacementRow { version: count::MAX + 1, voters, learners }, false);
    let cluster = |wallet_groups, nodes| {
        let (cluster, regions) = (ClusterId::from_bytes([1; 16]), vec![0]);
        ClusterRow { cluster, wallet_groups, regions, allow_single_dc: false, nodes, epoch: 1 }
    };
    check(&cluster(4096, 3), true);
    check(&cluster(4097, 3), false);
    check(&cluster(0, 3), false);
    check(&cluster(4096, u64::MAX), false);

    let rows = frozen();
    let (_, wallet) = rows.iter().find(|(key, _)| matches!(key, Key::Wallet(_))).unwrap();
    let wallet: WalletRow = decode(wallet).unwrap();
    check(&WalletRow { bytes: count::MAX, ..wallet.clone() }, true);
    check(&WalletRow { bytes: u64::MAX, ..wallet.clone() }, false);
    let head = Head { seq: u64::MAX, ..*wallet.head.head() };
    let head = SignedHead::new(&head, *wallet.head.signature()).unwrap();
    check(&WalletRow { head, ..wallet }, false);
}

proptest! {
    /// Numbers are assigned once, in order, and only the newest are kept.
    #[test]
    fn a_ring_keeps_the_newest(pushes in 0..40_u64, limit in 0..20_u64) {
        let mut ring = Ring::default();
        let mut dropped = Vec::new();
        for number in 0..pushes {
            prop_assert_eq!(ring.push(), number);
            dropped.extend(ring.trim(limit));
        }
        prop_assert_eq!(ring, Ring { first: pushes.saturating_sub(limit), next: pushes });
        prop_assert_eq!(dropped, (0..ring.first).collect::<Vec<_>>());
    }

    #[test]
    fn a_slot_map_finds_the_span(ends in prop::collection::btree_set(0..Slot::COUNT, 1..9), at in 0..Slot::COUNT) {
        let slot = |number| Slot::new(number).unwrap();
        let spans = ends.iter().map(|end| slot(*end)).zip((0..).map(GroupId)).collect();
        let expected = ends.iter().position(|end| at <= *end).map(|n| GroupId(n as u32));
        prop_assert_eq!(SlotMapRow { spans }.group(slot(at)), expected);
    }
}
