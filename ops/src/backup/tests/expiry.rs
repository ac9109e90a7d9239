//! Expiry of scheduled backups.

use store::rows::Schedule;

use super::*;
use crate::backup::retention::{Retention, expire};
use crate::backup::sweep::Sweeper;

const DAY_MS: u64 = 86_400_000;

impl TestArchive {
    fn sign_as_node(&mut self) {
        self.trust = self.trust.clone().with_nodes(true);
        let node = write(&self.scratch, "node", &self.authority.node("a", "dc1", &[]).unwrap());
        self.signer = Signer::load(&node, &self.trust).unwrap();
    }

    /// Takes a backup at this time, and lets those expire that a schedule of one a day does not keep for four days.
    async fn take_daily(&mut self, created_ms: u64, drilled: Option<[u8; 32]>) -> Backup {
        let earlier = self.verify(None).await.map(|newest| newest.manifest.groups);
        let name = self.take_above(&earlier.unwrap_or_default(), created_ms).await.unwrap();
        let backup = self.verify(None).await.unwrap();
        assert_eq!(backup.name, name, "the last backup is the newest, even if misdated");
        let schedule = Schedule { every_s: 86_400, keep_s: 4 * 86_400, ..Schedule::default() };
        let retention = Retention::of(&schedule, &backup.manifest, drilled).unwrap();
        expire(&self.archive, &self.trust, &retention).await.unwrap();
        Sweeper::default().sweep(&self.archive, None, false).await.unwrap();
        backup
    }

    async fn count(&self) -> usize {
        manifests::names(&self.archive).await.unwrap().len()
    }
}

#[tokio::test]
async fn only_scheduled_backups_expire_and_the_others_stay_complete() {
    let mut archive = TestArchive::new();
    let now_ms = now_ms();
    let mut kept = vec![archive.take_as(now_ms - 9_000).await.unwrap()];
    archive.sign_as_node();
    for age_ms in [8_000, 7_000, 6_000, 1_000] {
        archive.grow(10);
        kept.extend(archive.take_as(now_ms - age_ms).await.ok().filter(|_| age_ms <= 6_000));
    }
    let retention =
        Retention { cluster: CLUSTER, since_ms: now_ms - 5_000, count: 1, drilled: None };
    let expire = || expire(&archive.archive, &archive.trust, &retention);
    let count_chunks = || testkit::files_below(&archive.path("rows")).unwrap().len();
    let (before, unreadable) = (count_chunks(), archive.path("backups/2026.manifest"));
    fs::write(&unreadable, "it could need any chunk").unwrap();
    expire().await.unwrap_err();
    assert_eq!(count_chunks(), before);
    fs::remove_file(unreadable).unwrap();

    expire().await.unwrap();
    Sweeper::default().sweep(&archive.archive, None, false).await.unwrap();

    assert_eq!(manifests::names(&archive.archive).await.unwrap(), kept);
    assert_eq!(count_chunks(), before - 4, "each expired backup had two chunks of its own");
    for name in &kept {
        archive.verify(Some(name)).await.unwrap();
    }
}

#[tokio::test]
async fn a_clock_that_is_ahead_once_deletes_nothing_and_its_backup_expires_in_turn() {
    let (mut archive, now_ms) = (TestArchive::new(), now_ms());
    archive.sign_as_node();
    for day in 0..3 {
        archive.take_daily(now_ms + day * DAY_MS, None).await;
    }

    let ahead = archive.take_daily(now_ms + 42 * DAY_MS, None).await;

    assert_eq!(archive.count().await, 4);
    for day in 3..10 {
        archive.take_daily(now_ms + day * DAY_MS, None).await;
    }
    assert_eq!(archive.count().await, 6, "the last four days with their ends, and one before");
    archive.verify(Some(&ahead.name)).await.unwrap_err();
}

#[tokio::test]
async fn the_last_backup_that_passed_a_drill_never_expires() {
    let (mut archive, now_ms) = (TestArchive::new(), now_ms());
    archive.sign_as_node();
    let drilled = archive.take_daily(now_ms, None).await;

    for day in 1..10 {
        archive.take_daily(now_ms + day * DAY_MS, Some(drilled.hash)).await;
    }

    assert_eq!(archive.count().await, 7);
    archive.verify(Some(&drilled.name)).await.unwrap();
}
