//! Gets one wallet out of a backup, as a file for its owner.
//!
//! Layers are sorted, so a binary search finds the few chunks with the wallet's rows. The cluster then encrypts the
//! records for the wallet's active members, page by page. Memory follows the wallet's size, not that of the backup.

use futures::future::try_join_all;
use proto::admin::ExtractWalletRequest;
use store::Decode;
use store::backup::{ChunkRef, Layer, chunk};
use store::keys::{Key, Prefix, WalletRef, bare};
use store::rows::{SlotMapRow, WalletRow};
use types::layout::Writer;
use types::{Ciphertext, GroupId, RecordId, WalletId};

use super::archive::Archive;
use super::chunks::{self, chunk_file};
use super::damage;
use super::error::{BackupError, Damage, Result};
use super::manifests::Backup;
use super::rows::MergedRows;
use crate::cluster::nodes::{Nodes, new_request_id};

/// Bytes of a page, unless it has only one record.
const PAGE_MAX: usize = 4 << 20;

/// One wallet from a backup.
pub struct Extract {
    /// The number of the wallet's head in the backup.
    pub seq: u64,
    /// The file for the owner.
    pub file: Vec<u8>,
}

/// Reads a wallet from a backup, and lets the cluster encrypt it for the wallet's active members.
///
/// # Errors
/// The backup lacks the wallet or is damaged, or the cluster refuses, as it does for the first of two people.
pub async fn extract(
    archive: &Archive,
    backup: &Backup,
    wallet: WalletId,
    reason: &str,
    nodes: &Nodes,
) -> Result<Extract> {
    let extracted = read_and_encrypt(archive, backup, wallet, reason, nodes).await;
    damage::recorded(archive, &backup.name, extracted).await
}

async fn read_and_encrypt(
    archive: &Archive,
    backup: &Backup,
    wallet: WalletId,
    reason: &str,
    nodes: &Nodes,
) -> Result<Extract> {
    let absent = || {
        let hint = "check its id, or choose another backup with --backup";
        BackupError::Refused(format!("the backup {} lacks this wallet; {hint}", backup.name))
    };
    let place = WalletRef::of(wallet);
    let system = GroupRows { archive, backup, group: GroupId::SYSTEM };
    let slots = system.get::<SlotMapRow>(Key::SlotMap(wallet.region())).await?;
    let group = slots.and_then(|slots| slots.group(place.slot())).ok_or_else(absent)?;
    let rows = GroupRows { group, ..system };
    let (row, data_key) = tokio::try_join!(
        rows.get::<WalletRow>(Key::Wallet(place)),
        rows.get::<Ciphertext>(Key::DataKey(place))
    )?;
    let (row, data_key) = row.zip(data_key).ok_or_else(absent)?;
    let [first, last] = [0, 0xff].map(|byte| Key::Body(place, RecordId::from_bytes([byte; 16])));
    let bodies = rows.range(first, last).await?;

    let request = ExtractWalletRequest {
        wallet: wallet.as_bytes().to_vec(),
        reason: reason.to_owned(),
        request_id: new_request_id(),
        head: row.head.to_stored(),
        data_key: data_key.as_bytes().to_vec(),
        page: Vec::new(),
    };
    let mut file = Vec::new();
    for page in pages(bodies) {
        let request = ExtractWalletRequest { page, ..request.clone() };
        let reply = nodes
            .ask_patiently(request, async |mut node, request| node.extract_wallet(request).await);
        file.extend(reply.await?.part);
    }
    Ok(Extract { seq: row.head.head().seq, file })
}

/// A wallet without records has one empty page.
fn pages(bodies: Vec<(Key, Ciphertext)>) -> Vec<Vec<u8>> {
    let (mut pages, mut page) = (Vec::new(), Vec::new());
    for (key, body) in bodies {
        let Key::Body(_, id) = key else { continue };
        let record = Writer::default().bytes(id).sized(body.as_bytes()).finish();
        if !page.is_empty() && page.len() + record.len() > PAGE_MAX {
            pages.push(std::mem::take(&mut page));
        }
        page.extend(record);
    }
    pages.push(page);
    pages
}

/// Looks up rows of one group of a backup.
struct GroupRows<'a> {
    archive: &'a Archive,
    backup: &'a Backup,
    group: GroupId,
}

impl GroupRows<'_> {
    async fn get<T: Decode>(&self, key: Key) -> Result<Option<T>> {
        Ok(self.range(key, key).await?.pop().map(|(_, row)| row))
    }

    /// The rows from `first` to `last`, both included.
    async fn range<T: Decode>(&self, first: Key, last: Key) -> Result<Vec<(Key, T)>> {
        let prefix = Prefix { group: self.group, incarnation: 0 };
        let [first, last] = [first, last].map(|key| key.encode(prefix));
        let (first, last) = (bare(&first), bare(&last));
        let group = self.backup.manifest.groups.get(self.group.0 as usize);
        let layers = group.into_iter().flat_map(|group| &group.layers);
        let layers = try_join_all(layers.map(|layer| self.narrow(layer, first, last))).await?;

        let (mut merged, mut rows) = (MergedRows::open(self.archive, &layers).await?, Vec::new());
        while merged.next_if(|key| key < first).await?.is_some() {}
        while let Some((key, value)) = merged.next_if(|key| key <= last).await? {
            let key = Key::decode_bare(&key).map_err(|error| self.damaged(&error))?;
            rows.push((key, key.decode_row(&value).map_err(|error| self.damaged(&error))?));
        }
        Ok(rows)
    }

    /// Keeps the chunks of a layer that may have keys from `first` to `last`.
    async fn narrow(&self, layer: &Layer, first: &[u8], last: &[u8]) -> Result<Layer> {
        let mut chunks = chunks::of_layer(self.archive, layer).await?;
        chunks.truncate(self.count_up_to(&chunks, last).await?);
        let begun =
            if first == last { chunks.len() } else { self.count_up_to(&chunks, first).await? };
        Ok(Layer::Inline(chunks.split_off(begun.saturating_sub(1))))
    }

    /// The number of chunks that begin at or before `key`.
    async fn count_up_to(&self, chunks: &[ChunkRef], key: &[u8]) -> Result<usize> {
        let (mut low, mut high) = (0, chunks.len());
        while low < high {
            let middle = low.midpoint(high);
            let bytes = chunks::read(self.archive, chunks[middle]).await?;
            let rows = chunk::read(&bytes)
                .map_err(|error| BackupError::damaged(&chunk_file(&chunks[middle].hash), error))?;
            if rows.first().is_some_and(|row| row.0 <= key) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(low)
    }

    fn damaged(&self, error: &dyn std::error::Error) -> BackupError {
        BackupError::damaged(&self.backup.name, Damage::rows(self.group, error))
    }
}
