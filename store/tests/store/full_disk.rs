//! A full disk stops a RocksDB database, but does not damage it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use store::engine::rocks::RocksEngine;
use store::{Batch, Column, Durability, Engine, Fault};
use tempfile::TempDir;

use crate::support::replica::{SMALL, directory, pairs};

type Open = fn(&Path) -> Result<RocksEngine, Fault>;

/// A file system of a few MiB. It is unmounted when dropped.
struct SmallDisk(TempDir);

impl SmallDisk {
    fn mount() -> Result<Self, &'static str> {
        let directory = directory();
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=4m", "holdfast-test"]).arg(directory.path());
        let is_mounted = mount.status().is_ok_and(|status| status.success());
        if is_mounted { Ok(SmallDisk(directory)) } else { Err("mounting a disk needs root") }
    }

    fn database(&self) -> PathBuf {
        self.0.path().join("db")
    }

    fn fill(&self) {
        let mut ballast = File::create(self.0.path().join("ballast")).unwrap();
        io::copy(&mut io::repeat(1), &mut ballast).unwrap_err();
    }

    fn free(&self) {
        fs::remove_file(self.0.path().join("ballast")).unwrap();
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(self.0.path()).status();
    }
}

fn append(engine: &RocksEngine, key: u8, bytes: usize) -> Result<(), Fault> {
    let mut batch = Batch::new();
    batch.put(Column::Log, &[key], &vec![key; bytes]);
    engine.write(batch, Durability::Synced)
}

/// Lets `fail` meet a full disk after one acknowledged write. A flush follows when the disk has room again.
fn assert_survives(fail: impl Fn(&RocksEngine)) {
    let Some(disk) = testkit::available(SmallDisk::mount()) else { return };
    let database = disk.database();
    let engine = RocksEngine::open(&database, SMALL).unwrap();
    append(&engine, 1, 100).unwrap();

    disk.fill();
    fail(&engine);
    disk.free();
    let _ = engine.flush(Column::Log);
    drop(engine);

    let openers: [Open; 4] = [
        |database| RocksEngine::open_log_only(database, SMALL),
        |database| RocksEngine::inspect(database, SMALL),
        |database| RocksEngine::open_read_only(database, false),
        |database| RocksEngine::open(database, SMALL),
    ];
    for open in openers {
        let keys: Vec<_> = pairs(&open(&database).unwrap(), Column::Log).into_keys().collect();
        assert_eq!(keys, [[1]]);
    }
    let info_log = fs::read_to_string(database.join("LOG")).unwrap();
    assert!(info_log.contains("Options.track_and_verify_wals: 1"), "the new files form no chain");
}

#[test]
#[ignore = "make test-faults"]
fn a_flush_after_a_failed_write_leaves_no_damage() {
    assert_survives(|engine| assert!(append(engine, 2, 10_000).is_err()));
}

#[test]
#[ignore = "make test-faults"]
fn a_flush_after_a_failed_flush_leaves_no_damage() {
    assert_survives(|engine| assert!(engine.flush(Column::Log).is_err()));
}
