//! The store in a directory: one redb file. docs/internals/formats/stored.md lists its tables.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use parking_lot::RwLock;
use redb::backends::FileBackend;
use redb::{
    Database, Durability, Key, ReadOnlyDatabase, ReadOnlyTable, ReadableDatabase, ReadableTable,
    ReadableTableMetadata, StorageBackend, TableDefinition, TableError, Value, WriteTransaction,
};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use super::file::{self, UnchangedFile, failed};
use super::{FILE, LocalError, RowChange, Store, StoreError};

type Result<T, E = LocalError> = std::result::Result<T, E>;
type Bytes = &'static [u8];
type Id = &'static [u8; 16];

/// Calls a generic function with the types of a table. redb stores them, so they are part of the format.
macro_rules! with_types {
    ($table:expr, $function:ident($($argument:expr),*)) => {
        match $table {
            "meta" => $function::<&'static str, Bytes>($($argument),*),
            "links" | "removed" => $function::<u32, Bytes>($($argument),*),
            "heads" => $function::<u64, &'static [u8; 32]>($($argument),*),
            "entries" => $function::<Id, &'static [u8; 40]>($($argument),*),
            "names" => $function::<&'static [u8; 32], ()>($($argument),*),
            "base" | "work" | "private" | "here" | "here names" | "values" => {
                $function::<Id, Bytes>($($argument),*)
            }
            _ => $function::<Bytes, Bytes>($($argument),*),
        }
    };
}

/// The store of [`Storage::Directory`](crate::Storage::Directory).
pub struct DirectoryStore(RwLock<Opened>);

enum Opened {
    /// Other processes may change the file.
    Closed,
    ReadWrite(Database),
    /// All reads fail once another process changes the file.
    InPlace(ReadOnlyDatabase, UnchangedFile),
}

impl DirectoryStore {
    /// Name of the file.
    pub(crate) const FILE: &str = "local.redb";

    /// Opens or creates the store in an existing directory. Fails with [`LocalError::Busy`] if it is open already.
    pub fn open(dir: &Path) -> Result<Self> {
        let path = dir.join(Self::FILE);
        let mut options = File::options();
        let opened =
            options.mode(0o600).create(true).truncate(false).read(true).write(true).open(&path)?;
        // On Android, redb opens a file without any lock. A profile has its own lock, but this store has no other.
        if cfg!(target_os = "android") {
            match flock(&opened, FlockOperation::NonBlockingLockExclusive) {
                Err(Errno::WOULDBLOCK) => return Err(LocalError::Busy),
                locked => locked.map_err(std::io::Error::from)?,
            }
        }
        file::discard_unfinished(&path)?;
        Self::open_on(FileBackend::new(opened))
    }

    pub(crate) fn open_file(path: &Path) -> Result<Self> {
        file::discard_unfinished(path)?;
        Ok(Self(Opened::ReadWrite(file::open(|builder| builder.create(path))?).into()))
    }

    /// Reads a snapshot of the file into memory, even while another process changes it. Changes are not written back.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        Self::open_on(file::read(path)?)
    }

    /// Like [`DirectoryStore::read`], but reads rows from the file when they are needed, unless a process has it open.
    /// Check [`DirectoryStore::is_current`] after the last read.
    pub(crate) fn read_in_place(path: &Path) -> Result<Self> {
        match file::read_in_place(path) {
            Ok((db, file)) => Ok(Self(Opened::InPlace(db, file).into())),
            Err(_) => Self::read(path),
        }
    }

    pub(crate) fn open_on(backend: impl StorageBackend) -> Result<Self> {
        let db = file::open(|builder| builder.create_with_backend(backend))?;
        Ok(Self(Opened::ReadWrite(db).into()))
    }

    /// Closes the file, so that other processes can change it. All calls fail until it is opened again.
    pub(crate) fn close(&self) {
        *self.0.write() = Opened::Closed;
    }

    pub(crate) fn is_closed(&self) -> bool {
        matches!(*self.0.read(), Opened::Closed)
    }

    /// Opens the file again. Other processes may have changed the wallet, so callers must reload earlier state.
    pub(crate) fn reopen(&self, path: &Path) -> Result<()> {
        *self.0.write() = Opened::ReadWrite(file::open(|builder| builder.open(path))?);
        Ok(())
    }

    /// Whether this is still the latest state of the file. Only a file that is read in place can change.
    pub(crate) fn is_current(&self) -> Result<bool> {
        match &*self.0.read() {
            Opened::Closed => Err(LocalError::Busy),
            Opened::ReadWrite(_) => Ok(true),
            Opened::InPlace(_, file) => Ok(file.is_unchanged()?),
        }
    }
}

