//! Reads audit leaves from a group's state, or from an export if they have expired.
//!
//! The state keeps the hash of each entry bundle, so a changed export is noticed and never served.

use std::sync::OnceLock;

use audit::tile::{self, HEIGHT, Tile, WIDTH};
use bytes::Bytes;
use futures::future::BoxFuture;
use store::{Fault, Reader};
use types::TreeHash;
use types::tree::leaf_hash;

use crate::error::{Code, Result, ServiceError};

/// With a file of this name in an export, the operator declares the leaves that no export has as lost.
const LOST: &str = "lost";

/// Reads a file of one export; `None` if it is missing.
pub type ReadExport =
    Box<dyn Fn(String) -> BoxFuture<'static, Result<Option<Bytes>, String>> + Send + Sync>;

/// The exports that a node's settings name. A higher layer knows how to read archives, and sets these at the start.
#[derive(Default)]
pub struct Exports {
    /// The export that the cluster writes.
    pub current: OnceLock<ReadExport>,
    /// The exports from before a restore, or a change of the place.
    pub earlier: OnceLock<Vec<ReadExport>>,
}

/// The leaves of one entry bundle.
pub(super) struct Bundle {
    leaves: Vec<Vec<u8>>,
}

impl Bundle {
    fn hashes(&self) -> Vec<TreeHash> {
        self.leaves.iter().map(|leaf| leaf_hash(leaf)).collect()
    }

    /// The content of the entry bundle, or of the tile with its hashes.
    pub(super) fn file(&self, tile: Tile) -> Vec<u8> {
        let leaves = &self.leaves[..self.leaves.len().min(tile.width as usize)];
        match tile.level {
            None => tile::bundle(leaves),
            Some(_) => leaves.iter().flat_map(|leaf| *leaf_hash(leaf).as_bytes()).collect(),
        }
    }
}

impl Exports {
    /// The entry bundle with this leaf.
    ///
    /// Fails with `not_found` only if the operator has declared the loss. An empty place may just be unmounted.
    pub(super) async fn bundle(&self, reader: &Reader, leaf: u64) -> Result<Bundle> {
        let index = leaf / WIDTH;
        let tile = Tile { level: None, index, width: WIDTH };
        if leaf >= reader.audit_start()? {
            return Ok(Bundle { leaves: reader.audit_leaves(tile.range())? });
        }
        let (file, expected) =
            (format!("{}/{tile}", reader.group()), reader.audit_subtrees()(HEIGHT, index)?);
        let earlier = self.earlier.get().map_or(&[][..], Vec::as_slice);
        let (mut is_declared, mut have_all_answered) = (false, true);
        for read in self.current.get().into_iter().chain(earlier) {
            match read(file.clone()).await {
                Ok(Some(bytes)) => {
                    let leaves = tile::leaves(&bytes).into_iter().take(WIDTH as usize);
                    let bundle = Bundle { leaves: leaves.map(Vec::from).collect() };
                    let hashes = bundle.hashes();
                    if hashes.len() as u64 == WIDTH && tile::subtree(&hashes) == expected {
                        return Ok(bundle);
                    }
                    tracing::error!(file, "an export has other audit leaves than this log had");
                }
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(file, error, "expired audit leaves cannot be read");
                    have_all_answered = false;
                }
            }
            is_declared |= matches!(read(LOST.to_owned()).await, Ok(Some(_)));
        }
        Err(match is_declared && have_all_answered {
            true => ServiceError::rejected(
                Code::NotFound,
                "these audit leaves have expired, and no export has them",
            ),
            false => ServiceError::Unavailable(
                "these audit leaves have expired, and this node cannot read them from an export; an operator must \
                 check audit.export_to and audit.earlier_exports",
            ),
        })
    }

    /// Some leaves from this one on; none at the end of the log.
    pub(super) async fn leaves_from(&self, reader: &Reader, first: u64) -> Result<Vec<Vec<u8>>> {
        if first >= reader.audit_start()? {
            return Ok(reader.audit_leaves(first..first.saturating_add(WIDTH / 4))?);
        }
        Ok(self.bundle(reader, first).await?.leaves.split_off((first % WIDTH) as usize))
    }

    /// Gives the hashes of the subtrees that a proof about this leaf needs.
    pub(super) async fn subtrees_around<'a>(
        &self,
        reader: &'a Reader,
        leaf: u64,
    ) -> Result<impl Fn(u32, u64) -> Result<TreeHash, Fault> + use<'a>> {
        let is_expired = leaf < reader.audit_start()?;
        let expired =
            if is_expired { Some(self.bundle(reader, leaf).await?.hashes()) } else { None };
        Ok(move |level: u32, index: u64| match &expired {
            Some(hashes) if level < HEIGHT && (index << level) / WIDTH == leaf / WIDTH => {
                Ok(tile::subtree(&hashes[((index << level) % WIDTH) as usize..][..1 << level]))
            }
            _ => reader.audit_subtrees()(level, index),
        })
    }
}
