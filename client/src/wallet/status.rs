//! Checks the status of credentials through the cluster. The results stay on this device.

use std::collections::BTreeMap;
use std::ops::Deref;

use proto::v1::{StatusListReply, StatusListRequest};

use super::Wallet;
use super::handles::Credentials;
use crate::credential::filing::{FIELD_TYPE, FIELD_VALID_FROM, FIELD_VALID_UNTIL};
use crate::credential::status::{Check, Reference, Status, TrustAnchors};
use crate::credential::{Item, Moment};
use crate::error::{ClientError, Refusal, Result};
use crate::{Record, clock};

const ANCHORS_NOTE: &str = "trust anchors";

impl<W: Deref<Target = Wallet>> Credentials<W> {
    /// The status of a credential by its dates and the last refresh. `None` for other records. Works offline.
    pub fn status(&self, record: &Record) -> Result<Option<Check>> {
        if !is_credential(record) {
            return Ok(None);
        }
        let item = self.parse(record)?;
        let mut check = match item.as_ref().map(|item| (item, item.parsed.status_reference())) {
            None => Check::unknown("only the device with the credential can check it"),
            Some((_, None)) => Check::new(Status::Valid),
            Some((_, Some(Reference::Unsupported))) => {
                Check::unknown("its issuer uses no Token Status List")
            }
            Some((item, _)) => self
                .wallet
                .local
                .note(&note_name(item))?
                .unwrap_or_else(|| Check::unknown("not checked yet")),
        };
        // The fields lack a date that the importing version could not read.
        let field = |name: &str| Moment::parse(record.fields.get(name)?);
        let (from, until) = match item.as_ref().and_then(Item::details) {
            Some(details) => (details.valid_from, details.valid_until),
            None => (field(FIELD_VALID_FROM), field(FIELD_VALID_UNTIL)),
        };
        let is_past = |moment: Moment| moment.unix_s() <= clock::now_s() as i64;
        if check.status != Status::Revoked && until.is_some_and(is_past) {
            (check.status, check.note) = (Status::Expired, None);
        } else if check.status == Status::Valid && !from.is_none_or(is_past) {
            check = Check::unknown("not valid yet");
        } else if check.status == Status::Valid
            && item.is_some_and(|item| item.parsed.has_unknown_date())
        {
            check = Check::unknown("a date of its validity period cannot be read");
        }
        Ok(Some(check))
    }

    /// Parses the credential of a record, if this device has it.
    pub fn parse(&self, record: &Record) -> Result<Option<Item>> {
        let content = if is_credential(record) { self.content(record)? } else { None };
        Ok(content
            .and_then(|file| Item::of_stored(&record.name, file.expose()))
            .filter(|item| item.details().is_some()))
    }
}

impl Credentials<&mut Wallet> {
    /// Replaces the trust anchors with which this device verifies status lists. They stay in its profile.
    pub fn set_trust_anchors(&mut self, anchors: &TrustAnchors) -> Result<()> {
        Ok(self.wallet.local.set_note(ANCHORS_NOTE, anchors)?)
    }

    /// Fetches the status lists of all credentials. If a list does not arrive, the last result stays, with a note. If it
    /// cannot be verified, the status is unknown. Only a revocation is final.
    pub async fn refresh_status(&mut self) -> Result<()> {
        let anchors: TrustAnchors = self.wallet.local.note(ANCHORS_NOTE)?.unwrap_or_default();
        let mut by_list: BTreeMap<String, Vec<Item>> = BTreeMap::new();
        for info in self.wallet.records()? {
            if let Some(record) = info?.record
                && let Some(item) = self.parse(&record)?
                && let Some(Reference::List { uri, .. }) = item.parsed.status_reference()
            {
                by_list.entry(uri.clone()).or_default().push(item);
            }
        }
        // These connections carry no session, and so name no wallet.
        let client = self.wallet.client.rebuild(&self.wallet.settings).build()?;
        for (uri, items) in by_list {
            let list: Result<StatusListReply, _> = match client
                .ask("/holdfast.v1.StatusLists/Fetch", StatusListRequest { uri }, None)
                .await
            {
                Err(ClientError::Refused(Refusal::Cluster { message, .. })) => Err(message),
                list => Ok(list?),
            };
            for item in items {
                let name = note_name(&item);
                let now_s = clock::now_s();
                let found = list.clone().map(|list| {
                    match item.parsed.look_up(&list.token, &anchors, now_s) {
                        Ok(mut check) => {
                            check.time_s = Some(now_s.saturating_sub(list.age));
                            check
                        }
                        Err(reason) => Check::unknown(reason),
                    }
                });
                let check = match (found, self.wallet.local.note::<Check>(&name)?) {
                    // A revocation is final, so an older list cannot undo it.
                    (_, Some(last)) if last.status == Status::Revoked && last.note.is_none() => {
                        last
                    }
                    (Ok(check), _) => check,
                    (Err(reason), Some(mut last)) => {
                        last.note = Some(reason);
                        last
                    }
                    (Err(reason), None) => Check::unknown(reason),
                };
                self.wallet.local.set_note(&name, &check)?;
            }
        }
        Ok(())
    }
}

pub(super) fn is_credential(record: &Record) -> bool {
    !record.policy.is_empty() && record.fields.contains_key(FIELD_TYPE)
}

fn note_name(item: &Item) -> String {
    format!("status {}", item.token().unwrap_or_default())
}
