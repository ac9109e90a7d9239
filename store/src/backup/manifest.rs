//! Manifest of a backup: its groups and their layers.
//!
//! ```text
//! manifest = "HFbm" ‖ fmt 03 ‖ cluster 16 ‖ created u64 ‖ before 32 ‖ release length u8 ‖ release
//!            ‖ wallet groups u32 ‖ groups u32 × group ‖ first epoch u32 ‖ last epoch u32     big-endian
//! group    = header of its snapshot (group u32 ‖ position ‖ membership ‖ digest 32)
//!            ‖ rows u64 ‖ restored rows u64 ‖ digest of restored 32 ‖ digest of kept 32
//!            ‖ wallets u64 ‖ digest of heads 32 ‖ leaves u64 ‖ audit root 32 ‖ journal u64
//!            ‖ bytes u64 ‖ layers u8 × layer
//! unfinished backup = "HFbu" ‖ fmt 01 ‖ moves u64 ‖ manifest
//! ```
//!
//! `created` is in Unix milliseconds. `before` is the SHA-256 of the archive's newest manifest file then, 0 for
//! the first. The groups are 0, 1 and every wallet group, in order; a manifest that misses one does not
//! parse.
//!
//! In format 02, each group has the chunks of one [`Layer`] after `journal`. Format 01 also ends before the epochs. A
//! manifest has the oldest format that can express it, so earlier programs read as many backups as possible.

use types::ids::{ClusterId, GroupId};
use types::layout::{FormatError, Reader, Writer};

use super::layer::{read_chunks, write_chunks};
use super::{ChunkRef, GroupSummary, Layer};
use crate::rows::{EpochRange, JournalOffsets};
use crate::snapshot::SnapshotMeta;
use crate::snapshot::format::{read_meta, write_meta};

const MAGIC: &[u8; 4] = b"HFbm";
const UNFINISHED_MAGIC: &[u8; 4] = b"HFbu";
/// The first format with epochs.
const WITH_EPOCHS: u8 = 2;
/// The first format with layers, and the newest one.
const WITH_LAYERS: u8 = 3;
/// Most layers above a base. Deleted rows stay in the archive as long as their base.
const LAYERS_MAX: usize = 30;

/// A backup of a complete cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    pub cluster: ClusterId,
    /// When the backup began, in Unix milliseconds by the clock of the machine that took it.
    pub created_ms: u64,
    /// SHA-256 of the archive's newest manifest file when it began; 0 for the first.
    pub before: [u8; 32],
    /// The Holdfast release that took it, at most 255 bytes.
    pub release: String,
    /// Number of groups that hold wallets.
    pub wallet_groups: u32,
    /// Every group, by number.
    pub groups: Vec<GroupBackup>,
    /// The key epochs that its rows need; `None` below format level 7.
    pub epochs: Option<EpochRange>,
}

/// A group in a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupBackup {
    /// The header of its snapshot: position, membership and digest.
    pub meta: SnapshotMeta,
    /// Counts and digests of its rows.
    pub summary: GroupSummary,
    /// The size of its rows in bytes.
    pub bytes: u64,
    /// Its layers, the base first.
    pub layers: Vec<Layer>,
}

/// The groups that an interrupted backup has finished.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfinished {
    /// The number of slot moves that had begun in the cluster.
    pub moves: u64,
    /// It has only those groups, in the order of their export.
    pub manifest: Manifest,
}

impl Unfinished {
    pub fn encode(&self) -> Vec<u8> {
        let writer = Writer::default().magic(UNFINISHED_MAGIC).u64(self.moves);
        writer.bytes(self.manifest.encode()).finish()
    }

    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut reader = Reader::new("unfinished backup", bytes);
        reader.magic(UNFINISHED_MAGIC)?;
        let moves = reader.u64("moves")?;
        let manifest = ManifestParser::read_groups(&mut reader)?.read_end(&mut reader)?;
        reader.finish().map(|()| Unfinished { moves, manifest })
    }
}

