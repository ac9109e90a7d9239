//! Level 11: manifests with layers, lists of chunks, and unfinished backups.

use store::backup::{ChunkRef, DrillProgress, GroupBackup, Layer, Manifest, Unfinished};
use store::rows::EpochRange;
use types::ids::{ClusterId, GroupId};

use super::check;
use crate::backups::export;
use crate::support::replica::Replica;

fn chunks(count: u8) -> Vec<ChunkRef> {
    (0..count).map(|number| ChunkRef { hash: [number; 32], length: 100, rows: 2 }).collect()
}

fn empty_group(number: u32) -> GroupBackup {
    export(GroupId(number), &Replica::fresh(GroupId(number)).frames()).unwrap().1
}

#[test]
fn layers_have_their_frozen_bytes() {
    let mut listed = Layer::Inline(chunks(65));
    let list = listed.move_long_list().unwrap().bytes;
    let mut groups = Vec::from_iter((0..3).map(empty_group));
    groups[2].layers = vec![listed, Layer::Inline(chunks(0)), Layer::Inline(chunks(2))];
    let manifest = Manifest {
        cluster: ClusterId::from_bytes([7; 16]),
        created_ms: 1,
        before: [8; 32],
        release: "0.1.4".into(),
        wallet_groups: 1,
        groups,
        epochs: Some(EpochRange { first: 2, last: 3 }),
    };
    let mut unfinished = Unfinished { moves: 5, manifest: manifest.clone() };
    unfinished.manifest.groups.remove(1);

    let bytes = manifest.encode();

    assert_eq!(Manifest::parse(&bytes).unwrap(), manifest);
    assert!((0..bytes.len()).all(|cut| Manifest::parse(&bytes[..cut]).is_err()));
    assert_eq!(Layer::parse_list(&list).unwrap(), chunks(65));
    assert_eq!(Unfinished::parse(&unfinished.encode()).unwrap(), unfinished);
    let today = [("manifest", bytes), ("list", list), ("unfinished", unfinished.encode())];
    check("v011_layers.hex", &today.map(|(name, bytes)| (name.to_owned(), bytes)).into());
}

#[test]
fn a_new_base_is_due_at_twice_the_size_of_the_rows_or_after_thirty_layers() {
    let continues = |layers: &[u8]| {
        let layers = layers.iter().map(|count| Layer::Inline(chunks(*count))).collect();
        !GroupBackup { bytes: 1_000, layers, ..empty_group(2) }.layers_to_continue().is_empty()
    };

    assert!(continues(&[10, 9]) && !continues(&[10, 10]));
    assert!(continues(&[0; 30]) && !continues(&[0; 31]));
}

#[test]
fn the_progress_of_a_drill_has_its_frozen_bytes() {
    let progress = DrillProgress { backup: [8; 32], created_ms: 1, groups: 2, restore_ms: 3 };
    let frozen =
        ["4846626401", &"08".repeat(32), "0000000000000001", "00000002", "0000000000000003"];
    assert_eq!(hex::encode(progress.encode()), frozen.concat());
    assert_eq!(DrillProgress::parse(&progress.encode()).unwrap(), progress);
}