impl Store for DirectoryStore {
    fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(with_types!(table, get(&self.0.read(), table, key))?)
    }

    fn scan(
        &self,
        table: &str,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StoreError> {
        Ok(with_types!(table, scan(&self.0.read(), table, prefix, visit))?)
    }

    fn write(&self, changes: Vec<RowChange>, is_durable: bool) -> Result<(), StoreError> {
        let Opened::ReadWrite(db) = &*self.0.read() else { return Err(LocalError::Busy.into()) };
        let mut transaction = db.begin_write().map_err(failed)?;
        let durability = if is_durable { Durability::Immediate } else { Durability::None };
        transaction.set_durability(durability).map_err(failed)?;
        for change in changes {
            with_types!(change.table.as_str(), write(&transaction, &change))?;
        }
        Ok(transaction.commit().map_err(failed)?)
    }

    fn count(&self, table: &str) -> Result<u64, StoreError> {
        Ok(with_types!(table, count(&self.0.read(), table))?)
    }
}

/// Returns `None` if nothing was ever stored in the table.
fn open_table<K: Key + 'static, V: Value + 'static>(
    opened: &Opened,
    name: &str,
) -> Result<Option<ReadOnlyTable<K, V>>> {
    let transaction = match opened {
        Opened::Closed => return Err(LocalError::Busy),
        Opened::ReadWrite(db) => db.begin_read(),
        Opened::InPlace(db, _) => db.begin_read(),
    };
    match transaction.map_err(failed)?.open_table(TableDefinition::new(name)) {
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        table => table.map(Some).map_err(failed),
    }
}

fn get<K: Key + 'static, V: Value + 'static>(
    opened: &Opened,
    name: &str,
    key: &[u8],
) -> Result<Option<Vec<u8>>> {
    let Some(table) = open_table::<K, V>(opened, name)? else { return Ok(None) };
    let row = table.get(parse::<K>(key)?).map_err(failed)?;
    Ok(row.map(|row| V::as_bytes(&row.value()).as_ref().to_vec()))
}

fn scan<K: Key + 'static, V: Value + 'static>(
    opened: &Opened,
    name: &str,
    prefix: &[u8],
    visit: &mut dyn FnMut(&[u8], &[u8]),
) -> Result<()> {
    let Some(table) = open_table::<K, V>(opened, name)? else { return Ok(()) };
    let mut first = prefix.to_vec();
    first.resize(K::fixed_width().unwrap_or(prefix.len()), 0);
    for row in table.range(parse::<K>(&first)?..).map_err(failed)? {
        let (key, value) = row.map_err(failed)?;
        let (key, value) = (key.value(), value.value());
        if !K::as_bytes(&key).as_ref().starts_with(prefix) {
            break;
        }
        visit(K::as_bytes(&key).as_ref(), V::as_bytes(&value).as_ref());
    }
    Ok(())
}

fn count<K: Key + 'static, V: Value + 'static>(opened: &Opened, name: &str) -> Result<u64> {
    open_table::<K, V>(opened, name)?.map_or(Ok(0), |table| table.len().map_err(failed))
}

fn write<K: Key + 'static, V: Value + 'static>(
    transaction: &WriteTransaction,
    RowChange { table, key, value }: &RowChange,
) -> Result<()> {
    let mut table = transaction.open_table(TableDefinition::<K, V>::new(table)).map_err(failed)?;
    let written = match value {
        Some(value) => table.insert(parse::<K>(key)?, parse::<V>(value)?),
        None => table.remove(parse::<K>(key)?),
    };
    written.map(drop).map_err(failed)
}

/// redb panics on bytes that do not fit a type.
fn parse<T: Value>(bytes: &[u8]) -> Result<T::SelfType<'_>> {
    let is_text = T::type_name() == <&str>::type_name();
    let fits = T::fixed_width().is_none_or(|width| width == bytes.len());
    match fits && (!is_text || str::from_utf8(bytes).is_ok()) {
        true => Ok(T::from_bytes(bytes)),
        false => Err(LocalError::Damaged(FILE)),
    }
}
