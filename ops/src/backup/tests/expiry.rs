//! Expiry of scheduled backups.

use super::*;

#[tokio::test]
async fn only_scheduled_backups_expire_and_the_others_stay_complete() {
    let mut archive = TestArchive::new();
    let now_ms = now_ms();
    let mut kept = vec![archive.take_as(now_ms - 9_000).await.unwrap()];
    archive.trust = archive.trust.clone().with_nodes(true);
    let node = write(&archive.scratch, "node", &archive.authority.node("a", "dc1", &[]).unwrap());
    archive.signer = Signer::load(&node, &archive.trust).unwrap();
    for age_ms in [8_000, 7_000, 6_000, 1_000] {
        archive.grow(10);
        kept.extend(archive.take_as(now_ms - age_ms).await.ok().filter(|_| age_ms <= 6_000));
    }
    let expire = || retention::expire(&archive.archive, &archive.trust, CLUSTER, now_ms - 5_000);
    let count_chunks = || testkit::files_below(&archive.path("rows")).unwrap().len();
    let (before, unreadable) = (count_chunks(), archive.path("backups/2026.manifest"));
    fs::write(&unreadable, "it could need any chunk").unwrap();
    expire().await.unwrap_err();
    assert_eq!(count_chunks(), before);
    fs::remove_file(unreadable).unwrap();

    expire().await.unwrap();

    assert_eq!(manifests::names(&archive.archive).await.unwrap(), kept);
    assert_eq!(count_chunks(), before - 2, "each expired backup had one chunk of its own");
    for name in &kept {
        archive.verify(Some(name)).await.unwrap();
    }
}
