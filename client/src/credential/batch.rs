//! A received credential: its copies with their keys, and the tokens that renew it. docs/internals/formats/devices.md has the JSON.
//!
//! Several versions of a batch can exist at once: in the record, in a conflict after a restore, and in the note of a
//! renewal that waits for the cluster. The credentials of one offer also share their tokens. [`Batch::absorb`] takes the
//! newest of each part, so every order of merges gives the same result.

use std::collections::{BTreeMap, BTreeSet};

use credentials::status::{Check, Reference, Status};
use credentials::{Format, Moment, claim::one_line};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sync::record::Record;
use types::{
    Membership, Right,
    limits::{BODY_MAX, GRANTEES_MAX},
};

use super::access::{Access, new_id};
use super::filing::{
    FIELD_FORMAT, FIELD_ISSUER, FIELD_TYPE, FIELD_VALID_FROM, FIELD_VALID_UNTIL, Filing, PORTABLE,
    REISSUE,
};
use super::subject;
use crate::openid::{Copy, Deferred, Offered, ReusePolicy, Source};

/// Kind of the records of received credentials.
pub const KIND: &str = crate::naming::BATCH_KIND;
const VERSION: u8 = 1;
/// The version with a [`DataSet`]. A program that knows none would renew the batch with another person's claims.
const DATA_SET_VERSION: u8 = 2;
/// The room for copies in a record, beside their keys and the tokens.
const COPIES_BYTES_MAX: usize = BODY_MAX - (512 << 10);
/// The clock of an issuer may be ahead by so much.
const CLOCK_SKEW_S: i64 = 60;
/// More than the wallet asks an issuer for.
const COPIES_MAX: usize = 256;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Batch {
    holdfast_batch: u8,
    /// Stays the same through renewals.
    pub(crate) id: String,
    pub(crate) source: Source,
    pub(crate) format: String,
    pub(crate) credential_type: String,
    pub(crate) is_device_bound: bool,
    pub(crate) content: Content,
    pub(crate) access: Access,
    /// Ids of the last batches that the user has replaced with a new issuance. Another device may still renew them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) replaces: Vec<String>,
    /// Ids of the batches that the user has named. It replaces one, if its first copies are about the same subject.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) may_replace: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) data_set: Option<DataSet>,
    /// Whether it is device-bound, and has joined the record that another device made.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_joined: bool,
    /// Whether the issuer has wanted `kid` in the proof of attested keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) uses_kid: bool,
}

/// One of several data sets that a grant has for a configuration, as its first token response named them.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct DataSet {
    pub(crate) identifier: String,
    pub(crate) position: usize,
}

/// The issuer's answers so far.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Content {
    /// Counts the changes of this part, except those of the status.
    pub(crate) version: u64,
    /// `None` until the first copies have arrived.
    pub(crate) issue: Option<Issue>,
    /// Newer copies that are not valid yet. They replace the others once they are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) upcoming: Option<Issue>,
    pub(crate) deferred: Option<Deferred>,
    /// Set while the call that took the offer asks for the copies: when it began, in Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) asked_s: Option<u64>,
    /// Set while the issuer owes copies: the devices that had the wallet when it asked for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) owed_to: Option<Holders>,
    /// The issuer's final refusal of further copies.
    pub(crate) refusal: Option<String>,
}

/// The copies of one response.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Issue {
    pub(crate) id: String,
    pub(crate) copies: Vec<Copy>,
    pub(crate) received_s: u64,
    pub(crate) valid_from_s: Option<i64>,
    pub(crate) valid_until_s: Option<i64>,
    pub(crate) policy: ReusePolicy,
    pub(crate) holders: Holders,
    /// Names of the claims that differ from those of the issue before.
    pub(crate) changed_claims: Vec<String>,
    /// The status lists that the copies name.
    pub(crate) lists: BTreeSet<String>,
    /// Changes of the status that a device has passed on.
    pub(crate) status: Readings,
}

/// The active devices of a wallet after a number of membership links.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Holders {
    pub(crate) wallet: String,
    pub(crate) links: u32,
    pub(crate) devices: Vec<String>,
}

/// The last reading of each status list, by URI.
pub(crate) type Readings = BTreeMap<String, Reading>;

/// The worst status that one version of a list gives a copy.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Reading {
    pub(crate) check: Check,
    /// `iat` of the list; 0 if it has none, or cannot be verified.
    pub(crate) issued_s: u64,
    /// When the list's `ttl` ends, by the clock of the device that read it.
    pub(crate) fresh_until_s: u64,
}

