use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::{io, thread};

use rand::{SeedableRng, rngs::StdRng};
use redb::{BackendError, StorageBackend};
use sync::record::Record;

use super::*;
use crate::store::DirectoryStore;

fn load(
    store: Result<DirectoryStore>,
    key: LocalKey,
    new: Option<WalletId>,
) -> Result<Option<Local>> {
    Local::open(Arc::new(store?), key, new)
}

/// In-memory disk that keeps an image of its contents at each sync.
#[derive(Clone, Debug, Default)]
struct Disk {
    live: Arc<Mutex<Vec<u8>>>,
    synced: Arc<Mutex<Vec<Vec<u8>>>>,
}

impl Disk {
    fn with_image(image: Vec<u8>) -> Self {
        Self { live: Arc::new(Mutex::new(image)), synced: Arc::default() }
    }
}

impl StorageBackend for Disk {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.live.lock().unwrap().len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let (from, live) = (offset as usize, self.live.lock().unwrap());
        let data = live.get(from..from + out.len());
        out.copy_from_slice(data.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))?);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.live.lock().unwrap().resize(len as usize, 0);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.synced.lock().unwrap().push(self.live.lock().unwrap().clone());
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let from = offset as usize;
        self.live.lock().unwrap()[from..from + data.len()].copy_from_slice(data);
        Ok(())
    }
}

const WALLET: WalletId = WalletId::from_bytes([7; 32]);

fn key(seed: u64) -> LocalKey {
    LocalKey::generate(&mut StdRng::seed_from_u64(seed))
}

/// Creates a copy with a local change for each of `count` records.
fn create(disk: &Disk, count: u8) -> Local {
    let local = load(DirectoryStore::open_on(disk.clone()), key(1), Some(WALLET)).unwrap().unwrap();
    for number in 0..count {
        put(&local, number);
    }
    local
}

fn open(disk: &Disk) -> Result<Option<Local>, LocalError> {
    load(DirectoryStore::open_on(disk.clone()), key(1), None)
}

fn id(number: u8) -> RecordId {
    RecordId::from_bytes([number; 16])
}

fn name(id: &RecordId) -> String {
    format!("planted name {}", id.as_bytes()[0])
}

fn change(id: &RecordId) -> LocalChange {
    let record = Record::new("opaque", name(id), b"planted body".to_vec());
    LocalChange { base: 0, change: Change::Put(record) }
}

fn put(local: &Local, number: u8) {
    local.set_change(&id(number), Some(&change(&id(number)))).unwrap();
}

#[test]
fn a_power_cut_after_any_sync_leaves_the_state_before_or_after_a_step() {
    let disk = Disk::default();
    let local = create(&disk, 8);
    local.set_row(PENDING, Some(b"a commit")).unwrap();
    local.set_change(&id(0), None).unwrap();
    local.set_row(PENDING, None).unwrap();
    drop(local);
    let images = disk.synced.lock().unwrap().clone();
    let mut seen = Vec::new();
    for image in images {
        // Before the first update the image contains no wallet, and possibly no database.
        let Ok(Some(local)) = open(&Disk::with_image(image)) else { continue };
        let changes = local.changes().unwrap();
        for (id, found) in &changes {
            assert_eq!(*found, change(id));
            assert_eq!(local.named(&name(id)).unwrap(), [*id]);
        }
        seen.push((changes.len(), local.row(PENDING).unwrap().is_some()));
    }
    seen.dedup();
    let steps = (0..=8).map(|count| (count, false)).chain([(8, true), (7, true), (7, false)]);
    assert_eq!(seen, steps.collect::<Vec<_>>());
}

#[test]
fn a_copy_whose_creation_was_interrupted_is_created_again() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("copy");
    let disk = Disk::default();
    drop(create(&disk, 1));
    let mut images = disk.synced.lock().unwrap().clone();
    images.retain(|image| !image.starts_with(b"redb"));
    assert!(!images.is_empty(), "the magic number comes last");
    images.push(vec![0; 1 << 20]);
    for image in images {
        assert!(open(&Disk::with_image(image.clone())).is_err(), "redb does not open it");
        std::fs::write(&path, image).unwrap();
        assert!(load(DirectoryStore::open_file(&path), key(1), None).unwrap().is_none());
        load(DirectoryStore::open_file(&path), key(1), Some(WALLET)).unwrap().unwrap();
    }

    // A copy with data is kept, even if its beginning is lost.
    let mut damaged = disk.live.lock().unwrap().clone();
    damaged[..4096].fill(0);
    std::fs::write(&path, &damaged).unwrap();
    assert!(load(DirectoryStore::open_file(&path), key(1), Some(WALLET)).is_err());
    assert!(std::fs::read(&path).unwrap() == damaged);
}

