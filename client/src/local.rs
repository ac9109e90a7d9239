//! Local copy: the wallet data of one device, in a [`Store`]. docs/internals/formats/stored.md lists its tables.
//!
//! Every update is one transaction, so a process killed at any moment leaves the old or the new state. The update is on
//! disk when the call returns, or after [`Local::sync`] if syncs are deferred. Opening a copy that was altered or is
//! corrupt fails.
//!
//! Values are envelopes of purpose 4, bound to the record's id and version. `work` sets the top bit of the version,
//! so that a local change is never mistaken for a verified value. Wallets in memory store plain values.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use crypto::{LocalKey, Secret32};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sync::random::rng;
use types::hash::tagged_16;
use types::ids::{BodyHash, HeadHash, RecordId, WalletId};
use types::{Entries, Entry, Frontier, Membership, SignedHead, SignedLink};

use crate::store::{FILE, MemoryStore, RowChange, Store};

mod arrivals;
mod cipher;
mod device_files;
mod heads;
mod meta;
mod overlay;
mod records;
pub(crate) mod removals;
pub(crate) mod replaced;
pub(crate) mod shown;
mod spellings;
mod table;
mod update;

use cipher::Cipher;
use table::{Batch, Table, Tables};

pub(crate) use crate::store::LocalError;
pub(crate) use meta::{PENDING, REVOCATION};
pub(crate) use shown::Edit;
pub(crate) use sync::change::{AtHead, Change, ChangeInfo, ChangeUpdates, Changes, LocalChange};
pub use sync::change::{MergeReport, RecordInfo};
pub(crate) use sync::known::{Fresh, Known};
pub(crate) use update::Update;

type Bytes16 = &'static [u8; 16];
const META: Table<&str, &[u8]> = Table::new("meta");
const LINKS: Table<u32, &[u8]> = Table::new("links");
const HEADS: Table<u64, &[u8; 32]> = Table::new("heads");
const ENTRIES: Table<Bytes16, &[u8; 40]> = Table::new("entries");
const BASE: Table<Bytes16, &[u8]> = Table::new("base");
const WORK: Table<Bytes16, &[u8]> = Table::new("work");
const PRIVATE: Table<Bytes16, &[u8]> = Table::new("private");
const HERE: Table<Bytes16, &[u8]> = Table::new("here");
const HERE_NAMES: Table<Bytes16, &[u8]> = Table::new("here names");
const NAMES: Table<&[u8; 32], &[u8; 0]> = Table::new("names");
const VALUES: Table<Bytes16, &[u8]> = Table::new("values");
const REMOVED: Table<u32, &[u8]> = Table::new("removed");
/// The tables that a transaction reads: all but those of local changes.
const AT_HEAD: [&str; 10] = [
    META.name,
    LINKS.name,
    HEADS.name,
    ENTRIES.name,
    BASE.name,
    HERE.name,
    HERE_NAMES.name,
    NAMES.name,
    VALUES.name,
    REMOVED.name,
];

const WALLET_ROW: &str = "wallet";
const STATE_ROW: &str = "state";
const NAME_KEY_ROW: &str = "name key";
const SPELLINGS_ROW: &str = "spellings";

type Result<T, E = LocalError> = std::result::Result<T, E>;

#[derive(Serialize, Deserialize)]
struct State {
    head: SignedHead,
    frontier: Frontier,
}

/// Clones share their rows.
#[derive(Clone)]
pub(crate) struct Local {
    tables: Tables,
    pub(crate) cipher: Arc<Cipher>,
    /// Key that blinds names in the index.
    name_key: Arc<Secret32>,
    defers_syncs: bool,
    is_overlay: bool,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// Whether changes wait for [`Local::sync`].
    is_unsynced: AtomicBool,
    edits: AtomicU64,
    /// The state that was last stored or loaded.
    current: Mutex<Option<Arc<Known>>>,
    /// The state's row as it was last read or written, and its head.
    last_state: Mutex<Option<(Vec<u8>, HeadHash)>>,
    overlays: Mutex<Vec<Weak<overlay::Overlay>>>,
}

