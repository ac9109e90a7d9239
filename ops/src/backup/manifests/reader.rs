//! Reads the file of a manifest group by group.
//!
//! A manifest without layers names every chunk itself, which takes 70 MB for each TB. The reader holds the list of one group
//! at a time.

use bytes::{Buf, Bytes, BytesMut};
use crypto::archive::FileHasher;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use store::backup::{GroupBackup, Manifest, ManifestParser, SignedFile, SignedKind};
use types::ClusterId;
use types::layout::{FormatError, Problem, Reader};

use super::is_name_of;
use crate::backup::archive::Archive;
use crate::backup::chunks::read_ahead;
use crate::backup::error::{BackupError, Damage, Result};
use crate::backup::signatures::Trust;

/// A longer file is read in parts of this length. Its certificates fit into one.
const PART_BYTES: usize = 1 << 20;
/// Parts of one file, or short files, that are read at once.
pub(super) const PARALLEL: usize = 8;

pub(in crate::backup) struct ManifestReader {
    file: String,
    length: u64,
    parts: BoxStream<'static, Result<Bytes>>,
    /// The bytes from `offset` on that have arrived.
    buffer: BytesMut,
    offset: usize,
}

/// A file that was read to its end.
pub(super) struct HashedManifest {
    pub(super) hasher: FileHasher,
    /// The manifest, and the bytes after it.
    content: Result<(Manifest, Bytes), Damage>,
}

impl ManifestReader {
    /// `None` if the file is missing.
    pub(super) async fn open(archive: Archive, file: String) -> Result<Option<Self>> {
        let found = archive.get_if_short(&file, PART_BYTES as u64).await?;
        let Some((length, start)) = found else { return Ok(None) };
        let (offsets, reader) = (start.len() as u64..length, Self::of(file.clone(), start));
        let rest = offsets.step_by(PART_BYTES).map(move |at| {
            let (archive, file) = (archive.clone(), file.clone());
            async move { archive.get_range(&file, at..length.min(at + PART_BYTES as u64)).await }
        });
        let parts = reader.parts.chain(read_ahead(rest, PARALLEL)).boxed();
        Ok(Some(ManifestReader { length, parts, ..reader }))
    }

    /// For a file in memory.
    pub(super) fn of(file: String, bytes: Bytes) -> Self {
        let (length, parts) = (bytes.len() as u64, stream::iter([Ok(bytes)]).boxed());
        ManifestReader { file, length, parts, buffer: BytesMut::new(), offset: 0 }
    }

    /// Reads the manifest of this backup, and compares its hash with the name. Does not verify its signature.
    pub(in crate::backup) async fn read(
        self,
        name: &str,
        take_layers: impl FnMut(&mut GroupBackup),
    ) -> Result<Manifest> {
        let file = self.file.clone();
        let HashedManifest { hasher, content } = self.read_hashed(take_layers).await?;
        let (manifest, _) = content.map_err(|damage| BackupError::damaged(&file, damage))?;
        if !is_name_of(name, &hasher.hash()) {
            return Err(BackupError::damaged(&file, "it was changed or renamed"));
        }
        Ok(manifest)
    }

    /// Hashes the whole file, even if it is damaged. `take_layers` may take the layers of each group. Long lists that it
    /// leaves stay in the file, as embedded ones.
    pub(super) async fn read_hashed(
        mut self,
        take_layers: impl FnMut(&mut GroupBackup),
    ) -> Result<HashedManifest> {
        let mut hasher = FileHasher::new(self.length);
        let content = match self.parse_file(&mut hasher, take_layers).await {
            Ok(manifest) => Ok((manifest, self.buffer.freeze())),
            Err(BackupError::Damaged { damage, .. }) => Err(damage),
            Err(error) => return Err(error),
        };
        while let Some(part) = self.parts.try_next().await? {
            hasher.update(&part);
        }
        Ok(HashedManifest { hasher, content })
    }

    /// Leaves the certificates and the signature in the buffer.
    async fn parse_file(
        &mut self,
        hasher: &mut FileHasher,
        mut take_layers: impl FnMut(&mut GroupBackup),
    ) -> Result<Manifest> {
        let length = self
            .parse(hasher, |reader| SignedFile::read_start(SignedKind::Manifest, reader))
            .await?;
        let end = self.offset + length as usize;
        let mut parser = self.parse(hasher, ManifestParser::begin).await?;
        while let Some(mut group) = self.parse(hasher, |reader| parser.read_group(reader)).await? {
            take_layers(&mut group);
            if let Some(last) = group.layers.last_mut() {
                last.leave_long_list(&self.file, self.offset as u64);
            }
            parser.push(group);
        }
        let manifest = self.parse(hasher, |reader| parser.finish(reader)).await?;
        self.fill(hasher, PART_BYTES).await?;
        let has_length = self.offset == end;
        self.parse(hasher, |reader| {
            reader.require(has_length, "length", "that of the content")?;
            SignedFile::parse_end(reader.clone().rest()).map(drop)
        })
        .await?;
        Ok(manifest)
    }

    /// Repeats a step with more bytes while it lacks some.
    async fn parse<T>(
        &mut self,
        hasher: &mut FileHasher,
        mut step: impl FnMut(&mut Reader<'_>) -> Result<T, FormatError>,
    ) -> Result<T> {
        loop {
            let (length, mut reader) =
                (self.buffer.len(), Reader::new("manifest of a backup", &self.buffer));
            let error = match step(&mut reader) {
                Ok(value) => {
                    let used = length - reader.remaining();
                    self.buffer.advance(used);
                    self.offset += used;
                    return Ok(value);
                }
                Err(error) => FormatError { offset: self.offset + error.offset, ..error },
            };
            if matches!(error.problem, Problem::Short { .. }) {
                self.fill(hasher, 2 * length).await?;
            }
            if self.buffer.len() == length {
                return Err(BackupError::damaged(&self.file, error));
            }
        }
    }

    /// Reads until the buffer has more than `length` bytes, or the file ends.
    async fn fill(&mut self, hasher: &mut FileHasher, length: usize) -> Result<()> {
        while self.buffer.len() <= length
            && let Some(part) = self.parts.try_next().await?
        {
            hasher.update(&part);
            self.buffer.extend_from_slice(&part);
        }
        Ok(())
    }
}

impl HashedManifest {
    /// The cluster that the manifest names, without a check of its signature.
    pub(super) fn cluster(&self) -> Option<ClusterId> {
        self.content.as_ref().ok().map(|(manifest, _)| manifest.cluster)
    }

    /// The manifest, if its signature is valid.
    pub(super) fn verify(&self, trust: &Trust) -> Result<&Manifest, Damage> {
        let (manifest, end) = self.content.as_ref().map_err(Damage::clone)?;
        let signed = SignedFile::parse_end(end)?;
        trust.verify_with(&signed, manifest.created_ms, |key| {
            self.hasher.verify(key, signed.signature).is_ok()
        })?;
        Ok(manifest)
    }
}
