//! Reads that fail: for a moment, for one file, or for the whole archive.

use std::sync::Mutex;
use std::time::Duration;

use testkit::Unreadable;
use tokio::time::sleep;

use super::*;
use crate::backup::sweep::Sweeper;

#[tokio::test(start_paused = true)]
async fn a_read_that_fails_for_a_second_is_no_damage() {
    let mut test = TestArchive::new();
    let chunk = own_chunk(&test.take_layer().await);
    let fault = Unreadable::make(&test.path(&chunk)).unwrap();

    let mend = async {
        sleep(Duration::from_secs(1)).await;
        fault.mend().unwrap();
    };
    let (verified, ()) = tokio::join!(test.verify(None), mend);

    verified.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_file_is_damaged_only_while_another_can_be_read() {
    let mut test = TestArchive::new();
    let chunk = own_chunk(&test.take_layer().await);
    let others: Vec<_> = test.files().into_iter().filter(|file| *file != chunk).collect();

    Unreadable::make(&test.path(&chunk)).unwrap();
    let (file, damage) = damaged(test.archive.get(&chunk).await.unwrap_err());
    assert!(file == chunk && damage.contains("unreadable"), "{file}: {damage}");

    // An outage that begins between two attempts.
    let fail_all = async {
        sleep(Duration::from_secs(1)).await;
        for other in others {
            Unreadable::make(&test.path(&other)).unwrap();
        }
    };
    let (read, ()) = tokio::join!(test.archive.get(&chunk), fail_all);
    assert!(matches!(read, Err(BackupError::Archive(_))), "{read:?}");
}

#[tokio::test]
async fn a_missing_file_is_no_damage_while_all_files_are_missing() {
    let mut test = TestArchive::new();
    let chunk = own_chunk(&test.take_layer().await);

    fs::rename(test.path(""), test.scratch.path().join("unmounted")).unwrap();

    let read = test.archive.expect(&chunk).await;
    assert!(matches!(read, Err(BackupError::Archive(_))), "{read:?}");
}

#[tokio::test(start_paused = true)]
async fn entries_that_cannot_be_examined_do_not_make_damage_an_outage() {
    let mut test = TestArchive::new();
    test.take().await;

    for number in 0..50 {
        let link = test.path(&format!("loop-{number}"));
        std::os::unix::fs::symlink(&link, &link).unwrap();
    }

    assert_eq!(damaged(test.archive.get("loop-0").await.unwrap_err()).0, "loop-0");
}

#[tokio::test(start_paused = true)]
async fn a_new_base_writes_an_unreadable_chunk_again() {
    let mut test = TestArchive::new();
    let first = test.take_layer().await;
    Unreadable::make(&test.path(&own_chunk(&first))).unwrap();

    test.take().await;

    test.verify(None).await.unwrap();
    test.verify(Some(&first.name)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_manifest_costs_only_its_backup_and_keeps_all_chunks() {
    let mut test = TestArchive::new();
    let older = test.take_layer().await;
    let newer = test.take_layer().await;
    let manifest = manifests::manifest_file(&newer.name);
    Unreadable::make(&test.path(&manifest)).unwrap();

    let by_default = find_for_restore(&test.archive, &test.trust, &silent).await;
    assert_eq!(damaged(by_default.unwrap_err()).0, manifest);
    test.verify(Some(&older.name)).await.unwrap();
    let swept = Sweeper::default().sweep(&test.archive, None, true).await;
    assert_eq!(damaged(swept.unwrap_err()).0, manifest);
    assert!(test.path(&own_chunk(&newer)).exists());

    let newest = test.take_as(newer.manifest.created_ms + 1_000).await.unwrap();
    let notes = Mutex::new(Vec::new());
    let report = |note| notes.lock().unwrap().push(note);
    let found = find_for_restore(&test.archive, &test.trust, &report).await.unwrap();
    assert_eq!(found.name, newest);
    assert!(format!("{notes:?}").contains(&manifest), "{notes:?}");
    let entries = manifests::catalogue(&test.archive, &test.trust).await.unwrap();
    let found = findings::damaged_backups(&entries, &damage::Marks::new());
    assert_eq!(Vec::from_iter(found.keys()), [&newer.name]);
}