impl Local {
    /// Opens the copy in a store, or creates one for the wallet `new`. Returns `None` if there is neither.
    pub(crate) fn open(
        store: Arc<dyn Store>,
        key: LocalKey,
        new: Option<WalletId>,
    ) -> Result<Option<Self>> {
        let tables = Tables(store);
        let stored = tables.get(META, WALLET_ROW, WalletId::parse)?;
        let is_new = stored.is_none();
        let Some(wallet) = stored.or(new.map(Ok)) else { return Ok(None) };
        let wallet = wallet.map_err(|_| LocalError::Damaged("the wallet's id"))?;
        let cipher = Cipher { key: Some(key), wallet };
        let name_key = if is_new {
            let (mut batch, name_key) = (Batch::default(), Secret32::random(&mut rng()));
            batch.insert(META, WALLET_ROW, wallet.as_bytes().as_slice());
            batch.insert(
                META,
                NAME_KEY_ROW,
                &*cipher.encrypt_row(NAME_KEY_ROW, name_key.expose())?,
            );
            batch.insert(META, SPELLINGS_ROW, &[]);
            tables.0.write(batch.0, true)?;
            name_key
        } else {
            tables
                .get(META, NAME_KEY_ROW, |row| cipher.open_row(NAME_KEY_ROW, row))?
                .flatten()
                .and_then(|bytes| Secret32::from_slice(bytes.expose()))
                .ok_or(LocalError::Damaged("the key of the names"))?
        };
        Ok(Some(Self::new(tables, cipher.into(), name_key.into())))
    }

    /// Creates a copy for a wallet in memory.
    pub(crate) fn in_memory(wallet: WalletId) -> Self {
        let (tables, cipher) =
            (Tables(Arc::new(MemoryStore::default())), Cipher { key: None, wallet });
        Self::new(tables, cipher.into(), Secret32::random(&mut rng()).into())
    }

    fn new(tables: Tables, cipher: Arc<Cipher>, name_key: Arc<Secret32>) -> Self {
        Self {
            tables,
            cipher,
            name_key,
            defers_syncs: false,
            is_overlay: false,
            shared: Arc::default(),
        }
    }

    /// Returns bytes that no other copy has, not even one of the same wallet.
    #[cfg(feature = "directory")]
    pub(crate) fn identity(store: &dyn Store) -> Result<Option<Vec<u8>>> {
        Ok(store.get(META.name, NAME_KEY_ROW.as_bytes())?)
    }

    /// Removes the copy of a wallet that never got a head.
    pub(crate) fn clear(store: &dyn Store) -> Result<()> {
        let mut changes = Vec::new();
        for table in [META.name, WORK.name, NAMES.name] {
            store.scan(table, &[], &mut |key, _| changes.push(RowChange::new(table, key, None)))?;
        }
        Ok(store.write(changes, true)?)
    }

    pub(crate) fn wallet(&self) -> WalletId {
        self.cipher.wallet
    }

    pub(crate) fn is_in_memory(&self) -> bool {
        self.cipher.key.is_none()
    }

    /// Makes changes in one transaction, which is on disk when this returns unless syncs are deferred.
    fn write(&self, change: impl FnOnce(&mut Batch) -> Result<()>) -> Result<()> {
        let mut batch = Batch::default();
        change(&mut batch)?;
        self.preserve(&batch.0)?;
        self.tables.0.write(batch.0, !self.defers_syncs)?;
        self.shared.is_unsynced.store(self.defers_syncs, Ordering::Relaxed);
        Ok(())
    }

    /// Like [`Local::write`], for the user's changes of records.
    fn edit(&self, change: impl FnOnce(&mut Batch) -> Result<()>) -> Result<()> {
        self.shared.edits.fetch_add(1, Ordering::Relaxed);
        self.write(change)
    }

    /// A number that grows with each change of the user, also through a clone. A push sees by it whether the records
    /// have changed while it waited.
    pub(crate) fn edits(&self) -> u64 {
        self.shared.edits.load(Ordering::Relaxed)
    }

    /// Waits for a store that writes asynchronously.
    pub(crate) async fn flush(&self) -> Result<()> {
        let flushed = self.tables.0.flush().await;
        if flushed.is_err() {
            // The store may have undone changes of the user.
            self.shared.edits.fetch_add(1, Ordering::Relaxed);
        }
        Ok(flushed?)
    }

    /// Sets whether changes wait for [`Local::sync`] before they reach the disk. They can be read at once. A process
    /// that is killed before the sync loses them all. Returns the former setting.
    pub(crate) fn defer_syncs(&mut self, defers_syncs: bool) -> bool {
        std::mem::replace(&mut self.defers_syncs, defers_syncs)
    }

