//! The chunks that the manifests of an archive name, in bounded memory.
//!
//! A set covers as many folders of the archive as fit. For the others, a [sweep](super::sweep) reads the manifests again.
//! It keeps eight bytes of each hash. A collision only lets an unused chunk stay.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use futures::{StreamExt, TryStreamExt, stream};
use store::backup::{GroupBackup, Layer};

use super::archive::Archive;
use super::error::Result;
use super::manifests::{self, ManifestReader};
use super::{chunks, damage};

/// Number of hashes in a set: 16 MiB, for about 1 TB of chunks.
pub(super) const CAPACITY: usize = 2 << 20;
/// Lists that are read at once. That of a large group has a megabyte or two.
const PARALLEL_LISTS: usize = 4;

pub(super) struct NamedChunks {
    /// The first bytes of the hashes that the set covers.
    pub(super) folders: RangeInclusive<u8>,
    /// Sorted once the set is complete.
    prefixes: Vec<u64>,
    /// The hashes of the lists that were read.
    lists: BTreeSet<[u8; 32]>,
}

impl NamedChunks {
    /// Reads all manifests and lists of these backups, and the layers of an unfinished one, for the folders from `first` on.
    pub(super) async fn read(
        archive: &Archive,
        backups: &[String],
        unfinished: &[Layer],
        first: u8,
        capacity: usize,
    ) -> Result<Self> {
        let mut named = NamedChunks {
            folders: first..=u8::MAX,
            prefixes: Vec::with_capacity(capacity),
            lists: BTreeSet::new(),
        };
        let mut lists = unfinished.to_vec();
        lists.retain(|layer| named.add_layer(layer));
        named.add_lists(archive, &lists).await?;
        let mut readers = manifests::readers(archive, backups);
        while let Some((name, reader)) = readers.next().await {
            let added = named.add_backup(archive, &name, reader).await;
            damage::recorded(archive, &name, added).await?;
        }
        named.prefixes.sort_unstable();
        Ok(named)
    }

    async fn add_backup(
        &mut self,
        archive: &Archive,
        name: &str,
        reader: Result<Option<ManifestReader>>,
    ) -> Result<()> {
        let reader = reader?.ok_or_else(|| manifests::missing(name))?;
        let keep_new_lists =
            |group: &mut GroupBackup| group.layers.retain(|layer| self.add_layer(layer));
        let manifest = reader.read(name, keep_new_lists).await?;
        let lists: Vec<Layer> =
            manifest.groups.into_iter().flat_map(|group| group.layers).collect();
        self.add_lists(archive, &lists).await
    }

    /// Returns whether the layer has a list that must still be read.
    fn add_layer(&mut self, layer: &Layer) -> bool {
        match layer {
            Layer::Inline(chunks) => {
                chunks.iter().for_each(|chunk| self.insert(&chunk.hash));
                false
            }
            Layer::Listed { list, .. } => {
                self.insert(&list.hash);
                self.lists.insert(list.hash)
            }
        }
    }

    async fn add_lists(&mut self, archive: &Archive, layers: &[Layer]) -> Result<()> {
        let lists = stream::iter(layers).map(|layer| chunks::of_layer(archive, layer));
        let mut lists = lists.buffer_unordered(PARALLEL_LISTS);
        while let Some(list) = lists.try_next().await? {
            list.iter().for_each(|chunk| self.insert(&chunk.hash));
        }
        Ok(())
    }

    pub(super) fn contains(&self, hash: &[u8; 32]) -> bool {
        self.prefixes.binary_search(&prefix(hash)).is_ok()
    }

    fn insert(&mut self, hash: &[u8; 32]) {
        if self.prefixes.len() == self.prefixes.capacity() {
            self.make_room();
        }
        if self.folders.contains(&hash[0]) {
            self.prefixes.push(prefix(hash));
        }
    }

    /// Frees a quarter of the set, by giving up its last folders. It grows only if a single folder does not fit.
    fn make_room(&mut self) {
        self.prefixes.sort_unstable();
        self.prefixes.dedup();
        let (first, folder_of) = (*self.folders.start(), |prefix: &u64| prefix.to_be_bytes()[0]);
        if let Some(excess) = self.prefixes.get(self.prefixes.capacity() * 3 / 4) {
            let last = folder_of(excess).saturating_sub(1).max(first);
            self.folders = first..=last;
            self.prefixes.retain(|prefix| folder_of(prefix) <= last);
        }
        self.prefixes.reserve(self.prefixes.len() / 4);
    }
}

fn prefix(hash: &[u8; 32]) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| hash[at]))
}
