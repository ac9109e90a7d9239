//! Lets the reads of single chunks fail: for a moment during the faults, and then for as long as a backup runs.

use super::{BACKUPS, Lifecycle, Outcome, require, until};
use client::ClientError;
use ops::backup;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use std::{path::PathBuf, time::Duration};
use store::backup::Layer;
use testkit::Unreadable;
use tokio::time::sleep;

/// Shorter than the time for which a read is repeated.
const PASSING: Duration = Duration::from_millis(300);

/// Makes one chunk after the other unreadable for a moment, until the faults are over.
pub(super) async fn run(lifecycle: Lifecycle) -> Result<(), ClientError> {
    let mut random = lifecycle.context.random("reads");
    while !lifecycle.context.over.is_cancelled() {
        // A sweep may delete the newest backup's files meanwhile.
        let chunks = lifecycle.chunks_to_continue().await.unwrap_or_default();
        let fault = chunks.choose(&mut random).and_then(|chunk| Unreadable::make(chunk).ok());
        sleep(PASSING).await;
        if let Some(fault) = fault {
            lifecycle
                .step("passing-read-error", async { Ok(fault.mend().map(|()| Value::Null)?) })
                .await;
        }
        sleep(PASSING).await;
    }
    Ok(())
}

impl Lifecycle {
    /// Takes a backup while a chunk that it builds on stays unreadable. The backup must succeed, and either write the chunk
    /// again, or the status must name the chunk until it is mended.
    pub(super) async fn back_up_past_unreadable_chunk(&self) -> Outcome<Value> {
        let chunk = until(async || {
            self.end_scheduled_backups().await?;
            // Group 0 comes first. It changes with each backup, so its new base seldom has the same chunk.
            let first = self.chunks_to_continue().await?.into_iter().next();
            Ok(first.ok_or("all groups get a new base")?)
        })
        .await?;
        let name = chunk.file_name().unwrap_or_default().to_string_lossy();

        let fault = Unreadable::make(&chunk)?;
        self.end_scheduled_backups().await?;
        let is_rewritten = chunk.is_file();
        until(async || {
            let is_shown = self.status().await?.archive_problems.concat().contains(&*name);
            require(is_shown || is_rewritten, "the status hides an unreadable chunk")
        })
        .await?;
        self.await_recoverable().await?;

        fault.mend()?;
        self.end_scheduled_backups().await?;
        until(async || {
            let problems = self.status().await?.archive_problems;
            require(problems.is_empty(), problems.concat())
        })
        .await?;
        Ok(json!({"rewritten": is_rewritten}))
    }

    /// The chunks of the newest backup that the next one reads.
    async fn chunks_to_continue(&self) -> Outcome<Vec<PathBuf>> {
        let newest = backup::find(&self.archive(BACKUPS)?, &self.trust()?, None).await?;
        let mut files = Vec::new();
        for layer in newest.manifest.groups.iter().flat_map(|group| group.layers_to_continue()) {
            match layer {
                Layer::Inline(chunks) => {
                    files.extend(chunks.iter().map(|chunk| self.chunk_path(chunk)))
                }
                Layer::Listed { list, .. } => files.push(self.chunk_path(list)),
            }
        }
        Ok(files)
    }
}
