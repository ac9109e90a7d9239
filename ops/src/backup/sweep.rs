//! Deletes the chunks that no manifest names: those of expired, deleted and failed backups. The [unfinished] backup
//! keeps the chunks of its finished groups.
//!
//! A sweep needs no room. It deletes no chunk while a backup holds a [lease], or if a manifest is damaged. Nor does
//! it if the list of manifests is empty or lacks the backup that the cluster has recorded: their folder may be unmounted,
//! or a bucket may list new files late.
//!
//! Earlier releases take no lease, so a chunk stays until two manifests have followed it, unless the archive may be full.
//! The times of the archive's files decide that, so a new leader needs no knowledge of earlier sweeps.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, future, stream};
use hex::FromHex;
use store::backup::Layer;
use tokio::time::Instant;

use super::archive::{Archive, DELETE_BATCH};
use super::chunks::{self, PARALLEL};
use super::error::Result;
use super::named::{self, NamedChunks};
use super::{lease, manifests, unfinished};

/// Leases end after this time without a renewal.
pub(super) const ABANDONED_AFTER: Duration = lease::RENEW.saturating_mul(10);

/// The sweeps of one leader, which takes no backup during them.
#[derive(Default)]
pub(super) struct Sweeper {
    /// The files of each lease, and since when they are unchanged.
    leases: BTreeMap<Vec<String>, Instant>,
    /// When the last sweep gave way to another backup, if it did.
    postponed: Option<Instant>,
}

impl Sweeper {
    /// Whether it is time to repeat a sweep that gave way to another backup.
    pub(super) fn is_due(&self) -> bool {
        self.postponed.is_some_and(|at| at.elapsed() >= lease::RENEW)
    }

    /// `recorded` is the hash of the last backup that the cluster has written into this archive.
    pub(super) async fn sweep(
        &mut self,
        archive: &Archive,
        recorded: Option<[u8; 32]>,
        may_be_full: bool,
    ) -> Result<()> {
        self.postponed = None;
        self.end_abandoned_leases(archive).await?;
        delete_partial_chunks(archive).await?;
        let written_by_ms = if may_be_full { i64::MAX } else { second_newest_ms(archive).await? };
        let (backups, unfinished) =
            (manifests::names(archive).await?, unfinished::layers(archive).await?);
        let is_recorded =
            |name: &String| recorded.is_none_or(|hash| manifests::is_name_of(name, &hash));
        let is_complete = backups.iter().any(is_recorded);
        let sweep = Sweep { archive, backups, unfinished, written_by_ms };
        if !(is_complete && sweep.run().await?) {
            tracing::info!("unused chunks stay for now, because another backup may need them");
            self.postponed = Some(Instant::now());
        }
        Ok(())
    }

    /// The lease of a scheduled backup ends at once, because it belongs to a former leader.
    async fn end_abandoned_leases(&mut self, archive: &Archive) -> Result<()> {
        let files = archive.list(lease::FOLDER).await?;
        let leases = files.chunk_by(|one, next| one.split('-').next() == next.split('-').next());
        let since = |files: &[String]| self.leases.get(files).copied().unwrap_or_else(Instant::now);
        self.leases = leases.map(|files| (files.to_vec(), since(files))).collect();
        for (files, since) in &self.leases {
            if since.elapsed() >= ABANDONED_AFTER || files[0].starts_with(lease::SCHEDULED) {
                let paths = files.iter().map(|file| format!("{}/{file}", lease::FOLDER));
                archive.delete_all(paths.collect()).await?;
            }
        }
        Ok(())
    }
}

/// When the manifest before the newest one was written, by the archive's clock.
async fn second_newest_ms(archive: &Archive) -> Result<i64> {
    let files: Vec<_> = archive.files_in(manifests::FOLDER).try_collect().await?;
    let files = files.iter().filter(|(name, _)| name.ends_with(manifests::SUFFIX));
    let mut times_ms = Vec::from_iter(files.map(|(_, written_ms)| *written_ms));
    times_ms.sort_unstable();
    Ok(times_ms.into_iter().nth_back(1).unwrap_or(i64::MIN))
}

/// One sweep. Its methods return false if they gave way to another backup.
struct Sweep<'a> {
    archive: &'a Archive,
    backups: Vec<String>,
    unfinished: Vec<Layer>,
    /// Later chunks stay.
    written_by_ms: i64,
}

impl Sweep<'_> {
    async fn run(&self) -> Result<bool> {
        if !self.is_alone().await? {
            return Ok(false);
        }
        if self.unfinished.is_empty() {
            unfinished::delete(self.archive).await?;
        }
        let mut next_folder = Some(0);
        while let Some(first) = next_folder {
            let named = NamedChunks::read(
                self.archive,
                &self.backups,
                &self.unfinished,
                first,
                named::CAPACITY,
            )
            .await?;
            let folders =
                stream::iter(named.folders.clone()).map(|folder| self.clear(folder, &named));
            if !folders.buffer_unordered(PARALLEL).try_all(future::ready).await? {
                return Ok(false);
            }
            next_folder = named.folders.end().checked_add(1);
        }
        Ok(true)
    }

    async fn clear(&self, number: u8, named: &NamedChunks) -> Result<bool> {
        let folder = chunks::folder(number);
        let unnamed = self.archive.files_in(&folder).try_filter_map(|(name, written_ms)| {
            let hash = <[u8; 32]>::from_hex(name).ok().filter(|hash| hash[0] == number);
            let hash =
                hash.filter(|hash| written_ms <= self.written_by_ms && !named.contains(hash));
            future::ok(hash.as_ref().map(chunks::chunk_file))
        });
        let mut batches =
            std::pin::pin!(unnamed.try_chunks(DELETE_BATCH).map_err(|failed| failed.1));
        while let Some(batch) = batches.try_next().await? {
            if !self.is_alone().await? {
                return Ok(false);
            }
            tracing::debug!(folder, chunks = batch.len(), "deleting unused chunks");
            self.archive.delete_all(batch).await?;
        }
        Ok(true)
    }

    /// Checks in this order, because a backup writes its progress and its manifest before it ends its lease.
    async fn is_alone(&self) -> Result<bool> {
        Ok(self.archive.list(lease::FOLDER).await?.is_empty()
            && manifests::names(self.archive).await? == self.backups
            && unfinished::layers(self.archive).await? == self.unfinished)
    }
}

/// In a directory, a killed backup leaves files named `HASH#N`, which the archive does not list.
async fn delete_partial_chunks(archive: &Archive) -> Result<()> {
    if archive.bucket.is_some() {
        return Ok(());
    }
    let rows = Path::new(archive.location()).join("rows");
    let partial = tokio::task::spawn_blocking(move || {
        let entries = |folder| fs::read_dir(folder).into_iter().flatten().flatten();
        let files = entries(rows).flat_map(|folder| entries(folder.path()));
        let partial = files.filter(|file| file.file_name().to_string_lossy().contains('#'));
        Vec::from_iter(partial.map(|file| file.path()))
    });
    let partial = partial.await.unwrap_or_default();
    if archive.list(lease::FOLDER).await?.is_empty() {
        for file in partial {
            // A backup that has just ended has removed its own.
            let _ = tokio::fs::remove_file(file).await;
        }
    }
    Ok(())
}
