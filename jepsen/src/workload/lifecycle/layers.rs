//! Gives the last backup a chain of layers with deleted rows, one of which a killed leader has begun.

use super::{
    BACKUPS, LAYERS_MIN, Lifecycle, Outcome,
    accidents::{ACCIDENT, voters},
    until,
};
use crate::cluster::{HEALS_WITHIN, TestCluster};
use client::Record;
use ops::backup::{self, Manifest};
use std::{fs, path::PathBuf, pin::pin, time::Duration};
use store::backup::{ChunkRef, GroupBackup, Layer, chunk};
use tokio::time::timeout;

/// An attempt fails if its backup ends before the kill, or if the groups get new bases just then.
const ATTEMPTS: usize = 8;
/// A nearly empty group would get a new base after each few layers.
const BALLAST_BYTES: usize = 100_000;

impl Lifecycle {
    /// Returns whether the next backup continues such a chain. The schedule must be idle.
    pub(super) async fn add_layers(&self, cluster: &mut TestCluster) -> Outcome<bool> {
        let (wallet, _) =
            until(async || Ok(self.context.create(cluster.count() - 1).await?)).await?;
        wallet.put(Record::new("opaque", "ballast", vec![0; BALLAST_BYTES])).await?;
        for _ in 0..ATTEMPTS {
            wallet.put(Record::new("opaque", "short-lived", "in one layer")).await?;
            until(async || Ok(wallet.push().await?)).await?;
            self.end_scheduled_backups().await?;
            wallet.delete("short-lived").await?;
            until(async || Ok(wallet.push().await?)).await?;
            let is_interrupted = self.kill_leader_in_backup(cluster).await?;
            let newest = backup::find(&self.archive(BACKUPS)?, &self.trust()?, None).await?;
            let layers = self
                .longest_chain_with_deletions(&newest.manifest, GroupBackup::layers_to_continue)?;
            if is_interrupted && layers >= LAYERS_MIN {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Requests a backup and waits for its end. Returns whether its leader was killed between the first group and that end.
    async fn kill_leader_in_backup(&self, cluster: &mut TestCluster) -> Outcome<bool> {
        let leader = until(async || {
            let group = self.group(0).await?;
            let mut nodes =
                voters(&group).into_iter().filter_map(|name| cluster.cluster.find(name));
            let running = nodes.find(|node| cluster.cluster.running().contains(node));
            Ok(running.ok_or("none of the first nodes votes")?)
        })
        .await?;
        self.make_leader(&cluster.name(leader)).await?;
        let progress = self.dir.join(BACKUPS).join("unfinished");
        let mut backup = pin!(self.end_scheduled_backups());
        while !progress.exists() {
            if let Ok(ended) = timeout(Duration::from_millis(1), &mut backup).await {
                return ended.map(|()| false);
            }
        }
        cluster.take_down(&[leader], ACCIDENT)?;
        let is_interrupted = progress.exists();
        cluster.release(&[leader], ACCIDENT)?;
        backup.await?;
        cluster.cluster.wait_answering(leader, HEALS_WITHIN).await?;
        Ok(is_interrupted)
    }

    /// The most layers of a wallet group that has a deleted row in one of them.
    pub(super) fn longest_chain_with_deletions(
        &self,
        manifest: &Manifest,
        layers_of: fn(&GroupBackup) -> &[Layer],
    ) -> Outcome<usize> {
        let mut longest = 0;
        for layers in
            manifest.groups.iter().filter(|group| group.meta.group.holds_wallets()).map(layers_of)
        {
            for layer in layers.iter().skip(1) {
                if layers.len() > longest && self.has_deletion(layer)? {
                    longest = layers.len();
                }
            }
        }
        Ok(longest)
    }

    pub(super) fn chunk_path(&self, chunk: &ChunkRef) -> PathBuf {
        let name = hex::encode(chunk.hash);
        self.dir.join(BACKUPS).join("rows").join(&name[..2]).join(&name)
    }

    fn has_deletion(&self, layer: &Layer) -> Outcome<bool> {
        let read = |file: &ChunkRef| fs::read(self.chunk_path(file));
        let chunks = match layer {
            Layer::Inline(chunks) => chunks.clone(),
            Layer::Listed { list, .. } => Layer::parse_list(&read(list)?)?,
        };
        for file in &chunks {
            if chunk::read(&read(file)?)?.iter().any(|(_, value)| value.is_empty()) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
