//! The names of received credentials. A name is no identity: two credentials that get the same one both stay.
//!
//! Each new batch gets a record of its own. It takes the place of an older one only when it has valid copies about the
//! same subject.

use credentials::claim::one_line;
use credentials::status::Status;
use sync::record::{Conflict, Record};

use super::survey::{Held, Survey};
use crate::credential::batch::{self, Batch};
use crate::credential::filing::{FIELD_FORMAT, FIELD_ISSUER, FIELD_TYPE, REISSUE, with_remark};
use crate::credential::subject;
use crate::error::Result;
use crate::wallet::credentials::CredentialStore;

const REPLACED_MAX: usize = 8;

/// `name`, `name (2)`, `name (3)`, …
fn series(name: &str) -> impl Iterator<Item = String> {
    let numbered = (2_u32..).map(|number| with_remark(name, &number.to_string()));
    [name.to_owned()].into_iter().chain(numbered)
}

impl CredentialStore<'_> {
    /// Stores a batch without replacing anything, and returns the name of its record. A device-bound one may join the
    /// record of another device.
    pub(crate) fn add_batch(&self, name: &str, batch: &mut Batch) -> Result<String> {
        let taken =
            Vec::from_iter(series(name).map_while(|name| Some(self.records.get(&name).ok()?.name)));
        let free =
            series(name).find(|name| batch.is_device_bound || self.records.get(name).is_err());
        let name = self.add(batch.filing(free.as_deref().unwrap_or(name)))?.name;
        batch.has_joined = taken.contains(&name);
        if batch.has_joined {
            self.store_batch(&name, batch)?;
        }
        Ok(name)
    }

    /// Undoes [`CredentialStore::add_batch`].
    pub(crate) fn remove_batch(&self, held: &Held) -> Result<()> {
        if held.batch.has_joined {
            return Ok(self.records.local.set_device_file(&held.name, None)?);
        }
        let last = self.records.local.replaced()?.into_keys().max();
        self.delete(&held.name)?;
        // The user has deleted nothing, so there is nothing to undo.
        self.records.local.purge_replaced(|number, _| Some(number) > last)?;
        Ok(())
    }

    /// Lets a new batch replace one of the first `count` records in the series of `name`. Returns the names of those
    /// with its issuer, type and format.
    pub(crate) fn name_predecessors(
        &self,
        batch: &mut Batch,
        name: &str,
        count: usize,
    ) -> Result<Vec<String>> {
        let (survey, mut names) = (self.survey()?, Vec::new());
        // A login for `name (2)` may bring all data sets.
        let siblings =
            survey.find(name).filter(|_| count > 1).map(|it| survey.group(&it.batch.access.id));
        let siblings = siblings.into_iter().flatten().map(|held| held.name.clone());
        for record in
            series(name).take(count).chain(siblings).filter_map(|name| self.records.get(&name).ok())
        {
            let has = |field, value: &str| record.fields.get(field) == Some(&one_line(value));
            let is_alike = record.kind == batch::KIND
                && has(FIELD_ISSUER, &batch.source.issuer)
                && has(FIELD_TYPE, &batch.credential_type)
                && has(FIELD_FORMAT, &batch.format);
            if is_alike
                && !names.contains(&record.name)
                && !(record.policy == REISSUE && self.records.is_replica()?)
            {
                // The user's choice of device keys stays.
                batch.is_device_bound |= record.policy == REISSUE;
                batch.may_replace.extend(survey.find(&record.name).map(|old| old.batch.id.clone()));
                names.push(record.name);
            }
        }
        Ok(names)
    }

    /// Moves a batch into the record of the one that it may replace. Returns the names of the changed records.
    pub(crate) fn replace_predecessor(&self, id: &str, now_s: u64) -> Result<Vec<String>> {
        let survey = self.survey_at(now_s)?;
        let Some(new) = survey.held.iter().find(|held| held.batch.id == id) else {
            return Ok(Vec::new());
        };
        let old = survey.predecessors(new).filter(|old| survey.objection(old, new).is_none());
        let Some(old) =
            old.min_by_key(|old| old.batch.changed_claims(new.batch.copy(0).as_ref()).len())
        else {
            return Ok(Vec::new());
        };
        let replaces = [&old.batch.id].into_iter().chain(&old.batch.replaces).take(REPLACED_MAX);
        let mut batch = new.batch.clone();
        batch.replaces = replaces.cloned().collect();
        batch.may_replace.clear();
        let is_last = survey.group(&old.batch.access.id).len() == 1;
        if is_last && old.batch.source.authorization_server == batch.source.authorization_server {
            batch.access.loss = survey.loss(new);
            batch.access.inherit(&old.batch.access, survey.loss(old));
        }
        self.batch(|store| {
            store.store_batch(&old.name, &batch)?;
            store.remove_batch(new)
        })?;
        Ok(vec![old.name.clone(), new.name.clone()])
    }

    /// Gives each credential that a merge has set aside a record of its own.
    pub(crate) fn separate_batches(&self) -> Result<()> {
        let records = self.readable_records()?.filter_map(|info| info.record);
        for mut record in Vec::from_iter(records.filter(|record| !record.conflicts.is_empty())) {
            self.batch(|store| {
                let count = record.conflicts.len();
                for conflict in std::mem::take(&mut record.conflicts) {
                    if !conflict
                        .record()
                        .map_or(Ok(false), |value| store.separate(&record, &value))?
                    {
                        record.conflicts.push(conflict);
                    }
                }
                if record.conflicts.len() < count {
                    store.records.put_with(record, false)
                } else {
                    Ok(())
                }
            })?;
        }
        Ok(())
    }

    /// Deletes a record, also one with a reserved name. Loses no other credential and no newer token.
    pub(crate) fn delete(&self, name: &str) -> Result<()> {
        let found = self.records.info(name)?;
        found.record.iter().try_for_each(|record| self.prepare_deletion(record))?;
        self.records.delete(found)
    }

    /// Like [`Records::settle`](crate::wallet::records::Records::settle). Another received credential among the dropped
    /// values gets a record of its own.
    pub(crate) fn settle(&self, name: &str, take: Option<usize>) -> Result<()> {
        if take.is_none() {
            self.settle_batch(name)?;
        }
        self.records.settle(name, take, |record, chosen| self.separate_others(record, chosen))
    }

    /// Saves the data that would be lost with `record`. Each conflicting credential gets its own record, and records of
    /// the same offer get the newest tokens.
    fn prepare_deletion(&self, record: &Record) -> Result<()> {
        if let Some(batch) = self.stored_batch(record).ok().flatten() {
            for held in self.survey()?.group(&batch.access.id) {
                if held.is_behind && held.name != record.name {
                    self.store_batch(&held.name, &held.batch)?;
                }
            }
        }
        self.separate_others(record, record)
    }

    /// Gives each credential among the values of a record its own record, except the `chosen` one.
    fn separate_others(&self, record: &Record, chosen: &Record) -> Result<()> {
        if record.conflicts.is_empty() {
            return Ok(());
        }
        let mut values =
            record.conflicts.iter().filter_map(Conflict::record).chain([record.clone()]);
        values.try_for_each(|value| self.separate(chosen, &value).map(drop))
    }

    /// Stores a value under another name, if it is another received credential than `kept`. Returns whether it is.
    fn separate(&self, kept: &Record, value: &Record) -> Result<bool> {
        let Some(batch) = self.stored_batch(value)? else { return Ok(false) };
        if self.stored_batch(kept)?.is_some_and(|kept| kept.covers(&batch) || batch.covers(&kept)) {
            return Ok(false);
        }
        let is_it = |held: &Held| held.name != kept.name && held.batch.covers(&batch);
        if let Some(held) = self.survey()?.held.into_iter().find(is_it) {
            self.store_batch(&held.name, &held.batch)?;
        } else {
            let name =
                series(&kept.name).find(|name| self.records.get(name).is_err()).unwrap_or_default();
            let mut filing = batch.filing(&name);
            (filing.record.fields, filing.record.sharing) =
                (value.fields.clone(), value.sharing.clone());
            self.add(filing)?;
        }
        if batch.is_device_bound {
            self.records.local.set_device_file(&kept.name, None)?;
        }
        Ok(true)
    }
}

