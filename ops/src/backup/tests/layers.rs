//! Layers of changed rows, their lists, and the progress of a backup.

use std::collections::BTreeMap;

use rand::{Rng, RngExt, SeedableRng, rngs::StdRng};
use store::backup::{ChunkRef, Unfinished, file_hash};
use store::digest::PairHash;

use super::*;
use crate::backup::named::NamedChunks;
use crate::backup::rows::MergedRows;
use crate::backup::sweep::Sweeper;

type State = BTreeMap<Vec<u8>, Vec<u8>>;

async fn add_layer(archive: &Archive, earlier: &[Layer], state: &State) -> (Vec<Layer>, u64) {
    let mut writer = LayerWriter::above(archive, earlier).await.unwrap();
    for (key, value) in state {
        writer.push((key, value), &PairHash::of(key, value)).await.unwrap();
    }
    let (layers, counts) = writer.finish().await.unwrap();
    (layers, counts.written_bytes)
}

async fn merge(archive: &Archive, layers: &[Layer]) -> Vec<(Vec<u8>, Vec<u8>)> {
    let (mut merged, mut rows) = (MergedRows::open(archive, layers).await.unwrap(), Vec::new());
    while let Some(batch) = merged.next_batch().await.unwrap() {
        rows.extend(batch.iter().map(|(key, value)| (key.to_vec(), value.to_vec())));
    }
    rows
}

#[tokio::test]
async fn each_layer_has_only_the_changes_and_merges_to_its_state() {
    let archive = &TestArchive::new();
    for seed in 0..4 {
        let (mut random, mut state, mut layers) =
            (StdRng::seed_from_u64(seed), State::new(), Vec::new());
        for changes in [600, 0, 1, 30, 900, 5, 200] {
            let before = state.clone();
            for _ in 0..changes {
                let key = random.random_range(0..500_u16).to_be_bytes().to_vec();
                let mut value = vec![0; random.random_range(1..16_000)];
                random.fill_bytes(&mut value);
                if random.random_bool(0.3) {
                    state.remove(&key)
                } else {
                    state.insert(key, value)
                };
            }

            let written_bytes;
            (layers, written_bytes) = add_layer(&archive.archive, &layers, &state).await;

            assert!(
                merge(&archive.archive, &layers).await == Vec::from_iter(state.clone()),
                "seed {seed}"
            );
            let changed = state.iter().filter(|(key, value)| before.get(*key) != Some(value));
            let changed_bytes: usize = changed.map(|(_, value)| value.len()).sum();
            assert!(written_bytes <= (changed_bytes + 12 * changes) as u64, "seed {seed}");
        }
        (layers, _) = add_layer(&archive.archive, &layers, &State::new()).await;
        assert_eq!(merge(&archive.archive, &layers).await, []);
    }
}

#[tokio::test]
async fn a_backup_needs_the_chunks_of_earlier_ones_but_not_their_manifests() {
    let mut test = TestArchive::new();
    let mut taken: Vec<Backup> = Vec::new();
    for _ in 0..3 {
        test.grow(10);
        let earlier = taken.last().map(|last| last.manifest.groups.clone()).unwrap_or_default();
        test.take_above(&earlier, now_ms()).await.unwrap();
        taken.push(test.verify(None).await.unwrap());
    }
    let [first, middle, last] = [0, 1, 2].map(|at| Some(taken[at].name.as_str()));

    fs::remove_file(test.path(&manifests::manifest_file(&taken[1].name))).unwrap();
    Sweeper::default().sweep(&test.archive, None, true).await.unwrap();

    test.verify(middle).await.unwrap_err();
    test.verify(last).await.unwrap();
    let Layer::Inline(of_middle) = &taken[2].manifest.groups[2].layers[1] else { panic!() };
    fs::remove_file(test.path(&chunks::chunk_file(&of_middle[0].hash))).unwrap();
    assert_eq!(damaged(test.verify(last).await.unwrap_err()).1, "it is missing");
    test.verify(first).await.unwrap();
}

