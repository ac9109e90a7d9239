//! Append requests; `frozen` tests all other messages.

use openraft::EntryPayload;
use proptest::prelude::*;

use super::*;
use crate::fixtures::{blank, id};
use crate::raft_types::{CommandBytes, Membership, leader_id};

/// A request of the leader of term 4, to append entries after index 10.
fn append(entries: Vec<Entry>) -> AppendEntriesRequest<TypeConfig> {
    let vote = Vote { leader_id: leader_id(4, 3), committed: true };
    let (prev_log_id, leader_commit) = (Some(id(3, 10)), Some(id(3, 8)));
    AppendEntriesRequest { vote, prev_log_id, leader_commit, entries }
}

proptest! {
    /// Entries of any kind and length survive encoding and decoding. The decoder does not panic on a
    /// truncated message or a changed byte.
    #[test]
    fn appends_survive_encoding(kinds in prop::collection::vec(prop_oneof![
        Just(None),
        prop::collection::vec(any::<u8>(), 0..40).prop_map(Some),
    ], 0..6), at in any::<prop::sample::Index>(), flip in 1_u8..) {
        let entries = (11..).zip(kinds).map(|(index, kind)| Entry {
            log_id: id(4, index),
            payload: match kind {
                None => EntryPayload::Membership(Membership::new_with_defaults(vec![[1, 2].into()], [])),
                Some(bytes) if bytes.is_empty() => EntryPayload::Blank,
                Some(bytes) => EntryPayload::Normal(CommandBytes::from(Bytes::from(bytes))),
            },
        });
        let request = append(entries.collect());
        let bytes = encode_append(&request);
        let decoded = decode_append(bytes.clone()).unwrap();
        // Requests do not implement `PartialEq`. Their debug text has every field except the bytes of commands.
        prop_assert_eq!(format!("{decoded:?}"), format!("{request:?}"));
        prop_assert!(decoded.entries == request.entries);
        for length in 0..bytes.len() {
            prop_assert!(decode_append(bytes.slice(..length)).is_err());
        }
        let mut changed = bytes.to_vec();
        let at = at.index(changed.len());
        changed[at] ^= flip;
        let _ = decode_append(changed.into());
    }
}

/// Entries follow each other without a hole, and none is of a later leader than the sender.
#[test]
fn impossible_entries_are_refused() {
    let decoded = |entries| decode_append(encode_append(&append(entries)));
    decoded(vec![blank(4, 11), blank(4, 12)]).unwrap();
    for entries in [vec![blank(4, 12)], vec![blank(4, 11), blank(4, 13)], vec![blank(4, 11); 2]] {
        let refused = decoded(entries).unwrap_err();
        assert!(refused.to_string().contains("the index must be that after"), "{refused}");
    }
    let refused = decoded(vec![blank(5, 11)]).unwrap_err();
    assert!(refused.to_string().contains("the leader must be the sender"), "{refused}");
}
