//! Reads a profile that the first version wrote. `client/tests/formats/v001_profile.hex` must never change. Each line
//! is a file of the profile, or a table and key of the local copy, with its bytes.
//!
//! Encryption uses random nonces, so the test compares names and lengths with a profile written today, and reads
//! both.

use std::collections::BTreeSet;

use redb::{
    Database, Key, ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition, Value,
    WriteTransaction,
};

use super::*;
use crate::local::PENDING;

const FROZEN: &str = include_str!("../../../tests/formats/v001_profile.hex");
const FILES: [&str; 2] = ["profile.json", "device.keys"];
const COPY: &str = "local.redb";

/// Calls a function for each table of the local copy.
macro_rules! for_each_table {
    ($call:ident($transaction:expr, $lines:expr)) => {
        $call::<&'static str, &'static [u8]>("meta", $transaction, $lines);
        $call::<u32, &'static [u8]>("links", $transaction, $lines);
        $call::<u64, &'static [u8; 32]>("heads", $transaction, $lines);
        $call::<&'static [u8; 16], &'static [u8; 40]>("entries", $transaction, $lines);
        $call::<&'static [u8; 16], &'static [u8]>("base", $transaction, $lines);
        $call::<&'static [u8; 16], &'static [u8]>("work", $transaction, $lines);
        $call::<&'static [u8; 16], &'static [u8]>("here", $transaction, $lines);
        $call::<&'static [u8; 32], ()>("names", $transaction, $lines);
    };
}

struct Line {
    table: String,
    key: Vec<u8>,
    bytes: Vec<u8>,
}

/// Writes a profile with something in every table.
async fn write(dir: &Path) {
    let (mut wallet, _) = create_at(&Fake::default(), Storage::Directory(dir.to_owned())).await;
    for name in ["badge", "licence", "ticket"] {
        wallet.put(record(name, "at the head")).unwrap();
    }
    wallet.push().await.unwrap();
    wallet.put(record("licence", "changed here")).unwrap();
    wallet.delete("ticket").unwrap();
    wallet.local().set_device_file("badge", Some(b"of this device")).unwrap();
    wallet.local().set_row(PENDING, Some(b"a commit")).unwrap();
}

fn check(dir: &Path) {
    let wallet = open(&Fake::default(), dir).unwrap();
    let stored = wallet.core.exchange.place.directory().unwrap().profile.settings().unwrap();
    assert_eq!(stored, env(&Fake::default()).settings);
    assert_eq!(body(&wallet, "badge"), "at the head");
    assert_eq!(body(&wallet, "licence"), "changed here");
    assert!(wallet.get("ticket").is_err());
    assert_eq!(
        wallet.credentials().kept_here("badge").unwrap().unwrap().expose(),
        b"of this device"
    );
    assert_eq!(wallet.local().row(PENDING).unwrap().unwrap(), b"a commit");
    let head = wallet.known().unwrap().head.head();
    assert_eq!((head.seq, head.links), (2, 2));
}

fn dump(dir: &Path) -> Vec<Line> {
    let file = |name: &&str| Line {
        table: "file".to_owned(),
        key: name.as_bytes().to_vec(),
        bytes: fs::read(dir.join(name)).unwrap(),
    };
    let mut lines: Vec<Line> = FILES.iter().map(file).collect();
    let copy = Database::open(dir.join(COPY)).unwrap();
    let read = copy.begin_read().unwrap();
    for_each_table!(dump_table(&read, &mut lines));
    lines
}

fn dump_table<K: Key + 'static, V: Value + 'static>(
    name: &str,
    read: &ReadTransaction,
    lines: &mut Vec<Line>,
) {
    for row in read.open_table(TableDefinition::<K, V>::new(name)).unwrap().iter().unwrap() {
        let (key, value) = row.unwrap();
        let key = K::as_bytes(&key.value()).as_ref().to_vec();
        let bytes = V::as_bytes(&value.value()).as_ref().to_vec();
        lines.push(Line { table: name.to_owned(), key, bytes });
    }
}

fn restore(lines: &[Line], dir: &Path) {
    let set_mode =
        |path: &Path, mode| fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
    fs::create_dir(dir).unwrap();
    set_mode(dir, 0o700);
    for line in lines.iter().filter(|line| line.table == "file") {
        let path = dir.join(std::str::from_utf8(&line.key).unwrap());
        fs::write(&path, &line.bytes).unwrap();
        set_mode(&path, 0o600);
    }
    let copy = Database::create(dir.join(COPY)).unwrap();
    let write = copy.begin_write().unwrap();
    set_mode(&dir.join(COPY), 0o600);
    for_each_table!(restore_table(&write, lines));
    write.commit().unwrap();
}

fn restore_table<K: Key + 'static, V: Value + 'static>(
    name: &str,
    write: &WriteTransaction,
    lines: &[Line],
) {
    let mut table = write.open_table(TableDefinition::<K, V>::new(name)).unwrap();
    for line in lines.iter().filter(|line| line.table == name) {
        table.insert(K::from_bytes(&line.key), V::from_bytes(&line.bytes)).unwrap();
    }
}

fn parse(line: &str) -> Line {
    let [table, key, bytes]: [&str; 3] = line.split(' ').collect::<Vec<_>>().try_into().unwrap();
    let [key, bytes] = [key, bytes].map(|text| hex::decode(text).unwrap());
    Line { table: table.to_owned(), key, bytes }
}

#[tokio::test]
async fn the_first_profile_format_opens_and_is_still_written() {
    let home = tempfile::tempdir().unwrap();
    let (new, old) = (home.path().join("new"), home.path().join("old"));
    write(&new).await;
    check(&new);
    let frozen: Vec<_> = FROZEN.lines().map(parse).collect();
    restore(&frozen, &old);
    check(&old);

    let shape = |lines: &[Line]| {
        let line = |line: &Line| (line.table.clone(), line.key.len(), line.bytes.len());
        let mut shape: Vec<_> = lines.iter().map(line).collect();
        shape.sort();
        shape
    };
    // The first version ignores this row. Opening its profile adds it.
    let mut expected = Vec::from_iter(FROZEN.lines().map(parse));
    expected.push(Line { table: "meta".into(), key: b"spellings".into(), bytes: Vec::new() });
    assert_eq!(shape(&dump(&old)), shape(&expected));
    // It also ignores the totals of the replaced values, and the time of the cluster.
    expected.push(Line { table: "meta".into(), key: b"replaced".into(), bytes: vec![0; 40] });
    expected.push(Line { table: "meta".into(), key: b"cluster time".into(), bytes: vec![0; 8] });
    assert_eq!(shape(&dump(&new)), shape(&expected));
    let tables: BTreeSet<_> = frozen.iter().map(|line| line.table.as_str()).collect();
    let all = ["base", "entries", "file", "heads", "here", "links", "meta", "names", "work"];
    assert!(tables.into_iter().eq(all), "something in every table");
}
