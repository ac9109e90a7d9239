//! Storage of received credentials: in a record, or in a file of this device if they are bound to it.
//!
//! A renewal first stores each answer of the issuer in a note of this device, and then tells the cluster. Readers see
//! the note too, so a crash or an outage of the cluster loses neither a token nor a copy.

use std::collections::BTreeMap;

use credentials::openid4vp::RegisteredVerifier;
use credentials::status::{Status, TrustAnchors};
use rand::RngExt;
use serde::{Deserialize, Serialize};
use sync::random::rng;
use sync::record::{Conflict, Record};

use super::leases;
use super::survey::{Held, Survey};
use crate::credential::batch::{self, Batch, Reading, Readings};
use crate::credential::filing::{FIELD_VALID_FROM, FIELD_VALID_UNTIL, Filing, REISSUE};
use crate::error::Result;
use crate::wallet::credentials::CredentialStore;
use crate::wallet::records::edit::is_private;
use crate::{RecordInfo, clock};

const ROOM_ROW: &str = "room";
const RENEWALS_NOTE: &str = "renewals";
const VERIFIERS_NOTE: &str = "verifier anchors";
const REGISTERED_NOTE: &str = "registered verifiers";

/// The state of a received credential.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BatchInfo {
    /// Number of copies.
    pub copies: usize,
    /// Number of copies of which this device knows no use.
    pub unused: usize,
    /// Whether the wallet can get new copies without the user.
    pub is_renewable: bool,
    /// Whether the issuer still owes copies.
    pub is_deferred: bool,
    /// Whether only this device has the keys.
    pub is_device_bound: bool,
    /// Why the user must log in at the issuer.
    pub needs_login: Option<String>,
    /// The use that a revoked device can still make of it, and the issuer to tell.
    pub exposure: Option<String>,
}

/// This device's part in renewals.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Renewals {
    /// Versions of batches that their records may lack.
    pub(crate) unsent: Vec<Batch>,
    /// For the id of each access: its lease, and when this device first saw that, in Unix seconds.
    pub(crate) leases: BTreeMap<String, (String, u64)>,
}

/// This device's readings for a batch, with the id of their issue.
type OwnReadings = (String, Readings);

fn readings_note(batch: &Batch) -> String {
    format!("status of batch {}", batch.id)
}

