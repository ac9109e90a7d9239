use std::collections::{BTreeMap, HashSet};
use std::mem;

use proptest::prelude::*;
use types::ids::MemberId;

use super::*;

/// Version and value of each record. `None` stands for a value of a newer program.
type Head = BTreeMap<RecordId, (u64, Option<Record>)>;

struct OldAndNew<'a>(&'a Head, &'a Head);

fn at_head(head: &Head, id: &RecordId) -> Option<AtHead> {
    head.get(id).map(|(version, record)| AtHead { version: *version, record: record.clone() })
}

fn named<'a>(head: &'a Head, name: &'a str) -> impl Iterator<Item = (RecordId, &'a Record)> {
    let records = head.iter().filter_map(|(id, (_, record))| Some((*id, record.as_ref()?)));
    records.filter(move |(_, record)| record.name == name)
}

type Result<T> = std::result::Result<T, ()>;

impl Heads<()> for OldAndNew<'_> {
    fn before(&self, id: &RecordId) -> Result<Option<AtHead>> {
        Ok(at_head(self.0, id))
    }

    fn after(&self, id: &RecordId) -> Result<Option<AtHead>> {
        Ok(at_head(self.1, id))
    }

    fn holds(&self, id: &RecordId) -> bool {
        self.1.contains_key(id)
    }

    fn named(&self, name: &str) -> Result<Vec<RecordId>> {
        Ok(named(self.1, name).map(|(id, _)| id).collect())
    }
}

fn origin(device: u8) -> ConflictOrigin {
    ConflictOrigin { device: MemberId::from_bytes([device; 16]), time_s: device.into() }
}

/// A device in the model: the records of its last pull, and its changes since.
#[derive(Default)]
struct Device {
    number: u8,
    base: Head,
    changes: Changes,
    ids: u8,
}

impl Device {
    fn records(&self) -> Head {
        let mut all = self.base.clone();
        for (id, LocalChange { base, change }) in &self.changes {
            match change {
                Change::Put(record) => drop(all.insert(*id, (*base, Some(record.clone())))),
                Change::Delete => drop(all.remove(id)),
            }
        }
        all
    }

    fn find(&self, name: &str) -> Option<(RecordId, Record)> {
        named(&self.records(), name).next().map(|(id, record)| (id, record.clone()))
    }

    fn put(&mut self, name: &str, body: u32) {
        let mut record = Record::new("k", name, body.to_be_bytes());
        let id = match self.find(name) {
            Some((id, before)) => {
                record.conflicts = before.conflicts;
                id
            }
            None => {
                self.ids += 1;
                let mut id = [0; 16];
                id[..2].copy_from_slice(&[self.number, self.ids]);
                RecordId::from_bytes(id)
            }
        };
        let base = self.base.get(&id).map_or(0, |(version, _)| *version);
        self.changes.insert(id, LocalChange { base, change: Change::Put(record) });
    }

    fn delete(&mut self, name: &str) {
        let Some((id, _)) = self.find(name) else { return };
        self.changes.remove(&id);
        if let Some((base, _)) = self.base.get(&id) {
            self.changes.insert(id, LocalChange { base: *base, change: Change::Delete });
        }
    }

    fn pull(&mut self, head: &Head) -> MergeReport {
        let changes = mem::take(&mut self.changes);
        let heads = OldAndNew(&self.base, head);
        let (changes, report) = merge(changes, &heads, origin(self.number)).unwrap();
        (self.changes, self.base) = (changes, head.clone());
        report
    }

    fn push(&mut self, head: &mut Head) {
        self.pull(head);
        for (id, LocalChange { base, change }) in mem::take(&mut self.changes) {
            let version = head.get(&id).map_or(0, |(version, _)| *version);
            assert_eq!(base, version, "the cluster accepts changes on top of the head only");
            match change {
                Change::Put(record) => drop(head.insert(id, (version + 1, Some(record)))),
                Change::Delete => drop(head.remove(&id)),
            }
        }
        self.base = head.clone();
    }
}

/// Bodies of a record and its conflicts.
fn bodies(record: &Record) -> HashSet<Vec<u8>> {
    let conflicts = record.conflicts.iter().filter_map(Conflict::record);
    let conflicts = conflicts.map(|record| record.body.to_vec());
    conflicts.chain([record.body.to_vec()]).collect()
}

