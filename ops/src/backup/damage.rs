//! Records in an archive which of its backups are damaged.
//!
//! A task that meets a damaged file marks the backup that it was reading. The mark lies in the archive that the task has
//! read, so the check of a copy says nothing about the original. Damage seldom hits only one file, so a [`survey`]
//! then reads all backups. It also removes the marks of backups that are intact again or gone.
//!
//! Marks are not signed. They only inform operators: no restore reads them, and they let the leader delete nothing.

use std::collections::BTreeMap;

use futures::TryStreamExt;
use store::backup::Layer;
use types::hash::sha256;

use super::archive::Archive;
use super::chunks::{self, PARALLEL, is_chunk, read_ahead};
use super::error::{BackupError, Result};
use super::manifests::{self, manifest_file};

pub(super) const FOLDER: &str = "damaged";
/// Most characters of a mark's lines.
const LINE_MAX: usize = 400;
const NEEDS_DRILL: &str = "until a drill passes";
const MARK_BYTES_MAX: u64 = 4_096;

/// A damaged file that a backup needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    file: String,
    damage: String,
    /// Whether only a drill can tell that the damage is gone: the rows were wrong, or the journal was damaged.
    pub(super) needs_drill: bool,
}

/// Marks by the name of their backup.
pub(super) type Marks = BTreeMap<String, Mark>;

impl Mark {
    fn new(file: &str, damage: &str) -> Mark {
        let line = |text: &str| text.chars().filter(|c| !c.is_control()).take(LINE_MAX).collect();
        Mark { file: line(file), damage: line(damage), needs_drill: false }
    }

    fn of(error: &BackupError) -> Option<Mark> {
        let BackupError::Damaged { file, damage } = error else { return None };
        Some(Mark::new(file, &damage.to_string()))
    }

    pub(super) fn is_in_journal(&self) -> bool {
        self.file.starts_with("journal/")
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
    let Some(mark) = Mark::of(error).filter(is_of_backup) else { return };
    // An error names an intact manifest if the rows differ from it.
    let needs_drill = !is_chunk(&mark.file) && manifests::unverified(archive, backup).await.is_ok();
    save(archive, backup, &Mark { needs_drill, ..mark }).await;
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
        save(archive, backup, &Mark { needs_drill: true, ..mark }).await;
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

/// Reads all backups if one is marked, and corrects their marks. Returns the new marks.
pub(super) async fn survey(archive: &Archive) -> Result<Marks> {
    let mut old_marks = load(archive).await?;
    if old_marks.is_empty() {
        return Ok(old_marks);
    }

    let mut survey = Survey { archive, layers: BTreeMap::new() };
    let mut marks = Marks::new();
    for backup in manifests::names(archive).await? {
        let old = old_marks.remove(&backup);
        let new = match &old {
            Some(mark) if mark.needs_drill => old.clone(),
            _ => mark_of(survey.read_backup(&backup).await)?,
        };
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
    /// The damage of each layer that was read, by a hash of its chunks. Backups share most of their layers.
    layers: BTreeMap<[u8; 32], Option<Mark>>,
}

impl Survey<'_> {
    async fn read_backup(&mut self, backup: &str) -> Result<()> {
        let manifest = manifests::unverified(self.archive, backup).await?;
        for layer in manifest.groups.iter().flat_map(|group| &group.layers) {
            self.read_layer(layer).await?;
        }
        Ok(())
    }

    async fn read_layer(&mut self, layer: &Layer) -> Result<()> {
        let chunks = chunks::of_layer(self.archive, layer).await?;
        let layer_hash = sha256(chunks.iter().map(|chunk| &chunk.hash[..]));
        if !self.layers.contains_key(&layer_hash) {
            let archive = self.archive.clone();
            let reads = chunks.into_iter().map(move |chunk| {
                let archive = archive.clone();
                async move { chunks::read(&archive, chunk).await.map(drop) }
            });
            let outcome = read_ahead(reads, PARALLEL).try_collect().await;
            self.layers.insert(layer_hash, mark_of(outcome)?);
        }
        self.layers[&layer_hash].clone().map_or(Ok(()), |mark| Err(mark.into()))
    }
}

/// Turns damage into a mark. Other errors stay errors.
fn mark_of(outcome: Result<()>) -> Result<Option<Mark>> {
    let Err(error) = outcome else { return Ok(None) };
    Mark::of(&error).map(Some).ok_or(error)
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
    let mut lines = text.lines();
    let (file, damage) =
        lines.next().zip(lines.next()).unwrap_or((&path, "this mark is unreadable"));
    Ok(Some(Mark { needs_drill: lines.next() == Some(NEEDS_DRILL), ..Mark::new(file, damage) }))
}

async fn save(archive: &Archive, backup: &str, mark: &Mark) {
    let mut text = format!("{}\n{}\n", mark.file, mark.damage);
    if mark.needs_drill {
        text += &format!("{NEEDS_DRILL}\n");
    }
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
