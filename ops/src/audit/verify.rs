//! Verifies every leaf, tile and checkpoint of a log, and says which leaves are wrong.

use std::collections::BTreeSet;
use std::ops::Range;

use audit::checkpoint::{Checkpoint, Index};
use audit::tile::{self, Tile, WIDTH};
use audit::{AuditRecord, Verifier};
use futures::{FutureExt, StreamExt, stream};
use serde::Serialize;
use types::tree::leaf_hash;
use types::{Frontier, GroupId, TreeHash};

use super::{Result, Source, open_checkpoint};

/// A checkpoint gets 100,000 versions a year.
const READS_AT_ONCE: usize = 16;

/// How a log differs from its checkpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// Leaves, hashes or a checkpoint are not those that were signed.
    Changed,
    /// They are not there.
    Missing,
    /// Leaves are in another place.
    Reordered,
    /// The key has signed two histories that contradict each other.
    Forked,
    /// A bucket has versions of a file that differ.
    Replaced,
    /// A bucket has a delete marker for a file.
    Deleted,
}

/// One difference.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Its kind.
    pub kind: Kind,
    /// The log.
    pub group: u32,
    /// The leaves among which it is; empty for a checkpoint.
    pub leaves: Range<u64>,
    /// The file in which it shows.
    pub file: String,
}

/// The result of a verification.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Verified {
    /// Number of leaves in all logs.
    pub leaves: u64,
    /// Number of checkpoints that were compared with them.
    pub checkpoints: usize,
    /// Empty if the log is intact.
    pub findings: Vec<Finding>,
}

/// Verifies all logs of the index. Each must extend its checkpoints in `against`, and its newest one must have the
/// cosignatures of all cosigners.
///
/// # Errors
/// The source cannot be read.
pub async fn verify(
    source: &Source,
    index: &Index,
    against: &[Checkpoint],
    cosigners: &[Verifier],
) -> Result<Verified> {
    let mut verified = Verified::default();
    // An old index must not hide a log that the auditor has seen.
    let seen = against.iter().map(|known| known.group);
    for group in BTreeSet::from_iter((0..index.logs).map(GroupId).chain(seen)) {
        let mut check = Check { source, group, verified: &mut verified };
        // First, because an export may grow meanwhile.
        let hidden = check.versions(&format!("{group}/"), &index.key).await?;
        let mut checkpoints = check.checkpoints(&index.key, cosigners).await?;
        let newest = checkpoints.iter().map(|(known, _)| *known).max_by_key(|known| known.size);
        if group == GroupId::SYSTEM {
            check.versions("index", &index.key).await?;
        }
        checkpoints.extend(hidden);
        let given = against.iter().filter(|known| known.group == group);
        checkpoints.extend(given.map(|known| (*known, "--against".to_owned())));
        checkpoints.sort_by_key(|(checkpoint, _)| checkpoint.size);
        if let Some(newest) = newest {
            check.log(newest, &checkpoints).await?;
        }
    }
    Ok(verified)
}

struct Check<'a> {
    source: &'a Source,
    group: GroupId,
    verified: &'a mut Verified,
}

