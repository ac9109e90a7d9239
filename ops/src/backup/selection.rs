//! Selects the backup that an operator's command reads.

use std::collections::BTreeMap;

use super::archive::Archive;
use super::error::{BackupError, Result};
use super::manifests::{Backup, Entry, SUFFIX, catalogue, no_backup, open};
use super::signatures::Trust;
use super::{Progress, Report, damage};

/// Finds the backup of this name, or the newest one.
///
/// # Errors
/// There is no such backup, or its manifest is damaged or not signed by an operator of the cluster.
pub async fn find(archive: &Archive, trust: &Trust, name: Option<&str>) -> Result<Backup> {
    open_listed(archive, trust, &catalogue(archive, trust).await?, name).await
}

async fn open_listed(
    archive: &Archive,
    trust: &Trust,
    entries: &[Entry],
    name: Option<&str>,
) -> Result<Backup> {
    let newest = &entries.last().ok_or_else(|| no_backup(archive))?.name;
    let name = name.map_or(newest.as_str(), |name| name.strip_suffix(SUFFIX).unwrap_or(name));
    let Some(entry) = entries.iter().find(|entry| entry.name == name) else {
        let hint = "`holdfast admin backup list` shows the names";
        let text = format!("{} holds no backup {name}; {hint}", archive.location());
        return Err(BackupError::Refused(text));
    };
    if let Some(error) = entry.damage() {
        damage::record(archive, name, error).await;
    }
    let (hash, manifest) = open(archive, trust, name).await?;
    Ok(Backup { name: name.to_owned(), hash, manifest, newest: newest.clone() })
}

/// Finds the newest backup, unless a restore of it may be a mistake.
///
/// # Errors
/// As [`find`]; or the archive has backups of several clusters; or the newest backup has no wallets, and an older one has
/// some.
pub async fn find_for_restore(
    archive: &Archive,
    trust: &Trust,
    report: Report<'_>,
) -> Result<Backup> {
    let mut entries = catalogue(archive, trust).await?;
    require_one_cluster(archive, &entries)?;

    let newest = open_listed(archive, trust, &entries, None).await;
    entries.pop();
    // Only its name dates a damaged manifest, and a wrong clock may have chosen that name.
    for error in entries.iter().filter_map(Entry::damage) {
        report(Progress::Note(format!("a backup that seems older is unusable: {error}")));
    }
    if newest.as_ref().is_ok_and(|newest| newest.manifest.wallets() > 0) {
        return newest;
    }

    let has_wallets = |entry: &Entry| entry.manifest().is_some_and(|found| found.wallets() > 0);
    let Some(Entry { name, .. }) = entries.into_iter().rfind(has_wallets) else { return newest };
    let hint = format!("the last one before it with wallets is {name}, which --backup selects");
    Err(match newest {
        Ok(empty) => {
            BackupError::Refused(format!("the backup {} has no wallets; {hint}", empty.name))
        }
        Err(BackupError::Damaged { file, damage }) => {
            BackupError::damaged(&file, format!("{damage}; {hint}"))
        }
        Err(error) => error,
    })
}

/// Nothing in an archive tells the successor of a lost cluster from a rehearsal of its restore.
fn require_one_cluster(archive: &Archive, entries: &[Entry]) -> Result<()> {
    let mut newest_by_cluster = BTreeMap::new();
    for entry in entries {
        if let Some(manifest) = entry.manifest() {
            newest_by_cluster.insert(manifest.cluster, &entry.name);
        }
    }
    if newest_by_cluster.len() < 2 {
        return Ok(());
    }

    let choices: Vec<String> = newest_by_cluster
        .iter()
        .map(|(cluster, name)| format!("{name} of cluster {cluster}"))
        .collect();
    Err(archive.refused(format!(
        "it holds backups of several clusters; name a backup of the lost one with --backup. The newest are {}",
        choices.join(", and ")
    )))
}
