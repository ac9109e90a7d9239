//! The sweep of chunks that no manifest names.

use tokio::time::sleep;

use super::*;
use crate::backup::lease::Lease;
use crate::backup::sweep::{ABANDONED_AFTER, Sweeper};

/// An archive with a backup and the chunks of a failed one, and the files of the complete backup.
async fn with_unnamed_chunks() -> (TestArchive, Vec<String>) {
    let mut test = TestArchive::new();
    test.take().await;
    let needed = test.files();
    test.grow(10);
    let failed = test.take().await;
    fs::remove_file(test.path(&manifests::manifest_file(&failed))).unwrap();
    assert_ne!(test.files(), needed);
    (test, needed)
}

#[tokio::test]
async fn unnamed_chunks_go_after_two_further_backups_unless_a_manifest_is_unreadable() {
    let (mut test, needed) = with_unnamed_chunks().await;
    let unnamed = Vec::from_iter(test.files().into_iter().filter(|file| !needed.contains(file)));
    let count_unnamed =
        |test: &TestArchive| unnamed.iter().filter(|file| test.path(file).exists()).count();
    let sweep = async |test: &TestArchive, may_be_full| {
        Sweeper::default().sweep(&test.archive, None, may_be_full).await
    };
    // Times of files are coarse.
    let first_backup = fs::File::open(test.path(&needed[0])).unwrap();
    first_backup.set_modified(std::time::UNIX_EPOCH).unwrap();

    test.grow(10);
    test.take().await;
    sweep(&test, false).await.unwrap();
    fs::write(test.path("backups/2026.manifest"), "it could need any chunk").unwrap();
    sweep(&test, true).await.unwrap_err();
    fs::remove_file(test.path("backups/2026.manifest")).unwrap();
    assert_eq!(count_unnamed(&test), unnamed.len());

    test.take().await;
    sweep(&test, false).await.unwrap();
    assert_eq!(count_unnamed(&test), 0);
    assert!(needed.iter().all(|file| test.path(file).exists()));
}

