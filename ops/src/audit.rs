//! Reads, exports and verifies the audit log. docs/internals/formats/audit.md describes its files.

pub mod export;
mod object_lock;
mod verify;

use std::collections::BTreeMap;
use std::time::Duration;

use audit::checkpoint::{Checkpoint, Index};
use audit::proof::Proof;
use audit::tile::{self, HEIGHT, Tile, WIDTH};
use audit::{AuditRecord, Verifier};
use bytes::Bytes;
use net::outbound;
use node::error::FileError;
use tonic::Code;
use types::tree::{inclusion_proof, tree_hash};
use types::{GroupId, TreeHash};

use crate::backup::{Archive, BackupError, Result};
use crate::cluster::nodes::Nodes;
pub use verify::{Finding, Kind, Verified, verify};

/// A place that has the files of the log.
pub enum Source {
    /// An export.
    Archive(Archive),
    /// The first of these nodes, with the caller's credentials.
    Node(Nodes),
    /// Any web server.
    Web(reqwest::Client, String),
}

impl Source {
    /// Opens a directory, a bucket or a URL. A web server needs a certificate of `ca_pem`, or of the system's authorities.
    ///
    /// # Errors
    /// The location is none of these.
    pub fn open(location: &str, ca_pem: Option<&[u8]>) -> Result<Source, FileError> {
        if !location.starts_with("http") || !location.contains("://") {
            return Archive::open(location).map(Source::Archive);
        }
        outbound::parse_url(location)
            .ok_or_else(|| FileError::at("--from", format_args!("not {}", outbound::URL_RULE)))?;
        let client = outbound::client(ca_pem, Duration::from_secs(30))
            .map_err(|error| FileError::at("--ca", error))?;
        Ok(Source::Web(client, location.trim_end_matches('/').to_owned()))
    }

    /// Reads a file; `None` if it is missing.
    async fn get(&self, file: &str) -> Result<Option<Bytes>> {
        match self {
            Source::Archive(archive) => archive.get(file).await,
            Source::Node(nodes) => {
                match nodes.get(&nodes.endpoints()[0], &format!("/audit/{file}")).await {
                    Err(error) if error.code() == Some(Code::Unimplemented) => Ok(None),
                    got => Ok(Some(got?)),
                }
            }
            Source::Web(client, base) => {
                let answer = outbound::send(client.get(format!("{base}/{file}"))).await;
                let answer = answer
                    .map_err(|error| BackupError::Archive(format!("{base}/{file}: {error}")))?;
                match answer.status.as_u16() {
                    200 => Ok(Some(answer.body.into())),
                    404 => Ok(None),
                    401 | 403 => Err(BackupError::Refused(format!(
                        "{base} is not public; name an operator's certificate, or a login"
                    ))),
                    _ => Err(BackupError::Archive(format!(
                        "{base}/{file}: the server answered {}",
                        answer.status
                    ))),
                }
            }
        }
    }

    async fn expect(&self, file: &str) -> Result<Bytes> {
        self.get(file).await?.ok_or_else(|| BackupError::damaged(file, "it is missing"))
    }

    /// Reads the newest index. It must name `key`, if the caller knows it.
    ///
    /// # Errors
    /// The index is missing, altered, or of another log.
    pub async fn index(&self, key: Option<&Verifier>) -> Result<Index> {
        let mut index = open_index("index", &self.expect("index").await?, key)?;
        if matches!(self, Source::Node(_)) {
            return Ok(index);
        }
        loop {
            let file = next_index_file(&index);
            let next = match self.get(&file).await {
                Ok(Some(note)) => open_index(&file, &note, Some(&index.key))?,
                Ok(None) => break,
                // A node has no such file, and tells that only to auditors.
                Err(BackupError::Refused(_)) if matches!(self, Source::Web(..)) => break,
                Err(error) => return Err(error),
            };
            if next.logs <= index.logs {
                return Err(BackupError::damaged(&file, "it adds no log"));
            }
            index = next;
        }
        Ok(index)
    }

    /// Reads the newest checkpoint of a group.
    ///
    /// # Errors
    /// It is missing, or not signed by the key.
    pub async fn log(&self, key: &Verifier, group: GroupId) -> Result<Log<'_>> {
        let file = format!("{group}/checkpoint");
        let note = String::from_utf8_lossy(&self.expect(&file).await?).into_owned();
        let checkpoint = open_checkpoint(&note, key, group)
            .map_err(|problem| BackupError::damaged(&file, problem))?;
        Ok(Log { source: self, key: key.clone(), checkpoint, note })
    }
}

/// The file of the index that follows this one in an export, where no index is replaced.
fn next_index_file(index: &Index) -> String {
    format!("index-after-{}", index.logs)
}

