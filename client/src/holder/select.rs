//! Chooses the credentials, copies and claims that answer a query.

use std::collections::BTreeMap;
use std::fmt;

use credentials::dcql::{CredentialQuery, Mismatch, Query};
use credentials::present::{Presentable, Selection};
use credentials::status::Status;
use credentials::{Binding, Format, Thumbprint, claim::one_line};
use sync::record::Record;

use super::handle::Result;
use crate::credential::batch::KIND;
use crate::credential::filing::{FIELD_FORMAT, FIELD_HOLDER_KEY, FIELD_ISSUER, FIELD_TYPE};
use crate::credential::shares::CopyUse;
use crate::openid::{HolderError, Key};
use crate::wallet::CredentialStore;
use crate::wallet::Survey;

/// The part of one credential that a presentation reveals.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Disclosure {
    /// Name of the record.
    pub name: String,
    /// `vct` or `docType`.
    pub credential_type: String,
    /// The credential's issuer.
    pub issuer: String,
    /// Path and value of all that leaves: first the claims about the holder, then those about the credential.
    pub claims: Vec<(String, String)>,
    /// Whether a verifier may have seen this copy before.
    pub copy: CopyUse,
    /// Why the credential's status is unknown or uncertain. The verifier may then refuse it.
    pub status_note: Option<String>,
    /// Names of other records that would do.
    pub alternatives: Vec<String>,
}

/// Shows no claim.
impl fmt::Debug for Disclosure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Disclosure({:?}, {} claims)", self.name, self.claims.len())
    }
}

/// A credential that answers one credential query.
pub(super) struct Choice {
    pub(super) query_id: String,
    pub(super) disclosure: Disclosure,
    pub(super) selection: Selection,
    pub(super) key: Option<Key>,
    /// Id of the issue, and index of the copy.
    pub(super) copy: Option<(String, usize)>,
    /// Whether the copy is borrowed. A single copy that is meant for repeated use needs no permission.
    pub(super) needs_permission: bool,
}

/// Whether a record has the type and format that a query asks for.
pub(super) fn resembles(record: &Record, query: &CredentialQuery) -> bool {
    let format =
        if record.kind == KIND { record.fields.get(FIELD_FORMAT) } else { Some(&record.kind) };
    let has_type = record.fields.get(FIELD_TYPE).is_some_and(|found| query.types().contains(found));
    has_type && format.map(String::as_str) == query.format().map(Format::kind)
}

pub(super) fn records(wallet: CredentialStore<'_>) -> Result<Vec<Record>> {
    let records = wallet.readable_records()?.filter_map(|info| info.record);
    Ok(records.filter(|record| !record.is_reserved() && !record.policy.is_empty()).collect())
}

/// Answers a query. Among equal credentials, a preferred one wins, then one with an unused copy, then the first by name.
///
/// An optional credential is chosen only if it is preferred, and answers no other part. Also returns the names of those
/// that could be added so. `time_s` is the verifier's time.
pub(super) fn select(
    wallet: CredentialStore<'_>,
    query: &Query,
    preferred: &[String],
    has_attester: bool,
    time_s: u64,
) -> Result<(Vec<Choice>, Vec<String>)> {
    let chooser = Chooser {
        wallet,
        survey: wallet.survey_at(time_s)?,
        records: records(wallet)?,
        has_attester,
    };
    let (mut best, mut reasons) = (BTreeMap::new(), Vec::new());
    for wanted in query.credentials() {
        let mut choices = Vec::new();
        for record in chooser.records.iter().filter(|record| resembles(record, wanted)) {
            match chooser.choose(record, wanted)? {
                Ok(choice) => choices.push(choice),
                Err(reason) => reasons.push(format!("{:?} {reason}", record.name)),
            }
        }
        choices.sort_by_cached_key(|Choice { disclosure, .. }| {
            (!preferred.contains(&disclosure.name), disclosure.copy, disclosure.name.clone())
        });
        let mut choices = choices.into_iter();
        if let Some(mut first) = choices.next() {
            first.disclosure.alternatives = choices.map(|other| other.disclosure.name).collect();
            best.insert(wanted.id(), first);
        } else if !chooser.records.iter().any(|record| resembles(record, wanted)) {
            let format = wanted.format().map_or("an unsupported format", Format::kind);
            reasons.push(format!(
                "this device has none of the type {} as {format}",
                one_line(&wanted.types().join(" or "))
            ));
        }
    }
    let is_preferred = |choice: &Choice| preferred.contains(&choice.disclosure.name);
    let is_unused = |choice: &Choice| choice.disclosure.copy == CopyUse::Unused;
    let chosen = query
        .choose(|wanted| best.get(wanted.id()).is_some_and(is_preferred))
        .or_else(|_| query.choose(|wanted| best.get(wanted.id()).is_some_and(is_unused)))
        .or_else(|_| query.choose(|wanted| best.contains_key(wanted.id())))
        .map_err(|_| {
            HolderError::NoCredential(format!(
                "no credential fits the request: {}. Nothing was sent; a pull or a renewal may bring newer credentials, \
                 and otherwise only the issuer can",
                reasons.join("; ")
            ))
        })?;
    let name = |wanted: &CredentialQuery| best.get(wanted.id()).map(|it| &it.disclosure.name);
    let is_spare = |wanted: &CredentialQuery| {
        name(wanted).is_some() && chosen.iter().all(|it| name(it) != name(wanted))
    };
    let is_added = |wanted: &CredentialQuery| {
        is_spare(wanted) && best.get(wanted.id()).is_some_and(is_preferred)
    };
    let with = |is_added: &dyn Fn(&CredentialQuery) -> bool| {
        query
            .choose_with(|wanted| chosen.contains(&wanted) || is_added(wanted), is_added)
            .unwrap_or_default()
    };
    let answered = with(&is_added);
    let further = with(&is_spare).into_iter().filter(|wanted| !answered.contains(wanted));
    let further = Vec::from_iter(further.filter_map(name).cloned());
    Ok((answered.into_iter().filter_map(|wanted| best.remove(wanted.id())).collect(), further))
}

