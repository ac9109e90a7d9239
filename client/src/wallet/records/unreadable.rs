//! Records and key grants that a member has signed, and that do not open on this device.
//!
//! Servers cannot check ciphertext, so a stolen or faulty device can write such data. It is set aside: the record has
//! no name, and the next commit replaces the key. A transaction cannot read the name that it last had on this device.

use std::collections::BTreeMap;

use crypto::typed;
use proto::v1;
use sync::keyring::Keyring;
use sync::placeholder::Placeholder;
use sync::record::Record;
use types::{MemberId, RecordId, SignedLink};

use crate::error::{Refusal, Result, Usage};
use crate::local::{Change, Fresh, Known, LocalChange};
use crate::wallet::{Device, Wallet};

/// Note with the ids of the placeholders, and perhaps of records that have replaced one.
const RECORDS: &str = "unreadable records";
/// Note with generation and signer of the last invalid grant.
const GRANT: &str = "unreadable grant";
/// Maximum number of records in a request for their writers.
const WRITERS_MAX: usize = 512;

/// A record or a grant of the wallet key that is set aside, because it does not open on this device.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Unreadable {
    /// The record; `None` for a key grant.
    pub record: Option<RecordId>,
    /// Generation of the wallet key.
    pub generation: u32,
    /// The member that signed it, or the invalid grant of its key. `None` if the pull did not show that.
    pub signer: Option<Device>,
    /// The value that the record had on this device before.
    pub last_value: Option<Record>,
}

impl Wallet {
    /// See [`crate::SharedWallet::unreadable`].
    pub fn unreadable(&self) -> Result<Vec<Unreadable>> {
        let mut found =
            self.placeholders(|id, Placeholder { generation, signer, last_value, .. }| {
                let (signer, last_value) = (self.signer(signer)?, Record::decode(last_value).ok());
                Ok(Some(Unreadable { record: Some(id), generation, signer, last_value }))
            })?;
        if let Some((generation, signer)) = self.local.note::<(u32, [u8; 16])>(GRANT)? {
            let signer = self.signer(Some(MemberId::from_bytes(signer)))?;
            let is_current = generation == self.known()?.membership.generation();
            if is_current || signer.as_ref().is_some_and(|signer| signer.active) {
                found.push(Unreadable { record: None, generation, signer, last_value: None });
            }
        }
        Ok(found)
    }

    /// See [`crate::SharedWallet::examine_unreadable`].
    pub async fn examine_unreadable(&mut self) -> Result<Vec<Unreadable>> {
        self.refresh().await?;
        Box::pin(self.retry_unreadable()).await?;
        // The writer of a record whose key is missing may have done nothing wrong.
        let unsigned =
            self.placeholders(|id, it| Ok((it.has_key && it.signer.is_none()).then_some(id)))?;
        let writers = self.ask_writers(&unsigned).await?;
        let mut found = self.unreadable()?;
        for item in found.iter_mut().filter(|item| item.signer.is_none()) {
            item.signer = self.signer(item.record.and_then(|id| writers.get(&id).copied()))?;
        }
        Ok(found)
    }

    /// See [`crate::SharedWallet::delete_unreadable`].
    pub fn delete_unreadable(&mut self, id: RecordId) -> Result<()> {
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
    pub(in crate::wallet) fn check_readable(&self, name: &str) -> Result<()> {
        if self.unreadable_named(name)?.is_empty() {
            return Ok(());
        }
        let problem =
            "does not decrypt; see `unreadable` for its signer, and overwrite or delete it";
        Err(Usage::Record { name: name.to_owned(), problem }.into())
    }

    /// Deletes the unreadable records that had this name. Returns whether there were any.
    pub(in crate::wallet) fn drop_unreadable(&mut self, name: &str) -> Result<bool> {
        let ids = self.unreadable_named(name)?;
        ids.iter().try_for_each(|id| self.delete_unreadable(*id))?;
        Ok(!ids.is_empty())
    }

    pub(super) fn unreadable_named(&self, name: &str) -> Result<Vec<RecordId>> {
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

    /// A new key may lead to one that this device lacked. Only logs a failure, because the pull itself is stored.
    pub(in crate::wallet) async fn retry_after_rotation(&mut self, before: Option<&Known>) {
        let [before, now] =
            [before, self.known.as_deref()].map(|known| Some(known?.membership.generation()));
        if before != now
            && let Err(error) = Box::pin(self.retry_unreadable()).await
        {
            tracing::warn!(%error, "records stay unreadable until they are examined");
        }
    }

    /// Reads the wallet again if this device has lacked the key of a record.
    async fn retry_unreadable(&mut self) -> Result<()> {
        if self.placeholders(|id, it| Ok((!it.has_key).then_some(id)))?.is_empty() {
            return Ok(());
        }
        self.set_scope(self.scope()?).await?;
        // Names have changed without a new head.
        self.records.forget_index();
        Ok(())
    }

    /// Completes new placeholders with the data that this device has of their records.
    pub(in crate::wallet) fn keep_last_values(&self, fresh: &mut [Fresh]) -> Result<()> {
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

    /// Notes the placeholders and the invalid grant of a pull, before it is stored.
    pub(in crate::wallet) fn note_unreadable(
        &self,
        after: &Known,
        links: &[SignedLink],
        fresh: &[Fresh],
    ) -> Result<()> {
        let new = fresh.iter().filter(|fresh| Placeholder::parse(fresh.data.expose()).is_some());
        let mut ids: Vec<_> = new.map(|fresh| *fresh.entry.id.as_bytes()).collect();
        if !ids.is_empty() {
            ids.extend(self.noted_ids()?);
            ids.retain(|id| after.entries.get(&RecordId::from_bytes(*id)).is_some());
            ids.sort_unstable();
            ids.dedup();
            self.local.set_note(RECORDS, &ids)?;
        }
        let generation = after.membership.generation();
        if let Ok(keyring) = Keyring::readable(self.reader(), self.id(), links, generation)
            && let Some(signer) = keyring.bad_grant(generation)
        {
            self.local.set_note(GRANT, &(generation, signer.as_bytes()))?;
        }
        Ok(())
    }

    fn noted_ids(&self) -> Result<Vec<[u8; 16]>> {
        Ok(self.local.note(RECORDS)?.unwrap_or_default())
    }

    /// Reads the placeholders at the head, except those that are deleted here.
    fn placeholders<T>(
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

    fn signer(&self, id: Option<MemberId>) -> Result<Option<Device>> {
        let members = &self.known()?.membership;
        id.and_then(|id| members.member(&id))
            .map(|state| self.members().describe(state))
            .transpose()
    }

    /// The members that wrote records, by the word of the cluster. Older nodes name none.
    pub(super) async fn ask_writers(
        &mut self,
        ids: &[RecordId],
    ) -> Result<BTreeMap<RecordId, MemberId>> {
        let mut writers = BTreeMap::new();
        for ids in ids.chunks(WRITERS_MAX) {
            let request = v1::WritersRequest {
                wallet: self.id().as_bytes().to_vec().into(),
                records: ids.iter().map(|id| id.as_bytes().to_vec().into()).collect(),
            };
            let reply: v1::WritersReply =
                match self.audit().ask_in_session("/holdfast.v1.Audit/Writers", request).await {
                    Err(error) if error.code().eq_ignore_ascii_case("unimplemented") => break,
                    reply => reply?,
                };
            for (id, member) in ids.iter().zip(&reply.members) {
                writers.extend(MemberId::parse(member).ok().map(|member| (*id, member)));
            }
        }
        Ok(writers)
    }
}