impl Check<'_> {
    fn report(&mut self, kind: Kind, leaves: Range<u64>, file: &str) {
        match self.verified.findings.last_mut() {
            Some(last)
                if (last.kind, &*last.file, last.leaves.end) == (kind, file, leaves.start) =>
            {
                last.leaves.end = leaves.end
            }
            _ => self.verified.findings.push(Finding {
                kind,
                group: self.group.0,
                leaves,
                file: file.to_owned(),
            }),
        }
    }

    /// The valid checkpoints, with their files.
    async fn checkpoints(
        &mut self,
        key: &Verifier,
        cosigners: &[Verifier],
    ) -> Result<Vec<(Checkpoint, String)>> {
        let (group, mut valid) = (self.group, Vec::new());
        let mut files = vec![format!("{group}/checkpoint")];
        if let Source::Archive(archive) = self.source {
            let names = archive.list(&format!("{group}/checkpoints")).await?;
            files.extend(names.iter().map(|name| format!("{group}/checkpoints/{name}")));
        }
        for (n, file) in files.into_iter().enumerate() {
            let Some(note) = self.source.get(&file).await? else {
                self.report(Kind::Missing, 0..0, &file);
                continue;
            };
            let note = String::from_utf8_lossy(&note);
            let Ok(checkpoint) = open_checkpoint(&note, key, group) else {
                self.report(Kind::Changed, 0..0, &file);
                continue;
            };
            for cosigner in
                cosigners.iter().filter(|cosigner| n == 0 && cosigner.open(&note).is_err())
            {
                let missing = format!("{file}: the cosignature of {}", cosigner.name());
                self.report(Kind::Missing, 0..0, &missing);
            }
            valid.push((checkpoint, file));
        }
        Ok(valid)
    }

    /// Checks all versions of the files whose names begin with `start`. Object Lock protects versions, not names: a new
    /// version or a delete marker hides a file. Returns the checkpoints in files that have several versions.
    async fn versions(&mut self, start: &str, key: &Verifier) -> Result<Vec<(Checkpoint, String)>> {
        let (mut checkpoints, Source::Archive(archive)) = (Vec::new(), self.source) else {
            return Ok(Vec::new());
        };
        for (file, versions) in archive.versions(start).await? {
            if versions.contains(&None) {
                self.report(Kind::Deleted, 0..0, &file);
            }
            let (is_checkpoint, mut first) = (file.contains("/checkpoint"), None);
            let hidden = versions.iter().flatten().filter(|_| versions.len() > 1);
            let reads = Vec::from_iter(hidden.map(|version| {
                archive.get_version(&file, Some(version.clone())).map(move |read| (version, read))
            }));
            let mut reads = stream::iter(reads).buffered(READS_AT_ONCE);
            while let Some((version, content)) = reads.next().await {
                let content = content?.unwrap_or_default();
                if is_checkpoint {
                    let name = format!("{file}, version {version}");
                    match open_checkpoint(&String::from_utf8_lossy(&content), key, self.group) {
                        Ok(checkpoint) => checkpoints.push((checkpoint, name)),
                        Err(_) => self.report(Kind::Replaced, 0..0, &name),
                    }
                } else if *first.get_or_insert_with(|| content.clone()) != content {
                    self.report(Kind::Replaced, 0..0, &file);
                }
            }
        }
        Ok(checkpoints)
    }

    /// `checkpoints` ascend by size.
    async fn log(
        &mut self,
        newest: Checkpoint,
        checkpoints: &[(Checkpoint, String)],
    ) -> Result<()> {
        self.verified.leaves += newest.size;
        self.verified.checkpoints += checkpoints.len();
        // The root at the size of each checkpoint, as long as no hash is lost.
        let (mut tree, mut roots, mut above) = (Frontier::EMPTY, Vec::new(), Vec::new());
        let mut note_roots = |tree: &Frontier| {
            while checkpoints
                .get(roots.len())
                .is_some_and(|(checkpoint, _)| checkpoint.size == tree.size())
            {
                roots.push(tree.root());
            }
        };
        note_roots(&tree);
        for bundle in (0..).map_while(|index| Tile::of(None, index, newest.size)) {
            let hashes = self.bundle(bundle).await?;
            if hashes.len() as u64 == bundle.width && tree.size() == bundle.range().start {
                above.extend((bundle.width == WIDTH).then(|| tile::subtree(&hashes)));
                for hash in hashes {
                    tree.append_hash(hash);
                    note_roots(&tree);
                }
            }
        }
        if tree.size() == newest.size {
            self.upper_tiles(newest.size, above).await?;
        }
        let is_intact = tree.size() == newest.size
            && checkpoints
                .iter()
                .zip(&roots)
                .any(|((known, _), root)| known.size == newest.size && known.root == *root);
        let mut agreed = 0;
        for ((checkpoint, file), root) in checkpoints.iter().zip(roots) {
            if checkpoint.root == root {
                agreed = checkpoint.size;
            } else if is_intact {
                self.report(Kind::Forked, 0..checkpoint.size, file);
            } else {
                self.report(Kind::Changed, agreed..checkpoint.size, file);
                break;
            }
        }
        if let Some((longest, file)) =
            checkpoints.last().filter(|(longest, _)| longest.size > newest.size)
        {
            self.report(Kind::Missing, newest.size..longest.size, file);
        }
        Ok(())
    }

    /// Compares a bundle with its hashes. Returns the hashes, from either file.
    async fn bundle(&mut self, bundle: Tile) -> Result<Vec<TreeHash>> {
        let [file, hash_file] = [bundle, Tile { level: Some(0), ..bundle }]
            .map(|tile| format!("{}/{tile}", self.group));
        let (content, stored) =
            tokio::try_join!(self.source.get(&file), self.source.get(&hash_file))?;
        let leaves = tile::leaves(content.as_deref().unwrap_or_default());
        let found: Vec<_> = leaves.iter().map(|leaf| leaf_hash(leaf)).collect();
        let numbers: Vec<_> =
            leaves.iter().map(|leaf| Some(AuditRecord::parse(leaf).ok()?.number)).collect();
        let hashes = match stored {
            Some(stored) if stored.len() as u64 == bundle.width * 32 => tile::hashes(&stored),
            stored => {
                let kind = if stored.is_some() { Kind::Changed } else { Kind::Missing };
                self.report(kind, bundle.range(), &hash_file);
                found.clone()
            }
        };
        let is_short = (leaves.len() as u64) < bundle.width;
        for (at, number) in bundle.range().enumerate() {
            let place = numbers.iter().position(|found| *found == Some(number));
            let kind = match place {
                None if is_short => Kind::Missing,
                Some(place) if found.get(place) == hashes.get(at) && (place == at || is_short) => {
                    continue;
                }
                Some(place) if place != at && hashes.contains(&found[place]) => Kind::Reordered,
                _ => Kind::Changed,
            };
            self.report(kind, number..number + 1, &file);
        }
        if leaves.len() as u64 > bundle.width {
            self.report(Kind::Changed, bundle.range(), &file);
        }
        Ok(hashes)
    }

    /// Compares the tiles above level 0 with the hashes of the full tiles below them.
    async fn upper_tiles(&mut self, size: u64, mut hashes: Vec<TreeHash>) -> Result<()> {
        let (mut level, mut span) = (1, WIDTH);
        while !hashes.is_empty() {
            for (tile, expected) in (0..)
                .map_while(|index| Tile::of(Some(level), index, size))
                .zip(hashes.chunks(WIDTH as usize))
            {
                let (file, Range { start, end }) = (format!("{}/{tile}", self.group), tile.range());
                match self.source.get(&file).await? {
                    None => self.report(Kind::Missing, start * span..end * span, &file),
                    Some(stored) if stored.len() != expected.len() * 32 => {
                        self.report(Kind::Changed, start * span..end * span, &file)
                    }
                    Some(stored) => {
                        for (at, _) in (start..)
                            .zip(tile::hashes(&stored).iter().zip(expected))
                            .filter(|(_, (stored, expected))| stored != expected)
                        {
                            self.report(Kind::Changed, at * span..(at + 1) * span, &file);
                        }
                    }
                }
            }
            level += 1;
            span = span.saturating_mul(WIDTH);
            hashes = hashes.chunks_exact(WIDTH as usize).map(tile::subtree).collect();
        }
        Ok(())
    }
}
