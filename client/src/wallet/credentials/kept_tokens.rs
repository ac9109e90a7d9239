//! The refresh tokens in kept values. A thief who deletes or overwrites a credential still has its token, so these
//! count after a revocation like those of present credentials.

use sync::record::Conflict;

use super::CredentialStore;
use super::survey::{Held, KeptTokens, Searched, Survey};
use crate::credential::batch::{Batch, Readings};
use crate::error::Result;

/// Note with [`Searched`].
const NOTE: &str = "kept tokens";

impl CredentialStore<'_> {
    /// Searches the values that this device has not searched since the last revocation. `survey` has the present
    /// credentials, which revoke their own tokens.
    pub(crate) fn find_kept_tokens(&self, survey: &Survey) -> Result<Option<KeptTokens>> {
        let members = survey.membership.members().iter();
        let Some(link) = members.filter_map(|state| state.revoked).max() else { return Ok(None) };
        let searched = Searched { link, number: self.records.local.last_replaced()? };
        let before: Searched = self.records.local.note(NOTE)?.unwrap_or_default();
        if before == searched {
            return Ok(None);
        }

        let numbers: Vec<u64> = match before.link == link {
            true => (before.number + 1..=searched.number).collect(),
            false => self.records.local.replaced()?.into_keys().collect(),
        };
        let mut kept = survey.without_credentials();
        for number in numbers {
            // A damaged value is reported where it is read.
            let Ok(Some((_, record))) = self.records.kept_value(number) else { continue };
            let conflicting: Vec<_> =
                record.conflicts.iter().filter_map(Conflict::record).collect();
            let batches = conflicting.iter().chain([&record]).filter_map(Batch::of);
            let absent = batches.filter(|batch| survey.group(&batch.access.id).is_empty());
            kept.held.extend(absent.map(|batch| held(&record.name, batch)));
        }

        let mut exposed = Vec::new();
        for held in &kept.held {
            if let Some(loss) = kept.loss(held).filter(|loss| !loss.tokens.is_empty()) {
                let mut held = held.clone();
                held.batch.access.loss = Some(loss);
                exposed.push(held);
            }
        }
        let tokens = KeptTokens { held: exposed, searched };
        if tokens.held.is_empty() {
            return self.note_revoked(&tokens).map(|()| None);
        }
        Ok(Some(tokens))
    }

    /// Spares later searches the values of these tokens.
    pub(crate) fn note_revoked(&self, tokens: &KeptTokens) -> Result<()> {
        Ok(self.records.local.set_note(NOTE, &tokens.searched)?)
    }
}

fn held(name: &str, batch: Batch) -> Held {
    Held {
        name: name.to_owned(),
        batch,
        is_shared: false,
        is_changed: false,
        is_new: false,
        is_behind: false,
        lacks_content: false,
        has_all_records: true,
        readings: Readings::new(),
    }
}
