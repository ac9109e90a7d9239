//! Marks a running backup in its archive, so that the [sweep](super::sweep) leaves its chunks alone.
//!
//! The backup writes an empty file before its first chunk, and another one each minute. The sweep deletes the files of a
//! backup that has stopped doing so. If that backup was only suspended, it misses its first file and writes no manifest.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::sleep;

use super::archive::Archive;
use super::error::Result;

pub(super) const FOLDER: &str = "running";
/// The start of the names of a scheduled backup's files.
pub(super) const SCHEDULED: &str = "schedule.";
pub(super) const RENEW: Duration = Duration::from_secs(60);

pub(super) struct Lease<'a> {
    archive: &'a Archive,
    id: String,
}

impl<'a> Lease<'a> {
    pub(super) fn new(archive: &'a Archive) -> Self {
        Lease { archive, id: format!("{:016x}", rand::random::<u64>()) }
    }

    pub(super) fn of_schedule(archive: &'a Archive) -> Self {
        Lease { archive, id: format!("{SCHEDULED}{}", Lease::new(archive).id) }
    }

    /// Holds the lease while the backup runs.
    pub(super) async fn hold<T>(&self, backup: impl Future<Output = Result<T>>) -> Result<T> {
        self.archive.put(&self.file(0), Vec::new()).await?;
        let mut renewals = 0;
        let result = tokio::select! {
            result = backup => result,
            never = self.renew(&mut renewals) => match never {},
        };
        for number in 0..=renewals {
            // An operator may lack the right to delete. The sweep then deletes the files.
            if self.archive.delete(&self.file(number)).await.is_err() {
                break;
            }
        }
        result
    }

    /// Fails if a sweep has ended the lease.
    pub(super) async fn check(&self) -> Result<()> {
        let problem =
            "the backup was stalled for so long that its chunks may be deleted; take it again";
        if self.has_ended().await? { Err(self.archive.unavailable(problem)) } else { Ok(()) }
    }

    pub(super) async fn has_ended(&self) -> Result<bool> {
        Ok(self.archive.get(&self.file(0)).await?.is_none())
    }

    async fn renew(&self, renewals: &mut u64) -> Infallible {
        loop {
            sleep(RENEW).await;
            *renewals += 1;
            // The lease outlasts several failures.
            let _ = self.archive.put(&self.file(*renewals), Vec::new()).await;
        }
    }

    fn file(&self, number: u64) -> String {
        format!("{FOLDER}/{}-{number}", self.id)
    }
}