fn open_index(file: &str, note: &[u8], key: Option<&Verifier>) -> Result<Index> {
    let index = Index::open(&String::from_utf8_lossy(note))
        .map_err(|error| BackupError::damaged(file, error.to_string()))?;
    if key.is_some_and(|key| *key != index.key) {
        return Err(BackupError::damaged(file, format!("it names another key: {}", index.key)));
    }
    Ok(index)
}

fn open_checkpoint(note: &str, key: &Verifier, group: GroupId) -> Result<Checkpoint, String> {
    let checkpoint = Checkpoint::open(note, key).map_err(|error| error.to_string())?;
    if checkpoint.group == group {
        Ok(checkpoint)
    } else {
        Err(format!("it belongs to group {}", checkpoint.group))
    }
}

/// The log of one group, up to a checkpoint.
pub struct Log<'a> {
    source: &'a Source,
    key: Verifier,
    /// The checkpoint.
    pub checkpoint: Checkpoint,
    /// The checkpoint with its signatures.
    pub note: String,
}

/// Gives the hash of a complete subtree, or names the tile that has to be read first.
type Subtrees<'a> = &'a dyn Fn(u32, u64) -> Result<TreeHash, Option<Tile>>;

impl Log<'_> {
    fn file(&self, tile: Tile) -> String {
        format!("{}/{tile}", self.checkpoint.group)
    }

    /// Runs a computation on the tree, and reads the tiles that it needs.
    async fn compute<T>(
        &self,
        computation: impl Fn(Subtrees<'_>) -> Result<T, Option<Tile>>,
    ) -> Result<T> {
        let mut tiles = BTreeMap::<Tile, Vec<TreeHash>>::new();
        loop {
            let needed = computation(&|height, index| {
                let (count, first) = (1_usize << (height % HEIGHT), index << (height % HEIGHT));
                let tile =
                    Tile::of(Some((height / HEIGHT) as u8), first / WIDTH, self.checkpoint.size)
                        .ok_or(None)?;
                let hashes = tiles.get(&tile).ok_or(Some(tile))?;
                let start = (first % WIDTH) as usize;
                hashes.get(start..start + count).map(tile::subtree).ok_or(None)
            });
            match needed {
                Ok(result) => return Ok(result),
                Err(Some(tile)) => drop(
                    tiles.insert(tile, tile::hashes(&self.source.expect(&self.file(tile)).await?)),
                ),
                Err(None) => {
                    let folder = format!("{}/tile", self.checkpoint.group);
                    return Err(BackupError::damaged(&folder, "a tile is too short"));
                }
            }
        }
    }

    /// Whether this log begins with the leaves of an earlier checkpoint.
    async fn extends(&self, earlier: &Checkpoint) -> Result<bool> {
        Ok(earlier.size <= self.checkpoint.size
            && self.compute(|subtrees| tree_hash(subtrees, earlier.size)).await? == earlier.root)
    }

    /// The leaves from `first` to the end of its bundle; none at the end of the log. They are not verified.
    ///
    /// # Errors
    /// The bundle cannot be read, or has something else than leaves.
    pub async fn leaves(&self, first: u64) -> Result<Vec<AuditRecord>> {
        let Some(tile) = Tile::of(None, first / WIDTH, self.checkpoint.size)
            .filter(|_| first < self.checkpoint.size)
        else {
            return Ok(Vec::new());
        };
        let (file, bundle) = (self.file(tile), self.source.expect(&self.file(tile)).await?);
        let leaves: Vec<_> = tile::leaves(&bundle)
            .into_iter()
            .map_while(|leaf| AuditRecord::parse(leaf).ok())
            .collect();
        if !leaves.iter().map(|leaf| leaf.number).eq(tile.range()) {
            let damage = "it does not have its leaves; run `holdfast audit verify`";
            return Err(BackupError::damaged(&file, damage));
        }
        Ok(leaves.into_iter().skip((first % WIDTH) as usize).collect())
    }

    /// Builds and verifies the inclusion proof of a leaf.
    ///
    /// # Errors
    /// The log has no such leaf, or its files do not match the checkpoint.
    pub async fn prove(&self, index: u64) -> Result<Proof> {
        let Checkpoint { group, size, .. } = self.checkpoint;
        let leaf = self.leaves(index).await?.into_iter().next().ok_or_else(|| {
            BackupError::Refused(format!("the log of group {group} has only {size} leaves"))
        })?;
        let path = self
            .compute(|subtrees| inclusion_proof(subtrees, index, size))
            .await?
            .unwrap_or_default();
        let proof = Proof {
            leaf: leaf.encode(),
            opening: String::new(),
            index,
            path,
            checkpoint: self.note.clone(),
        };
        proof
            .verify(&self.key, &[])
            .map_err(|error| BackupError::damaged(&format!("{group}/tile"), error.to_string()))?;
        Ok(proof)
    }
}

#[cfg(test)]
mod tests;