impl Survey {
    pub(crate) fn predecessors(&self, new: &Held) -> impl Iterator<Item = &Held> {
        self.held.iter().filter(|old| new.batch.may_replace.contains(&old.batch.id))
    }

    /// Why a credential stays beside a new one.
    pub(crate) fn objection(&self, old: &Held, new: &Held) -> Option<String> {
        let changed = old.batch.changed_claims(new.batch.copy(0).as_ref());
        let is_withdrawn =
            old.listed_status().is_some_and(|it| it.status == Status::Revoked || it.is_outdated);
        let content = &old.batch.content;
        let has_copies =
            !is_withdrawn && content.issue.iter().any(|it| !it.has_expired(self.now_s));
        let can_get_copies = self.is_renewable(old) && content.refusal.is_none();
        let is_usable = has_copies || can_get_copies;
        let is_blocked = new
            .listed_status()
            .is_some_and(|it| matches!(it.status, Status::Revoked | Status::Suspended));
        Some(
            if is_blocked || !new.batch.content.issue.iter().any(|issue| issue.is_valid(self.now_s))
            {
                "the new credential has no valid copies yet".into()
            } else if old.batch.is_device_bound != new.batch.is_device_bound {
                "other devices can use it".into()
            } else if content.upcoming.is_some() || content.issue.is_none() && can_get_copies {
                "further copies of it are still to come".into()
            } else if subject::is_other_person(&changed) || is_usable && !subject::is_same(&changed)
            {
                format!(
                    "the new credential may be about another subject: it differs in {}",
                    changed.join(", ")
                )
            } else {
                return None;
            },
        )
    }
}
