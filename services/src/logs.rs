//! The audit log in its public formats: checkpoints, tiles and inclusion proofs.
//!
//! All of them are computed from the replicated tree when they are asked for, so pushes pay nothing for them. The
//! leader of a group answers, from a linearizable state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use audit::checkpoint::{Checkpoint, Index};
use audit::proof::Proof;
use audit::tile::{HEIGHT, Tile};
use audit::{AuditRecord, NoteSigner, activity};
use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use proto::peer::task_request::Task;
use proto::peer::{File, LeafPlace};
use store::Reader;
use types::tree::inclusion_proof;
use types::{GroupId, TreeHash};

use crate::context::Context;
use crate::error::{Code, Result, ServiceError};
use crate::keys::Keys;

mod cosigner;
mod expiry;
mod exports;

pub use cosigner::Cosigner;
pub use exports::{Exports, ReadExport};

/// Time for which a cosigned checkpoint is served, so that readers cannot flood the cosigners.
const COSIGNED_FRESH: Duration = Duration::from_secs(1);
/// Most leaves between the proposal of an action and its own.
const SEARCH_MAX: u64 = 1 << 20;

/// Validated settings of the audit log.
#[derive(Clone, Debug, Default)]
pub struct LogPolicy {
    /// Whether it is served without credentials.
    pub is_public: bool,
    /// The servers that are asked to cosign checkpoints.
    pub cosigners: Vec<Cosigner>,
}

/// The last cosigned checkpoint of a group. Locked while the cosigners are asked.
type LastCosigned = Arc<tokio::sync::Mutex<Option<Cosigned>>>;

struct Cosigned {
    checkpoint: Checkpoint,
    note: String,
    time: Instant,
    has_all_cosigners: bool,
}

fn not_found(what: &str) -> ServiceError {
    ServiceError::rejected(Code::NotFound, format!("the audit log has no such {what}"))
}

/// Signs checkpoints of the audit log, and computes its tiles and proofs.
pub struct AuditLog {
    cx: Arc<Context>,
    keys: Arc<Keys>,
    policy: LogPolicy,
    /// The places of the leaves that have expired.
    pub exports: Exports,
    cosigned: Mutex<BTreeMap<GroupId, LastCosigned>>,
}

impl AuditLog {
    pub(crate) fn new(cx: Arc<Context>, keys: Arc<Keys>, policy: LogPolicy) -> Self {
        Self { cx, keys, policy, exports: Exports::default(), cosigned: Mutex::default() }
    }

    /// Whether the log is served without credentials.
    pub fn is_public(&self) -> bool {
        self.policy.is_public
    }

    pub(crate) async fn log_signer(&self) -> Result<NoteSigner> {
        let root = self.keys.root_key().await?;
        let cluster = self.cx.cluster()?;
        Ok(root.log_signer(&format!("{}/audit/{cluster}", self.cx.trust_domain), &cluster))
    }

    /// The file at a path below `/audit/`.
    pub async fn log_file(&self, path: &str) -> Result<Bytes> {
        if path == "index" {
            // Without a majority, the index of this node still tells the key.
            let _ = self.cx.wallet_groups().await;
            return Ok(
                Index::sign(&self.log_signer().await?, self.cx.node.groups().len() as u32).into()
            );
        }
        let (group, path) = path.split_once('/').ok_or_else(|| not_found("file"))?;
        let is_named = |known: &GroupId| known.to_string() == group;
        let group = match self.cx.node.groups().into_iter().find(is_named) {
            Some(known) => known,
            None => self
                .cx
                .wallet_groups()
                .await?
                .into_iter()
                .find(is_named)
                .ok_or_else(|| not_found("group"))?,
        };
        let here = self.log_file_here(group, path);
        Ok(self.cx.at_group(group, Task::LogFile(path.to_owned()), here).await?.content)
    }

    pub(crate) async fn log_file_here(&self, group: GroupId, path: &str) -> Result<File> {
        if path == "checkpoint" {
            return Ok(File { content: self.cosigned_checkpoint(group, 0).await?.2.into() });
        }
        let tile = Tile::parse(path).ok_or_else(|| not_found("file"))?;
        let reader = self.cx.read(group).await?;
        if Tile::of(tile.level, tile.index, reader.audit_size()?)
            .is_none_or(|known| known.width < tile.width)
        {
            return Err(not_found("tile yet"));
        }
        let content = match tile.level {
            None | Some(0) => self.exports.bundle(&reader, tile.range().start).await?.file(tile),
            Some(level) => {
                let hashes = reader.audit_hashes(level * HEIGHT as u8, tile.range())?;
                hashes.iter().flat_map(|hash| *hash.as_bytes()).collect()
            }
        };
        Ok(File { content: content.into() })
    }