#[tokio::test]
async fn chunks_stay_while_a_manifest_or_their_folder_is_out_of_reach() {
    let (mut test, _) = with_unnamed_chunks().await;
    test.grow(10);
    let manifest = manifests::manifest_file(&test.take().await);
    let (before, aside) = (test.files(), test.path("aside"));

    for hidden in [manifests::FOLDER, &manifest].map(|name| test.path(name)) {
        fs::rename(&hidden, &aside).unwrap();
        std::os::unix::fs::symlink(test.path("unmounted"), &hidden).unwrap();
        let _ = Sweeper::default().sweep(&test.archive, None, true).await;
        fs::remove_file(&hidden).unwrap();
        fs::rename(&aside, &hidden).unwrap();

        let mut files = test.files();
        files.retain(|file| !file.starts_with(damage::FOLDER));
        assert_eq!(files, before, "{hidden:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_sweep_waits_until_the_list_has_the_recorded_backup() {
    let (mut test, _) = with_unnamed_chunks().await;
    let recorded = test.take_layer().await;
    let before = test.files();
    let manifest = test.path(&manifests::manifest_file(&recorded.name));
    let unlisted = test.path("unlisted");
    let mut sweeper = Sweeper::default();

    fs::rename(&manifest, &unlisted).unwrap();
    sweeper.sweep(&test.archive, Some(recorded.hash), true).await.unwrap();
    fs::rename(&unlisted, &manifest).unwrap();
    assert_eq!(test.files(), before);

    sleep(lease::RENEW).await;
    assert!(sweeper.is_due());
    sweeper.sweep(&test.archive, Some(recorded.hash), true).await.unwrap();
    assert!(test.files().len() < before.len());
    test.verify(Some(&recorded.name)).await.unwrap();
}

#[tokio::test]
async fn a_sweep_ends_the_lease_of_a_former_leader_and_damaged_progress_at_once() {
    let (test, needed) = with_unnamed_chunks().await;
    for file in ["running/schedule.1-0", "unfinished"] {
        test.archive.put(file, Vec::new()).await.unwrap();
    }

    Sweeper::default().sweep(&test.archive, None, true).await.unwrap();

    assert_eq!(test.files(), needed);
}

#[tokio::test(start_paused = true)]
async fn a_full_archive_keeps_its_chunks_for_as_long_as_a_backup_runs() {
    let ((test, needed), mut sweeper) = (with_unnamed_chunks().await, Sweeper::default());
    let (before, lease) = (test.files(), Lease::new(&test.archive));

    let backup = async {
        for _ in 0..3 {
            sweeper.sweep(&test.archive, None, true).await?;
            sleep(ABANDONED_AFTER + std::time::Duration::from_secs(1)).await;
            assert!(sweeper.is_due());
        }
        lease.check().await
    };
    lease.hold(backup).await.unwrap();
    assert_eq!(test.files(), before);

    sweeper.sweep(&test.archive, None, true).await.unwrap();
    assert_eq!(test.files(), needed);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_backup_loses_its_chunks_and_writes_no_manifest() {
    let ((test, needed), mut sweeper) = (with_unnamed_chunks().await, Sweeper::default());
    let TestArchive { archive, signer, trust, .. } = &test;
    let lease = Lease::new(archive);
    let stalled = lease.hold(std::future::pending::<Result<()>>());
    tokio::time::timeout(lease::RENEW / 2, stalled).await.unwrap_err();
    sweeper.sweep(archive, None, true).await.unwrap();
    lease.check().await.unwrap();

    sleep(ABANDONED_AFTER).await;
    sweeper.sweep(archive, None, true).await.unwrap();

    let manifest = test.verify(None).await.unwrap().manifest;
    let written = write_manifest(archive, Some(&lease), signer, trust, &manifest).await;
    assert!(written.unwrap_err().to_string().contains("was stalled"));
    assert_eq!(test.files(), needed);
}

#[tokio::test(start_paused = true)]
async fn each_killed_backup_loses_its_lease_in_time_and_its_partial_files() {
    let ((test, _), mut sweeper) = (with_unnamed_chunks().await, Sweeper::default());
    let partial = test.path("rows/00/00#1");
    fs::create_dir_all(partial.parent().unwrap()).unwrap();
    fs::write(&partial, "half a chunk").unwrap();

    for name in ["1-0", "2-0"] {
        test.archive.put(&format!("running/{name}"), Vec::new()).await.unwrap();
        sweeper.sweep(&test.archive, None, false).await.unwrap();
        assert_eq!(test.archive.list(lease::FOLDER).await.unwrap(), [name]);
        assert!(partial.exists());
        sleep(ABANDONED_AFTER).await;
    }

    sweeper.sweep(&test.archive, None, false).await.unwrap();
    assert!(!partial.exists());
}

#[tokio::test]
async fn an_unfinished_backup_keeps_its_chunks_until_it_is_too_old() {
    let (mut test, needed) = with_unnamed_chunks().await;
    let name = test.take().await;
    let manifest = test.verify(None).await.unwrap().manifest;
    fs::remove_file(test.path(&manifests::manifest_file(&name))).unwrap();
    let mut saved = store::backup::Unfinished { moves: 0, manifest };
    unfinished::save(&test.archive, &test.signer, &saved).await.unwrap();

    Sweeper::default().sweep(&test.archive, None, true).await.unwrap();

    assert!(unfinished::load(&test.archive, &test.trust, &saved).await.unwrap().is_some());
    for group in &saved.manifest.groups {
        check::check_group(&test.archive, &name, group, &silent).await.unwrap();
    }
    saved.manifest.created_ms -= 3 * 86_400_000;
    unfinished::save(&test.archive, &test.signer, &saved).await.unwrap();
    Sweeper::default().sweep(&test.archive, None, true).await.unwrap();
    assert_eq!(test.files(), needed);
}
