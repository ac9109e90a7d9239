//! Deletes the scheduled backups that have expired, with the chunks that only they have.
//!
//! The newest backup before the limit stays, so a restore can go back the whole time. That also protects a backup that
//! another program takes meanwhile: any old chunk that it shares is in this one too. Backups of operators and of other
//! clusters never expire.

use std::collections::BTreeSet;

use store::backup::{Manifest, SignedFile, SignedKind};
use types::ClusterId;

use super::archive::Archive;
use super::chunks::chunk_file;
use super::error::BackupError;
use super::manifests::{self, manifest_file};
use super::signatures::Trust;

/// Deletes what a restore of `since_ms` or later does not need. Deletes nothing if a manifest cannot be parsed.
pub(super) async fn expire(
    archive: &Archive,
    trust: &Trust,
    cluster: ClusterId,
    since_ms: u64,
) -> Result<(), BackupError> {
    let (mut expired, mut needed) = (Vec::new(), BTreeSet::new());
    let mut has_kept_one = false;
    for name in manifests::names(archive).await?.into_iter().rev() {
        let file = manifest_file(&name);
        let bytes = archive.expect(&file).await?;
        let manifest = SignedFile::parse(SignedKind::Manifest, &bytes)
            .and_then(|signed| Manifest::parse(signed.content));
        let manifest = manifest.map_err(|error| BackupError::damaged(&file, error))?;
        let verifies = |with_nodes| {
            manifests::parse(&trust.clone().with_nodes(with_nodes), &name, &bytes).is_ok()
        };
        let is_old = manifest.cluster == cluster
            && manifest.created_ms < since_ms
            && verifies(true)
            && !verifies(false);
        let chunks = manifest.groups.iter().flat_map(|group| &group.chunks).map(|chunk| chunk.hash);
        if is_old && std::mem::replace(&mut has_kept_one, true) {
            expired.push((file, chunks.collect::<Vec<_>>()));
        } else {
            needed.extend(chunks);
        }
    }
    // Oldest first and each manifest last, so that the next run finishes an interrupted one.
    for (file, chunks) in expired.into_iter().rev() {
        for hash in chunks {
            if needed.insert(hash) {
                archive.delete(&chunk_file(&hash)).await?;
            }
        }
        archive.delete(&file).await?;
        tracing::info!(file, "expired backup deleted");
    }
    Ok(())
}
