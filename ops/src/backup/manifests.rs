//! Lists and orders the backups of an archive, and verifies their manifests.
//!
//! The backups of one cluster are ordered by their log position, and each backup follows the one that was the newest
//! of the archive when it began. So a wrong clock changes no order. Times only order the rest.

use std::collections::HashMap;

use futures::StreamExt;
use futures::stream::BoxStream;
use store::backup::Manifest;
use time::OffsetDateTime;
use types::ClusterId;

use super::archive::Archive;
use super::chunks::read_ahead;
use super::error::{BackupError, Result};
use super::signatures::Trust;
use super::{Progress, Report};
use reader::HashedManifest;
pub(super) use reader::ManifestReader;

mod reader;

/// Folder of the manifests.
pub(super) const FOLDER: &str = "backups";
pub(super) const SUFFIX: &str = ".manifest";

/// A backup with a verified manifest. Its rows were not read.
#[derive(Clone, Debug)]
pub struct Backup {
    /// Its name.
    pub name: String,
    /// SHA-256 of the manifest file, which identifies the backup on the nodes.
    pub hash: [u8; 32],
    /// The manifest.
    pub manifest: Manifest,
    /// Name of the newest backup in the archive.
    pub newest: String,
}

/// The newest backup of this cluster whose manifest is valid, whether an operator or a node has signed it.
pub(super) async fn newest_of(
    archive: &Archive,
    trust: &Trust,
    cluster: ClusterId,
    report: Report<'_>,
) -> Result<Option<Backup>> {
    for Entry { name, opened, .. } in catalogue(archive, trust).await?.into_iter().rev() {
        match opened {
            Ok((_, manifest)) if manifest.cluster == cluster => {
                let (hash, manifest) =
                    open(archive, &trust.clone().with_nodes(true), &name).await?;
                return Ok(Some(Backup { newest: name.clone(), name, hash, manifest }));
            }
            Ok(_) => {}
            Err(error @ BackupError::Damaged { .. }) => {
                report(Progress::Note(format!("an earlier backup is unusable: {error}")));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

pub(super) fn no_backup(archive: &Archive) -> BackupError {
    let hint = "take one with `holdfast admin backup --to`";
    BackupError::Refused(format!("{} holds no backup; {hint}", archive.location()))
}

/// A manifest in the archive.
pub(super) struct Entry {
    pub(super) name: String,
    /// Its hash and its content without layers, if an operator or a node has signed it.
    pub(super) opened: Result<([u8; 32], Manifest)>,
    /// Whether a node has signed it.
    pub(super) is_scheduled: bool,
    /// Why the caller does not trust that node.
    pub(super) refusal: Option<BackupError>,
    /// The hash of its file; 0 if that is unreadable.
    pub(super) hash: [u8; 32],
    /// The cluster that its file names, even if an unknown authority has signed it.
    pub(super) cluster: Option<ClusterId>,
    /// When it began, but not after a backup that follows it; `None` if only its name says so.
    time_ms: Option<u64>,
}

impl Entry {
    fn verified(name: String, file: &HashedManifest, trust: &Trust) -> Entry {
        let opened = verify(&trust.clone().with_nodes(true), &name, file);
        let is_scheduled = opened.is_ok() && file.verify(&trust.clone().with_nodes(false)).is_err();
        let refusal = if is_scheduled { verify(trust, &name, file).err() } else { None };
        let time_ms = opened.as_ref().ok().map(|(_, manifest)| manifest.created_ms);
        let hash = file.hasher.hash();
        Entry { name, opened, is_scheduled, refusal, hash, cluster: file.cluster(), time_ms }
    }

    fn unreadable(name: String, error: BackupError) -> Entry {
        Entry {
            name,
            opened: Err(error),
            is_scheduled: false,
            refusal: None,
            hash: [0; 32],
            cluster: None,
            time_ms: None,
        }
    }

    /// The error of a manifest that is unreadable or was changed. An unknown signer is no damage.
    pub(super) fn damage(&self) -> Option<&BackupError> {
        self.opened.as_ref().err().filter(|_| !is_name_of(&self.name, &self.hash))
    }

    pub(super) fn manifest(&self) -> Option<&Manifest> {
        self.opened.as_ref().ok().map(|(_, manifest)| manifest)
    }

    /// Whether it is a valid backup of this cluster.
    pub(super) fn is_of(&self, cluster: ClusterId) -> bool {
        self.manifest().is_some_and(|manifest| manifest.cluster == cluster)
    }

    /// Its time, as in names.
    pub(super) fn time(&self) -> String {
        self.time_ms.map_or_else(|| self.name.split('-').take(1).collect(), time_text)
    }
}

/// Opens the manifests of these backups, several at once. A missing one has no reader.
pub(super) fn readers<'a>(
    archive: &'a Archive,
    names: &'a [String],
) -> BoxStream<'a, (String, Result<Option<ManifestReader>>)> {
    let reads = names.iter().map(|name| {
        let reader = ManifestReader::open(archive.clone(), manifest_file(name));
        let name = name.clone();
        async move { (name, reader.await) }
    });
    read_ahead(reads, reader::PARALLEL)
}

/// Reads all manifests, oldest first. A damaged one gets an entry too.
pub(super) async fn catalogue(archive: &Archive, trust: &Trust) -> Result<Vec<Entry>> {
    let names = names(archive).await?;
    let mut readers = readers(archive, &names);
    let mut entries = Vec::new();
    while let Some((name, reader)) = readers.next().await {
        let file = match reader {
            Ok(Some(reader)) => reader.read_hashed(|group| group.layers = Vec::new()).await,
            // It has expired since it was listed.
            Ok(None) => continue,
            Err(error) => Err(error),
        };
        entries.push(match file {
            Ok(file) => Entry::verified(name, &file, trust),
            Err(error @ BackupError::Damaged { .. }) => Entry::unreadable(name, error),
            Err(error) => return Err(error),
        });
    }

    entries.sort_by_key(|entry| {
        entry.manifest().map(|manifest| (manifest.cluster, manifest.position()))
    });
    // Each pass carries a correction to one more cluster.
    for _ in 0..entries.len() {
        if !correct_times(&mut entries) {
            break;
        }
    }
    entries.sort_by_key(Entry::time);
    Ok(entries)
}

/// Dates no backup after one that is known to follow it: a later one of its cluster, or one that names it as `before`.
/// The entries are in the order of clusters and positions. Returns whether a time has changed.
fn correct_times(entries: &mut [Entry]) -> bool {
    let follows =
        |entry: &Entry| Some((entry.manifest()?.before, entry.time_ms?.saturating_sub(1)));
    let (named, mut later, mut has_changed) =
        (HashMap::<_, _>::from_iter(entries.iter().filter_map(follows)), HashMap::new(), false);
    for entry in entries.iter_mut().rev() {
        let cluster = entry.manifest().map(|manifest| manifest.cluster);
        // A copy of a manifest under another name keeps its place, and is reported there.
        let is_original = is_name_of(&entry.name, &entry.hash);
        let bounds = [
            named.get(&entry.hash).filter(|_| is_original),
            cluster.and_then(|cluster| later.get(&cluster)),
        ];
        if let Some(&bound_ms) = bounds.into_iter().flatten().min()
            && time_text(bound_ms) < entry.time()
        {
            (entry.time_ms, has_changed) = (Some(bound_ms), true);
        }
        later.extend(cluster.zip(entry.time_ms));
    }
    has_changed
}

/// Names of all backups, in the order of their clocks.
pub(super) async fn names(archive: &Archive) -> Result<Vec<String>> {
    let files = archive.list(FOLDER).await?;
    let names = files.iter().filter_map(|file| file.strip_suffix(SUFFIX));
    Ok(names.map(str::to_owned).collect())
}

/// Reads a manifest and verifies its signature and name.
pub(super) async fn open(
    archive: &Archive,
    trust: &Trust,
    name: &str,
) -> Result<([u8; 32], Manifest)> {
    verify(trust, name, &expect(archive, name).await?.read_hashed(|_| {}).await?)
}

/// Reads a manifest that another authority may have signed.
pub(super) async fn unverified(archive: &Archive, name: &str) -> Result<Manifest> {
    expect(archive, name).await?.read(name, |_| {}).await
}

/// Checks that [`open`] will accept this file.
pub(super) async fn check_new(trust: &Trust, name: &str, bytes: Vec<u8>) -> Result<()> {
    let reader = ManifestReader::of(manifest_file(name), bytes.into());
    verify(trust, name, &reader.read_hashed(|_| {}).await?).map(drop)
}

async fn expect(archive: &Archive, name: &str) -> Result<ManifestReader> {
    ManifestReader::open(archive.clone(), manifest_file(name)).await?.ok_or_else(|| missing(name))
}

pub(super) fn missing(name: &str) -> BackupError {
    BackupError::damaged(&manifest_file(name), "it is missing")
}

fn verify(trust: &Trust, name: &str, file: &HashedManifest) -> Result<([u8; 32], Manifest)> {
    let (path, hash) = (manifest_file(name), file.hasher.hash());
    let manifest = file.verify(trust).map_err(|damage| BackupError::damaged(&path, damage))?;
    if name != name_of(manifest.created_ms, &hash) {
        let damage = "its name does not match its content; it was renamed or exchanged";
        return Err(BackupError::damaged(&path, damage));
    }
    Ok((hash, manifest.clone()))
}

/// Path of a backup's manifest.
pub(super) fn manifest_file(name: &str) -> String {
    format!("{FOLDER}/{name}{SUFFIX}")
}

/// Builds the name of a backup from its start time and the hash of its manifest.
pub(super) fn name_of(created_ms: u64, hash: &[u8; 32]) -> String {
    format!("{}-{}", time_text(created_ms), hex::encode(&hash[..4]))
}

/// Whether this is the name of the backup whose manifest has this hash.
pub(super) fn is_name_of(name: &str, hash: &[u8; 32]) -> bool {
    name.ends_with(&hex::encode(&hash[..4]))
}

/// Formats Unix milliseconds as in backup names, in UTC: `20261218T174533.000Z`.
pub fn time_text(ms: u64) -> String {
    let at = i64::try_from(ms / 1000).map(OffsetDateTime::from_unix_timestamp);
    let at = at.ok().and_then(Result::ok).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let (hour, minute, second) = at.to_hms();
    let date = at.date().to_string().replace('-', "");
    format!("{date}T{hour:02}{minute:02}{second:02}.{:03}Z", ms % 1000)
}