    /// Syncs deferred changes.
    pub(crate) fn sync(&self) -> Result<()> {
        if self.shared.is_unsynced.load(Ordering::Relaxed) {
            self.tables.0.write(Vec::new(), true)?;
            self.shared.is_unsynced.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Returns the last verified state, or `None` before the first head.
    pub(crate) fn known(&self) -> Result<Option<Known>> {
        let store = &self.tables;
        let Some(State { head, frontier }) = self.state()? else { return Ok(None) };
        // The links were verified before they were stored, and they are encrypted. Checking their rules is enough.
        let membership = Membership::after(None, &self.links()?)
            .map_err(|_| LocalError::Damaged("the links"))?;
        let mut entries = Vec::new();
        store.scan(ENTRIES, &[], |id, row| {
            entries.push(entry_of(RecordId::from_bytes(*id), row));
            Ok(())
        })?;
        entries.sort_unstable_by_key(|entry| entry.id);
        let entries = Entries::from_sorted(entries)
            .map_err(|_| LocalError::Damaged("the list of records"))?;
        let known = Known { head, frontier, membership, entries };
        let seq = known.head.head().seq;
        let hash = store.get(HEADS, seq, |hash| HeadHash::from_bytes(*hash))?;
        let is_last = store.get(HEADS, seq.saturating_add(1), |_| ())?.is_none();
        check(&known, hash.filter(|_| is_last))?;
        Ok(Some(known))
    }

    fn state(&self) -> Result<Option<State>> {
        self.tables.get(META, STATE_ROW, |row| self.open_state(row))?.transpose()
    }

    fn open_state(&self, row: &[u8]) -> Result<State> {
        let opened = self.cipher.open_row(STATE_ROW, row);
        opened
            .and_then(|row| ciborium::from_reader(row.expose()).ok())
            .ok_or(LocalError::Damaged("the head"))
    }

    /// Each step of a call asks for this, so an unchanged row is not decrypted again.
    fn stored_head(&self) -> Result<Option<HeadHash>> {
        let read = |row: &[u8]| {
            let mut last = self.shared.last_state.lock();
            match &*last {
                Some((last_row, head)) if last_row == row => Ok(*head),
                _ => Ok(last.insert((row.to_vec(), self.open_state(row)?.head.hash())).1),
            }
        };
        self.tables.get(META, STATE_ROW, read)?.transpose()
    }

    /// Like [`Local::known`], but loads the state only if another process has moved the head.
    pub(crate) fn current(&self) -> Result<Option<Arc<Known>>> {
        let stored = self.stored_head()?;
        let mut current = self.shared.current.lock();
        if current.as_ref().map(|known| known.head.hash()) != stored {
            *current = self.known()?.map(Arc::new);
        }
        Ok(current.clone())
    }

    /// Spares [`Local::current`] the loading of a state that was just stored.
    pub(crate) fn set_current(&self, known: Arc<Known>) {
        *self.shared.current.lock() = Some(known);
    }

    /// Hash of a head up to the known one.
    pub(crate) fn head_hash(&self, seq: u64) -> Result<HeadHash> {
        self.tables
            .get(HEADS, seq, |hash| HeadHash::from_bytes(*hash))?
            .ok_or(LocalError::Damaged("the history of heads"))
    }

    /// Returns all membership links from the genesis on.
    pub(crate) fn links(&self) -> Result<Vec<SignedLink>> {
        let mut links = Vec::new();
        self.tables.scan(LINKS, &[], |n, row| {
            let link = self
                .cipher
                .open_row(&link_row(n), row)
                .and_then(|bytes| SignedLink::from_stored(bytes.expose()).ok());
            links.push(link.ok_or(LocalError::Damaged("a link"))?);
            Ok(())
        })?;
        links.sort_unstable_by_key(|link| link.link().n);
        Ok(links)
    }

    /// Like [`Local::blind`], in hex, and the same for all spellings.
    pub(crate) fn blinded(&self, name: &str) -> String {
        hex::encode(self.blind(&crypto::typed::composed(name)))
    }

    /// Blinds a name for the index, which can then be searched but not read.
    fn blind(&self, name: &str) -> [u8; 16] {
        tagged_16("holdfast/1 name", &[self.name_key.expose(), name.as_bytes()])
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
