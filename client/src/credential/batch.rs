//! A received credential: its copies with their keys, and the tokens that renew it. docs/internals/formats/devices.md has the JSON.
//!
//! Several versions of a batch can exist at once: in the record, in a conflict after a restore, and in the note of a
//! renewal that waits for the cluster. The credentials of one offer also share their tokens. [`Batch::absorb`] takes the
//! newest of each part, so every order of merges gives the same result.

use std::collections::{BTreeMap, BTreeSet};

use credentials::status::{Check, Reference, Status};
use credentials::{Format, Moment, claim::one_line};
use rand::RngExt;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sync::{random::rng, record::Record};
use types::{MemberKind, Membership, limits::GRANTEES_MAX};

use super::filing::{
    FIELD_FORMAT, FIELD_ISSUER, FIELD_TYPE, FIELD_VALID_FROM, FIELD_VALID_UNTIL, Filing, PORTABLE,
    REISSUE,
};
use crate::openid::{Copy, Deferred, Grant, Offered, ReusePolicy, Source};

/// Kind of the records of received credentials.
pub const KIND: &str = "credential-batch";
const VERSION: u8 = 1;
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
}

/// The issuer's answers so far.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Content {
    /// Counts the changes of this part, except those of the status.
    pub(crate) version: u64,
    /// `None` until the first copies have arrived.
    pub(crate) issue: Option<Issue>,
    pub(crate) deferred: Option<Deferred>,
    /// Set while the issuer owes copies: the devices that had the wallet when it asked for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) owed_to: Option<Holders>,
    /// The issuer's final refusal of further copies.
    pub(crate) refusal: Option<String>,
}

/// The copies of one response.
#[derive(Clone, Serialize, Deserialize)]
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
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Holders {
    pub(crate) wallet: String,
    pub(crate) links: u32,
    pub(crate) devices: Vec<String>,
}

/// The tokens of one offer.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Access {
    pub(crate) id: String,
    /// Counts the answers of the token endpoint, and then all changes of this part.
    pub(crate) version: (u64, u64),
    pub(crate) grant: Grant,
    /// The device that took the offer.
    pub(crate) receiver: String,
    /// Names of the records with these tokens, if there are several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) records: Vec<String>,
    /// Whether the issuer has refused the access token.
    pub(crate) needs_refresh: bool,
    pub(crate) lease: Option<Lease>,
    /// Why the refresh token is gone.
    pub(crate) ended: Option<String>,
}

/// The right of one attempt of one device to use the tokens.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) id: String,
    pub(crate) device: String,
    /// Whether the attempt may have spent the refresh token that is stored beside it.
    pub(crate) may_spend: bool,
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

pub(crate) fn new_id() -> String {
    hex::encode(rng().random::<[u8; 12]>())
}

impl Batch {
    /// A batch that waits for its first copies.
    pub(crate) fn new(
        source: Source,
        offered: &Offered,
        is_device_bound: bool,
        access: Access,
        holders: Holders,
    ) -> Self {
        Self {
            holdfast_batch: VERSION,
            id: new_id(),
            source,
            format: offered.format.kind().to_owned(),
            credential_type: offered.credential_type.clone(),
            is_device_bound,
            content: Content { owed_to: Some(holders), ..Content::default() },
            access,
            replaces: Vec::new(),
        }
    }

    /// `None` for any other file, and for the batch of a newer version.
    pub(crate) fn read(file: &[u8]) -> Option<Self> {
        file.starts_with(br#"{"holdfast_batch":"#).then_some(())?;
        let batch: Self = serde_json::from_slice(file).ok()?;
        let fits = |holders: &Holders| holders.devices.len() <= GRANTEES_MAX;
        let issue_fits = |issue: &Issue| issue.copies.len() <= COPIES_MAX && fits(&issue.holders);
        let Content { issue, owed_to, .. } = &batch.content;
        (batch.holdfast_batch == VERSION
            && issue.iter().all(issue_fits)
            && owed_to.iter().all(fits))
        .then_some(batch)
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
        let has_content = other.id == self.id && other.content.version > self.content.version;
        if has_content {
            self.content = other.content.clone();
        }
        has_access || has_content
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
        parse(&self.format, self.content.issue.as_ref()?.copies.get(index)?)
    }

    /// Replaces the copies.
    pub(crate) fn set_copies(
        &mut self,
        copies: Vec<Copy>,
        policy: ReusePolicy,
        holders: Holders,
        now_s: u64,
    ) {
        let items = Vec::from_iter(copies.iter().filter_map(|copy| parse(&self.format, copy)));
        let details = || items.iter().filter_map(credentials::Item::details);
        let list = |item: &credentials::Item| match item.status_reference()? {
            Reference::List { uri, .. } => Some(uri.clone()),
            _ => None,
        };
        let before = self.copy(0);
        let both = before.as_ref().and_then(credentials::Item::details).zip(details().next());
        let mut changed_claims = BTreeSet::new();
        for (one, other) in both.into_iter().flat_map(|(old, new)| [(old, new), (new, old)]) {
            let changed = one.claims.iter().filter(|claim| !other.claims.contains(claim));
            changed_claims.extend(changed.map(|claim| one_line(&claim.name)));
        }
        let issue = Issue {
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
            holders: self.content.owed_to.take().unwrap_or(holders),
            changed_claims: Vec::from_iter(changed_claims),
            lists: items.iter().filter_map(list).collect(),
            status: Readings::new(),
            copies,
        };
        let version = self.content.version.saturating_add(1);
        self.content = Content { version, issue: Some(issue), ..Content::default() };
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
        self.content = Content { version, issue, refusal: Some(reason), ..Content::default() };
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

impl Holders {
    /// The device that asks for the copies comes first, so it gets one even if there are fewer copies than devices.
    pub(crate) fn of(membership: &Membership, asking: &str) -> Self {
        let devices =
            membership.active_members().filter(|state| state.member.kind() == MemberKind::Device);
        let mut devices = Vec::from_iter(devices.map(|state| state.id.to_string()));
        devices.sort_by_key(|id| id != asking);
        Self { wallet: membership.wallet().to_string(), links: membership.links(), devices }
    }
}

impl Access {
    pub(crate) fn new(grant: Grant, receiver: String) -> Self {
        Self {
            id: new_id(),
            version: (0, 0),
            grant,
            receiver,
            records: Vec::new(),
            needs_refresh: false,
            lease: None,
            ended: None,
        }
    }

    pub(crate) fn set_lease(&mut self, lease: Option<Lease>) {
        self.lease = lease;
        self.version.1 = self.version.1.saturating_add(1);
    }

    /// Takes the token endpoint's answer. It outranks every version that still has the spent token.
    pub(crate) fn set_grant(&mut self, grant: Grant) {
        (self.grant, self.needs_refresh) = (grant, false);
        self.version.0 = self.version.0.saturating_add(1);
        self.lease.iter_mut().for_each(|lease| lease.may_spend = false);
    }

    pub(crate) fn end(&mut self, reason: String) {
        self.grant.forget_refresh_token();
        self.ended = Some(reason);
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
