//! RFC 6962 Merkle trees, for the history of a wallet's heads and for the audit log.
//!
//! A leaf is `SHA-256(00 ‖ data)`, a node `SHA-256(01 ‖ left ‖ right)`, and the empty tree `SHA-256()`. A
//! [`Frontier`] has one hash for each bit set in the tree's size, which is enough to append leaves and to
//! compute the root. Proofs are built from stored hashes of complete subtrees, and verified by the algorithms
//! of RFC 9162, sections 2.1.3.2 and 2.1.4.2.
//!
//! A `subtree` argument is a function of `level` and `index`. It returns the hash over the `2^level` leaves that
//! start at leaf `index * 2^level`.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::hash::sha256;
use crate::ids::{HeadHash, TreeHash};

/// Hash of a leaf.
pub fn leaf_hash(data: &[u8]) -> TreeHash {
    TreeHash::from_bytes(sha256([&[0][..], data]))
}

/// Hash of an inner node.
pub fn node_hash(left: &TreeHash, right: &TreeHash) -> TreeHash {
    TreeHash::from_bytes(sha256([&[1][..], left.as_bytes(), right.as_bytes()]))
}

/// Hash of the empty tree.
pub fn empty_hash() -> TreeHash {
    TreeHash::from_bytes(sha256([]))
}

/// Right edge of a tree: enough to append leaves and to compute the root.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "FrontierParts")]
pub struct Frontier {
    size: u64,
    /// Hashes of the complete subtrees, largest first.
    peaks: Vec<TreeHash>,
}

/// Deserialised frontier, before validation.
#[derive(Deserialize)]
struct FrontierParts {
    size: u64,
    peaks: Vec<TreeHash>,
}

/// The number of hashes does not match the bits set in the size, or the size is too large.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a tree's frontier has one hash for each bit set in its size; this one has another number")]
pub struct FrontierError;

impl Frontier {
    /// The empty tree.
    pub const EMPTY: Self = Self { size: 0, peaks: Vec::new() };

    /// Maximum number of leaves in a deserialised frontier, so that it can still grow.
    const READ_MAX: u64 = 1 << 62;

    /// Creates a frontier of `size` leaves from the hashes of its complete subtrees, largest first.
    pub fn from_parts(size: u64, peaks: Vec<TreeHash>) -> Result<Self, FrontierError> {
        if size <= Self::READ_MAX && peaks.len() == size.count_ones() as usize {
            Ok(Self { size, peaks })
        } else {
            Err(FrontierError)
        }
    }

    /// Number of leaves.
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// Hashes of the complete subtrees, largest first.
    pub fn peaks(&self) -> &[TreeHash] {
        &self.peaks
    }

    /// Appends a leaf with this data.
    pub fn append(&mut self, data: &[u8]) {
        self.append_hash(leaf_hash(data));
    }

    /// Appends a leaf with this hash.
    pub fn append_hash(&mut self, leaf: TreeHash) {
        self.append_subtree(0, leaf);
    }

    /// Appends a complete subtree of `2^level` leaves. The size must be a multiple of that.
    pub(crate) fn append_subtree(&mut self, level: u32, hash: TreeHash) {
        // Each carry of the increment joins two subtrees of equal size.
        let carries = (self.size >> level).trailing_ones();
        let joined = (0..carries).fold(hash, |right, _| match self.peaks.pop() {
            Some(left) => node_hash(&left, &right),
            None => right,
        });
        self.peaks.push(joined);
        self.size += 1 << level;
    }

    /// Appends head hashes as leaves of a wallet's history.
    pub fn append_heads<'a>(&mut self, heads: impl IntoIterator<Item = &'a HeadHash>) {
        for head in heads {
            self.append(head.as_bytes());
        }
    }

    /// Root hash of the tree.
    pub fn root(&self) -> TreeHash {
        let Some((last, before)) = self.peaks.split_last() else {
            return empty_hash();
        };
        before.iter().rev().fold(*last, |right, left| node_hash(left, &right))
    }
}

impl TryFrom<FrontierParts> for Frontier {
    type Error = FrontierError;

    fn try_from(parts: FrontierParts) -> Result<Self, FrontierError> {
        Self::from_parts(parts.size, parts.peaks)
    }
}

/// Reason for refusing a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ProofRefused {
    #[error("the tree does not reach that far")]
    OutOfRange,
    #[error("the proof has the wrong length")]
    Length,
    #[error("the proof does not lead to the tree's hash")]
    Mismatch,
}

/// Root hash of the first `size` leaves.
pub fn tree_hash<E>(
    subtree: impl Fn(u32, u64) -> Result<TreeHash, E>,
    size: u64,
) -> Result<TreeHash, E> {
    if size == 0 { Ok(empty_hash()) } else { range_hash(&subtree, 0, size) }
}

/// PATH(index, D\[size\]) of RFC 6962, section 2.1.1: the sibling hashes from a leaf to the root. `None` if
/// the tree has no such leaf.
pub fn inclusion_proof<E>(
    subtree: impl Fn(u32, u64) -> Result<TreeHash, E>,
    index: u64,
    size: u64,
) -> Result<Option<Vec<TreeHash>>, E> {
    if index >= size {
        return Ok(None);
    }
    let mut proof = Vec::new();
    let (mut first, mut end) = (0, size);
    while end - first > 1 {
        let middle = first + split(end - first);
        if index < middle {
            proof.push(range_hash(&subtree, middle, end)?);
            end = middle;
        } else {
            proof.push(range_hash(&subtree, first, middle)?);
            first = middle;
        }
    }
    proof.reverse();
    Ok(Some(proof))
}

