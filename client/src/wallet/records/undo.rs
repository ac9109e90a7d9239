//! Undo: lists, restores and purges the values that were replaced or deleted on this device.

use std::collections::{BTreeMap, BTreeSet};

use sync::record::Record;
use types::MemberId;

use crate::clock;
use crate::error::{Refusal, Result, Usage};
use crate::local::AtHead;
use crate::local::replaced::{Cause, Label, stays_in};
use crate::naming::{BATCH_KIND, REISSUE, with_remark};
use crate::wallet::Wallet;

/// Remark in the name of a value that cannot take the place of the present one.
pub(super) const RESTORED: &str = "restored";

/// A value that a record had on this device within the last 30 days.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Replaced {
    /// Names the value on this device. Later values have higher numbers.
    pub number: u64,
    /// Name of the record.
    pub name: String,
    /// Whether the record was deleted, and not overwritten.
    pub is_deleted: bool,
    /// When the change reached this device, in Unix seconds.
    pub time_s: u64,
    /// The member that made the change. `None` if it arrived together with other commits.
    pub by: Option<MemberId>,
}

/// The changes of one device, such as a lost one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeviceChanges {
    /// For each record that it may have changed last, the value before its changes.
    pub replaced: Vec<Replaced>,
    /// Names of the other records whose present value it wrote.
    pub written: Vec<String>,
}

impl Wallet {
    /// See [`crate::SharedWallet::replaced`].
    pub(in crate::wallet) fn replaced(&self) -> Result<Vec<Replaced>> {
        Ok(self
            .kept()?
            .into_iter()
            .rev()
            .map(|(number, label)| self.describe_replaced(number, label))
            .collect())
    }

    fn kept(&self) -> Result<BTreeMap<u64, Label>> {
        let (mut kept, is_available) = (self.local.replaced()?, self.is_available()?);
        kept.retain(|number, label| is_available(*number, label));
        Ok(kept)
    }

    fn is_available(&self) -> Result<impl Fn(u64, &Label) -> bool> {
        let (is_withdrawn, expired) =
            (self.is_withdrawn()?, self.local.last_expired(clock::now_ms())?);
        Ok(move |number, label: &Label| number > expired && !is_withdrawn(&label.name))
    }

    fn describe_replaced(
        &self,
        number: u64,
        Label { name, is_deleted, until_ms, cause, .. }: Label,
    ) -> Replaced {
        Replaced {
            number,
            name,
            is_deleted,
            time_s: until_ms / 1000,
            by: cause.author(self.device()),
        }
    }

    /// See [`crate::SharedWallet::replaced_value`].
    pub(in crate::wallet) fn replaced_value(&self, number: u64) -> Result<Record> {
        match self.local.replaced_value(number)? {
            Some((label, record)) if self.is_available()?(number, &label) => Ok(record),
            _ => Err(Refusal::NoSuchRecord(format!("replaced value {number}")).into()),
        }
    }

    /// See [`crate::SharedWallet::undo`].
    pub(in crate::wallet) fn undo(&mut self, number: u64) -> Result<String> {
        let mut record = self.replaced_value(number)?;
        let successor = self.successor_of(&record)?;
        if let Some(name) = successor.as_ref().filter(|name| **name != record.name) {
            return Ok(name.clone());
        }
        drop_conflicting_batches(&mut record);
        self.retire_spent_parts(&mut record)?;
        // The present record stays where its policy has put it. Another received credential stays too, because a second
        // undo would not return its tokens.
        if self.is_elsewhere(&record.name)?
            || successor.is_none() && self.has_other_batch(&record)?
        {
            while self.is_elsewhere(&record.name)? || self.find(&record.name)?.is_some() {
                record.name = with_remark(&record.name, RESTORED);
            }
        }
        let present = self.find(&record.name)?;
        if let Some(present) = present.as_ref().and_then(|present| present.record.as_ref()) {
            (record.name, record.sharing) = (present.name.clone(), present.sharing.clone());
        }
        let name = record.name.clone();
        self.batch(|wallet| {
            wallet.replace_record(present, record)?;
            wallet.drop_unreadable(&name).map(|_| name)
        })?
    }

    /// Takes from an earlier value of a received credential the copies and tokens that may have been used since.
    pub(super) fn retire_spent_parts(&self, record: &mut Record) -> Result<()> {
        if record.kind == BATCH_KIND && record.policy != REISSUE && !self.make_restorable(record)? {
            let problem = "is a received credential that this program cannot restore";
            return Err(Usage::Record { name: record.name.clone(), problem }.into());
        }
        Ok(())
    }

    /// Whether the wallet has a kept value again.
    fn is_back(&self, number: u64) -> Result<bool> {
        let kept = self.replaced_value(number)?;
        let beside = self.find_record(&with_remark(&kept.name, RESTORED))?;
        Ok(self.find_record(&kept.name)?.is_some_and(|present| stays_in(&kept, &present))
            || beside.is_some_and(|restored| restored.body == kept.body)
            || self.successor_of(&kept)?.is_some_and(|name| name != kept.name))
    }