struct Chooser<'a> {
    wallet: CredentialStore<'a>,
    survey: Survey,
    records: Vec<Record>,
    has_attester: bool,
}

impl Chooser<'_> {
    /// The inner error continues a sentence that begins with the record's name.
    fn choose(
        &self,
        record: &Record,
        query: &CredentialQuery,
    ) -> Result<std::result::Result<Choice, String>> {
        let held = self.survey.find(&record.name);
        let (item, mut key, copy, copy_use) = match held {
            Some(held) => {
                let next = self.survey.next_copy(held).zip(held.batch.content.issue.as_ref());
                let Some(((index, copy_use), issue)) = next else {
                    return Ok(Err("has not arrived yet".into()));
                };
                (
                    held.batch.copy(index),
                    issue.copies[index].key.clone(),
                    Some((issue.id.clone(), index)),
                    copy_use,
                )
            }
            None => {
                let item = self.wallet.parse(record)?.map(|item| item.parsed);
                // An imported credential is an issue with one copy.
                let id = item.as_ref().and_then(|item| item.token()).map(|token| {
                    hex::encode(types::hash::tagged_16("holdfast/1 copy", &[token.as_bytes()]))
                });
                let is_used = id.as_ref().is_some_and(|id| self.survey.is_used(id));
                (
                    item,
                    None,
                    id.map(|id| (id, 0)),
                    if is_used { CopyUse::Reused } else { CopyUse::Unused },
                )
            }
        };
        let Some((item, details)) = item.as_ref().and_then(|item| Some((item, item.details()?)))
        else {
            return Ok(Err("is bound to another device".into()));
        };
        let check = self.wallet.status_at(record, self.survey.now_s)?;
        let status = check.as_ref().map(|check| check.status);
        if let Some(status @ (Status::Expired | Status::Revoked | Status::Suspended)) = status {
            return Ok(Err(format!("is {status}")));
        } else if check.as_ref().is_some_and(|check| check.is_outdated) {
            return Ok(Err("was changed by its issuer, and needs a renewal".into()));
        } else if details
            .valid_from
            .is_some_and(|from| from.unix_s() > self.survey.now_s as i64 + 60)
        {
            return Ok(Err("is not valid yet".into()));
        }
        let selected =
            Presentable::of(item).map_err(|error| format!("cannot be presented: {error}"));
        let selection = match selected.and_then(|all| {
            all.select(query).map_err(|why: Mismatch| format!("does not fit: {why}"))
        }) {
            Ok(selection) => selection,
            Err(reason) => return Ok(Err(reason)),
        };
        if let (None, Some(public)) = (&key, selection.holder_key()) {
            let thumbprint = Thumbprint::of(&public).to_string();
            let is_key = |key: &&Record| {
                key.kind == Format::HolderKey.kind()
                    && key.fields.get(FIELD_HOLDER_KEY) == Some(&thumbprint)
            };
            key = self
                .records
                .iter()
                .find(is_key)
                .and_then(|file| Key::of_jwk(&file.body))
                .or(Some(Key::of_app(public)));
        }
        if key.as_ref().is_some_and(Key::is_attested) && !self.has_attester
            || details.binding == Binding::Unnamed
        {
            return Ok(Err("has a key that this app cannot use".into()));
        }
        let disclosure = Disclosure {
            name: record.name.clone(),
            credential_type: one_line(&details.credential_type),
            issuer: record.fields.get(FIELD_ISSUER).cloned().unwrap_or_default(),
            claims: selection.claims().to_vec(),
            copy: copy_use,
            status_note: check.and_then(|check| check.note),
            alternatives: Vec::new(),
        };
        let issue = held.and_then(|held| held.batch.content.issue.as_ref());
        let needs_permission = copy_use == CopyUse::Borrowed
            && issue.is_some_and(|issue| issue.copies.len() > 1 || issue.policy.is_once_only);
        let query_id = query.id().to_owned();
        Ok(Ok(Choice { query_id, disclosure, selection, key, copy, needs_permission }))
    }
}
