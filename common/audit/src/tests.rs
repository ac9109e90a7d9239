use crypto::Secret32;
use proptest::prelude::*;
use types::tree::{leaf_hash, node_hash};
use types::{GroupId, HeadHash, WalletId};

use crate::activity::{Activity, token};
use crate::checkpoint::{Checkpoint, Index};
use crate::evidence::{self, Evidence};
use crate::proof::Proof;
use crate::tile::Tile;
use crate::*;

fn signer(byte: u8) -> NoteSigner {
    NoteSigner::new("example/audit/00", &Secret32::new(&[byte; 32]))
}

fn activity() -> Activity {
    Activity {
        group: GroupId(2),
        leaves: 1,
        time_ms: 5,
        actor: "member 01".into(),
        action: "write 1 record".into(),
    }
}

fn proof() -> Proof {
    let opening = activity().opening(
        &WalletId::from_bytes([1; 32]),
        7,
        &HeadHash::from_bytes([2; 32]),
        &[3; 16],
    );
    let leaf = AuditRecord {
        kind: AuditKind::Push,
        group: GroupId(2),
        number: 1,
        time_ms: 5,
        token: token(&opening),
        text: String::new(),
    }
    .encode();
    let first = leaf_hash(b"first");
    let checkpoint =
        Checkpoint { group: GroupId(2), size: 2, root: node_hash(&first, &leaf_hash(&leaf)) }
            .sign(&signer(1));
    Proof { leaf, opening, index: 1, path: vec![first], checkpoint }
}

fn receipt() -> String {
    evidence::sign(
        &signer(1),
        evidence::RECEIPT,
        &[("data_centres", "north, south".into())],
        &[proof()],
    )
}

/// Ed25519 is deterministic, so the signatures are frozen too. `FREEZE=1` writes a missing file.
#[test]
fn the_texts_are_written_as_frozen() {
    let today = format!(
        "{}\n{}{}",
        hex::encode(activity().encode()),
        Index::sign(&signer(1), 3),
        receipt()
    );
    let file = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("v006_texts.txt");
    if !file.exists() && std::env::var_os("FREEZE").is_some() {
        std::fs::write(&file, &today).unwrap();
    }
    assert_eq!(today, std::fs::read_to_string(file).unwrap());
    assert_eq!(Activity::parse(&activity().encode()), Ok(activity()));
    assert_eq!(
        Index::open(&Index::sign(&signer(1), 3)),
        Ok(Index { key: signer(1).verifier().clone(), logs: 3 })
    );
}

#[test]
fn no_character_of_a_receipt_or_proof_can_be_altered() {
    let key = signer(1).verifier().clone();
    for file in [receipt(), proof().to_string()] {
        let verified = Evidence::verify(&file, &key, &[]).unwrap();
        assert!(verified.facts.contains(&("action".into(), "write 1 record".into())));
        assert!(Evidence::verify(&file, signer(2).verifier(), &[]).is_err());
        assert!(
            Evidence::verify(&file, &key, &[signer(2).verifier().clone()]).is_err(),
            "the cosigner has not signed"
        );
        for (at, letter) in file.char_indices() {
            let other = if letter == 'A' { "B" } else { "A" };
            let altered = [&file[..at], other, &file[at + letter.len_utf8()..]].concat();
            assert!(Evidence::verify(&altered, &key, &[]).is_err(), "{altered}");
        }
    }
}

#[test]
fn the_tiles_are_those_of_the_specification() {
    let count = |level| {
        Tile::added(0, 70_000)
            .filter(|tile| tile.level == level)
            .map(|tile| tile.width)
            .collect::<Vec<_>>()
    };
    assert_eq!(count(Some(0)), [vec![256; 273], vec![112]].concat());
    assert_eq!([count(Some(1)), count(Some(2)), count(Some(3))], [vec![256, 17], vec![1], vec![]]);
    assert_eq!(
        Tile { level: Some(1), index: 1_234_067, width: 8 }.to_string(),
        "tile/1/x001/x234/067.p/8"
    );
    for path in [
        "tile/0/0",
        "tile/00/000",
        "tile/0/x000/001",
        "tile/0/000.p/256",
        "tile/0/000.p/0",
        "tile/8/000",
        "tile/0/../000",
    ] {
        assert_eq!(Tile::parse(path), None, "{path}");
    }
}

proptest! {
    #[test]
    fn the_added_tiles_complete_those_of_the_smaller_tree(old in 0..200_000_u64, more in 0..70_000_u64) {
        let (before, added): (Vec<_>, Vec<_>) = (Tile::added(0, old).collect(), Tile::added(old, old + more).collect());
        let wanted: Vec<_> = Tile::added(0, old + more).filter(|tile| before.binary_search(tile).is_err()).collect();
        prop_assert_eq!(&added, &wanted);
        prop_assert!(added.iter().all(|tile| Tile::parse(&tile.to_string()) == Some(*tile)));
    }
}
