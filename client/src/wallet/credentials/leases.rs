//! Lease records. While tokens are leased, their changes go into a small record, and the copies are not sent again.
//!
//! That record is a batch without copies. Earlier versions take it for another credential of the same offer, so they
//! respect its lease and use its tokens.

use sync::record::Record;

use super::survey::Held;
use crate::credential::batch::KIND;
use crate::error::Result;
use crate::wallet::credentials::CredentialStore;

/// The id of the tokens follows it.
pub(super) const PREFIX: &str = "holdfast/leases/";
/// Field with the name of the credential whose sharing the record has.
const FIELD_RECORD: &str = "record";

impl CredentialStore<'_> {
    pub(crate) fn store_lease(&self, Held { name, batch, .. }: &Held) -> Result<()> {
        let body = batch.only_access(self.records.wallet().to_string()).encode();
        let mut record = Record::new(KIND, format!("{PREFIX}{}", batch.access.id), body);
        record.fields.insert(FIELD_RECORD.into(), name.clone());
        record.sharing = self.records.get(name)?.sharing;
        self.records.replace(self.records.find(&record.name)?, record)
    }

    /// Names of the lease records that no credential needs any more.
    pub(crate) fn ended_leases(&self) -> Result<Vec<String>> {
        let (survey, mut ended) = (self.survey()?, Vec::new());
        let needs_it = |held: &&Held| held.is_behind || held.batch.access.lease.is_some();
        for record in self.readable_records()?.filter_map(|info| info.record) {
            if let Some(access_id) = record.name.strip_prefix(PREFIX)
                && !survey.group(access_id).iter().any(needs_it)
                && !record
                    .fields
                    .get(FIELD_RECORD)
                    .map_or(Ok(false), |it| self.records.is_elsewhere(it))?
            {
                ended.push(record.name);
            }
        }
        Ok(ended)
    }

    pub(crate) fn delete_ended_leases(&self) -> Result<()> {
        self.ended_leases()?.iter().try_for_each(|name| self.delete(name))
    }
}
