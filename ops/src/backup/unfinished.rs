//! Keeps the finished groups of a scheduled backup in the archive, so that the next attempt continues with the others.
//!
//! A [sweep](super::sweep) keeps their chunks, or deletes this file first.

use store::backup::{Layer, SignedFile, SignedKind, Unfinished};

use super::archive::Archive;
use super::error::{BackupError, Result};
use super::signatures::{Signer, Trust};

const FILE: &str = "unfinished";
/// Older groups would make a backup that is outdated when it ends.
const AGE_MAX_MS: u64 = 2 * 86_400_000;

pub(super) async fn save(archive: &Archive, signer: &Signer, backup: &Unfinished) -> Result<()> {
    let file = signer.sign(SignedKind::Unfinished, &backup.encode());
    archive.put(FILE, file.map_err(|damage| BackupError::damaged(FILE, damage))?).await
}

/// The saved backup, if it can stand for the `new` one: no other backup has ended since it began, and no slot has moved.
pub(super) async fn load(
    archive: &Archive,
    trust: &Trust,
    new: &Unfinished,
) -> Result<Option<Unfinished>> {
    let parse = |bytes: &[u8]| {
        let signed = SignedFile::parse(SignedKind::Unfinished, bytes).ok()?;
        let saved = Unfinished::parse(signed.content).ok()?;
        trust.verify(&signed, saved.manifest.created_ms).ok().map(|()| saved)
    };
    let origin = |of: &Unfinished| (of.manifest.cluster, of.manifest.before, of.moves);
    Ok(archive.get_if_intact(FILE).await?.and_then(|bytes| parse(&bytes)).filter(|saved| {
        let age_ms = new.manifest.created_ms.abs_diff(saved.manifest.created_ms);
        origin(saved) == origin(new) && age_ms < AGE_MAX_MS
    }))
}

/// The layers of the saved groups; none if the file is damaged or too old to be continued.
pub(super) async fn layers(archive: &Archive) -> Result<Vec<Layer>> {
    let saved = archive.get_if_intact(FILE).await?.and_then(|bytes| {
        Unfinished::parse(SignedFile::parse(SignedKind::Unfinished, &bytes).ok()?.content).ok()
    });
    let saved =
        saved.filter(|saved| super::now_ms().abs_diff(saved.manifest.created_ms) < AGE_MAX_MS);
    Ok(saved
        .into_iter()
        .flat_map(|saved| saved.manifest.groups)
        .flat_map(|group| group.layers)
        .collect())
}

pub(super) async fn delete(archive: &Archive) -> Result<()> {
    archive.delete(FILE).await
}
