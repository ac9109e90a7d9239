//! Records in an archive which of its backups are damaged.
//!
//! A task that meets a damaged file marks the backup that it was reading. The mark lies in the archive that the task has
//! read, so the check of a copy says nothing about the original. A [`survey`] finds the other backups that need the file,
//! and removes the marks of backups that are intact again or gone.
//!
//! Marks are not signed. They only inform operators: no restore reads them, and they let the leader delete nothing.

use std::collections::{BTreeMap, BTreeSet};

use futures::TryStreamExt;
use store::backup::Layer;
use types::hash::sha256;

use super::archive::Archive;
use super::chunks::{self, PARALLEL, chunk_file, is_chunk, read_ahead};
use super::error::{BackupError, Result};
use super::manifests::{self, manifest_file};

pub(super) const FOLDER: &str = "damaged";
/// Most characters of a mark's lines.
const LINE_MAX: usize = 400;
const MARK_BYTES_MAX: u64 = 4_096;

/// A damaged file that a backup needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    file: String,
    damage: String,
}

/// Marks by the name of their backup.
pub(super) type Marks = BTreeMap<String, Mark>;

impl Mark {
    fn new(file: &str, damage: &str) -> Mark {
        let line = |text: &str| text.chars().filter(|c| !c.is_control()).take(LINE_MAX).collect();
        Mark { file: line(file), damage: line(damage) }
    }

    fn of(error: &BackupError) -> Option<Mark> {
        let BackupError::Damaged { file, damage } = error else { return None };
        Some(Mark::new(file, &damage.to_string()))
    }

    pub(super) fn is_in_journal(&self) -> bool {
        self.file.starts_with("journal/")
    }

    /// Whether only a drill can tell that the damage is gone: the rows were wrong, or the journal was damaged.
    pub(super) fn needs_drill(&self) -> bool {
        self.is_in_journal() || self.file.ends_with(manifests::SUFFIX)
    }
}

impl From<Mark> for BackupError {
    fn from(mark: Mark) -> Self {
        BackupError::damaged(&mark.file, mark.damage)
    }
}

/// Marks a backup if the error concerns its manifest or a chunk, and not a node's export or a journal of the caller's choice.
pub(super) async fn record(archive: &Archive, backup: &str, error: &BackupError) {
    let is_of_backup = |mark: &Mark| is_chunk(&mark.file) || mark.file == manifest_file(backup);
    if let Some(mark) = Mark::of(error).filter(is_of_backup) {
        save(archive, backup, &mark).await;
    }
}

/// Returns the result of reading a backup, after a [`record`] of its error.
pub(super) async fn recorded<T>(archive: &Archive, backup: &str, result: Result<T>) -> Result<T> {
    if let Err(error) = &result {
        record(archive, backup, error).await;
    }
    result
}

/// Marks a backup if the error says that its own journal is damaged.
pub(super) async fn record_journal(archive: &Archive, backup: &str, error: &BackupError) {
    if let Some(mark) = Mark::of(error) {
        save(archive, backup, &mark).await;
    }
}

/// Removes the mark of a backup, if the caller has just refuted it.
pub(super) async fn clear(archive: &Archive, backup: &str, is_refuted: impl Fn(&Mark) -> bool) {
    if read(archive, backup).await.is_ok_and(|mark| mark.as_ref().is_some_and(is_refuted)) {
        delete(archive, backup).await;
    }
}

/// Reads all marks.
pub(super) async fn load(archive: &Archive) -> Result<Marks> {
    let mut marks = Marks::new();
    for backup in archive.list(FOLDER).await? {
        if let Some(mark) = read(archive, &backup).await? {
            marks.insert(backup, mark);
        }
    }
    Ok(marks)
}