impl Manifest {
    pub fn encode(&self) -> Vec<u8> {
        let release = self.release.as_bytes();
        let release = &release[..release.len().min(usize::from(u8::MAX))];
        let format = self.format();
        let writer = Writer::default()
            .bytes(MAGIC)
            .u8(format)
            .bytes(self.cluster)
            .u64(self.created_ms)
            .bytes(self.before)
            .u8(release.len() as u8)
            .bytes(release)
            .u32(self.wallet_groups)
            .u32(self.groups.len() as u32);
        let writer = self.groups.iter().fold(writer, |writer, group| group.write(writer, format));
        let EpochRange { first, last } = self.epochs.unwrap_or_default();
        if format >= WITH_EPOCHS { writer.u32(first).u32(last).finish() } else { writer.finish() }
    }

    fn format(&self) -> u8 {
        if self.groups.iter().any(|group| group.only_chunks().is_none()) {
            WITH_LAYERS
        } else if self.epochs.is_some() {
            WITH_EPOCHS
        } else {
            1
        }
    }

    /// Fails if the bytes are not exactly one manifest, have a newer format, or miss a group.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut reader = Reader::new("manifest of a backup", bytes);
        let manifest = ManifestParser::read_groups(&mut reader)?.finish(&mut reader)?;
        reader.finish().map(|()| manifest)
    }

    /// The last entry of group 0 in the backup. It orders the backups of one cluster.
    pub fn position(&self) -> u64 {
        let position = self.groups.first().and_then(|system| system.meta.position);
        position.map_or(0, |position| position.index)
    }

    /// Where the journal continues the backup.
    pub fn journal(&self) -> JournalOffsets {
        JournalOffsets(self.groups.iter().skip(1).map(|group| group.summary.journal_next).collect())
    }

    pub fn wallets(&self) -> u64 {
        self.groups.iter().fold(0, |sum, group| group.summary.wallets.saturating_add(sum))
    }

    /// The size of its rows in bytes.
    pub fn bytes(&self) -> u64 {
        self.groups.iter().fold(0, |sum, group| group.bytes.saturating_add(sum))
    }
}

/// Parses a manifest group by group, so that the caller can free their lists. A step that lacks bytes can be repeated.
pub struct ManifestParser {
    manifest: Manifest,
    format: u8,
    group_count: u32,
    needs_layers: bool,
}

impl ManifestParser {
    pub fn begin(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let magic = reader.fixed::<4>("magic")?;
        reader.require(magic == *MAGIC, "magic", "that of a manifest")?;
        let format = reader.u8("format")?;
        if !(1..=WITH_LAYERS).contains(&format) {
            return Err(reader.unknown("format", format.into(), WITH_LAYERS.into()));
        }
        let cluster = ClusterId::from_bytes(reader.fixed("cluster")?);
        let created_ms = reader.u64("time")?;
        let before = reader.fixed("manifest before")?;
        let length = reader.u8("release length")?;
        let release = std::str::from_utf8(reader.bytes("release", length.into())?);
        reader.require(release.is_ok(), "release", "text")?;
        let release = release.unwrap_or_default().to_owned();
        let wallet_groups = reader.u32("wallet groups")?;
        reader.require(wallet_groups > 0, "wallet groups", "at least one")?;
        let (groups, group_count) = (Vec::new(), reader.u32("groups")?);
        let manifest =
            Manifest { cluster, created_ms, before, release, wallet_groups, groups, epochs: None };
        Ok(ManifestParser { manifest, format, group_count, needs_layers: false })
    }

    /// Reads the next group, which the caller must [`push`](Self::push). `None` after the last one.
    pub fn read_group(
        &mut self,
        reader: &mut Reader<'_>,
    ) -> Result<Option<GroupBackup>, FormatError> {
        if self.manifest.groups.len() == self.group_count as usize {
            return Ok(None);
        }
        let group = GroupBackup::read(reader, self.format)?;
        self.needs_layers |= group.only_chunks().is_none();
        Ok(Some(group))
    }

