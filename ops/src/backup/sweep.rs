//! Deletes the chunks that no manifest names: those of failed backups, and of manifests that an operator has deleted.
//!
//! A sweep writes nothing and reads no wall clock. It deletes no chunk while a backup holds a [lease], or if a manifest
//! cannot be parsed. Earlier releases take no lease, so a chunk goes only at the second sweep that finds it, unless the
//! archive may be full.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::Instant;

use super::archive::Archive;
use super::chunks::chunk_file;
use super::error::Result;
use super::lease;
use super::manifests::{self, manifest_file};
use super::retention::unverified;

/// Leases end after this time without a renewal.
pub(super) const ABANDONED_AFTER: Duration = lease::RENEW.saturating_mul(10);
/// Number of chunks that are deleted between two checks for new backups.
const BATCH: usize = 16;

/// The findings of the previous sweep.
#[derive(Default)]
pub(super) struct Sweeper {
    unnamed: BTreeSet<[u8; 32]>,
    /// The files of each lease, and since when they are unchanged.
    leases: BTreeMap<Vec<String>, Instant>,
}

impl Sweeper {
    pub(super) async fn sweep(&mut self, archive: &Archive, may_be_full: bool) -> Result<()> {
        self.end_abandoned_leases(archive).await?;
        delete_partial_chunks(archive).await?;
        let backups = manifests::names(archive).await?;
        let mut unnamed = archive.chunks().await?;
        for name in &backups {
            let manifest = unverified(archive, &manifest_file(name)).await?;
            for chunk in manifest.groups.iter().flat_map(|group| &group.chunks) {
                unnamed.remove(&chunk.hash);
            }
        }
        let earlier = std::mem::replace(&mut self.unnamed, unnamed);
        let due = self.unnamed.iter().filter(|hash| may_be_full || earlier.contains(*hash));
        let mut chunks = 0;
        for batch in Vec::from_iter(due.map(chunk_file)).chunks(BATCH) {
            // In this order, because a backup writes its manifest before it ends its lease.
            if !archive.list(lease::FOLDER).await?.is_empty()
                || manifests::names(archive).await? != backups
            {
                tracing::info!("unused chunks stay, because another backup may need them");
                break;
            }
            chunks += try_join_all(batch.iter().map(|file| archive.delete(file))).await?.len();
        }
        if chunks > 0 {
            tracing::info!(chunks, "unused chunks deleted");
        }
        Ok(())
    }

    async fn end_abandoned_leases(&mut self, archive: &Archive) -> Result<()> {
        let files = archive.list(lease::FOLDER).await?;
        let leases = files.chunk_by(|one, next| one.split('-').next() == next.split('-').next());
        let since = |files: &[String]| self.leases.get(files).copied().unwrap_or_else(Instant::now);
        self.leases = leases.map(|files| (files.to_vec(), since(files))).collect();
        for (files, _) in self.leases.iter().filter(|(_, since)| since.elapsed() >= ABANDONED_AFTER)
        {
            for file in files {
                archive.delete(&format!("{}/{file}", lease::FOLDER)).await?;
            }
        }
        Ok(())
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
