//! The undo of received credentials. Tokens and copies that have left the wallet may have been used without a trace.

use sync::record::Record;

use super::leases;
use super::survey::Held;
use crate::credential::batch::Batch;
use crate::error::Result;
use crate::naming::REISSUE;
use crate::wallet::credentials::CredentialStore;

impl CredentialStore<'_> {
    /// The name under which the wallet still has the received credential of a kept value.
    pub(crate) fn successor_of(&self, kept: &Record) -> Result<Option<String>> {
        let Some(source) = Batch::source_of(kept) else { return Ok(None) };
        let old = Batch::of(kept);
        let is_it = |Held { batch, .. }: &Held| match &old {
            Some(old) => batch.continues(old),
            None => kept.policy == REISSUE && batch.is_device_bound && batch.source == source,
        };
        let names = self.survey()?.held.into_iter().filter(is_it).map(|held| held.name);
        Ok(names.max_by_key(|name| *name == kept.name))
    }

    /// Whether another received credential now has the name of a kept value.
    pub(crate) fn has_other_batch(&self, kept: &Record) -> Result<bool> {
        let Some(present) = self.records.find_record(&kept.name)? else { return Ok(false) };
        let is_other = |batch: Batch| Batch::of(kept).is_none_or(|old| old.id != batch.id);
        Ok(self.stored_batch(&present)?.is_some_and(is_other))
    }

    /// Replaces the parts of a kept batch that may be spent. Returns false if the value is no readable batch.
    pub(crate) fn make_restorable(&self, kept: &mut Record) -> Result<bool> {
        let Some(mut batch) = Batch::of(kept) else { return Ok(false) };
        let survey = self.survey()?;
        if let Some(held) = survey.find(&kept.name).filter(|held| held.batch.continues(&batch)) {
            batch = held.batch.clone();
        } else if !self.is_still_at_head(kept, &batch)? {
            batch.give_up_shares();
            match survey.group(&batch.access.id).first() {
                Some(sibling) => batch.access = sibling.batch.access.clone(),
                None => batch.access.retire(),
            }
        }
        let new = batch.filing(&kept.name).record;
        kept.fields.extend(new.fields);
        kept.body = new.body;
        Ok(true)
    }

    /// Whether only an unsent change of this device has ended the value, and no renewal has begun.
    fn is_still_at_head(&self, kept: &Record, batch: &Batch) -> Result<bool> {
        let lease = self.records.find(&format!("{}{}", leases::PREFIX, batch.access.id))?;
        let ids = self.records.local.named(&kept.name)?;
        let mut at_head = ids.iter().filter_map(|id| self.records.local.at_head(id).ok()??.record);
        Ok(lease.is_none()
            && batch.access.lease.is_none()
            && self.records.unconfirmed_records()?.is_none()
            && at_head.any(|record| record.body == kept.body))
    }
}
