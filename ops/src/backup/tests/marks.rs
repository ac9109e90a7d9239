//! The marks of damaged backups, and the leader's other findings.

use super::*;

async fn marked(test: &TestArchive) -> Vec<String> {
    let listed = list(&test.archive, &test.trust).await.unwrap();
    listed.into_iter().filter(|backup| backup.damage.is_some()).map(|backup| backup.name).collect()
}

#[tokio::test]
async fn a_survey_marks_exactly_the_backups_that_need_a_damaged_chunk() {
    let mut test = TestArchive::new();
    let mut backups = Vec::new();
    for _ in 0..4 {
        backups.push(test.take_layer().await);
    }
    let names: Vec<String> = backups.iter().map(|backup| backup.name.clone()).collect();
    let early_chunk = test.path(&own_chunk(&backups[1]));
    let early_bytes = fs::read(&early_chunk).unwrap();
    fs::remove_file(&early_chunk).unwrap();
    let error = test.verify(Some(&names[2])).await.unwrap_err();

    damage::record(&test.archive, &names[2], &error).await;
    damage::survey(&test.archive).await.unwrap();
    assert_eq!(marked(&test).await, names[1..]);

    // A mark stays after its file is mended if the backup has further damage.
    fs::write(&early_chunk, early_bytes).unwrap();
    fs::write(test.path(&own_chunk(&backups[3])), "changed").unwrap();
    damage::survey(&test.archive).await.unwrap();
    assert_eq!(marked(&test).await, names[3..]);

    fs::remove_file(test.path(&manifests::manifest_file(&names[3]))).unwrap();
    damage::survey(&test.archive).await.unwrap();
    assert_eq!(test.archive.list(damage::FOLDER).await.unwrap(), [""; 0]);
}

#[tokio::test]
async fn a_survey_finds_the_damage_that_no_task_has_met() {
    let mut test = TestArchive::new();
    let older = test.take_layer().await;
    let newer = test.take_layer().await;
    fs::remove_file(test.path(&own_chunk(&newer))).unwrap();
    let error = test.verify(None).await.unwrap_err();
    damage::record(&test.archive, &newer.name, &error).await;
    fs::remove_file(test.path(&own_chunk(&older))).unwrap();

    damage::survey(&test.archive).await.unwrap();

    assert_eq!(marked(&test).await, [older.name, newer.name]);
}

#[tokio::test]
async fn a_changed_manifest_is_marked_and_keeps_its_chunks_until_it_is_put_back() {
    let mut test = TestArchive::new();
    let backup = test.take_layer().await;
    let manifest = test.path(&manifests::manifest_file(&backup.name));
    let intact = fs::read(&manifest).unwrap();
    let hash = hex::decode(own_chunk(&backup).rsplit('/').next().unwrap()).unwrap();
    let mut changed = intact.clone();
    changed[intact.windows(32).position(|bytes| bytes == hash).unwrap()] ^= 1;
    fs::write(&manifest, changed).unwrap();

    test.verify(None).await.unwrap_err();
    assert_eq!(marked(&test).await, [backup.name.as_str()]);
    damaged(sweep::Sweeper::default().sweep(&test.archive, None, true).await.unwrap_err());

    fs::write(&manifest, intact).unwrap();
    assert!(damage::survey(&test.archive).await.unwrap().is_empty());
    test.verify(None).await.unwrap();
}

#[tokio::test]
async fn a_sweep_marks_the_backup_whose_list_of_chunks_is_missing() {
    let mut test = TestArchive::new();
    let mut manifest = test.take_layer().await.manifest;
    let layer = &mut manifest.groups[2].layers[0];
    let Layer::Inline(chunks) = layer else { panic!() };
    *chunks = chunks.repeat(1_000);
    let _unwritten_list = layer.move_long_list().unwrap();
    write_manifest(&test.archive, None, &test.signer, &test.trust, &manifest).await.unwrap();

    damaged(sweep::Sweeper::default().sweep(&test.archive, None, true).await.unwrap_err());

    assert_eq!(marked(&test).await.len(), 1);
}

#[tokio::test]
async fn only_its_own_journal_marks_a_backup_and_no_survey_removes_that_mark() {
    let mut test = TestArchive::new();
    let name = test.take().await;
    let error = BackupError::damaged(&journal::reach_file(CLUSTER), "it was changed");

    damage::record(&test.archive, &name, &error).await;
    assert_eq!(marked(&test).await, [""; 0]);

    damage::record_journal(&test.archive, &name, &error).await;
    damage::survey(&test.archive).await.unwrap();
    assert_eq!(marked(&test).await, [name]);
}

#[tokio::test]
async fn a_mark_with_any_content_counts_until_a_survey_refutes_it() {
    let mut test = TestArchive::new();
    let name = test.take().await;

    for content in [vec![], vec![0xff; 9], vec![b'\n'; 1 << 20]] {
        test.archive.put(&format!("damaged/{name}"), content).await.unwrap();
        assert_eq!(marked(&test).await, [name.as_str()]);

        assert!(damage::survey(&test.archive).await.unwrap().is_empty());
    }
}

#[tokio::test]
async fn only_a_cluster_that_writes_after_this_one_is_a_problem() {
    let mut test = TestArchive::new();
    let lost = test.take_layer().await;
    let successor = ClusterId::from_bytes([8; 16]);
    let write = async |cluster, later_ms| {
        let created_ms = lost.manifest.created_ms + later_ms;
        let manifest = Manifest { cluster, created_ms, ..lost.manifest.clone() };
        write_manifest(&test.archive, None, &test.signer, &test.trust, &manifest).await.unwrap();
    };
    let problems = async |cluster| {
        let entries = manifests::catalogue(&test.archive, &test.trust).await.unwrap();
        findings::describe(&entries, &Default::default(), cluster).concat()
    };

    write(successor, 1_000).await;
    assert_eq!(problems(successor).await, "");
    assert!(problems(CLUSTER).await.contains(&successor.to_string()));

    write(CLUSTER, 2_000).await;
    assert!(problems(successor).await.contains(&CLUSTER.to_string()));
}
