//! Keeps the progress of a scheduled drill in the archive. A drill also runs if the archive is too full for that.

use store::backup::{DrillProgress, SignedFile, SignedKind};

use crate::backup::archive::Archive;
use crate::backup::error::{BackupError, Result};
use crate::backup::manifests::Backup;
use crate::backup::signatures::{Signer, Trust};
use crate::clock::now_ms;

const FILE: &str = "drill";
/// After a longer break, the passed groups say too little about the archive.
const AGE_MAX_MS: u64 = 86_400_000;

/// The progress in this backup, which leaves at least one group.
pub(super) async fn load(
    archive: &Archive,
    trust: &Trust,
    backup: &Backup,
) -> Result<DrillProgress> {
    let saved = archive.get_if_intact(FILE).await?.and_then(|bytes| {
        let signed = SignedFile::parse(SignedKind::Drill, &bytes).ok()?;
        let saved = DrillProgress::parse(signed.content).ok()?;
        trust.verify(&signed, saved.created_ms).ok().map(|()| saved)
    });
    let saved = saved.filter(|saved| {
        saved.backup == backup.hash
            && saved.groups <= backup.manifest.wallet_groups
            && now_ms().abs_diff(saved.created_ms) < AGE_MAX_MS
    });
    Ok(saved.unwrap_or(DrillProgress { backup: backup.hash, ..DrillProgress::default() }))
}

pub(super) async fn save(archive: &Archive, signer: &Signer, progress: DrillProgress) {
    let content = DrillProgress { created_ms: now_ms(), ..progress }.encode();
    match signer.sign(SignedKind::Drill, &content) {
        Ok(file) => archive.put(FILE, file).await.unwrap_or_else(warn),
        Err(damage) => warn(BackupError::damaged(FILE, damage)),
    }
}

pub(super) async fn delete(archive: &Archive) {
    archive.delete(FILE).await.unwrap_or_else(warn);
}

fn warn(error: BackupError) {
    tracing::warn!(%error, "the progress of a drill is not recorded");
}
