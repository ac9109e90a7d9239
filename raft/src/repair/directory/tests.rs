use std::fs;

use store::engine::rocks::Suspicion;
use store::{Batch, Durability, EngineView, Place, Position, Suspect};
use types::{ClusterId, GroupId, NodeId};

use super::*;
use crate::fixtures::{blank, id};
use crate::log::entry;
use crate::node::identity::Assignment;
use crate::raft_types::Vote;
use crate::repair::note::{encode, last_damage};
use crate::repair::suspect::Report;
use crate::wire;

const GROUP: GroupId = GroupId(2);
const MEMORY: Memory = Memory { block_cache: 8 << 20, write_buffer: 4 << 20 };

/// A directory with a state and a log of some entries, all of them covered by the watermark.
fn used_directory() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let file = IdentityFile::new(directory.path());
    let fresh = file.open().unwrap();
    let assignment =
        Assignment { cluster: ClusterId::from_bytes([3; 16]), node: NodeId(7), wallet_groups: 1 };
    file.write(Identity { assignment: Some(assignment), ..fresh }).unwrap();
    let engine = RocksEngine::open(&directory.path().join(DATABASE), MEMORY).unwrap();
    let mut batch = Batch::new();
    for index in 0..50 {
        batch.put(Column::Log, &keys::entry(GROUP, index), &entry::encode_entry(&blank(1, index)));
    }
    engine.write(batch, Durability::Synced).unwrap();
    engine.flush(Column::Log).unwrap();
    let engine = Arc::new(engine);
    let mut machine = store::Machine::open(engine.clone(), GROUP).unwrap();
    let stored = |index| store::Entry {
        position: Position { term: 1, leader: 1, index },
        payload: store::Payload::Blank,
    };
    machine.apply(&(0..50).map(stored).collect::<Vec<_>>()).unwrap();
    machine.flush().unwrap();
    DurableWatermarks::open(&file.watermarks())
        .unwrap()
        .raise(GROUP, None, Some(id(1, 49)))
        .unwrap();
    directory
}

/// The table files of a column.
fn files(directory: &Path, column: Column) -> Vec<PathBuf> {
    let engine = RocksEngine::open(&directory.join(DATABASE), MEMORY).unwrap();
    let names = engine.files(column).unwrap();
    names.iter().map(|name| directory.join(DATABASE).join(name.trim_start_matches('/'))).collect()
}

fn flip(path: &Path, at: usize) {
    let mut bytes = fs::read(path).unwrap();
    let at = at.min(bytes.len() - 1);
    bytes[at] ^= 0x20;
    fs::write(path, bytes).unwrap();
}

fn start(directory: &Path) -> Result<Opened, StartError> {
    open(directory, MEMORY, MaintenanceConfig::default())
}

fn salvage(directory: &Path) -> Result<Outcome, Failure> {
    let [from, to] = [DATABASE, KEPT].map(|name| directory.join(name));
    Job { directory, from: &from, to: &to, memory: MEMORY, maintenance: Default::default() }.run()
}

fn place_of(table: &Path) -> Place {
    Place::Table(table.file_stem().unwrap().to_str().unwrap().parse().unwrap())
}

/// Leaves the note of a node that has read wrong bytes from this table.
fn report(directory: &Path, table: &Path) {
    let suspect = Suspect { place: place_of(table), is_corruption: true };
    Note::report(directory, Damage::Suspected(suspect), "a test".into()).unwrap();
}

fn found(directory: &Path) -> String {
    match start(directory) {
        Err(StartError::Damaged { found }) => found,
        Err(other) => panic!("{}", with_causes(&other)),
        Ok(_) => panic!("the damage was not found"),
    }
}

/// The start fails and names the missing state file. The next start keeps log and votes, and empties the
/// state, which the complete log restores.
#[test]
fn a_damaged_state_is_dropped_and_the_log_kept() {
    let directory = used_directory();
    let lost = files(directory.path(), Column::State);
    fs::remove_file(&lost[0]).unwrap();
    let said = found(directory.path());
    assert!(said.contains(lost[0].file_name().unwrap().to_str().unwrap()), "{said}");

    let opened = start(directory.path()).unwrap();
    assert!(opened.quarantine.is_none());
    let last = opened.engine.get(Column::Log, &keys::entry(GROUP, 49)).unwrap().unwrap();
    assert_eq!(entry::decode_entry(49, last.into()).unwrap().log_id, id(1, 49));
    assert_eq!(
        store::Reader::open(opened.engine.as_ref(), GROUP).unwrap().position().unwrap(),
        None
    );
    drop(opened);
    assert!(start(directory.path()).unwrap().quarantine.is_none(), "and that was all");
    assert!(RocksEngine::is_in(&directory.path().join("db.damaged-1")), "the old files stay");
}

