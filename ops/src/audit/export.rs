//! Copies the audit log to a directory or a locked bucket, on the leader of group 0.
//!
//! The copy is its own progress: tiles come first, and the checkpoint last. So the next leader continues from the
//! checkpoint that it finds. The export reads the log like any auditor, and no push waits for it.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use audit::checkpoint::{Checkpoint, Index};
use audit::tile::{Tile, WIDTH};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use node::error::with_causes;
use node::local::{Local, ReadExport};
use tokio::time::sleep;
use types::GroupId;

use super::object_lock::LockedBucket;
use super::{Log, Result, Source, next_index_file, open_checkpoint, open_index};
use crate::backup::{Archive, BackupError, Put};
use crate::cluster::nodes::Nodes;

/// Files in flight.
const UPLOADS: usize = 4;
/// Longest pause after a failure.
const RETRY: Duration = Duration::from_secs(30);

/// Exports the log whenever this node leads group 0. Returns only if no export is configured.
pub async fn run(local: Local) {
    local.read_audit_exports(reader_of);
    let settings = &local.config.settings.audit;
    // No certificate can have this name.
    let source = Source::Node(Nodes::local(
        local.channel(&format!("export:{}", local.config.identity.name)),
    ));
    let follow = async || {
        let (every, mut exported) = (Duration::from_secs(settings.export_s), BTreeMap::new());
        loop {
            let round =
                export(&source, &settings.export_to, settings.retain_days, &mut exported).await;
            local.note_audit_export(round.is_err());
            if let Err(error) = &round {
                tracing::error!(error = with_causes(error), "the audit log was not exported");
            }
            sleep(if round.is_ok() { every } else { every.min(RETRY) }).await;
        }
    };
    while !settings.export_to.is_empty() {
        local.until_leads(true).await;
        tokio::select! {
            () = follow() => {}
            () = local.until_leads(false) => local.note_audit_export(false),
        }
    }
}

/// Opens an export at its first use, because the leader may not have created it yet.
fn reader_of(place: &str) -> ReadExport {
    let (place, opened) = (place.to_owned(), OnceLock::<Archive>::new());
    Box::new(move |file| {
        let archive = match opened.get() {
            Some(archive) => Ok(archive),
            None => Archive::open(&place).map(|archive| opened.get_or_init(|| archive)),
        };
        let archive = archive.cloned().map_err(|error| with_causes(&error));
        Box::pin(async move { archive?.get(&file).await.map_err(|error| with_causes(&error)) })
    })
}

/// Exports what is new. `exported` remembers the last checkpoint of each group. One group does not stop the others.
pub(super) async fn export(
    source: &Source,
    to: &str,
    retain_days: u64,
    exported: &mut BTreeMap<GroupId, String>,
) -> Result<()> {
    let archive = Archive::create(to)?;
    let copy = Copy { bucket: LockedBucket::open(&archive, retain_days).await?, archive };
    let note = source.expect("index").await?;
    let index = open_index("index", &note, None)?;
    if copy.archive.get("index").await?.is_none() {
        copy.write_once("index", note.clone()).await?;
    }
    let copied = Source::Archive(copy.archive.clone()).index(None).await?;
    if copied.key != index.key {
        return Err(copy.forked("index"));
    }
    if exported.is_empty() {
        copy.lock_indexes(&copied).await?;
    }
    let mut result = Ok(());
    for group in (0..index.logs).map(GroupId) {
        let extended = async {
            let log = source.log(&index.key, group).await?;
            if exported.get(&group) != Some(&log.note) {
                copy.extend(&log).await?;
            }
            exported.insert(group, log.note);
            Ok(())
        };
        result = result.and(extended.await);
    }
    // After the new logs, so that an auditor finds every log of the index.
    let has_new_logs = (copied.logs..index.logs).all(|id| exported.contains_key(&GroupId(id)));
    if index.logs > copied.logs && has_new_logs {
        copy.write_once(&next_index_file(&copied), note).await?;
    }
    result
}

struct Copy {
    archive: Archive,
    bucket: Option<LockedBucket>,
}

impl Copy {
    /// Locks the indexes up to `newest` again, if their retention has ended.
    async fn lock_indexes(&self, newest: &Index) -> Result<()> {
        let mut file = "index".to_owned();
        for _ in 0..newest.logs {
            let Some(note) = self.archive.get(&file).await? else { break };
            let index = open_index(&file, &note, Some(&newest.key))?;
            self.write_once(&file, note).await?;
            file = next_index_file(&index);
        }
        Ok(())
    }

    async fn extend(&self, log: &Log<'_>) -> Result<()> {
        let Checkpoint { group, size, .. } = log.checkpoint;
        let (newest, note, mut old) =
            (format!("{group}/checkpoint"), Bytes::from(log.note.clone()), None);
        if let Some(found) = self.archive.get(&newest).await? {
            let found = open_checkpoint(&String::from_utf8_lossy(&found), &log.key, group)
                .map_err(|problem| BackupError::damaged(&newest, problem))?;
            if !log.extends(&found).await? {
                return Err(self.forked(&newest));
            }
            old = Some(found.size);
        }
        let copy = async |tile: Tile| {
            let file = log.file(tile);
            match log.source.get(&file).await? {
                Some(content) => self.write_once(&file, content).await,
                // The loss of an earlier export must not keep new leaves out of this one.
                None if tile.level <= Some(0) && tile.width == WIDTH => {
                    tracing::error!(file, "the export lacks expired leaves that no export has");
                    Ok(())
                }
                None => Err(BackupError::damaged(&file, "it is missing")),
            }
        };
        stream::iter(Tile::added(old.unwrap_or(0), size))
            .map(copy)
            .buffer_unordered(UPLOADS)
            .try_collect::<()>()
            .await?;
        // The same checkpoint may come again with other cosignatures.
        let kept = format!("{group}/checkpoints/{size:020}");
        if self.archive.get(&kept).await?.is_none() {
            self.write_once(&kept, note.clone()).await?;
        }
        match &self.bucket {
            Some(bucket) => bucket.put(&newest, note, false).await.map(drop),
            None => self.archive.put(&newest, note.into()).await,
        }
    }

    async fn write_once(&self, file: &str, bytes: Bytes) -> Result<()> {
        let is_written = match &self.bucket {
            Some(bucket) => {
                bucket.put(file, bytes.clone(), true).await?
                    || self.archive.get(file).await? == Some(bytes)
            }
            None => self.archive.put_new(file, bytes.into()).await? == Put::Written,
        };
        if is_written { Ok(()) } else { Err(self.forked(file)) }
    }

    fn forked(&self, file: &str) -> BackupError {
        self.archive.refused(format!(
            "{file} contradicts this cluster's log; keep the export as evidence, and after a restore export to a new place, and add this one to audit.earlier_exports"
        ))
    }
}
