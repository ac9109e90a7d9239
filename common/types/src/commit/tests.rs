//! Tests of a commit's limits and of its content hash.

use super::*;
use crate::fixtures::{Edit, Wallet, device, phone, record, wallet};

fn commit() -> Commit {
    let edits = [Edit::Write(1), Edit::Write(4), Edit::Remove(2), Edit::Remove(3)];
    wallet().commit(phone(), vec![], &edits)
}

fn refusal(change: impl FnOnce(&mut Commit)) -> CommitError {
    let mut commit = commit();
    change(&mut commit);
    commit.check_shape().unwrap_err()
}

fn set_byte(commit: &mut Commit, envelope: usize, at: usize, byte: u8) {
    let mut bytes = commit.envelopes[envelope].to_vec();
    bytes[at] = byte;
    commit.envelopes[envelope] = bytes.into();
}

#[test]
fn the_rule_that_a_commit_breaks_is_named() {
    let id = commit().check_shape().unwrap()[1].header.id;
    assert_eq!(refusal(|commit| commit.removed = vec![id]), CommitError::Both { id });
    let records = CommitError::Unsorted { list: "records" };
    assert_eq!(refusal(|commit| commit.envelopes.swap(0, 1)), records);
    let error = refusal(|commit| set_byte(commit, 1, 7, 4));
    let CommitError::Record { at: 1, error } = error else { panic!("{error}") };
    assert!(matches!(error.problem, Problem::Value { field: "purpose", .. }));
    assert!(refusal(|commit| set_byte(commit, 0, 7, 99)).is_update());
}

#[test]
fn a_push_has_four_limits_and_healing_only_one() {
    let links = Wallet::new(&[device(1)]).first_commit().links;
    let too_large = |what, limit| CommitError::TooLarge { what, limit };
    let many = |commit: &mut Commit| commit.removed = vec![RecordId::ZERO; PUSH_RECORDS_MAX + 1];
    assert_eq!(refusal(many), too_large("records", PUSH_RECORDS_MAX));
    let long = |commit: &mut Commit| commit.links = vec![links[0].clone(); PUSH_LINKS_MAX + 1];
    assert_eq!(refusal(long), too_large("links", PUSH_LINKS_MAX));
    let heavy =
        |commit: &mut Commit| commit.envelopes = vec![vec![0_u8; PUSH_MAX / 1000].into(); 1001];
    assert_eq!(refusal(heavy), too_large("bytes", PUSH_MAX));
    let between = vec![HeadHash::ZERO; BETWEEN_MAX + 1];
    assert_eq!(refusal(|commit| commit.between = between), too_large("heads between", BETWEEN_MAX));
    let mut healing = commit();
    healing.between = vec![HeadHash::ZERO; BETWEEN_MAX];
    healing.removed = (0_u128..2000).map(|id| RecordId::from_bytes(id.to_be_bytes())).collect();
    let id = RecordId::from_bytes([255; 16]);
    healing.envelopes = vec![record(healing.head.head().wallet, id, 1, 1).into()];
    assert!(healing.check_shape().is_ok());
}

#[test]
fn other_content_has_another_hash_and_a_new_signature_has_not() {
    let hash = |commit: &Commit| CheckedCommit::new(commit.clone()).unwrap().content_hash();
    let original = commit();
    let mut hashes = vec![hash(&original)];
    for change in [
        |commit: &mut Commit| commit.between = vec![HeadHash::ZERO],
        |commit: &mut Commit| commit.links = Wallet::new(&[device(1)]).first_commit().links,
        |commit: &mut Commit| set_byte(commit, 0, 100, 0xff),
        |commit: &mut Commit| commit.envelopes.truncate(1),
        |commit: &mut Commit| commit.removed.truncate(1),
        |commit: &mut Commit| commit.head = Wallet::new(&[device(1)]).heads[0],
    ] {
        let mut other = original.clone();
        change(&mut other);
        hashes.push(hash(&other));
    }
    hashes.sort_unstable();
    hashes.dedup();
    assert_eq!(hashes.len(), 7);
    let signature = MemberSignature { signature: [9; 64], ..*original.head.signature() };
    let head = SignedHead::new(original.head.head(), signature).unwrap();
    assert_eq!(hash(&Commit { head, ..original.clone() }), hash(&original));
    assert_eq!(original.request_id().as_bytes(), original.head.hash().as_bytes());
}