/// PROOF(old, D\[size\]) of RFC 6962, section 2.1.2: shows that the first `old` leaves are a prefix of the
/// tree. Empty if `old` is 0 or `size`; `None` if it is larger.
pub fn consistency_proof<E>(
    subtree: impl Fn(u32, u64) -> Result<TreeHash, E>,
    old: u64,
    size: u64,
) -> Result<Option<Vec<TreeHash>>, E> {
    if old > size {
        return Ok(None);
    }
    let mut proof = Vec::new();
    if old == 0 || old == size {
        return Ok(Some(proof));
    }
    let (mut first, mut end) = (0, size);
    while old != end {
        let middle = first + split(end - first);
        if old <= middle {
            proof.push(range_hash(&subtree, middle, end)?);
            end = middle;
        } else {
            proof.push(range_hash(&subtree, first, middle)?);
            first = middle;
        }
    }
    if first != 0 {
        // The old tree is not one complete subtree, so the proof contains the hash of its last one.
        proof.push(range_hash(&subtree, first, end)?);
    }
    proof.reverse();
    Ok(Some(proof))
}

/// Verifies an inclusion proof (RFC 9162, section 2.1.3.2).
pub fn verify_inclusion(
    leaf: &TreeHash,
    index: u64,
    size: u64,
    root: &TreeHash,
    proof: &[TreeHash],
) -> Result<(), ProofRefused> {
    if index >= size {
        return Err(ProofRefused::OutOfRange);
    }
    let mut hash = *leaf;
    climb(index, size - 1, proof, |sibling, is_left| {
        hash = if is_left { node_hash(sibling, &hash) } else { node_hash(&hash, sibling) };
    })?;
    if hash == *root { Ok(()) } else { Err(ProofRefused::Mismatch) }
}

/// Verifies a consistency proof (RFC 9162, section 2.1.4.2): the tree of `old_size` leaves with root hash
/// `old` is a prefix of the tree of `size` leaves with root hash `root`.
pub fn verify_consistency(
    old_size: u64,
    old: &TreeHash,
    size: u64,
    root: &TreeHash,
    proof: &[TreeHash],
) -> Result<(), ProofRefused> {
    if old_size > size {
        return Err(ProofRefused::OutOfRange);
    }
    if old_size == 0 || old_size == size {
        let same = if old_size == 0 { *old == empty_hash() } else { old == root };
        return match (proof.is_empty(), same) {
            (false, _) => Err(ProofRefused::Length),
            (true, false) => Err(ProofRefused::Mismatch),
            (true, true) => Ok(()),
        };
    }
    // If the old tree is one complete subtree, its hash is the first one and the proof omits it.
    let (first, rest) = if old_size.is_power_of_two() {
        (old, proof)
    } else {
        proof.split_first().ok_or(ProofRefused::Length)?
    };
    let skipped = (old_size - 1).trailing_ones();
    let (at, last) = (shift(old_size - 1, skipped), shift(size - 1, skipped));
    let (mut old_hash, mut new_hash) = (*first, *first);
    climb(at, last, rest, |sibling, is_left| {
        if is_left {
            old_hash = node_hash(sibling, &old_hash);
            new_hash = node_hash(sibling, &new_hash);
        } else {
            new_hash = node_hash(&new_hash, sibling);
        }
    })?;
    if old_hash == *old && new_hash == *root { Ok(()) } else { Err(ProofRefused::Mismatch) }
}

/// Walks from node `at` to the root of a tree whose last node on this level is `last`. `join` gets each sibling,
/// and whether it is on the left.
fn climb(
    mut at: u64,
    mut last: u64,
    siblings: &[TreeHash],
    mut join: impl FnMut(&TreeHash, bool),
) -> Result<(), ProofRefused> {
    for sibling in siblings {
        if last == 0 {
            return Err(ProofRefused::Length);
        }
        let is_left = at & 1 == 1 || at == last;
        join(sibling, is_left);
        // A node without a right sibling is its own parent, up to the level where it has a left one.
        let skipped = if is_left { at.trailing_zeros() } else { 0 };
        (at, last) = (shift(at, skipped + 1), shift(last, skipped + 1));
    }
    if last == 0 { Ok(()) } else { Err(ProofRefused::Length) }
}

/// Where RFC 6962 splits `len` leaves (at least two): the largest power of two below `len`.
const fn split(len: u64) -> u64 {
    1 << (len - 1).ilog2()
}

/// `value >> by`, also for `by = 64`.
fn shift(value: u64, by: u32) -> u64 {
    value.checked_shr(by).unwrap_or(0)
}

/// MTH over the leaves `first..end`, at least one. `first` must be a multiple of the subtree sizes.
fn range_hash<E>(
    subtree: &impl Fn(u32, u64) -> Result<TreeHash, E>,
    first: u64,
    end: u64,
) -> Result<TreeHash, E> {
    let len = end - first;
    if len.is_power_of_two() {
        let level = len.ilog2();
        return subtree(level, first >> level);
    }
    let middle = first + split(len);
    let right = range_hash(subtree, middle, end)?;
    Ok(node_hash(&range_hash(subtree, first, middle)?, &right))
}

#[cfg(test)]
mod tests;
