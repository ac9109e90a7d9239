//! Keeps the deletions of transactions final. [`sync::deletions`] has the rules.

use std::collections::BTreeMap;

use crypto::WalletKey;
use sync::deletions::{Deletion, Deletions, LISTED_MAX, LISTED_MIN, list, listed};
use sync::draft::RecordChanges;
use sync::record::{DATA_MAX, NAME_MAX, Record};
use types::{Commit, Entries, HeadHash, MemberKind, RecordId, Secret};

use super::Records;
use crate::error::{Result, Usage};
use crate::local::{AtHead, Fresh};

/// Note with id and version of the records that are set aside here, and have their old name in the cluster.
const REVIVED: &str = "revived";
/// Row with the head hash and the removed ids of the last transaction that deletes records.
const DELETING: &str = "deleting";
const TOO_LARGE: Usage = Usage::Invalid(
    "a transaction writes at most 1,023 records with 3.75 MiB in all, or one larger record: split it",
);

impl Records {
    /// Encrypts the changes of a transaction's overlay, with the list of its deletions. Without `may_grow`, that list
    /// keeps its length, so that a full wallet can delete.
    pub(crate) fn encrypt_transaction(
        &self,
        key: &WalletKey,
        may_grow: bool,
    ) -> Result<RecordChanges> {
        self.list_deletions(may_grow)?;
        let known = self.known()?;
        let unsent = self.unsent()?;
        let mut changes = self.encrypt_changes(&unsent, key, usize::MAX)?;
        if changes.count() < unsent.len() {
            return Err(TOO_LARGE.into());
        }

        // Earlier versions then see the new names too.
        for (id, _) in self.revived(&known.entries)? {
            let id = RecordId::from_bytes(id);
            if may_grow
                && unsent.iter().all(|change| change.id != id)
                && let Some((_, data)) = self.local.data_at_head(&id)?
                && !data.is_empty()
                && changes.has_room(data.len())
            {
                changes.add(&id, Some(data), Some(known), key)?;
            }
        }
        Ok(changes)
    }

    /// Whether [`Records::encrypt_transaction`] may write less without `may_grow`.
    pub(crate) fn may_write_less(&self) -> Result<bool> {
        let deletes = self.local.change_infos()?.iter().any(|change| change.is_deletion);
        Ok(deletes || !self.revived(&self.known()?.entries)?.is_empty())
    }

    /// Also writes the device's record if nothing changes. Without a record that is encrypted again, two replicas would
    /// build the same commit within one second, and both would see it succeed.
    fn list_deletions(&self, may_grow: bool) -> Result<()> {
        // An earlier attempt may have listed them.
        for id in self.local.named(&Record::of_device(&self.device, "").name)? {
            self.local.set_change(&id, None)?;
        }
        let changes = self.local.change_infos()?;
        let mut deleted = Vec::new();
        for change in changes.iter().filter(|change| change.is_deletion) {
            if let Some(AtHead { version, record: Some(record) }) =
                self.local.at_head(&change.id)?
            {
                // An earlier version may still have a record that is set aside under its former name.
                let names = [Some(&record.name), record.fields.get(Record::FIELD_ASIDE_FROM)];
                deleted.extend(
                    names.into_iter().flatten().map(|name| Deletion::new(name, change.id, version)),
                );
            }
        }
        if deleted.is_empty() && changes.iter().any(|change| !change.is_deletion) {
            return Ok(());
        }

        let known = self.known()?;
        let mut device = self.device_record()?;
        let devices = known
            .membership
            .active_members()
            .filter(|state| state.member.kind() == MemberKind::Device);
        // Only devices of earlier versions need a long list.
        let room = match devices.count() {
            _ if !may_grow => listed(&device).len(),
            1 => LISTED_MIN,
            _ => LISTED_MAX,
        };
        list(&mut device, &deleted, known.head.head().seq + 1, room, &known.entries);
        self.put_any(device)
    }

    /// Notes the deletions of a transaction before it is sent, because a pull may bring it before its response does.
    pub(crate) fn begin_deleting(&self, commit: &Commit) -> Result<()> {
        if commit.removed.is_empty() {
            return Ok(());
        }
        let mut row = commit.head.hash().as_bytes().to_vec();
        row.extend(commit.removed.iter().flat_map(RecordId::as_bytes));
        Ok(self.local.set_row(DELETING, Some(&row))?)
    }

    /// If these heads have that transaction, removes the device-bound files of its deletions, and returns their ids.
    /// The deletions of other devices keep the files.
    pub(super) fn finish_deleting(&self, head_hashes: &[HeadHash]) -> Result<Vec<RecordId>> {
        let row = self.local.row(DELETING)?.unwrap_or_default();
        let Some((head, ids)) = row.split_first_chunk::<32>() else { return Ok(Vec::new()) };
        if !head_hashes.iter().any(|hash| hash.as_bytes() == head) {
            return Ok(Vec::new());
        }

        let ids: Vec<_> = ids.as_chunks().0.iter().copied().map(RecordId::from_bytes).collect();
        for id in &ids {
            if let Some(record) = self.local.at_head(id)?.and_then(|at_head| at_head.record)
                && self.local.change(id)?.is_none()
                && self.local.device_file(&record.name)?.is_some()
            {
                self.local.set_device_file(&record.name, None)?;
            }
        }
        Ok(ids)
    }

    /// The deletions that the stored and the `pulled` records list.
    pub(super) fn deletions<'a>(
        &self,
        pulled: impl IntoIterator<Item = &'a AtHead>,
    ) -> Result<Deletions> {
        let mut deletions = Deletions::default();
        for state in self.known.iter().flat_map(|known| known.membership.members()) {
            // A damaged record is reported where it is read, and must not stop a pull.
            for id in self.local.named(&Record::of_device(&state.id, "").name)? {
                if let Ok(Some(AtHead { record: Some(device), .. })) = self.local.at_head(&id) {
                    deletions.add(&device);
                }
            }
        }
        let records = pulled.into_iter().filter_map(|at_head| at_head.record.as_ref());
        records.filter(|record| record.is_reserved()).for_each(|record| deletions.add(record));
        Ok(deletions)
    }

    /// Renames the pulled records that an earlier version has brought back. Returns their former names.
    pub(super) fn set_revived_aside(
        &self,
        deletions: &mut Deletions,
        entries: &Entries,
        fresh: &mut [Fresh],
        pulled: &mut BTreeMap<RecordId, AtHead>,
    ) -> Result<Vec<String>> {
        let mut names = Vec::new();
        let mut revived = Vec::new();
        for Fresh { entry, data } in fresh {
            if data.len() + 2 * NAME_MAX <= DATA_MAX
                && let Some(AtHead { record: Some(record), .. }) = pulled.get_mut(&entry.id)
                && let Some(name) = deletions.set_aside(&entry.id, record, entries)
            {
                *data = Secret::new(record.encode().to_vec());
                names.push(name);
                revived.push((*entry.id.as_bytes(), entry.version));
            }
        }
        if !revived.is_empty() {
            revived.extend(self.revived(entries)?);
            revived.sort_unstable();
            revived.dedup();
            self.local.set_note(REVIVED, &revived)?;
        }
        Ok(names)
    }

    fn revived(&self, entries: &Entries) -> Result<Vec<([u8; 16], u64)>> {
        let mut revived: Vec<([u8; 16], u64)> = self.local.note(REVIVED)?.unwrap_or_default();
        revived.retain(|(id, version)| entries.version(&RecordId::from_bytes(*id)) == *version);
        Ok(revived)
    }
}
