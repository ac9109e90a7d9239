//! Local copy: the wallet data of one device, in redb. docs/formats/stored.md lists its tables.
//!
//! Every update is one transaction, so a process killed at any moment leaves the old or the new state. The update is on
//! disk when the call returns, or after [`Local::sync`] if syncs are deferred. Opening a copy that was altered or is
//! corrupt fails.
//!
//! Values are envelopes of purpose 4, bound to the record's id and version. `work` sets the top bit of the version,
//! so that a local change is never mistaken for a verified value. Wallets in memory store plain values.

use std::borrow::Cow;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use crypto::{LocalKey, Secret32};
use redb::{Durability, StorageBackend, TableDefinition};
use serde::{Deserialize, Serialize};
use sync::random::rng;
use types::hash::tagged_16;
use types::ids::{BodyHash, HeadHash, RecordId, WalletId};
use types::padding::{PADDED_MAX, padded_size};
use types::{Entries, Entry, Envelope, Frontier, Membership, Secret, SignedHead, SignedLink};

mod device_files;
mod file;
mod meta;
mod past;
mod records;
mod store;
mod update;

use store::{Batch, Store};

pub(crate) use meta::{PENDING, REVOCATION};
pub(crate) use sync::change::{AtHead, Change, ChangeInfo, ChangeUpdates, Changes, LocalChange};
pub use sync::change::{MergeReport, RecordInfo};
pub(crate) use sync::known::{Fresh, Known};
pub(crate) use update::Update;

type Bytes16 = &'static [u8; 16];
const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
const LINKS: TableDefinition<'_, u32, &[u8]> = TableDefinition::new("links");
const HEADS: TableDefinition<'_, u64, &[u8; 32]> = TableDefinition::new("heads");
const ENTRIES: TableDefinition<'_, Bytes16, &[u8; 40]> = TableDefinition::new("entries");
const BASE: TableDefinition<'_, Bytes16, &[u8]> = TableDefinition::new("base");
const WORK: TableDefinition<'_, Bytes16, &[u8]> = TableDefinition::new("work");
const PRIVATE: TableDefinition<'_, Bytes16, &[u8]> = TableDefinition::new("private");
const HERE: TableDefinition<'_, Bytes16, &[u8]> = TableDefinition::new("here");
const HERE_NAMES: TableDefinition<'_, Bytes16, &[u8]> = TableDefinition::new("here names");
const NAMES: TableDefinition<'_, &[u8; 32], ()> = TableDefinition::new("names");
const VALUES: TableDefinition<'_, Bytes16, &[u8]> = TableDefinition::new("values");
const REMOVED: TableDefinition<'_, u32, &[u8]> = TableDefinition::new("removed");

const WALLET_ROW: &str = "wallet";
const STATE_ROW: &str = "state";
const NAME_KEY_ROW: &str = "name key";

/// Reported as damaged if no specific row is.
const FILE: &str = "the file";

type Result<T, E = LocalError> = std::result::Result<T, E>;