impl Batch {
    /// A batch that waits for its first copies.
    pub(crate) fn new(
        source: Source,
        offered: &Offered,
        data_set: Option<DataSet>,
        is_device_bound: bool,
        access: Access,
        holders: Holders,
    ) -> Self {
        Self {
            holdfast_batch: if data_set.is_some() { DATA_SET_VERSION } else { VERSION },
            id: new_id(),
            source,
            format: offered.format.kind().to_owned(),
            credential_type: offered.credential_type.clone(),
            is_device_bound,
            content: Content { owed_to: Some(holders), ..Content::default() },
            access,
            replaces: Vec::new(),
            may_replace: Vec::new(),
            data_set,
            has_joined: false,
            uses_kid: false,
        }
    }

    /// `None` for any other file, and for the batch of a newer version.
    pub(crate) fn read(file: &[u8]) -> Option<Self> {
        file.starts_with(br#"{"holdfast_batch":"#).then_some(())?;
        let batch: Self = serde_json::from_slice(file).ok()?;
        let fits = |holders: &Holders| holders.devices.len() <= GRANTEES_MAX;
        let issue_fits = |issue: &Issue| issue.copies.len() <= COPIES_MAX && fits(&issue.holders);
        let Content { issue, upcoming, owed_to, .. } = &batch.content;
        ([VERSION, DATA_SET_VERSION].contains(&batch.holdfast_batch)
            && issue.iter().chain(upcoming).all(issue_fits)
            && owed_to.iter().all(fits))
        .then_some(batch)
    }

    /// The batch in the body of a record.
    pub(crate) fn of(record: &Record) -> Option<Self> {
        (record.kind == KIND).then(|| Self::read(&record.body))?
    }

    /// The body of a lease record. No version of the program finds its empty issue due, or exposed to a revoked device.
    pub(crate) fn only_access(&self, wallet: String) -> Self {
        let holders = Holders { wallet, links: u32::MAX, devices: Vec::new() };
        let issue = Some(Issue { holders, ..Issue::default() });
        Self {
            holdfast_batch: VERSION,
            id: self.access.id.clone(),
            source: Source { configuration: String::new(), ..self.source.clone() },
            content: Content { issue, ..Content::default() },
            replaces: Vec::new(),
            may_replace: Vec::new(),
            data_set: None,
            ..self.clone()
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("all keys are texts")
    }

    /// Takes the parts of `other` that are newer. Returns whether there were any.
    pub(crate) fn absorb(&mut self, other: &Self) -> bool {
        let has_access =
            other.access.id == self.access.id && other.access.version > self.access.version;
        if has_access {
            self.access = other.access.clone();
        }
        let has_content = self.lacks_content_of(other);
        if has_content {
            self.content = other.content.clone();
        }
        has_access || has_content
    }

    pub(crate) fn lacks_content_of(&self, other: &Self) -> bool {
        // Two calls can ask for the first copies at once, and the issuer may refuse the second.
        let rank = |content: &Content| {
            (content.issue.is_some(), content.version, content.deferred.is_some())
        };
        other.id == self.id && rank(&other.content) > rank(&self.content)
    }

    /// Whether this is the credential of `old`, with the same copies or later ones.
    pub(crate) fn continues(&self, old: &Self) -> bool {
        let copies = |issue: &Option<Issue>| json!(issue.as_ref().map(|issue| &issue.copies));
        let is_later =
            self.id != old.id || old.lacks_content_of(self) || old.content.upcoming.is_some();
        self.covers(old)
            && self.source.issuer == old.source.issuer
            && (is_later && self.copy(0).is_some()
                || copies(&self.content.issue) == copies(&old.content.issue))
    }

    /// Whether a record has changed only by the wallet's own work, such as a lease, a status or a renewal.
    pub(crate) fn is_routine(old: &Record, new: &Record) -> bool {
        let Some(batch) = Self::of(new) else { return false };
        let is_continued = |value: &Record| Self::of(value).is_some_and(|it| batch.continues(&it));
        let is_date = |name: &str| [FIELD_VALID_FROM, FIELD_VALID_UNTIL].contains(&name);
        let mut fields = old.fields.keys().chain(new.fields.keys());
        let mut dropped = old.conflicts.iter().filter(|it| !new.conflicts.contains(it));
        is_continued(old)
            && fields.all(|name| is_date(name) || old.fields.get(name) == new.fields.get(name))
            && dropped.all(|it| it.record().is_some_and(|value| value.kind == KIND))
    }

    /// Leaves no device a copy of its own, as after an import from another wallet.
    pub(crate) fn give_up_shares(&mut self) {
        for issue in self.content.issue.iter_mut().chain(&mut self.content.upcoming) {
            issue.holders = Holders::default();
        }
    }

    /// Whether `other` is a version of this batch, or of one that it replaces.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        other.id == self.id || self.replaces.contains(&other.id)
    }

    /// The record of a device-bound batch only tells other devices where to ask. It never changes.
    pub(crate) fn filing(&self, name: &str) -> Filing {
        let mut record = Record::new(KIND, name, self.encode());
        record.policy = PORTABLE.to_owned();
        let issue = self.content.issue.as_ref().filter(|_| !self.is_device_bound);
        let date = |seconds: Option<i64>| Some(Moment::from_unix_s(seconds?)?.to_string());
        let fields = [
            (FIELD_TYPE, Some(one_line(&self.credential_type))),
            (FIELD_ISSUER, Some(one_line(&self.source.issuer))),
            (FIELD_FORMAT, Some(one_line(&self.format))),
            (FIELD_VALID_FROM, issue.and_then(|issue| date(issue.valid_from_s))),
            (FIELD_VALID_UNTIL, issue.and_then(|issue| date(issue.valid_until_s))),
        ];
        record
            .fields
            .extend(fields.into_iter().filter_map(|(name, value)| Some((name.into(), value?))));
        let kept_here = self.is_device_bound.then(|| {
            record.policy = REISSUE.to_owned();
            let pointer = json!({ "source": self.source }).to_string();
            std::mem::replace(&mut *record.body, pointer.into_bytes())
        });
        Filing { record, kept_here }
    }

    /// The issuer and configuration of a received credential, also of one that is bound to another device.
    pub(crate) fn source_of(record: &Record) -> Option<Source> {
        #[derive(Deserialize)]
        struct Pointer {
            source: Source,
        }
        let pointer = serde_json::from_slice::<Pointer>(&record.body).ok();
        pointer.filter(|_| record.kind == KIND).map(|pointer| pointer.source)
    }

    /// Parses one copy.
    pub(crate) fn copy(&self, index: usize) -> Option<credentials::Item> {
        self.copy_of(self.content.issue.as_ref()?, index)
    }

    pub(crate) fn copy_of(&self, issue: &Issue, index: usize) -> Option<credentials::Item> {
        parse(&self.format, issue.copies.get(index)?)
    }

    pub(crate) fn format(&self) -> Format {
        if self.format == Format::Mdoc.kind() { Format::Mdoc } else { Format::SdJwtVc }
    }

    /// The number of copies like the present ones for which a record has room.
    pub(crate) fn copies_max(&self) -> usize {
        let first = self.content.issue.as_ref().and_then(|issue| issue.copies.first());
        COPIES_BYTES_MAX / first.map_or(1, |copy| copy.credential.len().max(1))
    }

    /// The claims in which a copy differs from the present ones.
    pub(crate) fn changed_claims(&self, new: Option<&credentials::Item>) -> Vec<String> {
        let old = self.copy(0);
        let both =
            old.as_ref().and_then(|old| old.details()).zip(new.and_then(|new| new.details()));
        both.map(|(old, new)| subject::changed_claims(old, new)).unwrap_or_default()
    }

    /// Describes the copies of a response.
    pub(crate) fn issue_of(
        &self,
        copies: Vec<Copy>,
        policy: ReusePolicy,
        holders: Holders,
        now_s: u64,
    ) -> Issue {
        let items = Vec::from_iter(copies.iter().filter_map(|copy| parse(&self.format, copy)));
        let details = || items.iter().filter_map(credentials::Item::details);
        let list = |item: &credentials::Item| match item.status_reference()? {
            Reference::List { uri, .. } => Some(uri.clone()),
            _ => None,
        };
        Issue {
            id: new_id(),
            received_s: now_s,
            valid_from_s: details()
                .filter_map(|details| details.valid_from)
                .max()
                .map(Moment::unix_s),
            valid_until_s: details()
                .filter_map(|details| details.valid_until)
                .min()
                .map(Moment::unix_s),
            policy,
            holders: self.content.owed_to.clone().unwrap_or(holders),
            changed_claims: self.changed_claims(items.first()),
            lists: items.iter().filter_map(list).collect(),
            status: Readings::new(),
            copies,
        }
    }

    /// Takes as many new copies as fit. Valid copies never give way to others. The error is for the user.
    pub(crate) fn set_issue(&mut self, mut new: Issue, now_s: u64) -> Result<(), &'static str> {
        let kept =
            self.content.issue.clone().filter(|old| old.is_valid(now_s) && !new.is_valid(now_s));
        if kept.is_some() && new.has_begun(now_s) {
            return Err("the issuer's new copies have expired already");
        }
        let mut bytes: usize =
            kept.iter().flat_map(|old| &old.copies).map(|it| it.credential.len()).sum();
        new.copies.retain(|copy| {
            bytes += copy.credential.len();
            bytes <= COPIES_BYTES_MAX
        });
        if new.copies.is_empty() {
            return Err("the credential is too large for a record of 8 MiB");
        }
        let (issue, upcoming) = if kept.is_some() { (kept, Some(new)) } else { (Some(new), None) };
        let version = self.content.version.saturating_add(1);
        self.content = Content { version, issue, upcoming, ..Content::default() };
        Ok(())
    }