#[test]
fn one_start_repairs_all_damaged_tables_that_hide_the_position() {
    let directory = used_directory();
    let engine = RocksEngine::open(&directory.path().join(DATABASE), MEMORY).unwrap();
    for version in 0..2 {
        let mut batch = Batch::new();
        [0, 9].iter().for_each(|key| batch.put(Column::State, &[*key], &[version; 20]));
        engine.write(batch, Durability::Unlogged).unwrap();
        engine.flush(Column::State).unwrap();
    }
    drop(engine);
    let tables = files(directory.path(), Column::State);
    tables.iter().for_each(|table| flip(table, 10));
    report(directory.path(), &tables[0]);

    let opened = start(directory.path()).unwrap();

    assert!(opened.quarantine.is_none(), "{:?}", opened.quarantine);
    store::Machine::open(opened.engine, GROUP).unwrap();
}

#[test]
fn further_damage_widens_the_report_so_that_a_restart_need_not_find_it_again() {
    let directory = used_directory();
    let path = directory.path();
    let [state, log] = [Column::State, Column::Log].map(|column| files(path, column).remove(0));
    [&state, &log].iter().for_each(|table| flip(table, 10));
    report(path, &state);

    let _ = salvage(path);

    assert_eq!(Report::load(path).suspicion(), Suspicion::Check(Place::AnyFile));
}

#[test]
fn a_check_that_finds_nothing_leaves_no_repair() {
    let directory = used_directory();
    let path = directory.path();
    for column in [Column::State, Column::Log] {
        let table = files(path, column).remove(0);
        report(path, &table);

        assert!(start(path).unwrap().quarantine.is_none());

        assert!(table.exists() && set_aside::list(path).unwrap().is_empty());
        assert_eq!((Note::load(path).unwrap(), last_damage(path)), (None, 0));
    }
}

/// An earlier release has stored no report.
#[test]
fn a_note_without_a_report_leads_to_a_check_of_all_files() {
    let directory = used_directory();
    flip(&files(directory.path(), Column::State)[0], 10);
    Note { task: Task::Salvage, reason: "any words".into() }.save(directory.path()).unwrap();

    assert!(start(directory.path()).unwrap().quarantine.is_none());

    assert!(directory.path().join("db.damaged-1").exists());
}

/// The table has right checksums and the right length, but RocksDB knows that it is another one.
#[test]
fn a_table_that_passes_its_check_and_keeps_failing_is_replaced() {
    let [directory, other] = [(); 2].map(|()| used_directory());
    let [table, foreign] = [&directory, &other].map(|it| files(it.path(), Column::State).remove(0));
    assert_eq!(table.metadata().unwrap().len(), foreign.metadata().unwrap().len());
    fs::copy(foreign, &table).unwrap();

    let starts = (1..10).find(|_| start(directory.path()).is_ok_and(|it| it.quarantine.is_none()));

    assert_eq!(starts, Some(4));
}

#[test]
fn a_start_removes_the_linked_copy_of_an_interrupted_scrub() {
    let directory = used_directory();
    let copy = directory.path().join("db.scrub");
    link_database(&directory.path().join(DATABASE), &copy).unwrap();

    start(directory.path()).unwrap();

    assert!(!copy.exists());
}

/// Without its log files a node is in quarantine, in this start and every later one, with the same next
/// incarnation.
#[test]
fn a_damaged_log_means_quarantine_at_every_start() {
    let directory = used_directory();
    fs::remove_file(&files(directory.path(), Column::Log)[0]).unwrap();
    found(directory.path());
    let next = |opened: Opened| opened.quarantine.unwrap().next;
    let first = next(start(directory.path()).unwrap());
    assert_eq!(next(start(directory.path()).unwrap()), first);
}