    /// A checkpoint of at least `size_min` leaves, with the signatures of the cosigners that answer. Returns the
    /// state that has it, its size, and the note.
    async fn cosigned_checkpoint(
        &self,
        group: GroupId,
        size_min: u64,
    ) -> Result<(Reader, u64, String)> {
        let signer = self.log_signer().await?;
        let last = Arc::clone(self.cosigned.lock().entry(group).or_default());
        let mut last = last.lock().await;
        let cosigners = &self.policy.cosigners;
        let reader = self.cx.read(group).await?;
        let checkpoint = checkpoint_of(&reader)?;
        let size_min = size_min.max(reader.audit_start()?);
        let is_usable = |known: &&Cosigned| {
            known.has_all_cosigners && known.checkpoint == checkpoint
                || !cosigners.is_empty()
                    && known.time.elapsed() < COSIGNED_FRESH
                    && known.checkpoint.size >= size_min
        };
        if let Some(known) = last.as_ref().filter(is_usable) {
            return Ok((reader, known.checkpoint.size, known.note.clone()));
        }
        let note = checkpoint.sign(&signer);
        let old = last.as_ref().map_or(0, |last| last.checkpoint.size);
        let text = checkpoint.text(signer.verifier());
        let lines = join_all(cosigners.iter().map(|cosigner| {
            cosigner.cosign(&reader, &self.exports, old, &checkpoint, &text, &note)
        }))
        .await;
        let mut cosigned =
            Cosigned { checkpoint, note, time: Instant::now(), has_all_cosigners: true };
        for (cosigner, line) in cosigners.iter().zip(lines) {
            cosigned.note += &line.unwrap_or_else(|error| {
                tracing::warn!(witness = cosigner.key.name(), %group, error, "a cosigner has not cosigned");
                self.cx.metrics.cosigner_failures.inc();
                cosigned.has_all_cosigners = false;
                String::new()
            });
        }
        Ok((reader, checkpoint.size, last.insert(cosigned).note.clone()))
    }

    /// The proof of a leaf in any group, with cosignatures.
    pub(crate) async fn prove(&self, place: LeafPlace) -> Result<Proof> {
        let here = self.prove_here(place.clone());
        let file = self.cx.at_group(GroupId(place.group), Task::Prove(place), here).await?;
        Proof::parse(&String::from_utf8_lossy(&file.content))
            .map_err(|error| ServiceError::broken("read the proof of another node", &error))
    }

    /// Without an opening, proves the leaf at exactly this place.
    pub(crate) async fn prove_here(&self, place: LeafPlace) -> Result<File> {
        let group = GroupId(place.group);
        let reader = self.cx.read(group).await?;
        let (index, leaf) = self.find_leaf(&reader, &place).await?;
        let (reader, size, checkpoint) =
            self.cosigned_checkpoint(group, index.saturating_add(1)).await?;
        let path = self.path_of(&reader, index, size).await?;
        let proof = Proof { leaf, opening: place.opening, index, path, checkpoint };
        Ok(File { content: proof.to_string().into() })
    }

    /// The proof of a recent leaf in this state, without waiting for cosigners.
    pub(crate) async fn prove_at_once(
        &self,
        reader: &Reader,
        signer: &NoteSigner,
        place: LeafPlace,
    ) -> Result<Proof> {
        let checkpoint = checkpoint_of(reader)?;
        let (index, leaf) = self.find_leaf(reader, &place).await?;
        let path = self.path_of(reader, index, checkpoint.size).await?;
        Ok(Proof { leaf, opening: place.opening, index, path, checkpoint: checkpoint.sign(signer) })
    }

    /// Returns the number of a leaf, and its bytes.
    async fn find_leaf(&self, reader: &Reader, place: &LeafPlace) -> Result<(u64, Vec<u8>)> {
        let token = activity::token(&place.opening);
        let mut number = place.from;
        while number - place.from < SEARCH_MAX {
            let leaves = self.exports.leaves_from(reader, number).await?;
            if leaves.is_empty() {
                break;
            }
            for leaf in leaves {
                if place.opening.is_empty()
                    || AuditRecord::parse(&leaf).is_ok_and(|leaf| leaf.token == token)
                {
                    return Ok((number, leaf));
                }
                number += 1;
            }
            tokio::task::yield_now().await;
        }
        Err(not_found("action"))
    }

    async fn path_of(&self, reader: &Reader, index: u64, size: u64) -> Result<Vec<TreeHash>> {
        let subtrees = self.exports.subtrees_around(reader, index).await?;
        inclusion_proof(subtrees, index, size)?.ok_or_else(|| not_found("leaf"))
    }
}

fn checkpoint_of(reader: &Reader) -> Result<Checkpoint> {
    let size = reader.audit_size()?;
    Ok(Checkpoint {
        group: reader.group(),
        size,
        root: reader.audit_root(size)?.ok_or(ServiceError::Broken)?,
    })
}