/// Why the local copy cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    /// Another process has the file open, or keeps changing it.
    #[error("another process uses the local copy: wait for it, or end it")]
    Busy,
    /// A disk operation failed.
    #[error("use the local copy")]
    Disk(#[source] Box<redb::Error>),
    /// The local copy was altered or is corrupt.
    #[error("the local copy is damaged: {0}; keep the directory, and recover into a new one")]
    Damaged(&'static str),
}

impl<E: Into<redb::Error>> From<E> for LocalError {
    fn from(error: E) -> Self {
        match error.into() {
            redb::Error::Corrupted(_) => LocalError::Damaged(FILE),
            error => LocalError::Disk(Box::new(error)),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct State {
    head: SignedHead,
    frontier: Frontier,
}

pub(crate) struct Local {
    /// `None` while other processes may change the file.
    store: Option<Store>,
    pub(crate) cipher: Cipher,
    /// Key that blinds names in the index.
    name_key: Secret32,
    defers_syncs: bool,
    /// Whether changes wait for [`Local::sync`].
    is_unsynced: AtomicBool,
}

impl Local {
    /// Opens the copy in a file, or creates one for the wallet `new`. Returns `None` if there is neither.
    pub(crate) fn open(path: &Path, key: LocalKey, new: Option<WalletId>) -> Result<Option<Self>> {
        file::discard_unfinished(path)?;
        Self::load(Store::File(file::open(|builder| builder.create(path))?), key, new)
    }

    /// Reads a snapshot of the file into memory, even while another process changes it. Changes are not written back.
    pub(crate) fn read(path: &Path, key: LocalKey) -> Result<Option<Self>> {
        Self::open_on(file::read(path)?, key, None)
    }

    /// Like [`Local::read`], but reads rows from the file when they are needed, unless a process has it open. Check
    /// [`Local::is_current`] after the last read.
    pub(crate) fn read_in_place(path: &Path, key: LocalKey) -> Result<Option<Self>> {
        match file::read_in_place(path) {
            Ok((db, file)) => Self::load(Store::ReadOnly(db, file), key, None),
            Err(_) => Self::read(path, key),
        }
    }

    /// Like [`Local::open`], for other storage than a file.
    pub(crate) fn open_on(
        backend: impl StorageBackend,
        key: LocalKey,
        new: Option<WalletId>,
    ) -> Result<Option<Self>> {
        let db = file::open(|builder| builder.create_with_backend(backend))?;
        Self::load(Store::File(db), key, new)
    }

    /// Creates a copy for a wallet in memory.
    pub(crate) fn in_memory(wallet: WalletId) -> Self {
        let cipher = Cipher { key: None, wallet };
        Self::new(Store::Memory(Default::default()), cipher, Secret32::random(&mut rng()))
    }

    fn new(store: Store, cipher: Cipher, name_key: Secret32) -> Self {
        let (defers_syncs, is_unsynced) = (false, AtomicBool::new(false));
        Self { store: Some(store), cipher, name_key, defers_syncs, is_unsynced }
    }

    /// Closes the file, so that other processes can change it. All calls fail until it is opened again.
    pub(crate) fn close(&mut self) {
        self.store = None;
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.store.is_none()
    }

    /// Opens the file again. Other processes may have changed the wallet, so callers must reload earlier state.
    pub(crate) fn reopen(&mut self, path: &Path) -> Result<()> {
        self.store = Some(Store::File(file::open(|builder| builder.open(path))?));
        Ok(())
    }

    fn load(store: Store, key: LocalKey, new: Option<WalletId>) -> Result<Option<Self>> {
        let stored = store.get(META, WALLET_ROW, WalletId::parse)?;
        let is_new = stored.is_none();
        let Some(wallet) = stored.or(new.map(Ok)) else { return Ok(None) };
        let wallet = wallet.map_err(|_| LocalError::Damaged("the wallet's id"))?;
        let cipher = Cipher { key: Some(key), wallet };
        if is_new {
            let name_key = Secret32::random(&mut rng());
            store.write(Durability::Immediate, |batch| {
                batch.insert(META, WALLET_ROW, wallet.as_bytes().as_slice())?;
                let row = cipher.encrypt_row(NAME_KEY_ROW, name_key.expose())?;
                batch.insert(META, NAME_KEY_ROW, &*row)
            })?;
            return Ok(Some(Self::new(store, cipher, name_key)));
        }
        let name_key = store
            .get(META, NAME_KEY_ROW, |row| cipher.open_row(NAME_KEY_ROW, row))?
            .flatten()
            .and_then(|bytes| Secret32::from_slice(bytes.expose()))
            .ok_or(LocalError::Damaged("the key of the names"))?;
        Ok(Some(Self::new(store, cipher, name_key)))
    }

    pub(crate) fn wallet(&self) -> WalletId {
        self.cipher.wallet
    }

    fn store(&self) -> Result<&Store> {
        self.store.as_ref().ok_or(LocalError::Busy)
    }

    /// Whether this is still the latest state of the file. Only a file that is read in place can change.
    pub(crate) fn is_current(&self) -> Result<bool> {
        self.store()?.is_current()
    }

    /// Makes changes in one transaction, which is on disk when this returns unless syncs are deferred.
    fn write(&self, change: impl FnOnce(&mut Batch<'_>) -> Result<()>) -> Result<()> {
        let durability = match self.defers_syncs {
            true => Durability::None,
            false => Durability::Immediate,
        };
        self.store()?.write(durability, change)?;
        self.is_unsynced.store(self.defers_syncs, Ordering::Relaxed);
        Ok(())
    }

    /// Sets whether changes wait for [`Local::sync`] before they reach the disk. They can be read at once. A process
    /// that is killed before the sync loses them all. Returns the former setting.
    pub(crate) fn defer_syncs(&mut self, defers_syncs: bool) -> bool {
        std::mem::replace(&mut self.defers_syncs, defers_syncs)
    }

    /// Syncs deferred changes.
    pub(crate) fn sync(&self) -> Result<()> {
        if self.is_unsynced.load(Ordering::Relaxed) {
            self.store()?.write(Durability::Immediate, |_| Ok(()))?;
            self.is_unsynced.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Returns the last verified state, or `None` before the first head.
    pub(crate) fn known(&self) -> Result<Option<Known>> {
        let store = self.store()?;
        let state = store.get(META, STATE_ROW, |row| self.cipher.open_row(STATE_ROW, row))?;
        let Some(state) = state else { return Ok(None) };
        let State { head, frontier } = state
            .and_then(|state| ciborium::from_reader(state.expose()).ok())
            .ok_or(LocalError::Damaged("the head"))?;
        // The links were verified before they were stored, and they are encrypted. Checking their rules is enough.
        let membership = Membership::after(None, &self.links()?)
            .map_err(|_| LocalError::Damaged("the links"))?;
        let mut entries = Vec::new();
        store.scan(ENTRIES, None, |id, row| {
            entries.push(entry_of(RecordId::from_bytes(*id), row));
            Ok(())
        })?;
        let entries = Entries::from_sorted(entries)
            .map_err(|_| LocalError::Damaged("the list of records"))?;
        let known = Known { head, frontier, membership, entries };
        let seq = known.head.head().seq;
        let hash = store.get(HEADS, seq, |hash| HeadHash::from_bytes(*hash))?;
        let is_last = store.get(HEADS, seq.saturating_add(1), |_| ())?.is_none();
        check(&known, hash.filter(|_| is_last))?;
        Ok(Some(known))
    }

    /// Hash of a head up to the known one.
    pub(crate) fn head_hash(&self, seq: u64) -> Result<HeadHash> {
        self.store()?
            .get(HEADS, seq, |hash| HeadHash::from_bytes(*hash))?
            .ok_or(LocalError::Damaged("the history of heads"))
    }

    /// Returns all membership links from the genesis on.
    pub(crate) fn links(&self) -> Result<Vec<SignedLink>> {
        let mut links = Vec::new();
        self.store()?.scan(LINKS, None, |n, row| {
            let link = self
                .cipher
                .open_row(&link_row(n), row)
                .and_then(|bytes| SignedLink::from_stored(bytes.expose()).ok());
            links.push(link.ok_or(LocalError::Damaged("a link"))?);
            Ok(())
        })?;
        // Rows in memory are not sorted by number.
        links.sort_unstable_by_key(|link| link.link().n);
        Ok(links)
    }

    /// Blinds a name for the index, which can then be searched but not read.
    fn blind(&self, name: &str) -> [u8; 16] {
        tagged_16("holdfast/1 name", &[self.name_key.expose(), name.as_bytes()])
    }
}

/// Encrypts the values of one wallet in a file. The operating system provides the nonces.
pub(crate) struct Cipher {
    /// `None` for a wallet in memory, where the key would be next to the values.
    key: Option<LocalKey>,
    wallet: WalletId,
}

impl Cipher {
    fn encrypt<'a>(&self, id: &RecordId, version: u64, data: &'a [u8]) -> Result<Cow<'a, [u8]>> {
        let Some(key) = &self.key else { return Ok(Cow::Borrowed(data)) };
        let encrypted = key.encrypt(&mut rng(), &self.wallet, id, version, data);
        Ok(Cow::Owned(encrypted.map_err(|_| LocalError::Damaged("a value that is too large"))?))
    }

    fn open(&self, id: &RecordId, version: u64, encrypted: &[u8]) -> Option<Secret> {
        match &self.key {
            Some(key) => key.open(&self.wallet, id, version, encrypted).ok(),
            None => Some(Secret::new(encrypted.to_vec())),
        }
    }

    /// Size in bytes that the cluster counts for a record. Devices and the cluster use the same padding and encryption
    /// overhead.
    fn counted_size(&self, encrypted: &[u8]) -> i64 {
        let size = match &self.key {
            Some(_) => encrypted.len(),
            None => Envelope::OVERHEAD + padded_size(encrypted.len()).unwrap_or(PADDED_MAX),
        };
        i64::try_from(size).unwrap_or(i64::MAX)
    }

    pub(crate) fn encrypt_row<'a>(&self, name: &str, data: &'a [u8]) -> Result<Cow<'a, [u8]>> {
        self.encrypt(&self.row_id(name), 0, data)
    }

    pub(crate) fn open_row(&self, name: &str, encrypted: &[u8]) -> Option<Secret> {
        self.open(&self.row_id(name), 0, encrypted)
    }

    /// Derives the id to which a row that is not a record is bound.
    fn row_id(&self, name: &str) -> RecordId {
        match &self.key {
            Some(_) => RecordId::from_bytes(tagged_16("holdfast/1 local", &[name.as_bytes()])),
            None => RecordId::from_bytes([0; 16]),
        }
    }
}

/// Checks that the parts match the head. `last` is the stored hash of the last head.
fn check(known: &Known, last: Option<HeadHash>) -> Result<()> {
    let head = known.head.head();
    if last != Some(known.head.hash()) || known.frontier.size() != head.seq {
        return Err(LocalError::Damaged("the history of heads"));
    }
    if known.membership.links() != head.links || known.membership.last_link() != head.link {
        return Err(LocalError::Damaged("the links"));
    }
    if known.entries.root() != head.root {
        return Err(LocalError::Damaged("the list of records"));
    }
    Ok(())
}

fn link_row(n: u32) -> String {
    format!("link {n}")
}

/// Parses version and body hash of an entry.
pub(crate) fn entry_of(id: RecordId, row: &[u8; 40]) -> Entry {
    let (version, hash) = row.split_first_chunk::<8>().expect("8 is less than 40");
    let hash: [u8; 32] = hash.try_into().expect("40 less 8 is 32");
    Entry { id, version: u64::from_be_bytes(*version), body_hash: BodyHash::from_bytes(hash) }
}

#[cfg(test)]
mod tests;