    /// See [`crate::SharedWallet::purge`].
    pub(in crate::wallet) fn purge(&self, name: Option<&str>) -> Result<usize> {
        let name = name.map(crypto::typed::composed);
        let is_chosen = |label: &Label| {
            name.as_ref().is_none_or(|name| *name == crypto::typed::composed(&label.name))
        };
        Ok(self.local.purge_replaced(|_, label| is_chosen(label))?)
    }

    /// Removes the values that this device must no longer keep.
    pub(super) fn purge_due(&self) -> Result<()> {
        self.purge_withdrawn()?;
        let node_ms @ 1.. = self.client.node_time_ms() else { return Ok(()) };
        Ok(self.local.note_contact(clock::now_ms(), node_ms)?)
    }

    /// See [`crate::SharedWallet::changes_by`].
    pub(in crate::wallet) async fn changes_by(
        &mut self,
        device: MemberId,
        since_s: u64,
    ) -> Result<DeviceChanges> {
        self.refresh().await?;
        let mut writers = self.last_writers().await?;
        self.note_authors(&writers)?;
        let mut kept = self.kept()?;
        kept.retain(|_, label| label.until_ms / 1000 >= since_s);
        let unsigned = kept.values().filter_map(|label| match label.cause {
            Cause::Commits { after, signer: None, .. } => Some(after + 1),
            _ => None,
        });
        let signers = self.audit().signers(unsigned.min().unwrap_or(u64::MAX)).await?;

        let (mut replaced, mut settled) = (BTreeMap::new(), BTreeSet::new());
        for (number, label) in kept.into_iter().rev() {
            let authors = match label.cause {
                Cause::Commits { after, until, signer: None } => {
                    BTreeSet::from_iter((after + 1..=until).map(|seq| signers.get(&seq).copied()))
                }
                cause => [cause.author(self.device())].into(),
            };
            if !authors.iter().any(|author| author.is_none_or(|author| author == device)) {
                settled.insert(label.name);
            } else if !settled.contains(&label.name) {
                let by = authors.first().copied().flatten().filter(|_| authors.len() == 1);
                replaced.insert(
                    label.name.clone(),
                    Replaced { by, ..self.describe_replaced(number, label) },
                );
            }
        }
        replaced.retain(|_, value| !self.is_back(value.number).unwrap_or(false));
        writers.retain(|name, (writer, _)| {
            *writer == device && !replaced.contains_key(name) && !settled.contains(name)
        });
        Ok(DeviceChanges {
            replaced: replaced.into_values().collect(),
            written: writers.into_keys().collect(),
        })
    }

    /// The writer and the version of each record by its name. The writer is the word of the cluster.
    async fn last_writers(&mut self) -> Result<BTreeMap<String, (MemberId, u64)>> {
        let ids = Vec::from_iter(self.known()?.entries.iter().map(|entry| entry.id));
        let mut writers = BTreeMap::new();
        for (id, writer) in self.ask_writers(&ids).await? {
            if let Some(AtHead { version, record: Some(record) }) = self.local.at_head(&id)?
                && !record.is_reserved()
            {
                writers.insert(record.name, (writer, version));
            }
        }
        Ok(writers)
    }

    /// If one write has followed a kept value, stores its author. A new encryption would hide it.
    fn note_authors(&self, writers: &BTreeMap<String, (MemberId, u64)>) -> Result<()> {
        let newest =
            self.kept()?.into_iter().map(|(number, label)| (label.name.clone(), (number, label)));
        let mut known = Vec::new();
        for (name, (number, mut label)) in BTreeMap::from_iter(newest) {
            if let Cause::Commits { signer: signer @ None, .. } = &mut label.cause
                && let Some((writer, version)) = writers.get(&name).filter(|_| !label.is_deleted)
                && *version == label.version + 1
            {
                *signer = Some(*writer.as_bytes());
                known.push((number, label));
            }
        }
        Ok(self.local.relabel(&known)?)
    }
}

/// Received credentials among the conflicts of an earlier value may be spent.
pub(super) fn drop_conflicting_batches(record: &mut Record) {
    record.conflicts.retain(|it| it.record().is_none_or(|value| value.kind != BATCH_KIND));
}

/// This build cannot read received credentials, so it neither restores nor replaces them.
#[cfg(not(feature = "credentials"))]
impl Wallet {
    pub(super) fn successor_of(&self, _: &Record) -> Result<Option<String>> {
        Ok(None)
    }

    fn make_restorable(&self, _: &mut Record) -> Result<bool> {
        Ok(false)
    }

    pub(in crate::wallet) fn retire_survivors(
        &self,
        _: &[types::RecordId],
        _: &mut crate::local::Changes,
    ) -> Result<()> {
        Ok(())
    }

    fn has_other_batch(&self, kept: &Record) -> Result<bool> {
        Ok(self.find_record(&kept.name)?.is_some_and(|present| present.kind == BATCH_KIND))
    }
}