/// The state is damaged, and the log ends below its watermark: the log cannot be kept.
#[test]
fn a_log_below_its_watermark_is_not_kept() {
    let directory = used_directory();
    fs::remove_file(&files(directory.path(), Column::State)[0]).unwrap();
    let watermarks = IdentityFile::new(directory.path()).watermarks();
    DurableWatermarks::open(&watermarks).unwrap().raise(GROUP, None, Some(id(1, 60))).unwrap();
    found(directory.path());
    let quarantine = start(directory.path()).unwrap().quarantine.unwrap();
    assert!(quarantine.reason.contains("regressed"), "{}", quarantine.reason);
}

#[test]
fn a_damaged_block_of_the_log_means_quarantine_unless_vote_and_end_are_newer() {
    let vote = |term| (keys::vote(GROUP), wire::encode(&Vote::new(term, 1)).to_vec());
    let at = |index| (keys::entry(GROUP, index), entry::encode_entry(&blank(1, index)).to_vec());
    let all = || vec![vote(1), at(50), (keys::applied(GROUP), wire::encode(&id(1, 49)).to_vec())];
    for (case, damaged, mut newer, synced, is_kept) in [
        ("both are newer", all(), vec![vote(2), at(51), at(52)], 51, true),
        ("the vote is lost", all(), vec![at(51), at(52)], 52, false),
        ("the end is lost", all(), vec![vote(2)], 50, false),
        ("the watermark is old, as after a power loss", vec![at(50)], vec![vote(2)], 49, false),
    ] {
        let directory = used_directory();
        let append = |rows: Vec<(Vec<u8>, Vec<u8>)>| {
            let engine = RocksEngine::open(&directory.path().join(DATABASE), MEMORY).unwrap();
            let mut batch = Batch::new();
            rows.iter().for_each(|(key, value)| batch.put(Column::Log, key, value));
            engine.write(batch, Durability::Synced).unwrap();
        };
        append(damaged);
        let table = files(directory.path(), Column::Log).into_iter().max().unwrap();
        let marks = IdentityFile::new(directory.path()).watermarks();
        // Reads of the groups before this one meet the block too.
        for group in [GroupId::SYSTEM, GroupId::PUBLIC] {
            newer.extend([(keys::vote(group), vote(2).1), (keys::entry(group, 1), at(1).1)]);
            DurableWatermarks::open(&marks).unwrap().raise(group, None, Some(id(1, 1))).unwrap();
        }
        append(newer);
        DurableWatermarks::open(&marks).unwrap().raise(GROUP, None, Some(id(1, synced))).unwrap();
        flip(&table, 10);
        report(directory.path(), &table);

        let opened = start(directory.path()).unwrap();

        assert_eq!(opened.quarantine.is_none(), is_kept, "{case}: {:?}", opened.quarantine);
        assert!(opened.quarantine.is_none_or(|it| it.reason.contains("of group 2")), "{case}");
        for (key, value) in [vote(2), at(52)] {
            assert_eq!(
                opened.engine.get(Column::Log, &key).unwrap(),
                is_kept.then_some(value),
                "{case}"
            );
        }
    }
}

/// A repair continues after a kill between any two of its steps.
#[test]
fn an_interrupted_repair_continues() {
    for step in 0..3 {
        let directory = used_directory();
        let path = |name: &str| directory.path().join(name);
        fs::remove_file(&files(directory.path(), Column::State)[0]).unwrap();
        found(directory.path());
        assert_eq!(salvage(directory.path()).unwrap(), Outcome::Rebuilt);
        if step > 0 {
            fs::rename(path(DATABASE), path("db.damaged-1")).unwrap();
        }
        if step > 1 {
            fs::rename(path(KEPT), path(DATABASE)).unwrap();
        }
        let opened = start(directory.path()).unwrap();
        assert!(opened.quarantine.is_none(), "step {step}");
        assert!(opened.engine.get(Column::Log, &keys::entry(GROUP, 49)).unwrap().is_some());
        assert!(path("db.damaged-1").exists() && !path(KEPT).exists() && !path("db.copy").exists());
    }
}

/// `CURRENT` names the active database files. Without it, an empty database would be opened in their
/// place.
#[test]
fn a_missing_current_file_is_damage() {
    let directory = used_directory();
    fs::remove_file(directory.path().join(DATABASE).join("CURRENT")).unwrap();
    assert!(found(directory.path()).contains("CURRENT is missing"));
}

