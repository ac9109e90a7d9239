//! The status of credentials: by their dates, and by the status lists that this device has read.
//!
//! [`refresh_status`] fetches the lists through the cluster. The automatic updates of received credentials
//! fetch them elsewhere, and bring them here too.

use std::collections::BTreeMap;

use futures::{StreamExt, stream};
use proto::v1::{StatusListReply, StatusListRequest};

use super::survey::{Held, Survey};
use crate::credential::batch::Reading;
use crate::credential::filing::{FIELD_TYPE, FIELD_VALID_FROM, FIELD_VALID_UNTIL};
use crate::credential::status::{Check, Reference, Status, TrustAnchors};
use crate::credential::{BATCH_KIND, Item, Moment};
use crate::error::{ClientError, Refusal, Result};
use crate::wallet::credentials::CredentialStore;
use crate::wallet::exchange::Exchange;
use crate::{Record, clock};

const ANCHORS_NOTE: &str = "trust anchors";
/// For a list that names no `ttl`.
const TTL_DEFAULT_S: u64 = 3600;
const TTL_MAX_S: u64 = 86_400;
/// Keeps a few silent issuers from using up the deadline.
const LISTS_AT_ONCE: usize = 4;

impl CredentialStore<'_> {
    /// The status of a credential by its dates and the last refresh. `None` for other records. Works offline.
    pub(crate) fn status(&self, record: &Record) -> Result<Option<Check>> {
        self.status_at(record, clock::now_s())
    }

    pub(crate) fn status_at(&self, record: &Record, now_s: u64) -> Result<Option<Check>> {
        if !is_credential(record) {
            return Ok(None);
        }
        let survey = if record.kind == BATCH_KIND { Some(self.survey_at(now_s)?) } else { None };
        let held = survey.as_ref().and_then(|survey| survey.find(&record.name));
        let item = match held {
            Some(held) => Item::of_stored(&record.name, &held.batch.encode()),
            None => self.parse(record)?,
        };
        let mut check = match item.as_ref().map(|item| (item, item.parsed.status_reference())) {
            None => Check::unknown("only the device with the credential can check it"),
            Some((item, _)) if item.details().is_none() => {
                Check::unknown("the issuer has not delivered it yet")
            }
            Some((_, None)) => Check::new(Status::Valid),
            Some((_, Some(Reference::Unsupported))) => {
                Check::unknown("its issuer uses no Token Status List")
            }
            Some((item, _)) => match held {
                Some(held) => held.listed_status(),
                None => self.records.local.note(&note_name(item))?,
            }
            .unwrap_or_else(|| Check::unknown("not checked yet")),
        };
        // The fields lack a date that the importing version could not read.
        let field = |name: &str| Moment::parse(record.fields.get(name)?);
        let (from, until) = match item.as_ref().and_then(Item::details) {
            Some(details) => (details.valid_from, details.valid_until),
            None => (field(FIELD_VALID_FROM), field(FIELD_VALID_UNTIL)),
        };
        let is_past = |moment: Moment| moment.unix_s() <= now_s as i64;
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
    pub(crate) fn parse(&self, record: &Record) -> Result<Option<Item>> {
        let content = if is_credential(record) { self.records.content(record)? } else { None };
        Ok(content
            .and_then(|file| Item::of_stored(&record.name, file.expose()))
            .filter(|item| item.details().is_some()))
    }

    /// Replaces the trust anchors with which this device verifies status lists. They stay in its profile.
    pub(crate) fn set_trust_anchors(&self, anchors: &TrustAnchors) -> Result<()> {
        Ok(self.records.local.set_note(ANCHORS_NOTE, anchors)?)
    }

    /// Looks the received credentials up in a list that the issuer gave out `age_s` ago. Returns the seconds after
    /// which to fetch it again, or why the token is no status list.
    pub(crate) fn read_batch_list(
        &self,
        uri: &str,
        token: &[u8],
        age_s: u64,
    ) -> Result<Result<u64, String>> {
        let anchors: TrustAnchors = self.records.local.note(ANCHORS_NOTE)?.unwrap_or_default();
        let Survey { held, now_s, .. } = self.survey()?;
        let (time_s, mut ttl_s) = (now_s.saturating_sub(age_s), TTL_DEFAULT_S);
        for Held { batch, .. } in held.iter().filter(|held| names_list(held, uri)) {
            let is_in_list = |copy: &credentials::Item| matches!(copy.status_reference(), Some(Reference::List { uri: named, .. }) if named == uri);
            let copies =
                Vec::from_iter((0..).map_while(|index| batch.copy(index)).filter(is_in_list));
            let Some(first) = copies.first() else { continue };
            let list = match first.read_list(token) {
                Ok(list) => list,
                Err(reason) => return Ok(Err(reason)),
            };
            let left_s = list.expires_s().and_then(|expires_s| expires_s.checked_sub(time_s));
            ttl_s = list
                .ttl_s()
                .unwrap_or(TTL_DEFAULT_S)
                .min(left_s.unwrap_or(TTL_MAX_S))
                .clamp(1, TTL_MAX_S);
            let checks = copies
                .iter()
                .map(|copy| copy.look_up_in(&list, &anchors, now_s).unwrap_or_else(Check::unknown));
            let Some(mut check) = checks.max_by_key(Reading::severity) else { continue };
            check.time_s = Some(time_s);
            let is_verified = check.status != Status::Unknown || check.is_outdated;
            let issued_s = list.issued_s().filter(|_| is_verified).unwrap_or(0);
            self.note_reading(
                batch,
                uri,
                Reading { check, issued_s, fresh_until_s: time_s + ttl_s },
            )?;
        }
        Ok(Ok(ttl_s))
    }
}

