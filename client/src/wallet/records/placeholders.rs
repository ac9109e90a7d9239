//! Records that a member has signed, and that do not open on this device.
//!
//! Servers cannot check ciphertext, so a stolen or faulty device can write such data. A [`Placeholder`] stands for it,
//! which has no name. A transaction cannot read the name that the record last had on this device.

use crypto::typed;
use sync::placeholder::Placeholder;
use sync::record::Record;
use types::RecordId;

use super::Records;
use crate::error::{Refusal, Result, Usage};
use crate::local::{Change, Fresh, Known, LocalChange};

/// Note with the ids of the placeholders, and perhaps of records that have replaced one.
const NOTE: &str = "unreadable records";

impl Records {
    /// See [`crate::SharedWallet::delete_unreadable`].
    pub(crate) fn delete_unreadable(&self, id: RecordId) -> Result<()> {
        match self.local.data_at_head(&id)? {
            Some((base, data)) if !data.is_empty() && Record::decode(data.expose()).is_err() => {
                Ok(self
                    .local
                    .set_change(&id, Some(&LocalChange { base, change: Change::Delete }))?)
            }
            _ => Err(Refusal::NoSuchRecord(id.to_string()).into()),
        }
    }

    /// Fails if the record that had this name is unreadable, so that no caller takes the name for a free one.
    pub(crate) fn check_readable(&self, name: &str) -> Result<()> {
        if self.unreadable_named(name)?.is_empty() {
            return Ok(());
        }
        let problem =
            "does not decrypt; see `unreadable` for its signer, and overwrite or delete it";
        Err(Usage::Record { name: name.to_owned(), problem }.into())
    }

    /// Deletes the unreadable records that had this name. Returns whether there were any.
    pub(crate) fn drop_unreadable(&self, name: &str) -> Result<bool> {
        let ids = self.unreadable_named(name)?;
        ids.iter().try_for_each(|id| self.delete_unreadable(*id))?;
        Ok(!ids.is_empty())
    }

    pub(crate) fn unreadable_named(&self, name: &str) -> Result<Vec<RecordId>> {
        let mut ids = Vec::new();
        for name in typed::spellings(name) {
            for id in self.local.named(&name)? {
                if let Some((_, data)) = self.local.data_at_head(&id)?
                    && Placeholder::parse(data.expose()).is_some()
                    && self.local.change(&id)?.is_none()
                {
                    ids.push(id);
                }
            }
        }
        Ok(ids)
    }

    /// Completes new placeholders with the data that this device has of their records.
    pub(crate) fn keep_last_values(&self, fresh: &mut [Fresh]) -> Result<()> {
        for Fresh { entry, data } in fresh {
            let Some(mut new) = Placeholder::parse(data.expose()) else { continue };
            let Some((_, held)) = self.local.data_at_head(&entry.id)? else { continue };
            let is_same = self.known()?.entries.get(&entry.id) == Some(&*entry);
            let earlier = Placeholder::parse(held.expose());
            if is_same && earlier.is_none() && !held.is_empty() {
                *data = held;
                continue;
            }
            new.last_value = earlier.map_or(held.expose(), |earlier| earlier.last_value);
            if let Some(earlier) = earlier.filter(|it| is_same && it.has_key == new.has_key) {
                new.signer = new.signer.or(earlier.signer);
            }
            *data = new.encode();
        }
        Ok(())
    }

    /// Completes and notes the placeholders of a pull, before it is stored.
    pub(super) fn complete_placeholders(&self, after: &Known, fresh: &mut [Fresh]) -> Result<()> {
        self.keep_last_values(fresh)?;
        let new = fresh.iter().filter(|fresh| Placeholder::parse(fresh.data.expose()).is_some());
        let mut ids: Vec<_> = new.map(|fresh| *fresh.entry.id.as_bytes()).collect();
        if ids.is_empty() {
            return Ok(());
        }

        ids.extend(self.noted_ids()?);
        ids.retain(|id| after.entries.get(&RecordId::from_bytes(*id)).is_some());
        ids.sort_unstable();
        ids.dedup();
        Ok(self.local.set_note(NOTE, &ids)?)
    }

    fn noted_ids(&self) -> Result<Vec<[u8; 16]>> {
        Ok(self.local.note(NOTE)?.unwrap_or_default())
    }

    /// Reads the placeholders at the head, except those that are deleted here.
    pub(crate) fn placeholders<T>(
        &self,
        read: impl Fn(RecordId, Placeholder<'_>) -> Result<Option<T>>,
    ) -> Result<Vec<T>> {
        let mut found = Vec::new();
        for id in self.noted_ids()?.into_iter().map(RecordId::from_bytes) {
            if let Some((_, data)) = self.local.data_at_head(&id)?
                && let Some(placeholder) = Placeholder::parse(data.expose())
                && self.local.change(&id)?.is_none()
            {
                found.extend(read(id, placeholder)?);
            }
        }
        Ok(found)
    }
}