/// A damaged block is detected when it is read, and reported with file and offset.
#[test]
fn a_damaged_block_is_reported_with_file_and_offset() {
    let directory = used_directory();
    let file = files(directory.path(), Column::Log)[0].clone();
    flip(&file, 40);
    let engine = RocksEngine::open(&directory.path().join(DATABASE), MEMORY).unwrap();
    let fault = engine.get(Column::Log, &keys::entry(GROUP, 0)).unwrap_err();
    assert_eq!(fault.suspect().unwrap().place, place_of(&file));
    let said = with_causes(&fault);
    assert!(said.contains(file.file_name().unwrap().to_str().unwrap()), "{said}");
    assert!(said.contains("offset"), "{said}");
}

#[test]
fn an_unreadable_note_means_quarantine() {
    let directory = used_directory();
    Note::report(directory.path(), Damage::State, "state".into()).unwrap();
    flip(&directory.path().join("repair"), 9);
    assert!(start(directory.path()).unwrap().quarantine.is_some());
}

#[test]
fn a_note_to_leave_is_not_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let leave = Note::leave("log".into());
    leave.save(directory.path()).unwrap();
    Note::report(directory.path(), Damage::State, "state".into()).unwrap();
    assert_eq!(Note::load(directory.path()).unwrap(), Some(leave));
}

/// The new incarnation uses nothing of the old one, whose files stay.
#[test]
fn a_new_incarnation_starts_empty() {
    let directory = used_directory();
    let former = IdentityFile::new(directory.path()).read().unwrap();
    let identity = Identity {
        incarnation: Incarnation::from_bytes([5; 16]),
        assignment: former.assignment.map(|before| Assignment { node: NodeId(8), ..before }),
    };
    let task = Task::Begin { identity, registry: NodeRegistry::default() };
    Note { task, reason: "why".into() }.save(directory.path()).unwrap();
    let opened = start(directory.path()).unwrap();
    assert!(opened.quarantine.is_none());
    assert_eq!(opened.engine.get(Column::Log, &keys::entry(GROUP, 0)).unwrap(), None);
    assert_eq!(IdentityFile::new(directory.path()).open().unwrap(), identity);
    assert_eq!(Note::load(directory.path()).unwrap(), None);
    let kept = directory.path().join("former-8");
    assert_eq!(IdentityFile::new(&kept).read(), Some(former));
    assert!(!files(&kept, Column::State).is_empty());
}

/// No node writes a note with an impossible group count. The machine leaves the cluster instead.
#[test]
fn a_note_with_an_impossible_number_of_groups_is_ignored() {
    let directory = tempfile::tempdir().unwrap();
    let next = new_incarnation();
    for (wallet_groups, sound) in [(4096, true), (4097, false), (u32::MAX, false)] {
        let assignment =
            Assignment { cluster: ClusterId::from_bytes([3; 16]), node: NodeId(7), wallet_groups };
        let identity = Identity { incarnation: next, assignment: Some(assignment) };
        let registry = NodeRegistry::new([]);
        let begin = Note { task: Task::Begin { identity, registry }, reason: "a test".to_owned() };
        fs::write(directory.path().join("repair"), encode(&begin)).unwrap();
        let loaded = Note::load(directory.path()).unwrap().unwrap();
        assert_eq!(loaded == begin, sound, "{wallet_groups}: {loaded:?}");
        assert_eq!(matches!(loaded.task, Task::Leave { .. }), !sound, "{wallet_groups}");
    }
}

/// RocksDB would delete the tables that the rest of the manifest does not name.
#[test]
fn a_truncated_manifest_costs_no_table_unless_the_log_restores_it() {
    for tenths in 1..10 {
        let directory = used_directory();
        // The folder of an earlier repair has none of these tables.
        fs::create_dir(directory.path().join("former-7")).unwrap();
        let named = |part: &str| -> Vec<PathBuf> {
            let files = testkit::files_below(directory.path()).unwrap().into_iter();
            files.filter(|file| file.to_str().unwrap().contains(part)).collect()
        };
        let tables = || Vec::from_iter(named(".sst").iter().map(|table| fs::read(table).unwrap()));
        let before = tables();
        testkit::truncate(&named("MANIFEST")[0], 100 * tenths);
        for _ in 0..2 {
            drop(start(directory.path()));
        }
        let after = tables();
        if !before.iter().all(|table| after.contains(table)) {
            // As after a crash during a flush of the state.
            let engine = start(directory.path()).unwrap().engine;
            assert_eq!(crate::offline::entries(&*engine, GROUP, 0).unwrap().len(), 50, "{tenths}");
        }
    }
}
