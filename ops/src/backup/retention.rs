//! Deletes the manifests of the scheduled backups that have expired. The [sweep](super::sweep) then deletes their chunks.
//!
//! No clock decides that alone. A backup expires once it is older than the schedule keeps it, and as many backups follow
//! it in the log as the schedule takes in that time. The last one that passed a drill stays.
//!
//! The newest backup before the limit stays too, so a restore can go back the whole time. Backups of operators and of
//! other clusters never expire.

use store::backup::Manifest;
use store::rows::{JournalOffsets, Schedule};
use types::ClusterId;

use super::archive::Archive;
use super::error::Result;
use super::manifests::{Entry, catalogue, manifest_file, time_text, unverified};
use super::signatures::Trust;

/// Number of scheduled backups that stay at any age.
const KEPT_MIN: u64 = 3;

/// The scheduled backups that stay.
pub(super) struct Retention {
    pub(super) cluster: ClusterId,
    /// Those from this time on, in Unix milliseconds.
    pub(super) since_ms: u64,
    /// So many of the newest.
    pub(super) count: u64,
    /// The last one that passed a drill.
    pub(super) drilled: Option<[u8; 32]>,
}

impl Retention {
    /// `None` if the schedule keeps all backups, or is off.
    pub(super) fn of(
        schedule: &Schedule,
        newest: &Manifest,
        drilled: Option<[u8; 32]>,
    ) -> Option<Self> {
        let count = schedule.keep_s.checked_div(schedule.every_s)?.max(KEPT_MIN);
        let since_ms = newest.created_ms.saturating_sub(schedule.keep_s.saturating_mul(1000));
        (schedule.keep_s > 0).then_some(Retention {
            cluster: newest.cluster,
            since_ms,
            count,
            drilled,
        })
    }
}

/// Deletes the expired backups, and returns the offsets from which the cluster's other ones need the journal. Deletes
/// nothing if a manifest is damaged.
///
/// Returns `None` if no backup has expired: a new or unmounted archive says nothing about the backups in the real one.
pub(super) async fn expire(
    archive: &Archive,
    trust: &Trust,
    retention: &Retention,
) -> Result<Option<JournalOffsets>> {
    let (mut expired, mut journal) = (Vec::new(), None::<JournalOffsets>);
    let (since, mut newer, mut has_kept_one) = (time_text(retention.since_ms), 0, false);
    for entry in catalogue(archive, trust).await?.into_iter().rev() {
        let (time, Entry { name, opened, is_scheduled, hash, .. }) = (entry.time(), entry);
        let manifest = match opened {
            Ok((_, manifest)) => manifest,
            Err(_) => unverified(archive, &name).await?,
        };
        let is_own = manifest.cluster == retention.cluster;
        newer += u64::from(is_own && is_scheduled);
        let is_old =
            is_own && is_scheduled && time < since && std::mem::replace(&mut has_kept_one, true);
        if is_old && newer > retention.count && Some(hash) != retention.drilled {
            expired.push(manifest_file(&name));
        } else if is_own {
            let own = manifest.journal();
            journal = Some(own.lowest(journal.as_ref().unwrap_or(&own)));
        }
    }
    let journal = journal.filter(|_| !expired.is_empty());
    expired.reverse();
    archive.delete_all(expired.clone()).await?;
    for file in expired {
        tracing::info!(file, "expired backup deleted");
    }
    Ok(journal)
}
