//! Records in the local copy: values at the head, local changes, sizes and the name index.

use std::collections::BTreeSet;

use crypto::WalletKey;
use sync::record::Record;
use sync::{draft::RecordChanges, sharing::SyncPolicy};
use types::{Secret, ids::RecordId};

use super::table::{Column, Table};
use super::{
    AtHead, BASE, Batch, Bytes16, Change, ChangeInfo, ChangeUpdates, Changes, ENTRIES, Known,
    Local, LocalChange, LocalError, NAMES, PRIVATE, RecordInfo, Result, WORK, entry_of,
};

const PUT: u8 = 1;
const DELETE: u8 = 2;
/// Bit that is set in the version of an encrypted local change.
const UNVERIFIED: u64 = 1 << 63;
const DAMAGED_CHANGE: LocalError = LocalError::Damaged("a change");

impl Local {
    /// Ids of all records at the head and of those changed here, also of deleted ones.
    pub(crate) fn record_ids(&self) -> Result<BTreeSet<RecordId>> {
        let mut ids = BTreeSet::from_iter(self.ids_in(ENTRIES)?);
        ids.extend(self.changed_ids()?);
        ids.extend(self.private_ids()?);
        Ok(ids)
    }

    /// Like [`Local::record_ids`], each with a number that changes with the stored value. Decrypts nothing.
    #[cfg(feature = "credentials")]
    pub(crate) fn fingerprints(&self) -> Result<std::collections::BTreeMap<RecordId, u64>> {
        let mut all = std::collections::BTreeMap::new();
        let mut add = |id: &[u8; 16], row: &[u8]| {
            // An entry ends with a hash, and an encrypted value with its tag.
            let start = if self.cipher.key.is_some() { row.len().saturating_sub(32) } else { 0 };
            let hash = types::hash::tagged_16("holdfast/1 fingerprint", &[id, &row[start..]]);
            all.insert(RecordId::from_bytes(*id), u128::from_be_bytes(hash) as u64);
            Ok(())
        };
        self.tables.scan(PRIVATE, &[], &mut add)?;
        self.tables.scan(ENTRIES, &[], |id, row| add(id, row))?;
        self.tables.scan(WORK, &[], add)?;
        Ok(all)
    }

    /// Returns one record, or `None` if it does not exist or was deleted here.
    pub(crate) fn record(&self, id: &RecordId) -> Result<Option<RecordInfo>> {
        let base = self.at_head(id)?;
        let version = base.as_ref().map_or(0, |base| base.version);
        let (changed, record) = match self.change(id)?.map(|change| change.change) {
            Some(Change::Delete) => return Ok(None),
            Some(Change::Put(record)) => (true, Some(record)),
            None => match base {
                Some(AtHead { record: None, .. }) if self.is_omitted(id)? => return Ok(None),
                Some(base) => (false, base.record),
                None => match self
                    .tables
                    .get(PRIVATE, id.as_bytes(), |row| self.open_change(id, row))?
                {
                    Some(Some(LocalChange { change: Change::Put(record), .. })) => {
                        (false, Some(record))
                    }
                    Some(_) => return Err(DAMAGED_CHANGE),
                    None => return Ok(None),
                },
            },
        };
        Ok(Some(RecordInfo { id: *id, version, changed, record }))
    }

    pub(crate) fn at_head(&self, id: &RecordId) -> Result<Option<AtHead>> {
        Ok(self
            .data_at_head(id)?
            .map(|(version, data)| AtHead { version, record: Record::decode(data.expose()).ok() }))
    }

    /// Whether the head has a record that is outside the scope of this device.
    pub(crate) fn is_omitted(&self, id: &RecordId) -> Result<bool> {
        Ok(self.data_at_head(id)?.is_some_and(|(_, data)| data.is_empty()))
    }

    /// Ids of the records that are for this device only.
    pub(crate) fn private_ids(&self) -> Result<Vec<RecordId>> {
        self.ids_in(PRIVATE)
    }

    /// Encrypts local changes in the given order, as far as they fit into one push of at most `room` bytes.
    pub(crate) fn encrypt_changes(
        &self,
        ids: &[RecordId],
        known: Option<&Known>,
        key: &WalletKey,
        room: usize,
    ) -> crate::error::Result<RecordChanges> {
        let mut changes = RecordChanges::default();
        for id in ids {
            let data = self.changed_data(id)?;
            if !changes.fits(data.as_ref().map_or(0, Secret::len), room) {
                break;
            }
            changes.add(id, data, known, key)?;
        }
        Ok(changes)
    }

