//! Reads return the same rows from memory and from disk.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use proptest::prelude::*;
use store::engine::Direction;
use store::engine::rocks::RocksEngine;
use store::keys::{Key, Prefix};
use store::{Batch, Column, Durability, Engine, EngineView};

use crate::blobs::disk;
use crate::support::replica::{GROUP, SMALL, directory};

const ROWS: u16 = 12_000;

/// A hundred keys share the prefix that the filters know.
fn key(row: u16) -> Vec<u8> {
    [&[(row / 100) as u8; 47][..], &row.to_be_bytes()].concat()
}

/// Tables with several partitions, in which newer versions and deletions hide older ones.
fn fill(engine: &RocksEngine) -> BTreeMap<Vec<u8>, Vec<u8>> {
    engine.collect_garbage(disk(u64::MAX, 0)).unwrap();
    let mut model = BTreeMap::new();
    for (version, step) in [(1, 1), (2, 3), (3, 5)] {
        let mut batch = Batch::new();
        for row in (0..ROWS).step_by(step) {
            let value = vec![version; if row % 97 == 0 { 3_000 } else { 150 }];
            if row % 7 == u16::from(version) {
                batch.delete(Column::State, &key(row));
                model.remove(&key(row));
            } else {
                batch.put(Column::State, &key(row), &value);
                model.insert(key(row), value);
            }
        }
        engine.write(batch, Durability::Unlogged).unwrap();
        engine.flush(Column::State).unwrap();
        if version < 3 {
            engine.compact(Column::State, &[], &[0xff]).unwrap();
        }
    }
    model
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4))]

    #[test]
    fn a_partly_cached_snapshot_has_each_row_once(
        reads in proptest::collection::vec((0..ROWS, 0..ROWS, 0..120u16, any::<bool>()), 400),
    ) {
        let scratch = directory();
        let model = fill(&RocksEngine::open(scratch.path(), SMALL).unwrap());
        let view = RocksEngine::open(scratch.path(), SMALL).unwrap().snapshot();
        for (single, first, count, is_reverse) in reads {
            let value = view.get(Column::State, &key(single)).unwrap();
            prop_assert_eq!(value.as_ref(), model.get(&key(single)));

            let (from, to, mut found) = (key(first), key(first + count), Vec::new());
            let direction = if is_reverse { Direction::Reverse } else { Direction::Forward };
            view.scan(Column::State, &from, &to, direction, &mut |key, value| {
                found.insert(if is_reverse { 0 } else { found.len() }, (key.to_vec(), value.to_vec()));
                ControlFlow::Continue(())
            }).unwrap();
            prop_assert!(found.iter().map(|(key, value)| (key, value)).eq(model.range(from..to)));
        }
    }
}

#[test]
fn the_kept_rows_of_a_group_are_those_of_each_snapshot() {
    let scratch = directory();
    let engine = RocksEngine::open(scratch.path(), SMALL).unwrap();
    let prefix = Prefix { group: GROUP, incarnation: 0 };
    let keys = [Key::Policy, Key::Counters].map(|key| key.encode(prefix));
    let check = |view: Arc<dyn EngineView>| {
        let [kept, plain] = keys.each_ref().map(|key| view.get(Column::State, key).unwrap());
        assert_eq!(kept, plain);
    };
    let next = AtomicU32::new(0);
    let change_and_check = || {
        while let version @ ..5_000 = next.fetch_add(1, SeqCst) {
            let (before, mut batch) = (engine.snapshot(), Batch::new());
            match version % 100 {
                0 => batch.delete_range(Column::State, &[], &[0xff]),
                _ => keys
                    .iter()
                    .for_each(|key| batch.put(Column::State, key, &version.to_be_bytes())),
            }
            engine.write(batch, Durability::Unlogged).unwrap();
            check(engine.snapshot());
            check(before);
        }
    };

    std::thread::scope(|threads| (0..3).for_each(|_| drop(threads.spawn(change_and_check))));
}