    pub fn push(&mut self, group: GroupBackup) {
        self.manifest.groups.push(group);
    }

    /// Reads the fields after the groups. Fails if a group is missing.
    pub fn finish(&mut self, reader: &mut Reader<'_>) -> Result<Manifest, FormatError> {
        let manifest = self.read_end(reader)?;
        let all = 0..u64::from(manifest.wallet_groups) + u64::from(GroupId::FIRST_WALLET.0);
        let found = manifest.groups.iter().map(|group| u64::from(group.meta.group.0));
        reader.require(found.eq(all), "groups", "every group of the cluster, in order")?;
        Ok(manifest)
    }

    fn read_groups(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let mut parser = Self::begin(reader)?;
        while let Some(group) = parser.read_group(reader)? {
            parser.push(group);
        }
        Ok(parser)
    }

    fn read_end(&mut self, reader: &mut Reader<'_>) -> Result<Manifest, FormatError> {
        if self.format >= WITH_EPOCHS {
            let (first, last) = (reader.u32("first epoch")?, reader.u32("last epoch")?);
            self.manifest.epochs = Some(EpochRange { first, last });
        }
        let is_oldest = self.needs_layers == (self.format == WITH_LAYERS);
        reader.require(is_oldest, "format", "the oldest one that fits")?;
        let groups = std::mem::take(&mut self.manifest.groups);
        Ok(Manifest { groups, ..self.manifest.clone() })
    }
}

impl GroupBackup {
    /// The size of a single layer stands for that of the rows, as in the formats without layers.
    pub(super) fn new(
        meta: SnapshotMeta,
        summary: GroupSummary,
        row_bytes: u64,
        layers: Vec<Layer>,
    ) -> Self {
        let bytes = if let [base] = &layers[..] { base.bytes() } else { row_bytes };
        GroupBackup { meta, summary, bytes, layers }
    }

    /// The layers on which the next backup builds. None if it must begin a new base, because a restore would read twice
    /// the group's size, or too many layers.
    pub fn layers_to_continue(&self) -> &[Layer] {
        let stored_bytes = self.layers.iter().map(Layer::bytes).fold(0, u64::saturating_add);
        let is_short = self.layers.len() <= LAYERS_MAX && stored_bytes / 2 < self.bytes;
        if is_short { &self.layers } else { &[] }
    }

    /// Its chunks, if a format without layers can name them.
    fn only_chunks(&self) -> Option<&[ChunkRef]> {
        if let [Layer::Inline(chunks)] = &self.layers[..] { Some(chunks) } else { None }
    }

    fn write(&self, writer: Writer, format: u8) -> Writer {
        let writer = self.summary.write(write_meta(writer, &self.meta));
        if let Some(chunks) = self.only_chunks().filter(|_| format < WITH_LAYERS) {
            return write_chunks(writer, chunks);
        }
        let writer = writer.u64(self.bytes).u8(self.layers.len() as u8);
        self.layers.iter().fold(writer, |writer, layer| layer.write(writer))
    }

    fn read(reader: &mut Reader<'_>, format: u8) -> Result<Self, FormatError> {
        let (meta, summary) = (read_meta(reader)?, GroupSummary::read(reader)?);
        if format < WITH_LAYERS {
            let base = Layer::Inline(read_chunks(reader)?);
            return Ok(GroupBackup { meta, summary, bytes: base.bytes(), layers: vec![base] });
        }
        let (bytes, count) = (reader.u64("bytes of a group")?, reader.u8("layers")?);
        reader.require(count > 0, "layers", "at least one")?;
        let layers = (0..count).map(|_| Layer::read(reader)).collect::<Result<_, _>>()?;
        Ok(GroupBackup { meta, summary, bytes, layers })
    }
}