#[test]
fn deferred_changes_reach_the_disk_together() {
    let disk = Disk::default();
    let mut local = create(&disk, 1);
    disk.synced.lock().unwrap().clear();
    local.defer_syncs(true);
    for number in 1..40 {
        put(&local, number);
    }
    assert_eq!(local.changes().unwrap().len(), 40, "they can be read before the sync");
    let count = |image| open(&Disk::with_image(image)).unwrap().unwrap().changes().unwrap().len();
    assert_eq!(count(disk.live.lock().unwrap().clone()), 1, "after a kill");
    local.sync().unwrap();
    local.defer_syncs(false);
    let mut counts: Vec<_> = disk.synced.lock().unwrap().drain(..).map(count).collect();
    assert_eq!(counts.pop(), Some(40));
    assert!(counts.iter().all(|count| [1, 40].contains(count)), "{counts:?}");
    put(&local, 40);
    assert_eq!(count(disk.live.lock().unwrap().clone()), 41);
}

#[test]
fn names_and_bodies_are_encrypted_and_another_key_opens_nothing() {
    let disk = Disk::default();
    assert!(open(&disk).unwrap().is_none());
    assert!(open(&disk).unwrap().is_none(), "opening creates no wallet");
    let local = create(&disk, 1);
    let deletion = LocalChange { base: 3, change: Change::Delete };
    local.set_change(&id(2), Some(&deletion)).unwrap();
    drop(local);
    let image = disk.live.lock().unwrap().clone();
    let contains = |needle: &[u8]| image.windows(needle.len()).any(|window| window == needle);
    assert!(!contains(b"planted"));
    assert!(contains(WALLET.as_bytes()), "the search finds plain text");

    let other = load(DirectoryStore::open_on(disk.clone()), key(9), None).map(drop);
    assert!(matches!(other, Err(LocalError::Damaged(_))));
    assert_eq!(open(&disk).unwrap().unwrap().changes().unwrap()[&id(2)], deletion);
}

#[test]
fn a_damaged_byte_is_refused_or_changes_nothing() {
    let disk = Disk::default();
    let local = create(&disk, 40);
    local.set_row(PENDING, Some(b"a commit")).unwrap();
    let intact = (local.changes().unwrap(), local.row(PENDING).unwrap());
    drop(local);
    let image = disk.live.lock().unwrap().clone();

    let (mut refused, mut harmless) = (0, 0);
    let written: Vec<_> = (0..image.len()).filter(|at| image[*at] != 0).collect();
    for at in written.into_iter().step_by(17) {
        let mut image = image.clone();
        image[at] ^= 0x21;
        let read = open(&Disk::with_image(image)).and_then(|local| {
            local.map(|local| Ok((local.changes()?, local.row(PENDING)?))).transpose()
        });
        match read {
            Err(_) => refused += 1,
            Ok(read) => {
                assert_eq!(read.as_ref(), Some(&intact), "byte {at}");
                harmless += 1;
            }
        }
    }
    assert!(refused > harmless / 2, "{refused} refused, {harmless} harmless");
}

/// Readers take no lock. Each one sees a complete commit during concurrent writes: a change together with its index
/// row, and nothing older than the last commit before the read.
#[test]
fn readers_see_complete_and_current_commits_beside_a_writer() {
    const RECORDS: u8 = 200;
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("copy");
    let local = load(DirectoryStore::open_file(&path), key(1), Some(WALLET)).unwrap().unwrap();
    let committed = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                while committed.load(Ordering::SeqCst) < usize::from(RECORDS) {
                    let before = committed.load(Ordering::SeqCst);
                    let read = load(DirectoryStore::read(&path), key(1), None).unwrap().unwrap();
                    let changes = read.changes().unwrap();
                    assert!(changes.len() >= before, "{} of {before}", changes.len());
                    for id in changes.keys() {
                        assert_eq!(read.named(&name(id)).unwrap(), [*id]);
                    }
                }
            });
        }
        for number in 0..RECORDS {
            put(&local, number);
            committed.fetch_add(1, Ordering::SeqCst);
        }
    });
}

/// A killed writer leaves a file that needs a repair. The reader repairs its copy in memory.
#[test]
fn a_reader_does_not_repair_the_file() {
    let home = tempfile::tempdir().unwrap();
    let (path, left) = (home.path().join("copy"), home.path().join("left"));
    let local = load(DirectoryStore::open_file(&path), key(1), Some(WALLET)).unwrap().unwrap();
    put(&local, 1);
    std::fs::copy(&path, &left).unwrap();
    let before = std::fs::read(&left).unwrap();
    let read = load(DirectoryStore::read(&left), key(1), None).unwrap().unwrap();
    assert_eq!(read.changes().unwrap(), local.changes().unwrap());
    drop(read);
    assert!(std::fs::read(&left).unwrap() == before);
}

#[test]
fn a_file_that_is_read_in_place_is_current_until_another_process_changes_it() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("copy");
    let local = load(DirectoryStore::open_file(&path), key(1), Some(WALLET)).unwrap().unwrap();
    put(&local, 1);
    let changes = local.changes().unwrap();
    drop(local);
    let file = Arc::new(DirectoryStore::read_in_place(&path).unwrap());
    let read = Local::open(file.clone(), key(1), None).unwrap().unwrap();
    assert_eq!(read.changes().unwrap(), changes);
    assert!(read.set_change(&id(1), None).is_err());
    assert!(file.is_current().unwrap());
    put(&load(DirectoryStore::open_file(&path), key(1), None).unwrap().unwrap(), 2);
    assert!(!file.is_current().unwrap());
}
