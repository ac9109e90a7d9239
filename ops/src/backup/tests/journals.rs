//! Attacks on journals.

use store::backup::{GroupReach, Reach, Segment, SignedKind, file_hash};
use store::{MembershipDelta, rows::SlotMapRow};
use types::{Ciphertext, LinkHash, Slot, Suite, WalletId};

use super::*;
use crate::backup::journal::{VerifiedJournal, reach_file, segment_file};

const GROUP: GroupId = GroupId(2);

impl TestArchive {
    /// Writes a journal whose segments end at these positions, with a reach file of the time `created_ms`.
    fn journal(&self, ends: &[u64], created_ms: u64) -> GroupReach {
        let none = GroupReach { group: GROUP, next: 0, last: [0; 32] };
        let tail = self.append(none, ends, created_ms);
        self.reach(tail, created_ms);
        tail
    }

    fn append(&self, tail: GroupReach, ends: &[u64], created_ms: u64) -> GroupReach {
        ends.iter().fold(tail, |tail, next| self.add_segment(tail, *next, Vec::new(), created_ms))
    }

    fn add_segment(
        &self,
        tail: GroupReach,
        next: u64,
        deltas: Vec<Vec<u8>>,
        created_ms: u64,
    ) -> GroupReach {
        let GroupReach { group, next: from, last: before } = tail;
        let segment = Segment { cluster: CLUSTER, group, from, next, before, created_ms, deltas };
        let signed = self.signer.sign(SignedKind::Segment, &segment.encode()).unwrap();
        self.put(&segment_file(CLUSTER, group, from, next), &signed);
        GroupReach { group, next, last: file_hash(&signed) }
    }

    fn reach(&self, tail: GroupReach, created_ms: u64) {
        let reach = Reach { cluster: CLUSTER, created_ms, groups: vec![tail] };
        let signed = self.signer.sign(SignedKind::Reach, &reach.encode()).unwrap();
        self.put(&reach_file(CLUSTER), &signed);
    }

