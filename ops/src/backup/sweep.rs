//! Deletes the chunks that no manifest names: those of failed backups, and of manifests that an operator has deleted.
//!
//! A sweep writes nothing and reads no wall clock. It deletes no chunk while a backup holds a [lease], or if a manifest
//! cannot be parsed. Earlier releases take no lease, so a chunk goes only at the second sweep that finds it, unless the
//! archive may be full.

use std::collections::BTreeSet;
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
    /// The files of all leases, and since when they are unchanged.
    leases: Option<(Vec<String>, Instant)>,
}

impl Sweeper {
    pub(super) async fn sweep(&mut self, archive: &Archive, may_be_full: bool) -> Result<()> {
        self.end_abandoned_leases(archive).await?;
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
        self.leases.take_if(|(known, _)| *known != files);
        let (files, since) = self.leases.get_or_insert((files, Instant::now()));
        if since.elapsed() >= ABANDONED_AFTER {
            for file in files {
                archive.delete(&format!("{}/{file}", lease::FOLDER)).await?;
            }
        }
        Ok(())
    }
}