    /// Changes to the upcoming copies if their time has come. Returns whether it has.
    pub(crate) fn advance(&mut self, now_s: u64) -> bool {
        let begun = self.content.upcoming.take_if(|upcoming| upcoming.has_begun(now_s));
        begun.map(|issue| self.content.issue = Some(issue)).is_some()
    }

    /// Notes that further copies will come. The present ones stay.
    pub(crate) fn defer(&mut self, deferred: Deferred, holders: Holders) {
        self.content.version = self.content.version.saturating_add(1);
        self.content.owed_to.get_or_insert(holders);
        (self.content.deferred, self.content.refusal) = (Some(deferred), None);
    }

    /// Notes that no further copies will come. The present ones stay.
    pub(crate) fn refuse(&mut self, reason: String) {
        let (version, issue) = (self.content.version.saturating_add(1), self.content.issue.take());
        let upcoming = self.content.upcoming.take();
        self.content =
            Content { version, issue, upcoming, refusal: Some(reason), ..Content::default() };
    }

    /// Whether the issuer still owes copies.
    pub(crate) fn is_waiting(&self) -> bool {
        self.content.owed_to.is_some()
    }
}

fn parse(format: &str, copy: &Copy) -> Option<credentials::Item> {
    let name = if format == Format::Mdoc.kind() { "copy.mdoc" } else { "copy.sd-jwt" };
    credentials::Item::read_each(name, copy.credential.as_bytes()).ok()?.pop()?.ok()
}

