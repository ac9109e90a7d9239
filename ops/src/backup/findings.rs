//! Tells an operator about an archive: its backups, their damage, and other clusters that write there.

use std::collections::BTreeMap;

use store::backup::Manifest;
use types::ClusterId;

use super::archive::Archive;
use super::damage::{self, Marks};
use super::error::{BackupError, Result};
use super::manifests::{Entry, catalogue, no_backup};
use super::signatures::Trust;

/// An entry of the list of backups.
#[derive(Debug)]
pub struct ListedBackup {
    /// Its name.
    pub name: String,
    /// The manifest without the layers of its groups, or the error from its verification.
    pub manifest: Result<Manifest>,
    /// The damage that a task has recorded for it.
    pub damage: Option<BackupError>,
}

/// Lists all backups, oldest first.
///
/// # Errors
/// The archive cannot be read or is empty.
pub async fn list(archive: &Archive, trust: &Trust) -> Result<Vec<ListedBackup>> {
    let mut marks = damage::load(archive).await?;
    let mut listed = Vec::new();
    for Entry { name, opened, refusal, .. } in catalogue(archive, trust).await? {
        let manifest = refusal.map_or(opened, Err).map(|(_, manifest)| manifest);
        let damage = marks.remove(&name).map(BackupError::from);
        listed.push(ListedBackup { name, manifest, damage });
    }
    if listed.is_empty() { Err(no_backup(archive)) } else { Ok(listed) }
}

/// The damage of each kept backup that has some, by the backup's name.
pub(super) fn damaged_backups(entries: &[Entry], marks: &Marks) -> BTreeMap<String, String> {
    let mut damaged = BTreeMap::new();
    for entry in entries {
        let marked = marks.get(&entry.name).cloned().map(BackupError::from);
        if let Some(error) = entry.damage().or(marked.as_ref()) {
            damaged.insert(entry.name.clone(), error.to_string());
        }
    }
    damaged
}

/// One sentence for each problem. The entries are in the order of their age, the oldest first.
pub(super) fn describe(
    entries: &[Entry],
    damaged: &BTreeMap<String, String>,
    cluster: ClusterId,
) -> Vec<String> {
    let mut problems = Vec::new();
    if let Some((name, damage)) = damaged.last_key_value() {
        problems.push(format!(
            "damage affects {} of {} backups, of which the last is {name}: {damage}; see HoldfastBackupsDamaged in docs/runbooks.md",
            damaged.len(),
            entries.len()
        ));
    }

    // The backups of a lost cluster come before those of its successor, which may reuse the archive.
    let since_own = entries.iter().skip_while(|entry| !entry.is_of(cluster));
    let intact = since_own.filter(|entry| entry.damage().is_none());
    let writers = intact.filter_map(|entry| Some((entry.cluster?, &entry.name)));
    if let Some((other, name)) = writers.filter(|(writer, _)| *writer != cluster).last() {
        problems.push(format!(
            "another cluster, {other}, has written the backup {name} into backup.to; give that cluster its own archive, \
             and delete its manifests here"
        ));
    }
    problems
}
