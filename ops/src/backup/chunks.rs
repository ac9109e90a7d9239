//! Reads and writes the files that are named by their hash: chunks, and lists of chunks.

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use store::backup::chunk::Chunk;
use store::backup::{BackupRefused, ChunkRef, Embedded, Layer, file_hash};
use tokio::task::JoinError;

use super::archive::{Archive, Put};
use super::error::{BackupError, Result};

/// Chunks of a group that are read or written at once. At 30 ms for a request, that allows 150 MB/s and more.
pub(super) const PARALLEL: usize = 16;

/// Number and size of new chunks, and of those that the archive already had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChunkCounts {
    /// Number of new chunks.
    pub written: u64,
    /// Their bytes.
    pub written_bytes: u64,
    /// Number of chunks that earlier backups have written.
    pub shared: u64,
    /// Their bytes.
    pub shared_bytes: u64,
}

impl ChunkCounts {
    pub(super) fn count(&mut self, (bytes, put): (u64, Put)) {
        self.add(match put {
            Put::Written => ChunkCounts { written: 1, written_bytes: bytes, ..Self::default() },
            Put::Exists => ChunkCounts { shared: 1, shared_bytes: bytes, ..Self::default() },
        });
    }

    pub(super) fn add(&mut self, more: ChunkCounts) {
        self.written += more.written;
        self.written_bytes += more.written_bytes;
        self.shared += more.shared;
        self.shared_bytes = self.shared_bytes.saturating_add(more.shared_bytes);
    }
}

/// Reads a chunk, and checks its length and hash.
pub(super) async fn read(archive: &Archive, name: ChunkRef) -> Result<Bytes> {
    let file = chunk_file(&name.hash);
    verify(&file, name, archive.expect(&file).await?).await
}

async fn read_list(
    archive: &Archive,
    list: ChunkRef,
    embedded: Option<&Embedded>,
) -> Result<Bytes> {
    let Some(Embedded { file, range }) = embedded else { return read(archive, list).await };
    let bytes = Embedded::to_list(&archive.get_range(file, range.clone()).await?);
    verify(file, list, bytes.into()).await
}

async fn verify(file: &str, name: ChunkRef, bytes: Bytes) -> Result<Bytes> {
    let (hash, bytes) = compute(move || (file_hash(&bytes), bytes)).await;
    if bytes.len() != name.length as usize || hash != name.hash {
        return Err(BackupError::damaged(file, BackupRefused::Hash.to_string()));
    }
    Ok(bytes)
}

/// The chunks of a layer, in order.
pub(super) async fn of_layer(archive: &Archive, layer: &Layer) -> Result<Vec<ChunkRef>> {
    match layer {
        Layer::Inline(chunks) => Ok(chunks.clone()),
        Layer::Listed { list, embedded, .. } => {
            Layer::parse_list(&read_list(archive, *list, embedded.as_ref()).await?)
                .map_err(|error| BackupError::damaged(&chunk_file(&list.hash), error))
        }
    }
}

/// Ensures that the archive has a chunk, and returns its length. The chunk is written unless a read returns it.
pub(super) async fn ensure(archive: &Archive, chunk: Chunk) -> Result<(u64, Put)> {
    let file = chunk_file(&chunk.name.hash);
    let length = u64::from(chunk.name.length);
    if archive.holds(&file, &chunk.bytes).await {
        return Ok((length, Put::Exists));
    }
    if archive.room(archive.location().as_ref()) < length {
        let hint = "free space there, or move the archive to another disk";
        return Err(archive.unavailable(format!("the node's disk is near its reserve; {hint}")));
    }
    archive.put(&file, chunk.bytes).await?;
    Ok((length, Put::Written))
}

/// Moves the long lists of these layers to files, also those that an earlier manifest embeds.
pub(super) async fn store_lists(archive: &Archive, layers: &mut [Layer]) -> Result<ChunkCounts> {
    let mut counts = ChunkCounts::default();
    for layer in layers {
        if matches!(layer, Layer::Listed { embedded: Some(_), .. }) {
            *layer = Layer::Inline(of_layer(archive, layer).await?);
        }
        if let Some(list) = layer.move_long_list() {
            counts.count(ensure(archive, list).await?);
        }
    }
    Ok(counts)
}

/// Path of a chunk.
pub(super) fn chunk_file(hash: &[u8; 32]) -> String {
    format!("{}/{}", folder(hash[0]), hex::encode(hash))
}

/// Whether this path is that of a chunk, or of a list of chunks.
pub(super) fn is_chunk(file: &str) -> bool {
    file.starts_with("rows/")
}

/// The folder of the chunks whose hashes begin with this byte.
pub(super) fn folder(first: u8) -> String {
    format!("rows/{first:02x}")
}

/// Hashing takes most of the time, so it runs on other threads.
pub(super) async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    joined(tokio::task::spawn_blocking(work).await).await
}

/// Runs `count` reads at once, and returns their results in order. They go on while the caller works, so they cannot time
/// out meanwhile.
pub(super) fn read_ahead<'a, F>(
    reads: impl Iterator<Item = F> + Send + 'a,
    count: usize,
) -> BoxStream<'a, F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    stream::iter(reads).map(tokio::spawn).buffered(count).then(joined).boxed()
}

/// The value of a task that has ended.
pub(super) async fn joined<T>(ended: Result<T, JoinError>) -> T {
    match ended.map_err(JoinError::try_into_panic) {
        Ok(value) => value,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down.
        Err(Err(_)) => std::future::pending().await,
    }
}