/// Reads the chunks of the marked backups again, and corrects the marks of all backups. Returns the new marks.
pub(super) async fn survey(archive: &Archive) -> Result<Marks> {
    let mut old_marks = load(archive).await?;
    if old_marks.is_empty() {
        return Ok(old_marks);
    }

    // The marked backups come first, because the others are only searched for the chunks that those have shown as damaged.
    let mut backups = manifests::names(archive).await?;
    backups.sort_by_key(|backup| !old_marks.contains_key(backup));

    let mut survey = Survey { archive, damaged: BTreeMap::new(), intact: BTreeSet::new() };
    let mut marks = Marks::new();
    for backup in backups {
        let old = old_marks.remove(&backup);
        let new = survey.judge(&backup, old.clone()).await?;
        match &new {
            _ if new == old => {}
            Some(mark) => save(archive, &backup, mark).await,
            None => delete(archive, &backup).await,
        }
        marks.extend(new.map(|mark| (backup, mark)));
    }

    for gone in old_marks.keys() {
        delete(archive, gone).await;
    }
    Ok(marks)
}

struct Survey<'a> {
    archive: &'a Archive,
    /// The damaged chunks, by their path.
    damaged: BTreeMap<String, Mark>,
    /// A hash of each layer that was read completely. Backups share most of their layers.
    intact: BTreeSet<[u8; 32]>,
}

impl Survey<'_> {
    /// The mark that a backup deserves.
    async fn judge(&mut self, backup: &str, old: Option<Mark>) -> Result<Option<Mark>> {
        if old.as_ref().is_some_and(Mark::needs_drill) {
            return Ok(old);
        }
        let Err(error) = self.check(backup, old.is_some()).await else { return Ok(None) };
        let mark = Mark::of(&error).ok_or(error)?;
        // Every list of the backups shows a damaged manifest, so that needs no mark.
        if !is_chunk(&mark.file) {
            return Ok(old);
        }
        self.damaged.insert(mark.file.clone(), mark.clone());
        Ok(Some(mark))
    }

    async fn check(&mut self, backup: &str, is_marked: bool) -> Result<()> {
        let manifest = manifests::unverified(self.archive, backup).await?;
        let layers: Vec<&Layer> = manifest.groups.iter().flat_map(|group| &group.layers).collect();

        for layer in &layers {
            for chunk in chunks::of_layer(self.archive, layer).await? {
                if let Some(mark) = self.damaged.get(&chunk_file(&chunk.hash)) {
                    return Err(mark.clone().into());
                }
            }
        }

        if is_marked {
            for layer in layers {
                self.read_layer(layer).await?;
            }
        }
        Ok(())
    }

    async fn read_layer(&mut self, layer: &Layer) -> Result<()> {
        let chunks = chunks::of_layer(self.archive, layer).await?;
        let layer_hash = sha256(chunks.iter().map(|chunk| &chunk.hash[..]));
        if self.intact.contains(&layer_hash) {
            return Ok(());
        }

        let archive = self.archive.clone();
        let reads = chunks.into_iter().map(move |chunk| {
            let archive = archive.clone();
            async move { chunks::read(&archive, chunk).await.map(drop) }
        });
        read_ahead(reads, PARALLEL).try_collect::<()>().await?;
        self.intact.insert(layer_hash);
        Ok(())
    }
}

/// A mark counts even if its own content is lost.
async fn read(archive: &Archive, backup: &str) -> Result<Option<Mark>> {
    let path = mark_file(backup);
    let bytes = match archive.get_if_short(&path, MARK_BYTES_MAX).await {
        Ok(Some((_, bytes))) => bytes,
        Ok(None) => return Ok(None),
        Err(BackupError::Damaged { .. }) => Default::default(),
        Err(error) => return Err(error),
    };

    let text = String::from_utf8_lossy(&bytes);
    let (file, damage) = text.split_once('\n').unwrap_or((&path, "this mark is unreadable"));
    Ok(Some(Mark::new(file, damage)))
}

async fn save(archive: &Archive, backup: &str, mark: &Mark) {
    let text = format!("{}\n{}\n", mark.file, mark.damage);
    archive.put(&mark_file(backup), text.into_bytes()).await.unwrap_or_else(warn);
}

async fn delete(archive: &Archive, backup: &str) {
    archive.delete(&mark_file(backup)).await.unwrap_or_else(warn);
}

/// The archive may be full, or the caller may only have the right to read it.
fn warn(error: BackupError) {
    tracing::warn!(%error, "the mark of a damaged backup is not updated");
}

fn mark_file(backup: &str) -> String {
    format!("{FOLDER}/{backup}")
}