/// Fetches the status lists of all credentials. If a list does not arrive, the last result stays, with a note. If
/// it cannot be verified, the status is unknown. Only a revocation is final.
pub(crate) async fn refresh_status(exchange: &Exchange) -> Result<()> {
    let store = CredentialStore::of(&exchange.records);
    let anchors: TrustAnchors = store.records.local.note(ANCHORS_NOTE)?.unwrap_or_default();
    let mut by_list: BTreeMap<String, Vec<Item>> = BTreeMap::new();
    for info in store.records.iter()? {
        if let Some(record) = info?.record
            && let Some(item) = store.parse(&record)?
            && item.batch.is_none()
            && let Some(Reference::List { uri, .. }) = item.parsed.status_reference()
        {
            by_list.entry(uri.clone()).or_default().push(item);
        }
    }
    let received = store.survey()?.held;
    for uri in
        received.iter().flat_map(|held| &held.batch.content.issue).flat_map(|issue| &issue.lists)
    {
        by_list.entry(uri.clone()).or_default();
    }
    // These connections carry no session, and so name no wallet.
    let client = exchange.client.rebuild(exchange.settings()).build()?;
    let fetches = Vec::from_iter(by_list.into_iter().map(|(uri, items)| {
        let request = StatusListRequest { uri: uri.clone() };
        let list = client.ask("/holdfast.v1.StatusLists/Fetch", request, None);
        async move { (uri, items, list.await) }
    }));
    let mut fetched = stream::iter(fetches).buffer_unordered(LISTS_AT_ONCE);
    while let Some((uri, items, list)) = fetched.next().await {
        let list: Result<StatusListReply, _> = match list {
            Err(ClientError::Refused(Refusal::Cluster { message, .. })) => Err(message),
            list => Ok(list?),
        };
        let failure = match &list {
            Ok(list) => store.read_batch_list(&uri, &list.token, list.age)?.err(),
            Err(reason) => Some(reason.clone()),
        };
        for held in received.iter().filter(|held| names_list(held, &uri)) {
            let Some(reason) = failure.clone() else { break };
            let last = held.readings.get(&uri).cloned();
            let mut reading = last.unwrap_or(Reading {
                check: Check::unknown(""),
                issued_s: 0,
                fresh_until_s: 0,
            });
            reading.check.note = Some(reason);
            store.note_reading(&held.batch, &uri, reading)?;
        }
        for item in items {
            let name = note_name(&item);
            let now_s = clock::now_s();
            let found =
                list.clone().map(|list| match item.parsed.look_up(&list.token, &anchors, now_s) {
                    Ok(mut check) => {
                        check.time_s = Some(now_s.saturating_sub(list.age));
                        check
                    }
                    Err(reason) => Check::unknown(reason),
                });
            let check = match (found, store.records.local.note::<Check>(&name)?) {
                // A revocation is final, so an older list cannot undo it.
                (_, Some(last)) if last.status == Status::Revoked && last.note.is_none() => last,
                (Ok(check), _) => check,
                (Err(reason), Some(mut last)) => {
                    last.note = Some(reason);
                    last
                }
                (Err(reason), None) => Check::unknown(reason),
            };
            store.records.local.set_note(&name, &check)?;
        }
    }
    Ok(())
}

fn names_list(held: &Held, uri: &str) -> bool {
    held.batch.content.issue.as_ref().is_some_and(|issue| issue.lists.contains(uri))
}

pub(super) fn is_credential(record: &Record) -> bool {
    !record.policy.is_empty() && record.fields.contains_key(FIELD_TYPE)
}

fn note_name(item: &Item) -> String {
    format!("status {}", item.token().unwrap_or_default())
}