#[tokio::test]
async fn sets_of_any_capacity_cover_every_named_chunk_and_list() {
    let mut test = TestArchive::new();
    test.take().await;
    let mut manifest = test.verify(None).await.unwrap().manifest;
    let hash = |number: u16| file_hash(&number.to_be_bytes());
    let chunks = (0..2_000).map(|number| ChunkRef { hash: hash(number), length: 1, rows: 1 });
    manifest.groups[2].layers.push(Layer::Inline(chunks.collect()));
    chunks::store_lists(&test.archive, &mut manifest.groups[2].layers).await.unwrap();
    let Layer::Listed { list, .. } = manifest.groups[2].layers[1] else { panic!() };
    write_manifest(&test.archive, None, &test.signer, &test.trust, &manifest).await.unwrap();
    let backups = manifests::names(&test.archive).await.unwrap();

    for (capacity, least_sets) in [(4, 200), (300, 7), (3_000, 1)] {
        let (mut next, mut sets) = (Some(0), 0);
        while let Some(first) = next {
            let named =
                NamedChunks::read(&test.archive, &backups, &[], first, capacity).await.unwrap();
            for number in (0..2_100).filter(|number| named.folders.contains(&hash(*number)[0])) {
                assert_eq!(named.contains(&hash(number)), number < 2_000);
            }
            assert_eq!(named.contains(&list.hash), named.folders.contains(&list.hash[0]));
            (next, sets) = (named.folders.end().checked_add(1), sets + 1);
        }
        assert!((least_sets..=2 * least_sets).contains(&sets), "{sets} sets of {capacity}");
    }
}

#[tokio::test]
async fn an_unfinished_backup_continues_only_if_nothing_has_happened_since() {
    let mut test = TestArchive::new();
    test.take().await;
    let saved = Unfinished { moves: 3, manifest: test.verify(None).await.unwrap().manifest };
    unfinished::save(&test.archive, &test.signer, &saved).await.unwrap();
    let load = async |trust: &Trust, change: fn(&mut Unfinished)| {
        let mut new = saved.clone();
        change(&mut new);
        unfinished::load(&test.archive, trust, &new).await.unwrap()
    };

    assert_eq!(
        load(&test.trust, |new| new.manifest.created_ms += 3_600_000).await,
        Some(saved.clone())
    );
    assert_eq!(load(&test.trust, |new| new.manifest.created_ms += 3 * 86_400_000).await, None);
    assert_eq!(load(&test.trust, |new| new.moves += 1).await, None);
    assert_eq!(load(&test.trust, |new| new.manifest.before = [1; 32]).await, None);
    assert_eq!(load(&TestArchive::new().trust, |_| {}).await, None);
}

#[tokio::test]
async fn the_long_lists_of_an_old_manifest_stay_in_its_file_until_a_backup_builds_on_them() {
    let mut test = TestArchive::new();
    test.take().await;
    let TestArchive { archive, signer, trust, .. } = &test;
    let mut manifest = test.verify(None).await.unwrap().manifest;
    let chunk =
        |number: u32| ChunkRef { hash: file_hash(&number.to_be_bytes()), length: 1, rows: 1 };
    let lists =
        [0..65, 100..60_000, 60_000..90_000].map(|numbers| Vec::from_iter(numbers.map(chunk)));
    for (group, list) in manifest.groups.iter_mut().zip(&lists) {
        group.layers = vec![Layer::Inline(list.clone())];
    }
    let (name, hash) = write_manifest(archive, None, signer, trust, &manifest).await.unwrap();
    let file = manifests::manifest_file(&name);

    let found = find(archive, trust, Some(&name)).await.unwrap();

    assert_eq!(found.hash, hash);
    let embedded = Vec::from_iter(found.manifest.groups.into_iter().flat_map(|group| group.layers));
    assert!(embedded.iter().all(|layer| matches!(layer, Layer::Listed { embedded: Some(_), .. })));
    let named =
        NamedChunks::read(archive, std::slice::from_ref(&name), &[], 0, 100_000).await.unwrap();
    assert!(lists.iter().flatten().all(|chunk| named.contains(&chunk.hash)));
    let mut stored = embedded.clone();
    chunks::store_lists(archive, &mut stored).await.unwrap();

    let mut bytes = fs::read(test.path(&file)).unwrap();
    let at = bytes.windows(32).rposition(|hash| hash == chunk(89_000).hash).unwrap();
    bytes[at] ^= 1;
    fs::write(test.path(&file), bytes).unwrap();
    assert_eq!(damaged(chunks::of_layer(archive, &embedded[2]).await.unwrap_err()).0, file);
    assert!(damaged(find(archive, trust, Some(&name)).await.unwrap_err()).1.contains("signature"));
    for (layer, list) in stored.iter().zip(lists) {
        assert!(chunks::of_layer(archive, layer).await.unwrap() == list);
    }
}