impl CredentialStore<'_> {
    /// Reads all received credentials that this device has.
    pub(crate) fn survey(&self) -> Result<Survey> {
        self.survey_at(clock::now_s())
    }

    pub(crate) fn survey_at(&self, now_s: u64) -> Result<Survey> {
        let (mut held, (mut log, records)) = (Vec::new(), self.log_index()?);
        let (mut versions, mut leased) = (self.renewals()?.unsent, Vec::new());
        for (fingerprint, info) in records {
            log.add(fingerprint, &info);
            let RecordInfo { id, record: Some(record), changed, .. } = info else { continue };
            let Some(mut batch) = self.stored_batch(&record)? else { continue };
            if record.name.starts_with(leases::PREFIX) {
                let aside = record.conflicts.iter().filter_map(Conflict::record);
                leased.extend(aside.filter_map(|value| Batch::of(&value)).chain([batch]));
                continue;
            }
            let is_it = |at_head: Record| {
                Batch::read(&at_head.body).is_some_and(|sent| sent.id == batch.id)
            };
            let is_new = changed
                && !self
                    .records
                    .local
                    .at_head(&id)?
                    .and_then(|at_head| at_head.record)
                    .is_some_and(is_it);
            let mut is_behind = false;
            for aside in record.conflicts.iter().filter_map(|it| Batch::read(&it.record()?.body)) {
                if aside.replaces.contains(&batch.id) {
                    batch = aside.clone();
                }
                is_behind |= batch.covers(&aside);
                versions.push(aside);
            }
            versions.push(batch.clone());
            held.push(Held {
                is_shared: !batch.is_device_bound && !is_private(&record),
                is_changed: changed,
                is_new,
                is_behind,
                lacks_content: is_behind,
                has_all_records: !batch
                    .access
                    .records
                    .iter()
                    .any(|name| self.records.is_elsewhere(name).unwrap_or(true)),
                readings: Readings::new(),
                name: record.name,
                batch,
            });
        }
        for held in &mut held {
            for version in &leased {
                held.is_behind |= held.batch.absorb(version) && !held.has_shared_lease();
            }
            for version in &versions {
                held.lacks_content |= held.batch.lacks_content_of(version);
                held.is_behind |= held.batch.absorb(version);
            }
            // A wrong clock must not change the record, so this is no reason to store it.
            held.batch.advance(now_s);
            held.readings = self.readings(&held.batch)?;
        }
        held.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(Survey {
            held,
            unsent_log: log.unsent(),
            uses: log.into_uses(),
            membership: self.records.known()?.membership.clone(),
            device: self.records.device().to_string(),
            now_s,
            kept_tokens: None,
        })
    }

    pub(super) fn stored_batch(&self, record: &Record) -> Result<Option<Batch>> {
        if record.kind != batch::KIND {
            return Ok(None);
        }
        Ok(self.records.content(record)?.and_then(|file| Batch::read(file.expose())))
    }

    /// Writes a batch back. The record keeps the user's fields and its sharing.
    pub(crate) fn store_batch(&self, name: &str, batch: &Batch) -> Result<()> {
        let Some(present) = self.records.find(name)? else { return Ok(()) };
        let Some(mut record) = present.record.clone() else { return Ok(()) };
        let Filing { record: new, kept_here } = batch.filing(name);
        if record.policy == REISSUE {
            return Ok(self.records.local.set_device_file(&record.name, kept_here.as_deref())?);
        }
        record
            .fields
            .retain(|name, _| ![FIELD_VALID_FROM, FIELD_VALID_UNTIL].contains(&name.as_str()));
        record.fields.extend(new.fields);
        record.body = new.body;
        // The batch has absorbed its other versions.
        let is_version =
            |value: Record| Batch::read(&value.body).is_some_and(|other| batch.covers(&other));
        record.conflicts.retain(|conflict| !conflict.record().is_some_and(is_version));
        self.records.replace(Some(present), record)
    }

    /// Resolves the conflicts between versions of a batch, so that the user cannot drop the one that counts.
    pub(crate) fn settle_batch(&self, name: &str) -> Result<()> {
        match self.survey()?.find(name).filter(|held| held.is_behind) {
            Some(held) => self.store_batch(&held.name, &held.batch),
            None => Ok(()),
        }
    }

    /// Occupies so many bytes of the disk until the next call. They are random, because some disks compress.
    pub(crate) fn reserve_room(&self, bytes: usize) -> Result<()> {
        let mut filler = vec![0_u8; bytes];
        rng().fill(&mut filler[..]);
        Ok(self.records.local.set_row(ROOM_ROW, (bytes > 0).then_some(&filler))?)
    }

    pub(crate) fn renewals(&self) -> Result<Renewals> {
        Ok(self.records.local.note(RENEWALS_NOTE)?.unwrap_or_default())
    }

    pub(crate) fn note_renewals(&self, change: impl FnOnce(&mut Renewals)) -> Result<()> {
        let mut renewals = self.renewals()?;
        change(&mut renewals);
        Ok(self.records.local.set_note(RENEWALS_NOTE, &renewals)?)
    }

    /// Writes the newest versions into the batches that only this device has. Then drops the notes that add nothing.
    pub(crate) fn settle_renewals(&self) -> Result<()> {
        for held in self.survey()?.held.iter().filter(|held| held.is_behind && !held.is_shared) {
            self.store_batch(&held.name, &held.batch)?;
        }
        let held = self.survey()?.held;
        let group = |access: &str| {
            Vec::from_iter(held.iter().filter(|held| held.batch.access.id == access))
        };
        self.note_renewals(|renewals| {
            renewals
                .unsent
                .retain(|batch| group(&batch.access.id).iter().any(|held| held.is_behind));
            renewals.leases.retain(|access, _| !group(access).is_empty());
        })
    }

    fn readings(&self, batch: &Batch) -> Result<Readings> {
        let is_current = |(id, _): &OwnReadings| {
            batch.content.issue.as_ref().is_some_and(|issue| issue.id == *id)
        };
        Ok(self.records.local.note(&readings_note(batch))?.filter(is_current).unwrap_or_default().1)
    }

    /// Stores a reading, unless it is from an older list than the last, or would hide a withdrawal behind a doubt.
    pub(super) fn note_reading(&self, batch: &Batch, uri: &str, new: Reading) -> Result<()> {
        let Some(issue) = &batch.content.issue else { return Ok(()) };
        let mut readings = self.readings(batch)?;
        let stays = |old: &Reading| match (old.check.status, Reading::severity(&new.check)) {
            (Status::Revoked, _) => true,
            (_, 4) => false,
            (_, 1) => Reading::severity(&old.check) > 1,
            _ => new.issued_s < old.issued_s,
        };
        if readings.get(uri).is_some_and(stays) {
            return Ok(());
        }
        readings.insert(uri.to_owned(), new);
        Ok(self.records.local.set_note(&readings_note(batch), &(&issue.id, readings))?)
    }

    pub(crate) fn registered_verifiers(&self) -> Result<Vec<RegisteredVerifier>> {
        Ok(self.records.local.note(REGISTERED_NOTE)?.unwrap_or_default())
    }

    pub(crate) fn verifier_anchors(&self) -> Result<TrustAnchors> {
        Ok(self.records.local.note(VERIFIERS_NOTE)?.unwrap_or_default())
    }

    /// The state of a received credential. `None` for other records, and for a credential of another device.
    pub(crate) fn batch_info(&self, record: &Record) -> Result<Option<BatchInfo>> {
        if record.kind != batch::KIND {
            return Ok(None);
        }
        let survey = self.survey()?;
        Ok(survey.find(&record.name).map(|held| {
            let uses = held
                .batch
                .content
                .issue
                .as_ref()
                .map(|issue| survey.uses(issue))
                .unwrap_or_default();
            BatchInfo {
                copies: uses.len(),
                unused: uses.iter().filter(|count| **count == 0).count(),
                is_renewable: held.batch.access.grant.has_refresh_token()
                    && survey.is_renewable(held),
                is_deferred: held.batch.is_waiting(),
                is_device_bound: held.batch.is_device_bound,
                needs_login: survey.needs_login(held),
                exposure: survey.exposure(held),
            }
        }))
    }

    /// Replaces the authorities under which this device trusts the certificates of verifiers. They stay in its profile.
    /// A saved state has none, so set them after each load.
    pub(crate) fn set_verifier_anchors(&self, anchors: &TrustAnchors) -> Result<()> {
        Ok(self.records.local.set_note(VERIFIERS_NOTE, anchors)?)
    }

    /// Replaces the verifiers that this device trusts by their client ids. It keeps them like the anchors.
    pub(crate) fn set_registered_verifiers(&self, verifiers: &[RegisteredVerifier]) -> Result<()> {
        Ok(self.records.local.set_note(REGISTERED_NOTE, &verifiers)?)
    }
}