    /// Version and encoding of a record at the head. An omitted record is empty.
    pub(crate) fn data_at_head(&self, id: &RecordId) -> Result<Option<(u64, Secret)>> {
        let store = &self.tables;
        let version = store.get(ENTRIES, id.as_bytes(), |row| entry_of(*id, row).version)?;
        let Some(version) = version else { return Ok(None) };
        let data = store
            .get(BASE, id.as_bytes(), |encrypted| self.cipher.open(id, version, encrypted))?
            .ok_or(LocalError::Damaged("a record is missing"))?
            .ok_or(LocalError::Damaged("a record"))?;
        Ok(Some((version, data)))
    }

    /// Returns the local change of a record.
    pub(crate) fn change(&self, id: &RecordId) -> Result<Option<LocalChange>> {
        let change = self.tables.get(WORK, id.as_bytes(), |row| self.open_change(id, row))?;
        change.map(|change| change.ok_or(DAMAGED_CHANGE)).transpose()
    }

    /// Returns the encoded record of a local change, or `None` if the change is a deletion.
    pub(crate) fn changed_data(&self, id: &RecordId) -> Result<Option<Secret>> {
        let change = self.tables.get(WORK, id.as_bytes(), |row| self.decrypt_change(id, row))?;
        let (_, data) = change.flatten().ok_or(DAMAGED_CHANGE)?;
        Ok(data)
    }

    /// Whether the local change of a record writes this encoding.
    pub(crate) fn has_change_with(&self, id: &RecordId, data: &[u8]) -> Result<bool> {
        let change = self.tables.get(WORK, id.as_bytes(), |row| self.decrypt_change(id, row))?;
        Ok(matches!(change.flatten(), Some((_, Some(changed))) if changed.expose() == data))
    }

    /// Returns all local changes.
    pub(crate) fn changes(&self) -> Result<Changes> {
        let mut changes = Changes::new();
        self.tables.scan(WORK, &[], |id, row| {
            let id = RecordId::from_bytes(*id);
            changes.insert(id, self.open_change(&id, row).ok_or(DAMAGED_CHANGE)?);
            Ok(())
        })?;
        Ok(changes)
    }

    fn open_change(&self, id: &RecordId, row: &[u8]) -> Option<LocalChange> {
        let (base, data) = self.decrypt_change(id, row)?;
        let change = match data {
            Some(data) => Change::Put(Record::decode(data.expose()).ok()?),
            None => Change::Delete,
        };
        Some(LocalChange { base, change })
    }

    /// Returns the base version and the encoded record, which is missing for a deletion.
    fn decrypt_change(&self, id: &RecordId, row: &[u8]) -> Option<(u64, Option<Secret>)> {
        let (base, encrypted) = parse_change(row)?;
        let data = match encrypted {
            Some(encrypted) => Some(self.cipher.open(id, base | UNVERIFIED, encrypted)?),
            None => None,
        };
        Some((base, data))
    }

    /// Ids of all records with a local change.
    pub(crate) fn changed_ids(&self) -> Result<Vec<RecordId>> {
        self.ids_in(WORK)
    }

    fn ids_in<V: Column>(&self, table: Table<Bytes16, V>) -> Result<Vec<RecordId>> {
        let mut ids = Vec::new();
        self.tables.scan(table, &[], |id, _| {
            ids.push(RecordId::from_bytes(*id));
            Ok(())
        })?;
        ids.sort_unstable();
        Ok(ids)
    }

    /// Describes all local changes, ordered by id, without decrypting them.
    pub(crate) fn change_infos(&self) -> Result<Vec<ChangeInfo>> {
        Ok(self.sized_changes()?.into_iter().map(|(info, _)| info).collect())
    }