    fn put(&self, file: &str, bytes: &[u8]) {
        let path = self.path(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }

    async fn read(&self, manifest: &Manifest) -> Result<JournalReach, BackupError> {
        let (archive, trust) = (&self.archive, &self.trust);
        Ok(VerifiedJournal::read(archive, trust, manifest, &mut Default::default(), &silent)
            .await?
            .reach)
    }
}

/// Checks that the journal does not continue the backup, for this reason.
async fn assert_too_short(archive: &TestArchive, manifest: &Manifest, reason: &str) {
    match archive.read(manifest).await.unwrap_err() {
        BackupError::Refused(text) | BackupError::Gap(text) => {
            assert!(text.contains(reason), "{text}")
        }
        error => panic!("not too short: {error:?}"),
    }
}

async fn archive_and_manifest() -> (TestArchive, Manifest, u64) {
    let mut archive = TestArchive::new();
    let name = archive.take().await;
    let mut manifest = archive.verify(Some(&name)).await.unwrap().manifest;
    manifest.groups[2].summary.journal_next = 5;
    let later = manifest.created_ms + 1;
    (archive, manifest, later)
}

#[tokio::test]
async fn a_journal_must_extend_beyond_the_backup() {
    let (archive, manifest, later) = archive_and_manifest().await;
    assert_too_short(&archive, &manifest, "holds no stream").await;
    archive.journal(&[3, 4], later);
    assert_too_short(&archive, &manifest, "before the backup").await;
    // Clocks do not count.
    archive.journal(&[3, 4, 9], manifest.created_ms - 1);
    assert_eq!(archive.read(&manifest).await.unwrap().reaches_ms, manifest.created_ms - 1);
}

#[tokio::test]
async fn a_trimmed_journal_continues_the_kept_backups_and_refuses_older_ones() {
    let (archive, mut manifest, later) = archive_and_manifest().await;
    archive.journal(&[2, 4, 6, 9], later);
    let trim = async |offset| {
        let offsets = store::rows::JournalOffsets(vec![0, offset]);
        journal::trim(&archive.archive, &archive.trust, CLUSTER, &offsets).await.unwrap();
        archive.files().iter().filter(|file| file.ends_with(".facts")).count()
    };

    assert_eq!(trim(5).await, 2);
    archive.read(&manifest).await.unwrap();
    manifest.groups[2].summary.journal_next = 3;
    assert_too_short(&archive, &manifest, "begins after this backup").await;
    assert_eq!(trim(9).await, 1, "the next segment names the last one");
}

#[tokio::test]
async fn a_journal_with_a_gap_continues_only_the_backups_after_it() {
    let (archive, mut manifest, later) = archive_and_manifest().await;
    archive.journal(&[3], later);
    let gap = GroupReach { group: GROUP, next: 5, last: Segment::AFTER_GAP };
    archive.reach(archive.append(gap, &[9], later), later);

    archive.read(&manifest).await.unwrap();
    manifest.groups[2].summary.journal_next = 2;
    assert_too_short(&archive, &manifest, "begins after this backup").await;
}

#[tokio::test]
async fn a_journal_with_a_missing_or_changed_segment_is_refused() {
    let (archive, manifest, later) = archive_and_manifest().await;
    archive.journal(&[3, 6, 8, 9], later);
    archive.read(&manifest).await.unwrap();
    for (from, next) in [(3, 6), (6, 8), (8, 9)] {
        let file = segment_file(CLUSTER, GROUP, from, next);
        let intact = fs::read(archive.path(&file)).unwrap();
        fs::remove_file(archive.path(&file)).unwrap();
        damaged(archive.read(&manifest).await.expect_err("missing"));
        for at in (0..intact.len()).step_by(29) {
            let mut bytes = intact.clone();
            bytes[at] ^= 1 << (at % 8);
            fs::write(archive.path(&file), bytes).unwrap();
            assert_eq!(damaged(archive.read(&manifest).await.expect_err("flipped")).0, file);
            fs::write(archive.path(&file), &intact[..at]).unwrap();
            assert_eq!(damaged(archive.read(&manifest).await.expect_err("cut")).0, file);
        }
        fs::write(archive.path(&file), &intact).unwrap();
    }
    // Segments that end before the backup may be missing.
    fs::remove_file(archive.path(&segment_file(CLUSTER, GROUP, 0, 3))).unwrap();
    archive.read(&manifest).await.unwrap();

    let reach = fs::read(archive.path(&reach_file(CLUSTER))).unwrap();
    for at in (0..reach.len()).step_by(29) {
        let mut bytes = reach.clone();
        bytes[at] ^= 1 << (at % 8);
        fs::write(archive.path(&reach_file(CLUSTER)), bytes).unwrap();
        damaged(archive.read(&manifest).await.expect_err("flipped"));
    }
}

#[tokio::test]
async fn segments_of_two_journals_are_refused() {
    let (archive, manifest, later) = archive_and_manifest().await;
    archive.journal(&[3, 6, 9], later);
    let file = segment_file(CLUSTER, GROUP, 3, 6);
    let other = fs::read(archive.path(&file)).unwrap();
    archive.journal(&[3, 6, 9], later + 1);
    fs::write(archive.path(&file), other).unwrap();
    let (named, damage) = damaged(archive.read(&manifest).await.unwrap_err());
    assert!(damage.contains("does not follow"), "{named}: {damage}");
}

/// Segments after the reach file remain valid: a writer may die before it updates that file.
#[tokio::test]
async fn segments_after_the_reach_file_are_valid() {
    let (archive, manifest, later) = archive_and_manifest().await;
    let end = archive.journal(&[3, 6], later);
    archive.append(end, &[9], later);
    archive.read(&manifest).await.unwrap();
}

#[tokio::test]
async fn a_late_segment_of_a_deposed_leader_does_no_harm() {
    for late in [7, 9, 12] {
        let (archive, manifest, later) = archive_and_manifest().await;
        let fork = archive.journal(&[3, 6], later);
        archive.reach(archive.append(fork, &[8, 9], later), later);

        archive.append(fork, &[late], later);

        archive.read(&manifest).await.unwrap();
    }
}

/// A delta of 1 MiB that begins at this link.
fn large_delta(first: u32) -> Vec<u8> {
    let membership = serde_json::json!({
        "wallet": WalletId::from_bytes([1; 32]), "links": first + 1, "last_link": LinkHash::from_bytes([2; 32]),
        "generation": 1, "rotation_due": false, "erased": false, "min_suite": Suite::LATEST, "members": [],
    });
    let (membership, data_key) =
        (serde_json::from_value(membership).unwrap(), Ciphertext::new(vec![0; 1 << 20]));
    MembershipDelta { first, links: Vec::new(), membership, data_key }.encode()
}

#[tokio::test]
async fn a_replay_holds_a_few_segments_and_begins_with_the_arrivals_of_a_wallet() {
    let (test, manifest, created_ms) = archive_and_manifest().await;
    let write = |group, firsts: &[u32]| {
        let none = GroupReach { group, next: 0, last: [0; 32] };
        firsts.iter().fold(none, |tail, first| {
            // A deposed leader has left this one.
            test.add_segment(tail, tail.next + 9, Vec::new(), created_ms);
            test.add_segment(tail, tail.next + 10, vec![large_delta(*first)], created_ms)
        })
    };
    // The wallet moves to group 3 and back.
    let groups = vec![
        write(GroupId::PUBLIC, &[]),
        write(GROUP, &[1, 2, 0, 5, 6, 7, 8, 9]),
        write(GroupId(3), &[0, 3, 4]),
    ];
    let reach = Reach { cluster: CLUSTER, created_ms, groups }.encode();
    test.put(&reach_file(CLUSTER), &test.signer.sign(SignedKind::Reach, &reach).unwrap());
    let TestArchive { archive, trust, .. } = &test;
    let journal =
        VerifiedJournal::read(archive, trust, &manifest, &mut Default::default(), &silent)
            .await
            .unwrap();
    let slots = SlotMapRow { spans: vec![(Slot::all().max().unwrap(), GROUP)] };

    let mut parts = Vec::new();
    let note = async |deltas: Vec<Vec<u8>>| {
        parts.push(Vec::from_iter(
            deltas.iter().map(|it| MembershipDelta::decode(it).unwrap().first),
        ));
        Ok(())
    };
    journal.replay(trust, &slots, GROUP, note).await.unwrap();

    assert_eq!(parts, [&[0][..], &[0], &[1, 2, 5], &[6, 7, 8, 9], &[3, 4]]);
    write(GROUP, &[4]);
    let changed = journal.replay(trust, &slots, GROUP, async |_| Ok(())).await;
    assert!(damaged(changed.unwrap_err()).1.contains("ends at 10 was removed or exchanged"));
}