impl Issue {
    fn has_begun(&self, now_s: u64) -> bool {
        self.valid_from_s.is_none_or(|from_s| from_s <= now_s as i64 + CLOCK_SKEW_S)
    }

    pub(crate) fn has_expired(&self, now_s: u64) -> bool {
        self.valid_until_s.is_some_and(|until_s| until_s <= now_s as i64)
    }

    /// By its dates.
    pub(crate) fn is_valid(&self, now_s: u64) -> bool {
        self.has_begun(now_s) && !self.has_expired(now_s)
    }
}

impl Holders {
    /// The device that asks for the copies comes first, so it gets one even if there are fewer copies than devices.
    pub(crate) fn of(membership: &Membership, asking: &str) -> Self {
        let devices =
            membership.active_members().filter(|state| state.member.may(Right::ChangeRecords));
        let mut devices = Vec::from_iter(devices.map(|state| state.id.to_string()));
        devices.sort_by_key(|id| id != asking);
        Self { wallet: membership.wallet().to_string(), links: membership.links(), devices }
    }
}

impl Reading {
    /// Orders the statuses from valid to revoked.
    pub(crate) fn severity(check: &Check) -> u8 {
        match check.status {
            Status::Revoked => 4,
            Status::Suspended => 3,
            _ if check.is_outdated => 2,
            Status::Valid => 0,
            Status::Unknown | Status::Expired => 1,
        }
    }

    /// The greater reading counts. A revocation is final.
    pub(crate) fn rank(&self) -> (bool, u64, Option<u64>) {
        (self.check.status == Status::Revoked, self.issued_s, self.check.time_s)
    }
}