    /// Like [`Local::change_infos`], with the size of each envelope.
    pub(crate) fn sized_changes(&self) -> Result<Vec<(ChangeInfo, usize)>> {
        let store = &self.tables;
        let mut infos = Vec::new();
        store.scan(WORK, &[], |id, row| {
            let (base, encrypted) = parse_change(row).ok_or(DAMAGED_CHANGE)?;
            let growth = encrypted.map_or(0, |encrypted| self.cipher.counted_size(encrypted));
            let (id, is_deletion) = (RecordId::from_bytes(*id), encrypted.is_none());
            infos.push((ChangeInfo { id, base, is_deletion, growth }, growth as usize));
            Ok(())
        })?;
        infos.sort_unstable_by_key(|(info, _)| info.id);
        for (info, _) in infos.iter_mut().filter(|(info, _)| info.base != 0) {
            let size = |encrypted: &[u8]| self.cipher.counted_size(encrypted);
            info.growth -= store.get(BASE, info.id.as_bytes(), size)?.unwrap_or(0);
        }
        Ok(infos)
    }

    pub(crate) fn change_count(&self) -> Result<u64> {
        self.tables.count(WORK)
    }

    /// Compares the stored changes of `ids` with those that replace them, and returns the differences.
    pub(crate) fn replace_changes(
        &self,
        ids: impl IntoIterator<Item = RecordId>,
        new: Changes,
    ) -> Result<ChangeUpdates> {
        let ended = ids.into_iter().filter(|id| !new.contains_key(id)).map(|id| (id, None));
        let mut updates: ChangeUpdates = ended.collect();
        for (id, change) in new {
            if self.change(&id)?.as_ref() != Some(&change) {
                updates.push((id, Some(change)));
            }
        }
        Ok(updates)
    }

    /// Total size of all records at the head, in bytes.
    pub(crate) fn size(&self) -> Result<i64> {
        let mut bytes = 0;
        self.tables.scan(BASE, &[], |_, encrypted| {
            bytes += self.cipher.counted_size(encrypted);
            Ok(())
        })?;
        Ok(bytes)
    }

    /// Ids of records that have or had this name, at the head or in a local change.
    pub(crate) fn named(&self, name: &str) -> Result<Vec<RecordId>> {
        let mut ids = Vec::new();
        self.tables.scan(NAMES, &self.blind(name), |row, _| {
            let id = row.last_chunk().expect("16 is less than 32");
            ids.push(RecordId::from_bytes(*id));
            Ok(())
        })?;
        ids.sort_unstable();
        Ok(ids)
    }

    /// Stores, replaces or removes one local change in its own transaction.
    pub(crate) fn set_change(&self, id: &RecordId, change: Option<&LocalChange>) -> Result<()> {
        self.edit(|batch| self.write_change(batch, id, change))
    }

    pub(super) fn write_change(
        &self,
        batch: &mut Batch,
        id: &RecordId,
        change: Option<&LocalChange>,
    ) -> Result<()> {
        let Some(LocalChange { base, change }) = change else {
            batch.remove(PRIVATE, id.as_bytes());
            batch.remove(WORK, id.as_bytes());
            return Ok(());
        };
        let version = base.to_be_bytes();
        let row = match change {
            Change::Delete => [&[DELETE][..], &version].concat(),
            Change::Put(record) => {
                for row in self.name_rows(&record.name, id) {
                    batch.insert(NAMES, &row, &[]);
                }
                let data = encode(record);
                let encrypted = self.cipher.encrypt(id, base | UNVERIFIED, data.expose())?;
                [&[PUT][..], &version, &encrypted].concat()
            }
        };
        let is_private = matches!(change, Change::Put(record) if *base == 0 && record.sharing.policy == SyncPolicy::DeviceOnly);
        batch.insert(
            if is_private { PRIVATE } else { WORK },
            id.as_bytes(),
            Secret::new(row).expose(),
        );
        Ok(())
    }

    /// Key of the name index: blinded name and record id.
    pub(crate) fn name_row(&self, name: &str, id: &RecordId) -> [u8; 32] {
        [self.blind(name), *id.as_bytes()].concat().try_into().expect("16 and 16 are 32")
    }
}

/// A [`Secret`] is wiped faster than the result of [`Record::encode`].
pub(super) fn encode(record: &Record) -> Secret {
    Secret::new(std::mem::take(&mut *record.encode()))
}

/// Splits a row of `work` into the base version and the encrypted record, which is missing for a deletion.
fn parse_change(row: &[u8]) -> Option<(u64, Option<&[u8]>)> {
    let (kind, rest) = row.split_first()?;
    let (base, encrypted) = rest.split_first_chunk()?;
    let encrypted = match *kind {
        PUT => Some(encrypted),
        DELETE => None,
        _ => return None,
    };
    Some((u64::from_be_bytes(*base), encrypted))
}