#[derive(Clone, Debug)]
enum Step {
    Put(&'static str),
    Delete(&'static str),
    Pull,
    Push,
}

fn any_step() -> impl Strategy<Value = (usize, Step)> {
    let name = prop::sample::select(vec!["a", "b", "c"]);
    let step = prop_oneof![
        4 => name.clone().prop_map(Step::Put),
        2 => name.prop_map(Step::Delete),
        1 => Just(Step::Pull),
        2 => Just(Step::Push),
    ];
    (0..2_usize, step)
}

proptest! {
    /// Two devices make random edits in any order. A value disappears only if a device that saw it replaced or
    /// deleted it. A second merge changes nothing. Both devices end with the same records, one per name.
    #[test]
    fn merges_lose_no_value_and_converge(steps in prop::collection::vec(any_step(), 0..40)) {
        let mut head = Head::new();
        let mut devices = [1, 2].map(|number| Device { number, ..Device::default() });
        let (mut written, mut ended) = (HashSet::new(), HashSet::new());
        for (at, (device, step)) in (0_u32..).zip(steps) {
            let device = &mut devices[device];
            match step {
                Step::Put(name) => {
                    ended.extend(device.find(name).map(|(_, before)| before.body.to_vec()));
                    device.put(name, at);
                    written.insert(at.to_be_bytes().to_vec());
                }
                Step::Delete(name) => {
                    ended.extend(device.find(name).iter().flat_map(|(_, record)| bodies(record)));
                    device.delete(name);
                }
                Step::Pull => drop(device.pull(&head)),
                Step::Push => device.push(&mut head),
            }
        }
        for device in &mut devices {
            device.pull(&head);
            let merged = device.changes.clone();
            prop_assert_eq!(device.pull(&head), MergeReport::default());
            prop_assert_eq!(&device.changes, &merged);
        }
        for device in [0, 1, 0, 1] {
            devices[device].push(&mut head);
        }
        prop_assert_eq!(devices[0].records(), devices[1].records());
        prop_assert!(devices.iter().all(|device| device.changes.is_empty()));
        let records: Vec<_> = head.values().filter_map(|(_, record)| record.as_ref()).collect();
        let kept: HashSet<_> = records.iter().flat_map(|record| bodies(record)).collect();
        prop_assert!(written.difference(&ended).all(|body| kept.contains(body)));
        let names: HashSet<_> = records.iter().map(|record| &record.name).collect();
        prop_assert_eq!(names.len(), records.len(), "one record for each name");
    }
}

const ID: RecordId = RecordId::from_bytes([1; 16]);

/// Merges a change of one record. `before`, `mine` and `after` are its values on the old head, here and on the new
/// head.
fn merge_record(before: Record, mine: Record, after: Option<Record>) -> (Changes, MergeReport) {
    let (before, after) = (Head::from([(ID, (1, Some(before)))]), Head::from([(ID, (2, after))]));
    let changes = Changes::from([(ID, LocalChange { base: 1, change: Change::Put(mine) })]);
    merge(changes, &OldAndNew(&before, &after), origin(1)).unwrap()
}

#[test]
fn a_conflict_that_does_not_fit_becomes_a_separate_record() {
    let large = |fill: u8| Record::new("k", "photo", vec![fill; 200_000]);
    let (changes, report) = merge_record(large(1), large(3), Some(large(2)));
    assert!(report.set_aside.contains("photo"));
    let changes: Vec<_> = changes.values().collect();
    let [LocalChange { base: 0, change: Change::Put(separate) }] = changes[..] else {
        panic!("{changes:?}")
    };
    assert_eq!((separate.name.as_str(), &separate.body), ("photo (conflict 1)", &large(3).body));
    let field = |name: &str| separate.fields[name].as_str();
    assert_eq!(field(Record::FIELD_ASIDE_FROM), "photo");
    assert_eq!(field(Record::FIELD_ASIDE_DEVICE), "01".repeat(16));
    assert_eq!(field(Record::FIELD_ASIDE_TIME), "1970-01-01T00:00:01Z");
}

#[test]
fn a_value_of_a_newer_program_is_not_overwritten() {
    let value = Record::new("k", "n", vec![1]);
    let (changes, _) = merge_record(value.clone(), value, None);
    assert!(!changes.contains_key(&ID));
    assert_eq!(changes.len(), 1);
}

#[test]
fn conflicts_that_one_side_resolved_stay_resolved() {
    let with = |conflicts: &[u8]| {
        let mut record = Record::new("k", "n", vec![0]);
        let conflict =
            |n: &u8| Conflict::of_record((*n).into(), &Record::new("k", "n", vec![*n]), origin(*n));
        record.conflicts = conflicts.iter().map(conflict).collect();
        record
    };
    // The head resolved the first conflict and got a third one. This device resolved the second.
    let (changes, report) = merge_record(with(&[1, 2]), with(&[1]), Some(with(&[2, 3])));
    assert_eq!(changes[&ID], LocalChange { base: 2, change: Change::Put(with(&[3])) });
    assert_eq!(report, MergeReport::default());
}

#[test]
fn a_separate_record_takes_neither_name_nor_id_of_a_later_change() {
    let id = RecordId::ZERO;
    let put = |base, name| LocalChange { base, change: Change::Put(Record::new("k", name, [])) };
    for later in [RecordId::from_bytes([255; 16]), id.again(1)] {
        let changes = Changes::from([(id, put(1, "t")), (later, put(0, "t (conflict 1)"))]);
        let heads = OldAndNew(&Head::new(), &Head::from([(id, (2, None))]));

        let (changes, _) = merge(changes, &heads, origin(1)).unwrap();

        let device = Device { changes, ..Device::default() };
        assert_eq!(device.find("t (conflict 1)").unwrap().0, later);
        assert!(device.find("t (conflict 2)").is_some());
    }
}
